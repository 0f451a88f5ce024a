//! Serves TLS and plaintext on one port. The first byte of a connection selects which.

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

/// The record type that starts every TLS connection. No HTTP request starts with this byte.
const TLS_HANDSHAKE_RECORD: u8 = 0x16;

type Handshake = Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>>;

/// A TCP stream that performs a TLS handshake if the client starts one.
pub(super) enum MaybeTlsStream {
    /// Waiting for the first byte.
    Detecting(TcpStream, Arc<Certificates>, ConnectionInfo),
    /// The TLS handshake is in progress.
    Handshaking(Handshake),
    Plain(TcpStream),
    Tls(Box<TlsConnection>),
    /// The TLS handshake failed.
    Failed,
}

/// An established TLS connection. A peer's connection is closed when its CA is no longer trusted.
pub(super) struct TlsConnection {
    stream: ServerStream,
    certificates: Arc<Certificates>,
    info: ConnectionInfo,
    /// The version of the node's certificates against which the peer was last verified.
    version: u64,
}

impl TlsConnection {
    async fn accept(
        stream: TcpStream,
        certificates: Arc<Certificates>,
        info: ConnectionInfo,
    ) -> io::Result<Self> {
        let version = certificates.version();
        let stream = certificates.clone().accept(stream, info.clone()).await?;
        Ok(Self { stream, certificates, info, version })
    }

    fn check_trust(&mut self) -> io::Result<()> {
        let version = self.certificates.version();
        if version != self.version {
            if !self.certificates.trusts(&self.info) {
                let from = self.info.remote_address;
                tracing::info!(?from, "closing peer connection: its CA is no longer trusted");
                return Err(ErrorKind::PermissionDenied.into());
            }
            self.version = version;
        }
        Ok(())
    }
}

impl MaybeTlsStream {
    pub(super) fn new(
        stream: TcpStream,
        certificates: Option<Arc<Certificates>>,
        info: ConnectionInfo,
    ) -> Self {
        match certificates {
            Some(certificates) => Self::Detecting(stream, certificates, info),
            None => Self::Plain(stream),
        }
    }

    /// Completes the protocol detection and the handshake, and returns the stream that carries HTTP.
    fn poll_stream(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Duplex>>> {
        loop {
            match self {
                Self::Detecting(stream, ..) => {
                    let mut first = [0];
                    ready!(stream.poll_peek(context, &mut ReadBuf::new(&mut first)))?;
                    let Self::Detecting(stream, certificates, info) = mem::replace(self, Self::Failed) else {
                        continue;
                    };
                    *self = match first {
                        [TLS_HANDSHAKE_RECORD] => {
                            Self::Handshaking(Box::pin(TlsConnection::accept(stream, certificates, info)))
                        }
                        _ => Self::Plain(stream),
                    };
                }
                Self::Handshaking(handshake) => {
                    let result = ready!(handshake.as_mut().poll(context));
                    *self = Self::Failed;
                    *self = Self::Tls(Box::new(result?));
                }
                Self::Plain(_) | Self::Tls(_) | Self::Failed => break,
            }
        }
        Poll::Ready(match self {
            Self::Plain(stream) => Ok(Pin::new(stream)),
            Self::Tls(tls) => match tls.check_trust() {
                Ok(()) => Ok(Pin::new(&mut tls.stream)),
                Err(error) => Err(error),
            },
            Self::Detecting(..) | Self::Handshaking(_) | Self::Failed => {
                Err(ErrorKind::ConnectionAborted.into())
            }
        })
    }
}

impl AsyncRead for MaybeTlsStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_stream(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for MaybeTlsStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_stream(context))?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_stream(context))?.poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        // True for both TCP and TLS streams.
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_stream(context))?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            // No TLS session exists yet, so there is no `close_notify` to send.
            Self::Detecting(stream, ..) => Pin::new(stream).poll_shutdown(context),
            Self::Handshaking(_) | Self::Failed => Poll::Ready(Ok(())),
            established => ready!(established.poll_stream(context))?.poll_shutdown(context),
        }
    }
}
