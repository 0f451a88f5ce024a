//! Decides when a tenant's groups are marked as full because the tenant exceeds its storage or memory quota.

use quorate_types::{Level, MachineKind, StoredBytes};

/// The number of consecutive checks that must find a tenant over its quota. One is not enough, because two
/// nodes may both count a group during a leader change.
const LOOKS_MIN: u32 = 5;
/// Groups stop being full once the tenant's usage drops to this percentage of its quota. The gap prevents
/// flapping.
const ROOM_PERCENT: u64 = 95;

/// The result of a quota check, which applies to the tenant's groups that this node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredStep {
    /// Whether the groups should be marked as full. `None` leaves them as they are.
    pub is_full: Option<bool>,
    /// Whether the groups' sizes should be measured again, because the estimated usage is near or above the
    /// quota.
    pub measures: bool,
}

impl StoredStep {
    /// Combines this storage quota decision with the plugin memory quota's. A memory machine is subject to
    /// both.
    #[must_use]
    pub fn with_memory(self, memory: Self) -> Self {
        let is_full = match (self.is_full, memory.is_full) {
            (Some(true), _) | (_, Some(true)) => Some(true),
            (Some(false), Some(false)) => Some(false),
            _ => None,
        };
        // Linear memory shrinks only at a checkpoint.
        Self { is_full, measures: self.measures || memory.measures }
    }
}

/// Returns whether a group of this kind may be marked as full. Earlier releases ignore the mark on a memory
/// machine, so their replicas would diverge.
#[must_use]
pub fn can_be_full(kind: MachineKind, level: Level) -> bool {
    match kind {
        MachineKind::Store => level >= Level::FULL,
        MachineKind::Memory => level >= Level::SAFEGUARDS,
    }
}

/// Decides whether the groups of a tenant are full.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fullness {
    /// The number of consecutive checks that found the tenant over its quota.
    over: u32,
}

impl Fullness {
    /// Checks the tenant's total usage in all its groups against its quota of `max` bytes.
    pub fn look(&mut self, stored: StoredBytes, max: Option<u64>) -> StoredStep {
        let Some(max) = max else {
            self.over = 0;
            return StoredStep { is_full: Some(false), measures: false };
        };
        self.over = if stored.measured > max { self.over.saturating_add(1) } else { 0 };
        let room = u64::try_from(u128::from(max) * u128::from(ROOM_PERCENT) / 100).unwrap_or(max);
        let is_full =
            if self.over >= LOOKS_MIN { Some(true) } else { (stored.measured <= room).then_some(false) };
        StoredStep { is_full, measures: stored.measured.saturating_add(stored.since) > room }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(measured: u64, since: u64) -> StoredBytes {
        StoredBytes { measured, since }
    }

    #[test]
    fn groups_are_full_once_it_is_certain_and_have_room_again_a_little_below() {
        let mut fullness = Fullness::default();
        let mut look = |measured, since| fullness.look(stored(measured, since), Some(100));
        assert_eq!(look(50, 45), StoredStep { is_full: Some(false), measures: false });
        assert_eq!(look(50, 46), StoredStep { is_full: Some(false), measures: true });
        for _ in 1..LOOKS_MIN {
            assert_eq!(look(101, 0), StoredStep { is_full: None, measures: true });
        }
        assert_eq!(look(101, 0).is_full, Some(true));
        assert_eq!(look(96, 0), StoredStep { is_full: None, measures: true }, "no change between the low watermark and the quota");
        assert_eq!(look(95, 0).is_full, Some(false));
        assert_eq!(look(101, 0).is_full, None, "the count of checks starts over");
    }

    #[test]
    fn without_a_quota_there_is_room() {
        let step = Fullness::default().look(stored(u64::MAX, u64::MAX), None);
        assert_eq!(step, StoredStep { is_full: Some(false), measures: false });
    }

    #[test]
    fn either_quota_limits_a_memory_machine_after_finalization() {
        assert!(!can_be_full(MachineKind::Memory, Level::EXECUTION));
        assert!(can_be_full(MachineKind::Memory, Level::SAFEGUARDS));
        let step = |is_full| StoredStep { is_full, measures: false };
        for is_full in [Some(true), None, Some(false)] {
            assert_eq!(step(is_full).with_memory(step(Some(false))), step(is_full));
            assert_eq!(step(Some(false)).with_memory(step(is_full)), step(is_full));
        }
    }
}
