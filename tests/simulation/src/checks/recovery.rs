//! Adjusts the checks to a recovery, after which a group's history consists only of the entries that the
//! survivors have.

use super::{Checks, committed::FIRST_INDEX};
use quorate_types::{GroupId, ReplicaId};

impl Checks {
    /// Records that the group was recovered from the log that `term_at` describes, which starts after
    /// `compacted_index`. Committed entries that are missing from that log are lost, which is not a
    /// violation. Returns their number.
    pub(crate) fn record_recovery(
        &mut self,
        group: GroupId,
        term_at: impl Fn(u64) -> Option<u64>,
        compacted_index: u64,
    ) -> u64 {
        let (mut lost, has_model) = (0, !self.is_sharded);
        self.check(group, |checks| {
            let end = checks.committed.first_missing(&term_at, compacted_index);
            lost = checks.committed.truncate(end);
            checks.reference.truncate(end, checks.committed.bodies().filter(|_| has_model))?;
            checks.observed_index = checks.observed_index.min(end - 1);
            Ok(())
        });
        debug_assert!(compacted_index == 0 || compacted_index >= FIRST_INDEX - 1);
        lost
    }

    /// Records that a recovery has excluded this replica. Its state is no longer checked, and it must not
    /// lead or answer reads.
    pub(crate) fn fence(&mut self, group: GroupId, replica: ReplicaId) {
        self.fenced.insert((group, replica));
    }

    pub(crate) fn is_fenced(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.fenced.contains(&(group, replica))
    }
}
