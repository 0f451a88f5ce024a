//! Tracks which pending calls another leader may have attempted. The server may still be processing such a call, and
//! a worker cannot claim that it was never sent.

use super::Call;
use quorate_replica::ports::AppliedPoint;

/// The highest number of a message that was pending when the replica's term or bounds changed.
#[derive(Clone, Copy, Debug, Default)]
pub struct InheritedCalls(u64);

impl InheritedCalls {
    /// Call it before a courier can see `current`.
    pub fn advance(&mut self, previous: &AppliedPoint, current: &AppliedPoint) {
        let ownership =
            |point: &AppliedPoint| (point.term, point.range.as_ref().map(|range| range.generation));
        if ownership(previous) != ownership(current) {
            let outbox = &current.tables.messages.outbox;
            let pending = outbox.backlogs().flat_map(|backlog| outbox.pending(backlog.destination));
            self.0 = pending.map(|message| message.number).fold(self.0, u64::max);
        }
    }

    /// Counts the attempts of other leaders as one that was lost.
    pub(super) fn mark(self, call: Call) -> Call {
        Call { failures: call.failures.saturating_add(u32::from(call.message.number <= self.0)), ..call }
    }
}
