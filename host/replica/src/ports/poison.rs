//! Freezes a group after too many consecutive traps.

use super::Outcome;

/// A group's policy for poison commands, which trap repeatedly, and the policy's current state. Like all of
/// [`AppliedPoint`], it is replicated.
///
/// [`AppliedPoint`]: super::AppliedPoint
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Poison {
    /// The number of consecutive traps that freezes the group. 0 disables freezing.
    pub freeze_after: u32,
    /// The current number of consecutive traps. A reply, a rejection, an unfreeze entry or a plugin upgrade
    /// resets it.
    pub traps_in_a_row: u32,
    /// The index of the entry that froze the group, or `None` if it is not frozen.
    pub frozen_at: Option<u64>,
}

impl Poison {
    /// Creates a policy that freezes the group after `traps` consecutive traps, with none counted yet.
    #[must_use]
    pub fn freezing_after(traps: u32) -> Self {
        Self { freeze_after: traps, ..Self::default() }
    }

    /// Returns whether the group is frozen, and so refuses commands.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.frozen_at.is_some()
    }

    /// Records the outcome of a command or timer in the entry at `index`, and freezes the group if the
    /// threshold is reached.
    pub(crate) fn record_outcome(&mut self, index: u64, outcome: &Outcome) {
        match outcome {
            Outcome::Reply(_) | Outcome::Rejection(_) => self.traps_in_a_row = 0,
            Outcome::Trapped(_) => {
                self.traps_in_a_row = self.traps_in_a_row.saturating_add(1);
                self.freeze_if_due(index);
            }
            Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_)
            | Outcome::Message(_)
            | Outcome::Range(_) => {}
        }
    }

    /// Changes the threshold at the entry `index`. The group freezes immediately if it has already reached
    /// the new threshold.
    pub(crate) fn set_threshold(&mut self, index: u64, freeze_after: u32) {
        self.freeze_after = freeze_after;
        self.freeze_if_due(index);
    }

    fn freeze_if_due(&mut self, index: u64) {
        if self.freeze_after > 0 && self.traps_in_a_row >= self.freeze_after {
            self.frozen_at.get_or_insert(index);
        }
    }

    /// Unfreezes the group, and resets the trap count.
    pub(crate) fn unfreeze(&mut self) {
        *self = Self::freezing_after(self.freeze_after);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::{Trap, TrapKind};
    use bytes::Bytes;

    fn trap() -> Outcome {
        Outcome::Trapped(Trap { kind: TrapKind::Instruction, message: String::new() })
    }

    #[test]
    fn group_freezes_after_consecutive_traps() {
        let mut poison = Poison::freezing_after(2);
        for (index, outcome) in [
            (5, trap()),
            (6, Outcome::Reply(Bytes::new())),
            (7, trap()),
            (8, Outcome::Rejection(Bytes::new())),
        ] {
            poison.record_outcome(index, &outcome);
            assert!(!poison.is_frozen(), "{index}");
        }
        poison.record_outcome(9, &trap());
        poison.record_outcome(10, &trap());
        assert_eq!(poison.frozen_at, Some(10));
        poison.record_outcome(11, &trap());
        assert_eq!(poison.frozen_at, Some(10), "later traps do not change the index");
        poison.unfreeze();
        assert_eq!(poison, Poison::freezing_after(2));
    }

    #[test]
    fn setting_trap_threshold_freezes_group_that_has_already_reached_it() {
        let mut poison = Poison::default();
        for index in 5..105 {
            poison.record_outcome(index, &trap());
        }
        assert!(!poison.is_frozen());
        poison.set_threshold(200, 100);
        assert_eq!(poison.frozen_at, Some(200));
        poison.set_threshold(201, 0);
        assert_eq!(poison.frozen_at, Some(200), "only an unfreeze or a plugin upgrade ends the freeze");
    }
}
