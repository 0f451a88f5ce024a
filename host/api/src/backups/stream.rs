//! Sends a transfer to its client, no faster than the client reads.

use crate::{ApiError, api::Api, auth::AuthContext};
use futures::{
    StreamExt,
    future::ready,
    stream::{self, BoxStream},
};
use prost::Message;
use quorate_runtime::{
    RequestError,
    backups::{Parts, Transfer, TransferPermit},
};
use std::time::Duration;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// A transfer ends if its client reads nothing for this long, because it pins a snapshot and a permit.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) type Responses<T> = BoxStream<'static, Result<T, Status>>;

impl Api {
    /// Streams `parts` until they end, the client leaves or loses its permission, or the node shuts down.
    pub(super) fn stream<P: 'static, T: Message + 'static>(
        &self,
        auth: &AuthContext,
        permit: TransferPermit,
        parts: Parts<P>,
        convert: fn(P) -> T,
    ) -> Result<Responses<T>, ApiError> {
        let gate = self.gate.with_revocation(auth.revoked());
        let in_flight = gate.enter()?;
        let transfer = permit.start(Box::new(parts.map(move |part| part.map(convert))), T::encoded_len);
        let (sender, receiver) = mpsc::channel(1);
        let task = tokio::spawn(async move {
            let _in_flight = in_flight;
            tokio::select! {
                biased;
                error = gate.closed() => Err(error),
                sent = send(transfer, &sender) => sent.map_err(ApiError::from),
            }
        });
        // The error bypasses the queue, so that an interrupted stream never looks complete.
        let error = stream::once(task).filter_map(|ended| {
            let ended = ended
                .unwrap_or_else(|error| Err(RequestError::Internal { detail: error.to_string() }.into()));
            ready(ended.err().map(|error| Err(Status::from(error))))
        });
        Ok(ReceiverStream::new(receiver).flat_map(stream::iter).map(Ok).chain(error).boxed())
    }
}

/// Sends the parts to the client. A canceled transfer keeps its permit until its last batch has passed the
/// rate limit. Otherwise a client could reserve any amount of the node's budget by canceling calls.
async fn send<T: Send + 'static>(
    transfer: Transfer<T>,
    sender: &mpsc::Sender<Vec<T>>,
) -> Result<(), RequestError> {
    let idle = |_| RequestError::DeadlineExceeded {
        waiting_for: "the client to read".to_owned(),
        waited: IDLE_TIMEOUT,
    };
    let mut next = Some(transfer);
    while let Some(transfer) = next {
        let Ok(slot) = timeout(IDLE_TIMEOUT, sender.reserve()).await.map_err(idle)? else { break };
        let (batch, rest) = transfer.next_batch().await?;
        slot.send(batch);
        next = rest;
    }
    Ok(())
}
