//! Streams that read the events of a range on another node, and manage its consumers.

use crate::{
    CallError, PeersHandle,
    connection::{Client, Target},
};
use futures::{StreamExt, stream::BoxStream};
use quorate_proto::peer::v1::{EventsFrame, EventsReply, EventsRequest};
use quorate_types::NodeId;
use std::sync::{Arc, Mutex, PoisonError};

/// The number of event streams per connection, after which a new connection is opened. It is well below the
/// server's limit, at which streams would block.
const STREAMS_PER_CONNECTION_MAX: usize = 1_024;

/// The requests of one stream.
pub type EventsRequests = BoxStream<'static, EventsRequest>;
/// The replies of one stream.
pub type EventsReplies = BoxStream<'static, EventsReply>;
/// The cached connection for new event streams. They can share it, because a reply is sent only on request.
pub(crate) type EventsConnection = Mutex<Option<Arc<(Target, Client)>>>;

impl PeersHandle {
    /// Opens an event stream to `node`. The replies end if the connection breaks. The caller must set a
    /// timeout.
    ///
    /// # Errors
    /// If the node is unreachable. It may have received the first request anyway.
    pub async fn open_event_stream(
        &self,
        node: NodeId,
        requests: EventsRequests,
    ) -> Result<EventsReplies, CallError> {
        let target = self.inner.target(node)?;
        let peer = self.inner.peer(node).ok_or(CallError::UnknownNode { node })?;
        let shared = || peer.events_connection.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = shared().clone();
        let connection = match cached {
            Some(cached)
                if cached.0 == target && Arc::strong_count(&cached) <= STREAMS_PER_CONNECTION_MAX =>
            {
                cached
            }
            _ => {
                let client = target.connect(&self.inner.config).await?;
                shared().insert(Arc::new((target.clone(), client))).clone()
            }
        };
        let mut hello = Some(self.inner.identity.hello(node));
        let frames = requests.map(move |request| EventsFrame { hello: hello.take(), request: Some(request) });
        let mut client = connection.1.clone();
        let replies = client.events(FrameStream(frames.boxed())).await.map_err(|status| {
            shared().take();
            target.status_error(&status)
        })?;
        // Each stream holds the connection, so that its reference count is the number of streams.
        Ok(replies.into_inner().scan(connection, |_, reply| std::future::ready(reply.ok())).boxed())
    }
}

/// Hides the boxed stream's lifetime, which would keep the compiler from proving that the call's future is
/// `Send`.
struct FrameStream(BoxStream<'static, EventsFrame>);

impl futures::Stream for FrameStream {
    type Item = EventsFrame;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<EventsFrame>> {
        self.0.poll_next_unpin(context)
    }
}
