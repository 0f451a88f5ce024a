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
const HANDSHAKE: u8 = 0x16;

type Handshake = Pin<Box<dyn Future<Output = io::Result<Secured>> + Send>>;

/// A TCP stream that performs a TLS handshake if the client starts one.
pub(super) enum Layer {
    /// Waiting for the first byte.
    Silent(TcpStream, Arc<Certificates>, ConnectionInfo),
    /// The TLS handshake is in progress.
    Agreeing(Handshake),
    Plain(TcpStream),
    Secured(Box<Secured>),
    /// The TLS handshake failed.
    Broken,
}

/// An established TLS connection. A peer's connection is closed when its CA is no longer trusted.
pub(super) struct Secured {
    stream: ServerStream,
    certificates: Arc<Certificates>,
    info: ConnectionInfo,
    /// The version of the node's certificates against which the peer was last verified.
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

    /// Completes the protocol detection and the handshake, and returns the stream that carries HTTP.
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
        // True for both TCP and TLS streams.
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_known(context))?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            // No TLS session exists yet, so there is no `close_notify` to send.
            Self::Silent(stream, ..) => Pin::new(stream).poll_shutdown(context),
            Self::Agreeing(_) | Self::Broken => Poll::Ready(Ok(())),
            known => ready!(known.poll_known(context))?.poll_shutdown(context),
        }
    }
}
