use quorate_types::{Level, MachineKind, StoredBytes};

/// A tenant has too much once so many looks in a row say so: while a group's lead moves, two nodes may count
/// it.
const LOOKS_MIN: u32 = 5;
/// There is room again once a tenant has so many hundredths of what it may, so that its groups do not go back
/// and forth.
const ROOM_PERCENT: u64 = 95;

/// What is to be done about the groups of a tenant that are led here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredStep {
    /// Whether they are full; none: they stay as they are.
    pub is_full: Option<bool>,
    /// Whether they are to be measured: there may be more than is known, or less.
    pub measures: bool,
}

impl StoredStep {
    /// The step for a memory machine, which is subject to both this quota and the plugin memory quota.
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

/// Whether a group of this kind may be marked as full. Earlier releases ignore the mark on a memory machine, so their
/// replicas would diverge.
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
    /// How many looks in a row have said that the tenant has too much.
    over: u32,
}

impl Fullness {
    /// Looks at what the tenant has in all its groups, of which it may have `max` bytes.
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
        assert_eq!(look(96, 0), StoredStep { is_full: None, measures: true }, "they stay as they are");
        assert_eq!(look(95, 0).is_full, Some(false));
        assert_eq!(look(101, 0).is_full, None, "it is looked at anew");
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
