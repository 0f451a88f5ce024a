//! Sends requests to the leader of a range, in order to deliver slices and to read the range's state.

use crate::{CallError, PeersHandle};
use quorate_proto::peer::v1::{RangeReply, RangeRequest};
use quorate_types::NodeId;
use std::{sync::PoisonError, time::Duration};

impl PeersHandle {
    /// Fills in the request's handshake and sends it. Range calls to one node share a dedicated connection.
    ///
    /// # Errors
    /// If the node is unreachable, or does not reply within the request's timeout. It may have proposed the
    /// control entry anyway.
    pub async fn call_range(&self, node: NodeId, request: RangeRequest) -> Result<RangeReply, CallError> {
        let (target, timeout) = (self.inner.target(node)?, Duration::from_millis(request.timeout_ms));
        let peer = self.inner.peer(node).ok_or(CallError::UnknownNode { node })?;
        let shared = || peer.range_client.lock().unwrap_or_else(PoisonError::into_inner);
        let call = async {
            let cached = shared().clone().filter(|(connected, _)| *connected == target);
            let mut client = match cached {
                Some((_, client)) => client,
                None => target.connect(&self.inner.config).await?,
            };
            *shared() = Some((target.clone(), client.clone()));
            let request = RangeRequest { hello: Some(self.inner.identity.hello(node)), ..request };
            Ok(client.call_range(request).await.map_err(|status| target.status_error(&status))?.into_inner())
        };
        let reply = tokio::time::timeout(timeout, self.inner.shutdown.run_until_cancelled(call)).await;
        let reply = reply.map_or(Err(CallError::TimedOut { node, waited: timeout }), |reply| {
            reply.unwrap_or(Err(CallError::Closed))
        });
        reply.inspect_err(|_| *shared() = None)
    }
}
