//! What HTTP is spoken over: the connection as it is, or TLS. The first byte that comes tells which.

use quorate_tls::{Certificates, ConnectionInfo, Duplex, ServerStream};
use std::{
    io::{self, ErrorKind, IoSlice},
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// With it begins every connection over TLS, and no request of HTTP.
const HANDSHAKE: u8 = 0x16;

type Handshake = Pin<Box<dyn Future<Output = io::Result<Secured>> + Send>>;

/// A connection, as far as it has come.
pub(super) enum Layer {
    /// Nothing has come yet.
    Silent(TcpStream, Arc<Certificates>, ConnectionInfo),
    /// Both ends agree on keys.
    Agreeing(Handshake),
    Plain(TcpStream),
    Secured(Box<Secured>),
    /// They did not agree.
    Broken,
}

/// A connection over TLS. One of a node ends with the authority by which that was let in.
pub(super) struct Secured {
    stream: ServerStream,
    certificates: Arc<Certificates>,
    info: ConnectionInfo,
    /// The version of the certificates by which the other end was last found to be right.
    version: u64,
}

impl Secured {
    async fn accept(
        stream: TcpStream,
        certificates: Arc<Certificates>,
        info: ConnectionInfo,
    ) -> io::Result<Self> {
        let version = certificates.version();
        let stream = certificates.clone().accept(stream, info.clone()).await?;
        Ok(Self { stream, certificates, info, version })
    }

    fn check(&mut self) -> io::Result<()> {
        let version = self.certificates.version();
        if version != self.version {
            if !self.certificates.believes(&self.info) {
                let from = self.info.from;
                tracing::info!(?from, "closing peer connection: its CA is no longer trusted");
                return Err(ErrorKind::PermissionDenied.into());
            }
            self.version = version;
        }
        Ok(())
    }
}

impl Layer {
    pub(super) fn new(
        stream: TcpStream,
        certificates: Option<Arc<Certificates>>,
        info: ConnectionInfo,
    ) -> Self {
        match certificates {
            Some(certificates) => Self::Silent(stream, certificates, info),
            None => Self::Plain(stream),
        }
    }

    /// The bytes of HTTP, once it is known how they come.
    fn poll_known(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Duplex>>> {
        loop {
            match self {
                Self::Silent(stream, ..) => {
                    let mut first = [0];
                    ready!(stream.poll_peek(context, &mut ReadBuf::new(&mut first)))?;
                    let Self::Silent(stream, certificates, info) = mem::replace(self, Self::Broken) else {
                        continue;
                    };
                    *self = match first {
                        [HANDSHAKE] => Self::Agreeing(Box::pin(Secured::accept(stream, certificates, info))),
                        _ => Self::Plain(stream),
                    };
                }
                Self::Agreeing(handshake) => {
                    let agreed = ready!(handshake.as_mut().poll(context));
                    *self = Self::Broken;
                    *self = Self::Secured(Box::new(agreed?));
                }
                Self::Plain(_) | Self::Secured(_) | Self::Broken => break,
            }
        }
        Poll::Ready(match self {
            Self::Plain(stream) => Ok(Pin::new(stream)),
            Self::Secured(secured) => match secured.check() {
                Ok(()) => Ok(Pin::new(&mut secured.stream)),
                Err(error) => Err(error),
            },
            Self::Silent(..) | Self::Agreeing(_) | Self::Broken => Err(ErrorKind::ConnectionAborted.into()),
        })
    }
}

impl AsyncRead for Layer {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_known(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Layer {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_known(context))?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_known(context))?.poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        // With and without TLS alike.
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_known(context))?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            // There is nobody to take leave of.
            Self::Silent(stream, ..) => Pin::new(stream).poll_shutdown(context),
            Self::Agreeing(_) | Self::Broken => Poll::Ready(Ok(())),
            known => ready!(known.poll_known(context))?.poll_shutdown(context),
        }
    }
}
