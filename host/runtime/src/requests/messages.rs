//! Submits the message commands of a courier or an operator to a range that this node leads.

use super::{BatchedCommand, Batches, Requests};
use crate::{Deadline, RequestError};
use bytes::Bytes;
use quorate_node::{courier::BATCH_BYTES_MAX, requests::delivery_obstacle};
use quorate_proto::peer::v1::RangeReply;
use quorate_replica::{Command, EntryBody, Obstacle, Receipt};
use quorate_types::GroupId;
use std::sync::Arc;
use tokio::time::Instant;

impl Requests {
    /// Serves `RangeRequest.messages`. The commands pass the same admission as those of clients.
    pub(crate) async fn submit_messages(
        self: &Arc<Self>,
        range: GroupId,
        encoded: &Bytes,
        deadline: Deadline,
    ) -> Result<RangeReply, RequestError> {
        let Ok(EntryBody::Commands { commands, .. }) = EntryBody::decode(encoded) else {
            return Err(RequestError::Internal { detail: "a batch of messages is damaged".to_owned() });
        };
        let blocked = delivery_obstacle(&self.router.cluster.catalog_state(), range, &commands);
        let mut receipts = vec![Receipt::Blocked(blocked.unwrap_or(Obstacle::Unavailable)); commands.len()];
        let deadline = Instant::now() + deadline.remaining();
        let batched = |(sequence, command): (u64, Command)| {
            (blocked.is_none() || !command.is_delivery()).then_some(BatchedCommand {
                sequence,
                command,
                deadline,
                span: None,
            })
        };
        let mut batches = Batches::new(self.clone());
        let mut outcomes = batches.submit(range, (0..).zip(commands).filter_map(batched).collect());
        while batches.unanswered() > 0 {
            outcomes.append(&mut batches.next().await);
        }
        let applied = self.router.leading_replica(range)?.shared.applied_point();
        let mut reply =
            RangeReply { state: applied.range.as_deref().map(Into::into), ..RangeReply::default() };
        for (sequence, outcome) in outcomes {
            let Some(receipt) = usize::try_from(sequence).ok().and_then(|at| receipts.get_mut(at)) else {
                continue;
            };
            *receipt = match outcome {
                Ok(applied) => {
                    reply.receipts_index = reply.receipts_index.max(applied.position.index);
                    applied.outcome.receipt()
                }
                Err(error) => Receipt::Blocked(obstacle(&error)),
            };
        }
        let mut bytes = 0;
        let fitting = receipts.into_iter().take_while(|receipt| {
            bytes += if let Receipt::Outcome(outcome) = receipt { outcome.payload.len() } else { 0 };
            bytes <= BATCH_BYTES_MAX
        });
        reply.receipts = fitting.map(Into::into).collect();
        Ok(reply)
    }
}

fn obstacle(error: &RequestError) -> Obstacle {
    match error {
        RequestError::RangeRefused { .. } => Obstacle::Moving,
        RequestError::GroupFrozen { .. } => Obstacle::Frozen,
        RequestError::QuotaExceeded { .. } => Obstacle::QuotaFull,
        RequestError::RetentionRefused { .. } => Obstacle::StreamFull,
        RequestError::RateExceeded { .. }
        | RequestError::Overloaded { .. }
        | RequestError::RangeThrottled { .. } => Obstacle::Throttled,
        _ => Obstacle::Unavailable,
    }
}
