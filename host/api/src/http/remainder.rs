//! Discards the unread body of a refused HTTP/2 request.
//!
//! An early response resets the stream, and curl then reports a framing error instead of the response. HTTP/1 handles
//! the same problem when it closes the connection.

use crate::connections::{DISCARDED_BYTES_MAX, LINGER_MAX};
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt;
use std::{
    mem,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{sync::oneshot, time::timeout};
use tonic::{Status, body::Body};

/// The part of a request body that its handler did not read.
pub(super) struct Remainder(oneshot::Receiver<Body>);

impl Remainder {
    /// Wraps `body` so that dropping it preserves the unread part.
    pub(super) fn capture(body: &mut Body) -> Self {
        let (sender, receiver) = oneshot::channel();
        *body = Body::new(ReturnedOnDrop { body: mem::take(body), owner: Some(sender) });
        Self(receiver)
    }

    /// Reads until the body ends, fails, or exceeds the size or time limit.
    pub(super) async fn discard(self) {
        let read = async {
            let Ok(mut body) = self.0.await else { return };
            let mut bytes = 0;
            while bytes < DISCARDED_BYTES_MAX
                && let Some(Ok(frame)) = body.frame().await
            {
                bytes += frame.data_ref().map_or(0, Bytes::len);
            }
        };
        let _ = timeout(LINGER_MAX, read).await;
    }
}

struct ReturnedOnDrop {
    body: Body,
    owner: Option<oneshot::Sender<Body>>,
}

impl http_body::Body for ReturnedOnDrop {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(context)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for ReturnedOnDrop {
    fn drop(&mut self) {
        if let Some(owner) = self.owner.take() {
            let _ = owner.send(mem::take(&mut self.body));
        }
    }
}
