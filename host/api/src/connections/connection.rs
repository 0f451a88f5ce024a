//! Wraps an accepted socket with the first-request timeout, idle tracking, eviction and write coalescing.

use super::{
    Connections,
    activity::Activity,
    closing::{Closing, LastResponse},
    coalescing::WriteCoalescer,
    maybe_tls::MaybeTlsStream,
    preamble::PreambleScanner,
};
use quorate_tls::ConnectionInfo;
use std::{
    io::{self, ErrorKind, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Instant,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Sleep, sleep},
};

/// The size of an HTTP/2 PING frame. Reads and writes up to this size count as keep-alives, not as activity.
const PING_BYTES: usize = 17;

/// An accepted connection. Dropping it frees its slot.
pub(crate) struct Connection {
    stream: MaybeTlsStream,
    info: ConnectionInfo,
    activity: Arc<Activity>,
    /// The scanner and the deadline for the HTTP/2 preface or the first request head. `None` once that has
    /// arrived.
    preamble: Option<(PreambleScanner, Pin<Box<Sleep>>)>,
    coalescer: WriteCoalescer,
    closing: Closing,
    connections: Arc<Connections>,
    id: u64,
}

impl Connection {
    pub(super) fn new(
        stream: TcpStream,
        info: ConnectionInfo,
        activity: Arc<Activity>,
        connections: Arc<Connections>,
        id: u64,
    ) -> Self {
        // Responses are small and latency-sensitive.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        let preamble =
            Some((PreambleScanner::default(), Box::pin(sleep((connections.first_request_timeout)()))));
        let stream = MaybeTlsStream::new(stream, connections.certificates.clone(), info.clone());
        let coalescer = WriteCoalescer::default();
        Self { stream, info, activity, preamble, coalescer, closing: Closing::default(), connections, id }
    }

    /// The information that is attached to each request of this connection.
    pub(super) fn info(&self) -> &ConnectionInfo {
        &self.info
    }

    /// The shared state in which the HTTP/1 request handler records each response.
    pub(super) fn last_response(&self) -> Arc<LastResponse> {
        self.closing.last.clone()
    }

    /// Fails if the connection was closed in favor of a new one. If not, the task is woken when that happens.
    fn check_evicted(&self, context: &Context<'_>) -> io::Result<()> {
        if self.activity.poll_closed(context) { Err(ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    fn record_transfer(&self, bytes: usize) {
        if bytes > PING_BYTES {
            self.activity.record_traffic();
        }
    }

    fn record_read(&mut self, bytes: &[u8]) {
        self.record_transfer(bytes.len());
        if let Some((preamble, _)) = &mut self.preamble
            && preamble.scan(bytes)
        {
            self.preamble = None;
            self.activity.mark_established();
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check_evicted(context)?;
        let before = buffer.filled().len();
        let read = Pin::new(&mut this.stream).poll_read(context, buffer);
        match &read {
            Poll::Ready(Ok(())) => this.record_read(&buffer.filled()[before..]),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => {
                if let Some((_, deadline)) = &mut this.preamble
                    && deadline.as_mut().poll(context).is_ready()
                {
                    return Poll::Ready(Err(ErrorKind::TimedOut.into()));
                }
            }
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check_evicted(context)?;
        ready!(this.coalescer.poll_ready(context, Instant::now(), bytes.len()));
        let written = Pin::new(&mut this.stream).poll_write(context, bytes);
        if let Poll::Ready(Ok(bytes)) = written {
            this.record_transfer(bytes);
        }
        written
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check_evicted(context)?;
        let bytes = parts.iter().map(|part| part.len()).sum();
        ready!(this.coalescer.poll_ready(context, Instant::now(), bytes));
        let written = Pin::new(&mut this.stream).poll_write_vectored(context, parts);
        if let Poll::Ready(Ok(bytes)) = written {
            this.record_transfer(bytes);
        }
        written
    }

    fn is_write_vectored(&self) -> bool {
        // The HTTP/2 library calls this once, before its first write, to choose the size below which it
        // copies frames into a shared buffer: 256 bytes with vectored writes, and 1,024 without. Returning
        // `false` for that call makes it coalesce more frames.
        self.coalescer.has_written() && self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let flushed = Pin::new(&mut this.stream).poll_flush(context);
        // While an HTTP/1 response is pending, hyper flushes at each wake-up but does not read.
        this.check_evicted(context)?;
        if this.closing.is_abandoned(&mut this.stream, context) {
            return Poll::Ready(Err(ErrorKind::ConnectionAborted.into()));
        }
        flushed
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.closing.is_lingering() {
            ready!(Pin::new(&mut this.stream).poll_shutdown(context))?;
        }
        this.closing.poll_linger(&mut this.stream, context).map(Ok)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.connections.remove(self.id);
    }
}
