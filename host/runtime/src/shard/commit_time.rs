//! Measures commit latency. Samples one entry at a time, so the overhead is negligible.

use quorate_consensus::Effect;
use quorate_types::GroupId;
use std::time::Duration;

/// A sample is abandoned if its entry is not committed in this time, because its group has then lost its
/// quorum or changed its leader.
const PATIENCE: Duration = Duration::from_secs(10);

/// The entry that is being sampled, if any: its group, its index, and when it was passed to the log writer.
#[derive(Debug, Default)]
pub(super) struct CommitTime(Option<(GroupId, u64, Duration)>);

impl CommitTime {
    /// Scans the effects of one step. Returns the latency of the sampled entry if it has now been committed.
    pub(super) fn watch(
        &mut self,
        effects: &[Effect],
        now: Duration,
        leads: impl Fn(GroupId) -> bool,
    ) -> Option<Duration> {
        let Some((group, index, since)) = self.0 else {
            let mut written = effects.iter().filter_map(|effect| match effect {
                Effect::Persist(persist) => Some((persist.group, persist.entries.last()?.index, now)),
                _ => None,
            });
            self.0 = written.next().filter(|(group, ..)| leads(*group));
            return None;
        };
        let is_it = |effect: &Effect| match effect {
            Effect::Apply { group: of, entries } => {
                *of == group && entries.last().is_some_and(|(entry, _)| entry.index >= index)
            }
            _ => false,
        };
        let took = now.saturating_sub(since);
        let is_committed = effects.iter().any(is_it);
        if is_committed || took >= PATIENCE {
            self.0 = None;
        }
        is_committed.then_some(took)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::{CommittedEntry, EntryBody, LogEntry, Persist};

    const GROUP: GroupId = GroupId(7);

    fn written(index: u64) -> Effect {
        let entries = vec![LogEntry { index, term: 1, data: bytes::Bytes::new() }];
        Effect::Persist(Persist { group: GROUP, sequence: 1, restored: None, entries, hard_state: None })
    }

    fn committed(group: GroupId, index: u64) -> Effect {
        let entry = CommittedEntry { index, term: 1, body: EntryBody::Empty };
        Effect::Apply { group, entries: vec![(entry, Vec::new())] }
    }

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn an_entry_of_a_group_that_is_led_is_measured_until_it_is_committed() {
        let mut commits = CommitTime::default();
        assert_eq!(commits.watch(&[written(5)], seconds(1), |_| false), None);
        assert_eq!(commits.watch(&[committed(GROUP, 5)], seconds(2), |_| true), None, "this node was not the leader");
        assert_eq!(commits.watch(&[written(6), written(7)], seconds(3), |_| true), None);
        assert_eq!(
            commits.watch(&[committed(GroupId(8), 9), committed(GROUP, 5)], seconds(4), |_| true),
            None
        );
        assert_eq!(commits.watch(&[committed(GROUP, 6)], seconds(5), |_| true), Some(seconds(2)));
    }

    #[test]
    fn what_no_majority_takes_is_measured_no_further() {
        let mut commits = CommitTime::default();
        commits.watch(&[written(5)], seconds(1), |_| true);
        assert_eq!(commits.watch(&[], seconds(11), |_| true), None);
        commits.watch(&[written(6)], seconds(12), |_| true);
        assert_eq!(commits.watch(&[committed(GROUP, 6)], seconds(13), |_| true), Some(seconds(1)));
    }
}
