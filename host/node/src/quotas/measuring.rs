use quorate_types::GroupId;
use std::{collections::BTreeMap, time::Duration};

/// A group is measured again after so long at the earliest.
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// And so seldom that no more bytes a second are processed for it: a measurement reads or saves the whole state.
const BYTES_PER_SECOND_MAX: u64 = 16 << 20;

/// When groups were measured last, beside the snapshots that are taken anyhow.
#[derive(Debug, Default)]
pub struct Measuring {
    next: BTreeMap<GroupId, Duration>,
}

impl Measuring {
    /// Whether a group with so many bytes is to be measured now.
    pub fn is_due(&mut self, now: Duration, group: GroupId, bytes: u64) -> bool {
        self.next.retain(|_, next| now < *next);
        if self.next.contains_key(&group) {
            return false;
        }
        self.next.insert(group, now + PAUSE_MIN.max(Duration::from_secs(bytes / BYTES_PER_SECOND_MAX)));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_groups_are_measured_less_often() {
        let (mut measuring, at) = (Measuring::default(), Duration::from_secs);
        assert!(measuring.is_due(at(1), GroupId(1), 1) && measuring.is_due(at(1), GroupId(2), 1 << 30));
        assert!(!measuring.is_due(at(5), GroupId(1), 1) && measuring.is_due(at(6), GroupId(1), 1));
        assert!(!measuring.is_due(at(64), GroupId(2), 1) && measuring.is_due(at(65), GroupId(2), 1));
    }
}
