//! Batches the reads that a quorum confirmed together, so that their replica's threads are woken only once.

use crate::{replicas::Registry, waiters::PendingRead};
use quorate_consensus::Refusal;
use quorate_types::GroupId;
use std::{collections::BTreeMap, sync::atomic::Ordering};

/// The reads that one step has confirmed, by group and read index.
#[derive(Default)]
pub(super) struct ConfirmedReads(BTreeMap<(GroupId, u64), Vec<PendingRead>>);

impl ConfirmedReads {
    pub(super) fn push(&mut self, group: GroupId, index: u64, ticket: PendingRead) {
        ticket.is_confirmed.store(true, Ordering::Relaxed);
        self.0.entry((group, index)).or_default().push(ticket);
    }

    /// Queues the reads on their replicas, which serve them once they have applied the read index.
    pub(super) fn serve(self, registry: &Registry) {
        for ((group, index), tickets) in self.0 {
            let Some(replica) = registry.get(group) else {
                tickets.into_iter().for_each(|ticket| ticket.refuse(Refusal::NoLocalReplica));
                continue;
            };
            if let Some(requested_at) = tickets.iter().filter_map(|ticket| ticket.issued_at).max() {
                replica.shared.record_confirmed_read(requested_at, index);
            }
            replica.read(index, tickets);
        }
    }
}
