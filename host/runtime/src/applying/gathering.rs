//! When the state of a store machine gathers its commits: while its group is busy.

use std::time::Duration;

/// What is gathered is written after so long. A node that is killed applies as much again.
pub(super) const GATHERED_FOR: Duration = Duration::from_millis(250);
/// A group is busy whose entries follow each other within this. Others would gather too few to be worth a timer.
const BUSY_WITHIN: Duration = Duration::from_millis(100);

/// Of one replica. Times are of the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Gathering {
    /// No entries have come yet.
    #[default]
    Idle,
    /// Each commit is written. Entries came last at this time.
    Writes(Duration),
    Gathers(Duration),
    /// The replica goes, or has no such state.
    Never,
}

impl Gathering {
    /// Entries come. Whether gathering begins with them, for [`GATHERED_FOR`].
    pub(super) fn begins(&mut self, now: Duration) -> bool {
        let begins = matches!(*self, Self::Writes(last) if now.saturating_sub(last) < BUSY_WITHIN);
        *self = match *self {
            Self::Never => Self::Never,
            Self::Idle | Self::Writes(_) if !begins => Self::Writes(now),
            _ => Self::Gathers(now),
        };
        begins
    }

    /// Its time is over.
    pub(super) fn end(&mut self) {
        if let Self::Gathers(last) = *self {
            *self = Self::Writes(last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_group_gathers_and_once_for_each_time() {
        let at = Duration::from_millis;
        let mut gathering = Gathering::default();
        assert_eq!([0, 500, 510, 520].map(|ms| gathering.begins(at(ms))), [false, false, true, false]);
        gathering.end();
        assert!(gathering.begins(at(530)), "it is still busy");
        gathering.end();
        assert!(!gathering.begins(at(900)));
        gathering = Gathering::Never;
        gathering.end();
        assert_eq!([1_000, 1_001].map(|ms| gathering.begins(at(ms))), [false, false]);
    }
}
