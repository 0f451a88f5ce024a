//! How an HTTP/1 connection ends, which depends on its last response.

use hyper::{
    Response, StatusCode,
    header::{CONNECTION, HeaderValue},
};
use std::{
    mem::MaybeUninit,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, ReadBuf},
    time::{Sleep, sleep},
};
use tonic::{body::Body, codegen::Body as _};

/// How much of a refused request is discarded: the default size limit of a plugin.
pub(crate) const DISCARDED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// How long a client may keep sending a refused request.
pub(crate) const LINGER_MAX: Duration = Duration::from_secs(10);
const READ_BYTES: usize = 16 * 1024;

/// Whether a client may finish sending its request after this status. One that has timed out gets no further time.
pub(crate) fn lingers_after(status: StatusCode) -> bool {
    !status.is_success() && status != StatusCode::GATEWAY_TIMEOUT
}

/// Properties of the last response, shared between a connection and its request handler.
#[derive(Default)]
pub(super) struct LastResponse {
    is_stream: AtomicBool,
    refused_body: AtomicBool,
}

impl LastResponse {
    /// Records a response. An event stream becomes the connection's last response.
    pub(super) fn record(&self, request_has_body: bool, response: &mut Response<Body>) {
        self.refused_body.store(request_has_body && lingers_after(response.status()), Ordering::Relaxed);
        if !request_has_body && response.body().size_hint().exact().is_none() {
            self.is_stream.store(true, Ordering::Relaxed);
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

/// Reads from a connection at the times when hyper does not.
#[derive(Default)]
pub(super) struct Closing {
    pub(super) last: Arc<LastResponse>,
    discarded_bytes: usize,
    linger: Option<Pin<Box<Sleep>>>,
}

impl Closing {
    /// Whether the client of an event stream has disconnected. If not, the task is woken when it does.
    ///
    /// With half-close allowed, hyper notices only when a write fails, and the watch would hold its quota until then.
    pub(super) fn is_abandoned(&mut self, input: impl AsyncRead + Unpin, context: &mut Context<'_>) -> bool {
        self.last.is_stream.load(Ordering::Relaxed) && self.poll_discard(input, context).is_ready()
    }

    /// Whether [`poll_linger`](Self::poll_linger) has started waiting.
    pub(super) fn is_lingering(&self) -> bool {
        self.linger.is_some()
    }

    /// Discards the rest of a refused request. Closing a socket with unread input resets the connection, and the client
    /// would lose the response (RFC 9112, section 9.6).
    pub(super) fn poll_linger(
        &mut self,
        input: impl AsyncRead + Unpin,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        if !self.last.refused_body.load(Ordering::Relaxed) {
            return Poll::Ready(());
        }
        match self.linger.get_or_insert_with(|| Box::pin(sleep(LINGER_MAX))).as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(()),
            Poll::Pending => self.poll_discard(input, context),
        }
    }

    /// Completes when the input ends, fails or reaches the limit.
    fn poll_discard(&mut self, mut input: impl AsyncRead + Unpin, context: &mut Context<'_>) -> Poll<()> {
        let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
        while self.discarded_bytes < DISCARDED_BYTES_MAX {
            let mut read = ReadBuf::uninit(&mut buffer);
            if ready!(Pin::new(&mut input).poll_read(context, &mut read)).is_err() || read.filled().is_empty()
            {
                break;
            }
            self.discarded_bytes += read.filled().len();
        }
        Poll::Ready(())
    }
}
