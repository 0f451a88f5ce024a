//! A provider's public keys.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::{Value, json};
use std::ops::RangeInclusive;

/// The maximum size of a key set as a provider publishes it, which may include certificate chains.
pub const KEY_SET_BYTES_MAX: usize = 256 * 1_024;
/// The maximum number of usable keys in a set.
pub const KEYS_MAX: usize = 16;
const KEY_ID_BYTES_MAX: usize = 255;
/// From 2,048 to 8,192 bits.
const RSA_MODULUS_BYTES: RangeInclusive<usize> = 256..=1_024;
const RSA_EXPONENT_BYTES: RangeInclusive<usize> = 1..=5;
const COORDINATE_BYTES: usize = 32;

/// The reason why a JSON Web Key Set cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    #[error("the key set exceeds {KEY_SET_BYTES_MAX} bytes or has more than {KEYS_MAX} signing keys")]
    TooLarge,
    #[error("expected a JSON Web Key Set: a JSON object with the array `keys`")]
    Malformed,
    #[error(
        "the key set contains a private or secret key; use the public keys from the provider's `jwks_uri`"
    )]
    PrivateKey,
    #[error("the key set has no signing key for RS256 (2,048 to 8,192 bits), ES256 or EdDSA (Ed25519)")]
    NoUsableKey,
}

/// The signing keys of a JSON Web Key Set. It has at least one.
#[derive(Clone, Debug)]
pub struct KeySet(pub(crate) Vec<Key>);

#[derive(Clone, Debug)]
pub(crate) struct Key {
    /// Empty if the key has no ID.
    pub(crate) id: String,
    pub(crate) algorithm: Algorithm,
    pub(crate) public: DecodingKey,
    /// The JSON of the members that verification needs.
    minimal_json: String,
}

impl KeySet {
    /// Parses a JSON Web Key Set. Skips the keys for other uses and algorithms, as RFC 7517 recommends.
    ///
    /// # Errors
    /// If the set is malformed or too large, reveals a private key, or has no usable key.
    pub fn parse(json: &str) -> Result<Self, KeySetError> {
        if json.len() > KEY_SET_BYTES_MAX {
            return Err(KeySetError::TooLarge);
        }
        let set: Value =
            serde_json::from_str(json.trim_start_matches('\u{feff}')).map_err(|_| KeySetError::Malformed)?;
        let all = set["keys"].as_array().ok_or(KeySetError::Malformed)?;
        if all.iter().any(|key| !key["d"].is_null() || !key["k"].is_null()) {
            return Err(KeySetError::PrivateKey);
        }
        let mut keys: Vec<_> = all.iter().filter_map(Key::parse).collect();
        keys.sort_by(|left, right| (&left.id, &left.minimal_json).cmp(&(&right.id, &right.minimal_json)));
        match keys.len() {
            0 => Err(KeySetError::NoUsableKey),
            1..=KEYS_MAX => Ok(Self(keys)),
            _ => Err(KeySetError::TooLarge),
        }
    }

    /// Returns the set without unused keys and members, in at most 64 KiB. The same keys give the same text, in
    /// whatever order a provider lists them.
    #[must_use]
    pub fn to_json(&self) -> String {
        let keys: Vec<_> = self.0.iter().map(|key| key.minimal_json.as_str()).collect();
        format!(r#"{{"keys":[{}]}}"#, keys.join(","))
    }

    /// Returns the key IDs in order, with an empty string for a key that has none.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|key| key.id.as_str())
    }
}

impl Key {
    /// Returns `None` unless the key is a supported signing key. Its type determines its only algorithm.
    fn parse(key: &Value) -> Option<Self> {
        let decode = |name: &str| URL_SAFE_NO_PAD.decode(key[name].as_str()?.trim_end_matches('=')).ok();
        let coordinate = |name| {
            decode(name)
                .filter(|bytes| bytes.len() == COORDINATE_BYTES)
                .map(|bytes| URL_SAFE_NO_PAD.encode(bytes))
        };
        // Some providers write a leading zero byte, which ring refuses.
        let integer = |name, size: RangeInclusive<usize>| {
            let bytes: Vec<_> = decode(name)?.into_iter().skip_while(|&byte| byte == 0).collect();
            size.contains(&bytes.len()).then(|| URL_SAFE_NO_PAD.encode(bytes))
        };
        let id = key["kid"].as_str().unwrap_or_default();
        let (algorithm, public, minimal) = match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => {
                let (n, e) = (integer("n", RSA_MODULUS_BYTES)?, integer("e", RSA_EXPONENT_BYTES)?);
                let public = DecodingKey::from_rsa_components(&n, &e);
                (Algorithm::RS256, public, json!({"e": e, "kid": id, "kty": "RSA", "n": n}))
            }
            ("EC", Some("P-256")) => {
                let (x, y) = (coordinate("x")?, coordinate("y")?);
                let public = DecodingKey::from_ec_components(&x, &y);
                (Algorithm::ES256, public, json!({"crv": "P-256", "kid": id, "kty": "EC", "x": x, "y": y}))
            }
            ("OKP", Some("Ed25519")) => {
                let x = coordinate("x")?;
                let public = DecodingKey::from_ed_components(&x);
                (Algorithm::EdDSA, public, json!({"crv": "Ed25519", "kid": id, "kty": "OKP", "x": x}))
            }
            _ => return None,
        };
        let is_usable = key["use"].as_str().is_none_or(|usage| usage == "sig")
            && key["key_ops"].as_array().is_none_or(|operations| operations.contains(&json!("verify")))
            && key["alg"].as_str().is_none_or(|name| name.parse().ok() == Some(algorithm))
            && id.len() <= KEY_ID_BYTES_MAX
            && !id.contains(char::is_control);
        let public = public.ok().filter(|_| is_usable)?;
        Some(Self { id: id.to_owned(), algorithm, public, minimal_json: minimal.to_string() })
    }
}
