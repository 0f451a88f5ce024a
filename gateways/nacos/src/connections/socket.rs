//! Wraps a gRPC client's TCP stream, to tie its `Connection` to the lifetime of the socket.

use super::Connection;
use crate::connection_limit::ConnectionPermit;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::transport::server::Connected;

/// The TCP stream of a gRPC client. Every call on it obtains the client's `Connection` from it, and dropping
/// it reports the disconnect.
pub(crate) struct Socket {
    stream: TcpStream,
    connection: Arc<Connection>,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
    disconnects: mpsc::UnboundedSender<Arc<Connection>>,
    _permit: ConnectionPermit,
}

impl Socket {
    pub(crate) fn new(
        stream: TcpStream,
        connection: Arc<Connection>,
        permit: ConnectionPermit,
        disconnects: mpsc::UnboundedSender<Arc<Connection>>,
    ) -> Self {
        let closed = Box::pin(connection.closed().clone().cancelled_owned());
        Self { stream, connection, closed, disconnects, _permit: permit }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.connection.close();
        // Sending fails only after the gateway has stopped.
        let _ = self.disconnects.send(self.connection.clone());
    }
}

impl Connected for Socket {
    type ConnectInfo = Arc<Connection>;

    fn connect_info(&self) -> Arc<Connection> {
        self.connection.clone()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.closed.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
