//! Holds each read until its index has been applied, and then passes it to an observer, the plugin instance
//! that runs queries.

use super::{ApplyEffect, ReplicaRefusal, effect::Effects};
use quorate_replica::Replica;
use std::mem;

/// A read that may be answered once `index` is applied.
pub(super) struct PendingRead<W> {
    pub(super) index: u64,
    pub(super) waiter: W,
    pub(super) runs_query: bool,
}

/// The reads whose index has not been applied yet.
pub(super) struct PendingReads<W>(Vec<PendingRead<W>>);

impl<W> Default for PendingReads<W> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<W> PendingReads<W> {
    /// Serves the read if its index has been applied, and queues it otherwise.
    pub(super) fn serve_or_queue(
        &mut self,
        replica: &Replica,
        read: PendingRead<W>,
        effects: &mut Effects<W>,
    ) {
        if replica.applied().index < read.index {
            self.0.push(read);
            return;
        }
        let waiter = read.waiter;
        effects.push(if !read.runs_query {
            ApplyEffect::IndexReached(waiter)
        } else {
            match replica.read_point() {
                Ok(point) => ApplyEffect::Query { point, waiter },
                Err(fault) => ApplyEffect::Refused {
                    waiter,
                    reason: ReplicaRefusal::Unreadable { reason: fault.to_string() },
                },
            }
        });
    }

    /// Serves all queued reads whose index has been applied.
    pub(super) fn serve_ready(&mut self, replica: &Replica, effects: &mut Effects<W>) {
        let applied = replica.applied().index;
        if self.0.iter().all(|read| read.index > applied) {
            return;
        }
        for read in mem::take(&mut self.0) {
            // A read that is not ready yet is queued again.
            self.serve_or_queue(replica, read, effects);
        }
    }

    /// Fails all queued reads.
    pub(super) fn refuse_all(&mut self, reason: &ReplicaRefusal, effects: &mut Effects<W>) {
        let refused = mem::take(&mut self.0).into_iter();
        effects
            .extend(refused.map(|read| ApplyEffect::Refused { waiter: read.waiter, reason: reason.clone() }));
    }
}
