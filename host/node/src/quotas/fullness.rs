//! Decides when a tenant's groups are marked as full because the tenant exceeds its storage or memory quota.

use quorate_types::{Level, MachineKind, StoredBytes};
use std::collections::VecDeque;

/// The number of consecutive checks that must find a tenant over its quota, unless the local groups prove it.
/// One is not enough, because two
/// nodes may both count a group during a leader change.
const CHECKS_OVER_QUOTA_MIN: usize = 5;
/// The number of consecutive checks that must find room. One is not enough, because a group is not counted during an
/// election, and a new leader of the catalog has not heard from all nodes.
const CHECKS_WITH_ROOM_MIN: usize = 3;
/// Groups stop being full once the tenant's usage drops to this percentage of its quota. The gap prevents
/// flapping.
const LOW_WATERMARK_PERCENT: u64 = 95;

/// The result of a quota check, which applies to the tenant's groups that this node leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FullnessDecision {
    /// Whether the groups should be marked as full. `None` leaves them as they are.
    pub(super) is_full: Option<bool>,
    /// Whether the groups' sizes should be measured again, because the estimated usage is near or above the
    /// quota.
    pub(super) should_measure: bool,
}

impl FullnessDecision {
    /// Combines this storage quota decision with the decision for the plugin memory quota. A memory machine
    /// is subject to both quotas.
    #[must_use]
    pub(super) fn with_memory(self, memory: Self) -> Self {
        let is_full = match (self.is_full, memory.is_full) {
            (Some(true), _) | (_, Some(true)) => Some(true),
            (Some(false), Some(false)) => Some(false),
            _ => None,
        };
        // Linear memory shrinks only at a checkpoint, which is how a memory machine is measured. The memory
        // quota can therefore request a measurement too.
        Self { is_full, should_measure: self.should_measure || memory.should_measure }
    }
}

/// Returns whether a group of this kind may be marked as full. Earlier releases ignore the mark on a memory
/// machine, so their replicas would diverge.
#[must_use]
pub fn can_be_full(kind: MachineKind, level: Level) -> bool {
    match kind {
        MachineKind::Store => level >= Level::STORAGE_QUOTAS,
        MachineKind::Memory => level >= Level::SAFEGUARDS,
    }
}

/// Returns the usage above which a tenant with a quota of `max` stays full.
#[must_use]
pub fn low_watermark(max: u64) -> u64 {
    u64::try_from(u128::from(max) * u128::from(LOW_WATERMARK_PERCENT) / 100).unwrap_or(max)
}

/// Decides whether the groups of a tenant are full.
#[derive(Debug, Default)]
pub(super) struct FullnessTracker {
    /// The tenant's usage at the last checks, newest first.
    recent: VecDeque<u64>,
}

impl FullnessTracker {
    pub(super) fn latest_bytes(&self) -> u64 {
        self.recent.front().copied().unwrap_or(0)
    }

    /// The usage that enough checks have confirmed.
    pub(super) fn confirmed_bytes(&self) -> u64 {
        self.recent.iter().copied().min().filter(|_| self.recent.len() == CHECKS_OVER_QUOTA_MIN).unwrap_or(0)
    }

    /// Checks the tenant's total usage in all its groups against its quota of `max` bytes.
    pub(super) fn check(&mut self, stored: StoredBytes, max: Option<u64>) -> FullnessDecision {
        self.recent.push_front(stored.counted);
        self.recent.truncate(CHECKS_OVER_QUOTA_MIN);
        self.decide(stored, max)
    }

    /// Like [`check`](Self::check), but only the earlier checks count toward a confirmation.
    pub(super) fn decide(&self, stored: StoredBytes, max: Option<u64>) -> FullnessDecision {
        let Some(max) = max else { return FullnessDecision { is_full: Some(false), should_measure: false } };
        let checks_with_room = self.recent.iter().take_while(|bytes| **bytes <= low_watermark(max)).count();
        let is_full = if self.confirmed_bytes() > max {
            Some(true)
        } else {
            (checks_with_room >= CHECKS_WITH_ROOM_MIN).then_some(false)
        };
        FullnessDecision {
            is_full,
            should_measure: stored.counted.saturating_add(stored.unverified) > low_watermark(max),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(counted: u64, unverified: u64) -> StoredBytes {
        StoredBytes { counted, unverified, ..StoredBytes::default() }
    }

    #[test]
    fn groups_become_full_after_repeated_checks_over_quota_until_usage_reaches_low_watermark() {
        let mut fullness = FullnessTracker::default();
        let mut check = |measured, since| fullness.check(stored(measured, since), Some(100));
        assert_eq!([check(0, 0).is_full, check(0, 0).is_full], [None; 2], "reports may be missing");
        assert_eq!(check(50, 45), FullnessDecision { is_full: Some(false), should_measure: false });
        assert_eq!(check(50, 46), FullnessDecision { is_full: Some(false), should_measure: true });
        for _ in 1..CHECKS_OVER_QUOTA_MIN {
            assert_eq!(check(101, 0), FullnessDecision { is_full: None, should_measure: true });
        }
        assert_eq!(check(101, 0).is_full, Some(true));
        assert_eq!(
            check(96, 0),
            FullnessDecision { is_full: None, should_measure: true },
            "no change between the low watermark and the quota"
        );
        assert_eq!([95; 3].map(|bytes| check(bytes, 0).is_full), [None, None, Some(false)]);
        assert_eq!(check(101, 0).is_full, None, "the count of checks starts over");
    }

    #[test]
    fn groups_are_never_full_without_quota() {
        let decision = FullnessTracker::default().check(stored(u64::MAX, u64::MAX), None);
        assert_eq!(decision, FullnessDecision { is_full: Some(false), should_measure: false });
    }

    #[test]
    fn storage_or_memory_quota_can_mark_memory_machine_full_after_upgrade_is_finalized() {
        assert!(!can_be_full(MachineKind::Memory, Level::EXECUTION));
        assert!(can_be_full(MachineKind::Memory, Level::SAFEGUARDS));
        let decision = |is_full| FullnessDecision { is_full, should_measure: false };
        for is_full in [Some(true), None, Some(false)] {
            assert_eq!(decision(is_full).with_memory(decision(Some(false))), decision(is_full));
            assert_eq!(decision(Some(false)).with_memory(decision(is_full)), decision(is_full));
        }
    }
}
