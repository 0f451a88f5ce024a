//! Builds the rustls configurations of a node from its certificate files.

use crate::{
    HTTP1, HTTP2, Lifetime, Role, TlsError, TlsSettings,
    files::Files,
    identity::Identity,
    names::covers,
    other_node::PeerVerifier,
    provider,
    verify::{self, Verifiers},
};
use std::{sync::Arc, time::SystemTime};
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, Error, ServerConfig, WantsVerifier,
    client::Resumption,
    pki_types::ServerName,
    server::{NoServerSessionStorage, danger::ClientCertVerifier},
};

/// The validated certificates of a node, and the rustls configurations built from them. A reload replaces all
/// of it.
pub(crate) struct Loaded {
    pub(crate) files: Files,
    /// The server configuration for peers, which must present a certificate.
    pub(crate) nodes: Arc<ServerConfig>,
    /// The server configuration for clients, which uses the node's certificate.
    clients: Arc<ServerConfig>,
    /// The server configuration for clients that connect to a name of the public certificate.
    public: Option<Arc<ServerConfig>>,
    /// The client configuration for connections to peers.
    pub(crate) calls: Arc<ClientConfig>,
    /// Verifies the certificates of peers that connect.
    pub(crate) verifier: Arc<dyn ClientCertVerifier>,
    pub(crate) lifetimes: Vec<(Role, Lifetime)>,
    pub(crate) expiry: SystemTime,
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

/// Completes a client configuration: negotiates HTTP/2, and disables session resumption.
pub(crate) fn calling(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

impl Loaded {
    /// Validates the files and builds the configurations. Fails if a key belongs to another certificate, or
    /// if peers would not accept the node's certificate for `name`.
    pub(crate) fn new(files: Files, settings: &TlsSettings, name: &str) -> Result<Self, TlsError> {
        let Files { node, public, authorities } = &files;
        let Verifiers { server, client: verifier } =
            Verifiers::new(authorities).map_err(|why| TlsError::at(&settings.authorities, why))?;
        let own = node.resolver()?;
        let node_expiry = verify::node_chain(&node.chain, authorities, name, SystemTime::now())
            .map_err(|why| TlsError::at(&node.chain_file, why))?;
        if let Some(public) = public {
            verify::public_leaf(public.leaf()).map_err(|why| TlsError::at(&public.chain_file, why))?;
        }

        let unusable = |error: Error| TlsError::new("the TLS configuration", error);
        let for_clients = |identity: &Identity| -> Result<_, TlsError> {
            let config =
                builder().map_err(unusable)?.with_no_client_auth().with_cert_resolver(identity.resolver()?);
            Ok(finished(config, &[HTTP2, HTTP1, b"http/1.0"]))
        };
        let nodes = builder()
            .map_err(unusable)?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(own.clone());
        let calls = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(PeerVerifier {
                inner: server,
                cluster: settings.cluster.clone(),
            }))
            .with_client_cert_resolver(own);

        let public_chain = public.as_ref().map(|public| public.chain.as_slice()).unwrap_or_default();
        let lifetimes =
            [(Role::Public, public_chain), (Role::Node, &node.chain), (Role::Authority, authorities)]
                .into_iter()
                .flat_map(|(role, chain)| Lifetime::of_each(chain).map(move |lifetime| (role, lifetime)))
                .collect();
        let expiry =
            Lifetime::of_each(public_chain).map(|lifetime| lifetime.not_after).fold(node_expiry, Ord::min);
        Ok(Self {
            nodes: finished(nodes, &[HTTP2]),
            clients: for_clients(node)?,
            public: public.as_ref().map(for_clients).transpose()?,
            calls: calling(calls),
            verifier,
            lifetimes,
            expiry,
            files,
        })
    }

    /// The configuration for a client that connects to this name.
    pub(crate) fn for_client(&self, name: &ServerName<'_>) -> &Arc<ServerConfig> {
        match (&self.public, &self.files.public) {
            (Some(config), Some(public)) if covers(public.leaf(), name) => config,
            _ => &self.clients,
        }
    }
}
