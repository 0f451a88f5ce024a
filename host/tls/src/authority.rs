//! A minimal certificate authority (CA), for clusters that have no PKI of their own.

use crate::{TlsError, files, identity::KEY_TYPES};
use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use std::time::Duration;
use time::OffsetDateTime;

/// The validity of a CA certificate: ten years.
const AUTHORITY_VALID: Duration = Duration::from_secs(3_650 * 24 * 3_600);
/// Certificates are backdated by a tenth of their validity, within these bounds, to allow for clock skew. A fixed
/// period would make a short-lived certificate overdue for renewal from the start.
const BACKDATING_MIN: Duration = Duration::from_secs(60);
const BACKDATING_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The number of base64 characters in a line of PEM.
const LINE_LETTERS: usize = 64;

/// A certificate and its private key, both in PEM format.
#[derive(Clone)]
pub struct Certified {
    pub certificate: String,
    pub key: String,
}

/// A self-signed CA that issues certificates for the nodes of one cluster.
pub struct Authority(Issuer<'static, KeyPair>);

fn failed(error: rcgen::Error) -> TlsError {
    TlsError::new("failed to create the certificate", error)
}

fn pem(what: &str, bytes: &[u8]) -> String {
    let text = STANDARD.encode(bytes);
    let mut pem = format!("-----BEGIN {what}-----\n");
    for line in text.as_bytes().chunks(LINE_LETTERS) {
        pem.extend(line.iter().map(|letter| char::from(*letter)));
        pem.push('\n');
    }
    pem + &format!("-----END {what}-----\n")
}

/// Encodes a certificate and its key as PEM.
fn certified(certificate: &Certificate, key: &KeyPair) -> Certified {
    let certificate = pem("CERTIFICATE", certificate.der());
    Certified { certificate, key: pem("PRIVATE KEY", key.serialized_der()) }
}

fn lasting(params: &mut CertificateParams, valid: Duration) {
    let now = OffsetDateTime::now_utc();
    let backdating = (valid / 10).clamp(BACKDATING_MIN, BACKDATING_MAX);
    (params.not_before, params.not_after) = (now - backdating, now + valid);
}

/// Returns the parameters of a cluster's CA certificate. They depend only on the cluster's name, so the
/// private key is all that must be stored to restore the CA.
fn of_cluster(cluster: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, format!("authority of the Quorate cluster {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

impl Authority {
    /// Generates a CA with a new key, and returns it with its self-signed certificate.
    ///
    /// # Errors
    /// If the system's random number generator fails.
    pub fn create(cluster: &str) -> Result<(Self, Certified), TlsError> {
        Self::of(cluster, KeyPair::generate().map_err(failed)?)
    }

    /// Restores a cluster's CA from its PEM key, and returns it with a newly signed CA certificate.
    /// Certificates that were issued earlier also chain to the new one.
    ///
    /// # Errors
    /// If `key` is not a supported private key.
    pub fn with_key(cluster: &str, key: &str) -> Result<(Self, Certified), TlsError> {
        let unusable = |why: String| TlsError::new("the CA key", why);
        let key = files::private_key(key.as_bytes()).map_err(unusable)?;
        let key = KeyPair::try_from(&key)
            .map_err(|_| unusable(format!("expected a PKCS#8 key of type {KEY_TYPES}")))?;
        Self::of(cluster, key)
    }

    fn of(cluster: &str, key: KeyPair) -> Result<(Self, Certified), TlsError> {
        let mut params = of_cluster(cluster);
        lasting(&mut params, AUTHORITY_VALID);
        let certified = certified(&params.self_signed(&key).map_err(failed)?, &key);
        Ok((Self(Issuer::new(params, key)), certified))
    }

    /// Issues a server and client certificate for these DNS names and IP addresses.
    ///
    /// # Errors
    /// If one of the names is invalid.
    pub fn certify(&self, names: Vec<String>, valid: Duration) -> Result<Certified, TlsError> {
        let common = names.first().cloned().unwrap_or_default();
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, common);
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        lasting(&mut params, valid);
        let key = KeyPair::generate().map_err(failed)?;
        Ok(certified(&params.signed_by(&key, &self.0).map_err(failed)?, &key))
    }
}
