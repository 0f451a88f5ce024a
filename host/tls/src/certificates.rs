use crate::{
    ConnectionInfo, Lifetime, Role, TlsError, TlsSettings, files::Files, loaded::Loaded, node_name, verify,
};
use quorate_types::NodeId;
use std::{
    fmt, io, slice,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicU64, Ordering},
    },
    time::SystemTime,
};
use tokio::net::TcpStream;
use tokio_rustls::{
    LazyConfigAcceptor,
    rustls::{
        CertificateError, Error,
        pki_types::{ServerName, UnixTime},
        server::Acceptor,
    },
    server::TlsStream,
};

/// A connection over TLS that a node has taken.
pub type ServerStream = TlsStream<TcpStream>;

/// What a node shows over TLS, and which others it believes.
pub struct Certificates {
    settings: TlsSettings,
    /// The name by which other nodes ask for this one.
    name: String,
    current: RwLock<Arc<Loaded>>,
    version: AtomicU64,
    reload_error: RwLock<Option<TlsError>>,
}

impl fmt::Debug for Certificates {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Certificates").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Certificates {
    /// Those of a node.
    ///
    /// # Errors
    /// When a file cannot be read, the key is that of another certificate, or other nodes would not believe it.
    pub fn load(settings: TlsSettings, node: NodeId) -> Result<Self, TlsError> {
        let name = node_name(&settings.cluster, node);
        let loaded = Loaded::new(Files::read(&settings)?, &settings, &name)?;
        Ok(Self {
            settings,
            name,
            current: RwLock::new(Arc::new(loaded)),
            version: AtomicU64::new(0),
            reload_error: RwLock::default(),
        })
    }

    /// Takes over what the files say now, and tells whether that is something else. What cannot be used leaves
    /// all as it is.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn reload(&self) -> Result<bool, TlsError> {
        let result = self.replace();
        *self.reload_error.write().unwrap_or_else(PoisonError::into_inner) = result.clone().err();
        result
    }

    /// The error of the last reload, if it failed.
    #[must_use]
    pub fn reload_error(&self) -> Option<TlsError> {
        self.reload_error.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn replace(&self) -> Result<bool, TlsError> {
        let (files, current) = (Files::read(&self.settings)?, self.current());
        if files == current.files {
            return Ok(false);
        }
        // Only a replacement is checked: an expired public certificate must not keep a node out of the quorum.
        if files.public != current.files.public
            && let Some(public) = &files.public
            && let Some(why) = verify::out_of_date(slice::from_ref(public.leaf()), SystemTime::now())
        {
            return Err(TlsError::at(&public.chain_file, why));
        }
        let loaded = Loaded::new(files, &self.settings, &self.name)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
        self.version.fetch_add(1, Ordering::Release);
        Ok(true)
    }

    pub(crate) fn current(&self) -> Arc<Loaded> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// How often something else was taken over.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// What the node was told of TLS.
    #[must_use]
    pub fn settings(&self) -> &TlsSettings {
        &self.settings
    }

    /// The earliest expiry among the node's chain, the CA that issued it, and the public chain.
    #[must_use]
    pub fn expiry(&self) -> SystemTime {
        self.current().expiry
    }

    /// The validity periods of the loaded certificates with this role.
    #[must_use]
    pub fn lifetimes(&self, role: Role) -> Vec<Lifetime> {
        let current = self.current();
        current
            .lifetimes
            .iter()
            .filter(|(own, _)| *own == role)
            .map(|(_, lifetime)| lifetime.clone())
            .collect()
    }

    /// Whether a node that has connected would be let in now. One whose certificate has ended meanwhile stays.
    #[must_use]
    pub fn believes(&self, connection: &ConnectionInfo) -> bool {
        let Some((shown, between)) = connection.shown() else { return true };
        let verified = self.current().verifier.verify_client_cert(shown, between, UnixTime::now());
        matches!(
            verified,
            Ok(_)
                | Err(Error::InvalidCertificate(
                    CertificateError::Expired | CertificateError::ExpiredContext { .. }
                ))
        )
    }

    /// Takes a connection whose first byte has told that it is one over TLS.
    ///
    /// # Errors
    /// When the other end goes, or shows what leads to no authority of the nodes.
    pub async fn accept(
        self: Arc<Self>,
        stream: TcpStream,
        info: ConnectionInfo,
    ) -> io::Result<ServerStream> {
        let local_address = stream.local_addr()?.ip().to_canonical();
        let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let current = self.current();
        let config = match start.client_hello().server_name() {
            Some(name) if name == self.name => &current.nodes,
            name => {
                // A client that connects to an IP address sends no server name.
                let name = name.and_then(|name| ServerName::try_from(name).ok());
                current.for_client(&name.unwrap_or_else(|| local_address.into()))
            }
        };
        let stream = start.into_stream(config.clone()).await?;
        let shown = stream.get_ref().1.peer_certificates().unwrap_or_default();
        info.secure(shown.to_vec());
        Ok(stream)
    }
}
