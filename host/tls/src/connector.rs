use crate::{Certificates, OtherNode, Plain, TlsError, files, loaded::calling, node_name, provider};
use futures::{FutureExt, future::BoxFuture};
use http::Uri;
use hyper_util::rt::TokioIo;
use quorate_types::NodeId;
use std::{
    io::{self, ErrorKind},
    sync::Arc,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{ClientConfig, Error, RootCertStore, pki_types::ServerName},
};
use tower_service::Service;

/// Authorities whose certificates a client believes.
#[derive(Clone, Debug)]
pub struct Authorities(Arc<RootCertStore>);

impl Authorities {
    /// The authorities in a text in PEM.
    ///
    /// # Errors
    /// When there is none.
    pub fn from_pem(pem: &[u8]) -> Result<Self, TlsError> {
        let read = files::certificates(pem).and_then(|authorities| files::roots(&authorities));
        Ok(Self(Arc::new(read.map_err(|why| TlsError::new("the CA certificates", why))?)))
    }
}

#[derive(Clone, Debug)]
enum To {
    /// A node, which is known by its number. This one shows who it is.
    Node { certificates: Arc<Certificates>, node: NodeId },
    /// Whoever has the address that is called.
    Address(Authorities),
}

/// Opens connections over TLS, for whoever speaks HTTP/2 over them.
#[derive(Clone, Debug)]
pub struct Connector(To);

/// Bytes there and back, over TLS or not.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

#[allow(clippy::needless_pass_by_value)] // So that it can be named where errors are mapped.
fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, error.to_string())
}

/// The host of an address; one of IPv6 stands in brackets there.
fn host(uri: &Uri) -> io::Result<&str> {
    let host = uri.host().ok_or_else(|| invalid("the address has no host"))?;
    Ok(host.trim_matches(['[', ']']))
}

async fn open(uri: &Uri) -> io::Result<TcpStream> {
    let port = uri.port_u16().ok_or_else(|| invalid("the address has no port"))?;
    let stream = TcpStream::connect((host(uri)?, port)).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn secure(
    config: Arc<ClientConfig>,
    name: String,
    stream: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(name).map_err(invalid)?;
    TlsConnector::from(config).connect(name, stream).await.map_err(|error| {
        let why = error.get_ref().and_then(|why| why.downcast_ref::<Error>());
        // What the library says of it is what it has met instead.
        let is_other_protocol = matches!(why, Some(Error::InvalidMessage(_)));
        if is_other_protocol { io::Error::new(error.kind(), "the server does not speak TLS") } else { error }
    })
}

impl Connector {
    /// To a node, for another one.
    #[must_use]
    pub fn to_node(certificates: Arc<Certificates>, node: NodeId) -> Self {
        Self(To::Node { certificates, node })
    }

    /// To whoever has the address that is called, for clients.
    #[must_use]
    pub fn to_address(authorities: Authorities) -> Self {
        Self(To::Address(authorities))
    }

    async fn connect(self, uri: Uri) -> io::Result<Box<dyn Duplex>> {
        let stream = open(&uri).await?;
        match self.0 {
            To::Address(Authorities(authorities)) => {
                let config = ClientConfig::builder_with_provider(provider())
                    .with_safe_default_protocol_versions()
                    .map_err(invalid)?
                    .with_root_certificates(authorities)
                    .with_no_client_auth();
                Ok(Box::new(secure(calling(config), host(&uri)?.to_owned(), stream).await?))
            }
            To::Node { certificates, node } => {
                let settings = certificates.settings();
                let name = node_name(&settings.cluster, node);
                let error = match secure(certificates.current().calls.clone(), name, stream).await {
                    Ok(stream) => return Ok(Box::new(stream)),
                    Err(error) => error,
                };
                if let Some(other) = OtherNode::refused(&error) {
                    return Err(io::Error::new(error.kind(), other));
                }
                if settings.plain != Plain::Everybody {
                    return Err(error);
                }
                tracing::warn!(%node, %error, "TLS handshake failed; connecting to the node without TLS");
                Ok(Box::new(open(&uri).await?))
            }
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Duplex>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        self.clone().connect(uri).map(|opened| opened.map(TokioIo::new)).boxed()
    }
}
