//! Measures commit latency. Samples one entry at a time, so the overhead is negligible.

use quorate_consensus::Effect;
use quorate_types::GroupId;
use std::time::Duration;

/// A sample is abandoned if its entry is not committed in this time, because its group has then lost its
/// quorum or changed its leader.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The entry that is being sampled, if any: its group, its index, and when it was passed to the log writer.
#[derive(Debug, Default)]
pub(super) struct CommitLatencySampler(Option<(GroupId, u64, Duration)>);

impl CommitLatencySampler {
    /// Scans the effects of one step. Returns the latency of the sampled entry if it has now been committed.
    pub(super) fn observe(
        &mut self,
        effects: &[Effect],
        now: Duration,
        is_leader: impl Fn(GroupId) -> bool,
    ) -> Option<Duration> {
        let Some((group, index, since)) = self.0 else {
            let mut written = effects.iter().filter_map(|effect| match effect {
                Effect::Persist(persist) => Some((persist.group, persist.entries.last()?.index, now)),
                _ => None,
            });
            self.0 = written.next().filter(|(group, ..)| is_leader(*group));
            return None;
        };
        let applies_sampled_entry = |effect: &Effect| match effect {
            Effect::Apply { group: applied_group, entries } => {
                *applied_group == group && entries.last().is_some_and(|(entry, _)| entry.index >= index)
            }
            _ => false,
        };
        let latency = now.saturating_sub(since);
        let is_committed = effects.iter().any(applies_sampled_entry);
        if is_committed || latency >= SAMPLE_TIMEOUT {
            self.0 = None;
        }
        is_committed.then_some(latency)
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
    fn latency_is_measured_from_write_to_commit_only_on_leader() {
        let mut sampler = CommitLatencySampler::default();
        assert_eq!(sampler.observe(&[written(5)], seconds(1), |_| false), None);
        assert_eq!(
            sampler.observe(&[committed(GROUP, 5)], seconds(2), |_| true),
            None,
            "this node was not the leader"
        );
        assert_eq!(sampler.observe(&[written(6), written(7)], seconds(3), |_| true), None);
        assert_eq!(
            sampler.observe(&[committed(GroupId(8), 9), committed(GROUP, 5)], seconds(4), |_| true),
            None
        );
        assert_eq!(sampler.observe(&[committed(GROUP, 6)], seconds(5), |_| true), Some(seconds(2)));
    }

    #[test]
    fn uncommitted_sample_is_abandoned_after_timeout() {
        let mut sampler = CommitLatencySampler::default();
        sampler.observe(&[written(5)], seconds(1), |_| true);
        assert_eq!(sampler.observe(&[], seconds(11), |_| true), None);
        sampler.observe(&[written(6)], seconds(12), |_| true);
        assert_eq!(sampler.observe(&[committed(GROUP, 6)], seconds(13), |_| true), Some(seconds(1)));
    }
}
