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

/// What a node has made of its files.
pub(crate) struct Loaded {
    pub(crate) files: Files,
    /// How it answers other nodes, which show certificates of their own.
    pub(crate) nodes: Arc<ServerConfig>,
    /// How it answers all others.
    clients: Arc<ServerConfig>,
    /// The same with the public certificate.
    public: Option<Arc<ServerConfig>>,
    /// How it speaks to other nodes.
    pub(crate) calls: Arc<ClientConfig>,
    /// Believes nodes that connect.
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

/// As HTTP/2 is spoken by whoever connects.
pub(crate) fn calling(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

impl Loaded {
    /// Refuses a key of another certificate, and a certificate by which other nodes would not know this one.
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
