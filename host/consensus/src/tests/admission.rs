//! Tests of admission control: throttled groups append round-robin, a few entries at a time.

use super::{
    cluster::voters,
    lone::{Lone, apply_reports, config, persists},
};
use crate::{
    Command, Effect, GivingWay, GroupInput, Input, Partition, RaftState, RequestId,
    admission::{Admission, LogProgress},
};
use quorate_types::{GroupId, ReplicaId, SessionId};
use std::{ops::RangeInclusive, time::Duration};

/// Commit latencies far below (`FAST`) and far above (`SLOW`) the limit for a slow commit.
const FAST: Duration = Duration::from_micros(100);
const SLOW: Duration = Duration::from_millis(5);

/// A Raft worker that leads single-replica groups, with a disk that the test controls.
struct Leader {
    lone: Lone,
    /// The pending writes, as group ID and sequence number.
    writes: Vec<(u64, u64)>,
    /// The next step reports these entries as applied.
    applied: Vec<Input>,
    requests: u64,
}

impl Leader {
    /// Opens `groups`, and throttles those in `throttled` as one tenant.
    fn new(groups: RangeInclusive<u64>, giving_way: RangeInclusive<u64>) -> Self {
        let mut leader =
            Self { lone: Lone::closed(config()), writes: Vec::new(), applied: Vec::new(), requests: 0 };
        let open =
            |group| Input::Open(Box::new(RaftState::bootstrap(GroupId(group), ReplicaId(1), voters([1]))));
        leader.step(groups.map(open).collect());
        while !leader.writes.is_empty() {
            leader.finish(Duration::ZERO);
        }
        leader.step(vec![Input::GiveWay(giving_way.map(|group| (GroupId(group), "busy".into())).collect())]);
        leader
    }

    /// Runs a step, and returns the groups that appended entries.
    fn step(&mut self, inputs: Vec<Input>) -> Vec<u64> {
        let effects = self.lone.step(self.applied.drain(..).chain(inputs).collect());
        self.applied = apply_reports(&effects);
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Refused { .. })), "{effects:?}");
        self.writes.extend(persists(&effects).map(|persist| (persist.group.0, persist.number)));
        persists(&effects)
            .filter(|persist| !persist.entries.is_empty())
            .map(|persist| persist.group.0)
            .collect()
    }

    fn propose(&mut self, groups: impl IntoIterator<Item = u64>, command: &Command) -> Vec<u64> {
        let propose = |group| {
            self.requests += 1;
            Input::command(GroupId(group), RequestId(self.requests), command.clone())
        };
        let inputs = groups.into_iter().map(propose).collect();
        self.step(inputs)
    }

    fn submit(&mut self, groups: impl IntoIterator<Item = u64>) -> Vec<u64> {
        self.propose(groups, &Command::new("x"))
    }

    /// Advances the clock by `after`, completes all pending writes, and returns the groups that append next.
    fn finish(&mut self, after: Duration) -> Vec<u64> {
        self.lone.now.monotonic += after;
        let persisted = |(group, number)| Input::group(GroupId(group), GroupInput::Persisted { number });
        let inputs = self.writes.drain(..).map(persisted).collect();
        self.step(inputs)
    }
}

#[test]
fn groups_that_give_way_append_in_turns_and_others_at_once() {
    let mut leader = Leader::new(1..=5, 1..=3);
    assert_eq!(leader.submit(1..=5), [4, 5, 1]);
    assert_eq!(leader.submit([1, 4]), [4], "group 1 is queued after the others");
    assert_eq!(leader.finish(FAST), [2, 3]);
    assert_eq!(leader.finish(FAST), [1]);
    assert_eq!(leader.finish(FAST), [0; 0]);
}

#[test]
fn more_are_on_their_way_while_they_are_in_time_and_half_as_many_behind_a_late_one() {
    let mut leader = Leader::new(1..=16, 1..=16);
    let mut appended = leader.submit(1..=16);
    let sizes = [FAST, FAST, FAST, FAST, FAST, SLOW, SLOW, FAST].map(|after| {
        leader.submit(appended.clone());
        appended = leader.finish(after);
        appended.len()
    });
    assert_eq!(sizes, [2, 3, 4, 5, 6, 3, 2, 3]);
}

#[test]
fn they_pause_where_one_at_a_time_is_late_until_enough_were_in_time() {
    let mut leader = Leader::new(1..=2, 1..=2);
    leader.submit([1]);
    leader.finish(FAST);
    assert_eq!((leader.submit(1..=2), leader.lone.shard.next_admission()), (vec![1], None));
    assert_eq!(leader.finish(SLOW), [0; 0]);
    let mut pauses = Vec::new();
    while let Some(due) = leader.lone.shard.next_admission() {
        pauses.push(due - leader.lone.now.monotonic);
        leader.lone.now.monotonic = due;
        let [group] = leader.step(Vec::new())[..] else { panic!("exactly one group appends") };
        leader.submit([3 - group]);
        leader.finish(FAST);
    }
    assert!(pauses.len() > 1 && pauses.is_sorted_by(|before, behind| before > behind), "{pauses:?}");
}

#[test]
fn a_group_waits_for_a_bounded_number_of_commits_however_many_wait() {
    let mut leader = Leader::new(1..=160, 1..=160);
    assert_eq!(leader.submit(1..=160).len(), 10);
}

#[test]
fn an_entry_that_is_not_committed_holds_up_others_for_two_ticks_at_most() {
    let mut leader = Leader::new(1..=2, 1..=2);
    assert_eq!(leader.submit(1..=2), [1]);
    leader.lone.now.monotonic += 2 * config().heartbeat_interval;
    assert_eq!(leader.step(Vec::new()), [2]);
}

#[test]
fn timers_wait_for_their_turn_and_signs_of_life_do_not() {
    let mut leader = Leader::new(1..=3, 1..=3);
    assert_eq!(leader.submit([1]), [1]);
    assert_eq!(leader.step(vec![Input::group(GroupId(2), GroupInput::ProposeTimers)]), [0; 0]);
    let sign = Command::KeepSession { session: SessionId { term: 1, number: 1 }, answered_below: 0 };
    assert_eq!(leader.propose([3], &sign), [3]);
    assert_eq!(leader.submit([3]), [0; 0]);
    assert_eq!(leader.finish(FAST), [2, 3]);
}

#[test]
fn all_that_waits_goes_on_when_its_group_gives_way_no_longer() {
    let mut leader = Leader::new(1..=4, 1..=4);
    assert_eq!(leader.submit(1..=4), [1]);
    let fewer = [1, 2, 3].map(|group| (GroupId(group), "busy".into()));
    assert_eq!(leader.step(vec![Input::GiveWay(fewer.into())]), [4]);
    assert_eq!(leader.step(vec![Input::GiveWay(GivingWay::new())]), [2, 3]);
}

#[test]
fn large_entries_that_are_all_slow_do_not_pass_for_fast_and_pause_by_their_size() {
    let pause = |bytes: usize| {
        let mut leader = Leader::new(1..=2, 1..=2);
        leader.propose(1..=2, &Command::new(vec![7; bytes]));
        leader.finish(SLOW);
        leader.lone.shard.next_admission().map(|due| due - leader.lone.now.monotonic)
    };
    assert_eq!(pause(100), None, "the first small entry sets the baseline");
    assert_eq!(pause(128 << 10), Some(pause(32 << 10).expect("the commit is slow") * 4));
}

#[test]
fn pauses_grow_with_the_shards_that_a_tenant_uses() {
    let pause = |shards| {
        let partition = Partition::new(shards);
        let mut admission = Admission::default();
        admission.set((1..=20).map(|group| (GroupId(group), "busy".into())).collect(), partition);
        let progress = LogProgress { last: 1, last_bytes: 32 << 10, committed: 1, wants_entry: true };
        admission.appended(GroupId(1), &progress, Duration::ZERO);
        admission.note(GroupId(1), &progress, Default::default, SLOW, FAST);
        admission.due().expect("the group waits") - SLOW
    };
    assert!(!pause(1).is_zero());
    assert_eq!(pause(4), pause(1) * 4);
}
