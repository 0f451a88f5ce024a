use crate::{
    Ends, HTTP1, HTTP2, TlsError, TlsSettings,
    files::{Files, roots},
    provider,
};
use std::{fmt::Display, sync::Arc};
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, Error, InconsistentKeys, ServerConfig, WantsVerifier,
    client::{Resumption, WebPkiServerVerifier, danger::ServerCertVerifier},
    pki_types::{ServerName, UnixTime},
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
};

/// What a node has made of its files.
pub(crate) struct Loaded {
    pub(crate) files: Files,
    /// How it answers other nodes, which show certificates of their own.
    pub(crate) nodes: Arc<ServerConfig>,
    /// How it answers all others.
    pub(crate) clients: Arc<ServerConfig>,
    /// How it speaks to other nodes.
    pub(crate) calls: Arc<ClientConfig>,
    /// Believes nodes that connect.
    pub(crate) verifier: Arc<dyn ClientCertVerifier>,
    pub(crate) ends: Ends,
}

fn builder() -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, Error> {
    ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()
}

fn finished(mut config: ServerConfig, protocols: &[&[u8]]) -> Arc<ServerConfig> {
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}

/// As HTTP/2 is spoken by whoever connects.
pub(crate) fn calling(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

impl Loaded {
    /// Refuses a key of another certificate, and a certificate by which other nodes would not know this one.
    pub(crate) fn new(files: Files, settings: &TlsSettings, name: &str) -> Result<Self, TlsError> {
        let at = |error: &dyn Display| TlsError::at(&settings.certificate, error);
        let at_authorities = |error: &dyn Display| TlsError::at(&settings.authorities, error);
        let Files { chain, key, authorities } = &files;
        let believed = Arc::new(roots(authorities).map_err(|why| at_authorities(&why))?);
        let proves = WebPkiServerVerifier::builder_with_provider(believed.clone(), provider()).build();
        let proves = proves.map_err(|error| at_authorities(&error))?;
        let (shown, between) = chain.split_first().ok_or_else(|| at(&"there is no certificate in it"))?;
        let expected = ServerName::try_from(name).map_err(|error| at(&error))?;
        proves.verify_server_cert(shown, between, &expected, &[], UnixTime::now()).map_err(|error| {
            let authorities = settings.authorities.display();
            at(&format!("it does not prove to those who know {authorities} that this is {name}: {error}"))
        })?;
        let ends = Ends::of(&proves, chain, authorities, &expected);
        let verifier = WebPkiClientVerifier::builder_with_provider(believed.clone(), provider()).build();
        let verifier = verifier.map_err(|error| at_authorities(&error))?;
        let nodes = builder().and_then(|builder| {
            let builder = builder.with_client_cert_verifier(verifier.clone());
            builder.with_single_cert(chain.clone(), key.clone_key())
        });
        let clients = builder().and_then(|builder| {
            builder.with_no_client_auth().with_single_cert(chain.clone(), key.clone_key())
        });
        let calls = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| {
                let builder = builder.with_root_certificates(believed);
                builder.with_client_auth_cert(chain.clone(), key.clone_key())
            });
        let unusable = |error: Error| match error {
            Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                let key = settings.key.display();
                at(&format!(
                    "the key in {key} is that of another certificate; name the key that was made with this one"
                ))
            }
            error => at(&error),
        };
        Ok(Self {
            nodes: finished(nodes.map_err(unusable)?, &[HTTP2]),
            clients: finished(clients.map_err(unusable)?, &[HTTP2, HTTP1, b"http/1.0"]),
            calls: calling(calls.map_err(unusable)?),
            verifier,
            ends,
            files,
        })
    }
}
