//! Tests of admission control: throttled groups append round-robin, a few entries at a time.

use super::{
    cluster::voters,
    lone::{LoneReplica, apply_reports, config, persists},
};
use crate::{
    Command, Effect, GroupInput, Input, Partition, RaftState, RequestId, ThrottledGroups,
    admission::{Admission, LogProgress},
};
use quorate_types::{GroupId, ReplicaId, SessionId};
use std::{ops::RangeInclusive, time::Duration};

/// Commit latencies far below (`FAST`) and far above (`SLOW`) the limit for a slow commit.
const FAST: Duration = Duration::from_micros(100);
const SLOW: Duration = Duration::from_millis(5);

/// A Raft worker that leads single-replica groups, with a disk that the test controls.
struct TestLeader {
    lone: LoneReplica,
    /// The pending writes, as group ID and sequence number.
    pending_writes: Vec<(u64, u64)>,
    /// The next step reports these entries as applied.
    apply_reports: Vec<Input>,
    last_request_id: u64,
}

impl TestLeader {
    /// Opens `groups`, and throttles those in `throttled` as one tenant.
    fn new(groups: RangeInclusive<u64>, throttled: RangeInclusive<u64>) -> Self {
        let mut leader = Self {
            lone: LoneReplica::unopened(config()),
            pending_writes: Vec::new(),
            apply_reports: Vec::new(),
            last_request_id: 0,
        };
        let open =
            |group| Input::Open(Box::new(RaftState::bootstrap(GroupId(group), ReplicaId(1), voters([1]))));
        leader.step(groups.map(open).collect());
        while !leader.pending_writes.is_empty() {
            leader.complete_writes(Duration::ZERO);
        }
        leader.step(vec![Input::Throttle(throttled.map(|group| (GroupId(group), "busy".into())).collect())]);
        leader
    }

    /// Runs a step, and returns the groups that appended entries.
    fn step(&mut self, inputs: Vec<Input>) -> Vec<u64> {
        let effects = self.lone.step(self.apply_reports.drain(..).chain(inputs).collect());
        self.apply_reports = apply_reports(&effects);
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Refused { .. })), "{effects:?}");
        self.pending_writes.extend(persists(&effects).map(|persist| (persist.group.0, persist.sequence)));
        persists(&effects)
            .filter(|persist| !persist.entries.is_empty())
            .map(|persist| persist.group.0)
            .collect()
    }

    fn propose(&mut self, groups: impl IntoIterator<Item = u64>, command: &Command) -> Vec<u64> {
        let propose = |group| {
            self.last_request_id += 1;
            Input::command(GroupId(group), RequestId(self.last_request_id), command.clone())
        };
        let inputs = groups.into_iter().map(propose).collect();
        self.step(inputs)
    }

    fn submit(&mut self, groups: impl IntoIterator<Item = u64>) -> Vec<u64> {
        self.propose(groups, &Command::new("x"))
    }

    /// Advances the clock by `after`, completes all pending writes, and returns the groups that append next.
    fn complete_writes(&mut self, after: Duration) -> Vec<u64> {
        self.lone.now.monotonic += after;
        let persisted = |(group, sequence)| Input::group(GroupId(group), GroupInput::Persisted { sequence });
        let inputs = self.pending_writes.drain(..).map(persisted).collect();
        self.step(inputs)
    }
}

#[test]
fn throttled_groups_append_round_robin_and_others_immediately() {
    let mut leader = TestLeader::new(1..=5, 1..=3);
    assert_eq!(leader.submit(1..=5), [4, 5, 1]);
    assert_eq!(leader.submit([1, 4]), [4], "group 1 is queued after the others");
    assert_eq!(leader.complete_writes(FAST), [2, 3]);
    assert_eq!(leader.complete_writes(FAST), [1]);
    assert_eq!(leader.complete_writes(FAST), [0; 0]);
}

#[test]
fn in_flight_entry_limit_grows_with_fast_commits_and_halves_on_slow_ones() {
    let mut leader = TestLeader::new(1..=16, 1..=16);
    let mut appended = leader.submit(1..=16);
    let sizes = [FAST, FAST, FAST, FAST, FAST, SLOW, SLOW, FAST].map(|after| {
        leader.submit(appended.clone());
        appended = leader.complete_writes(after);
        appended.len()
    });
    assert_eq!(sizes, [2, 3, 4, 5, 6, 3, 2, 3]);
}

#[test]
fn slow_commit_at_in_flight_limit_of_one_adds_shrinking_pauses_between_appends() {
    let mut leader = TestLeader::new(1..=2, 1..=2);
    leader.submit([1]);
    leader.complete_writes(FAST);
    assert_eq!((leader.submit(1..=2), leader.lone.raft_worker.next_admission()), (vec![1], None));
    assert_eq!(leader.complete_writes(SLOW), [0; 0]);
    let mut pauses = Vec::new();
    while let Some(due) = leader.lone.raft_worker.next_admission() {
        pauses.push(due - leader.lone.now.monotonic);
        leader.lone.now.monotonic = due;
        let [group] = leader.step(Vec::new())[..] else { panic!("exactly one group appends") };
        leader.submit([3 - group]);
        leader.complete_writes(FAST);
    }
    assert!(pauses.len() > 1 && pauses.is_sorted_by(|before, after| before > after), "{pauses:?}");
}

#[test]
fn in_flight_entry_limit_scales_with_the_number_of_waiting_groups() {
    let mut leader = TestLeader::new(1..=160, 1..=160);
    assert_eq!(leader.submit(1..=160).len(), 10);
}

#[test]
fn uncommitted_entry_blocks_other_throttled_groups_for_at_most_two_ticks() {
    let mut leader = TestLeader::new(1..=2, 1..=2);
    assert_eq!(leader.submit(1..=2), [1]);
    leader.lone.now.monotonic += 2 * config().heartbeat_interval;
    assert_eq!(leader.step(Vec::new()), [2]);
}

#[test]
fn timer_entries_are_throttled_but_session_keep_alives_are_not() {
    let mut leader = TestLeader::new(1..=3, 1..=3);
    assert_eq!(leader.submit([1]), [1]);
    assert_eq!(leader.step(vec![Input::group(GroupId(2), GroupInput::ProposeTimers)]), [0; 0]);
    let keep_alive = Command::KeepSession { session: SessionId { term: 1, number: 1 }, answered_below: 0 };
    assert_eq!(leader.propose([3], &keep_alive), [3]);
    assert_eq!(leader.submit([3]), [0; 0]);
    assert_eq!(leader.complete_writes(FAST), [2, 3]);
}

#[test]
fn queued_commands_proceed_when_throttling_ends() {
    let mut leader = TestLeader::new(1..=4, 1..=4);
    assert_eq!(leader.submit(1..=4), [1]);
    let fewer = [1, 2, 3].map(|group| (GroupId(group), "busy".into()));
    assert_eq!(leader.step(vec![Input::Throttle(fewer.into())]), [4]);
    assert_eq!(leader.step(vec![Input::Throttle(ThrottledGroups::new())]), [2, 3]);
}

#[test]
fn large_entries_set_no_latency_baseline_and_cause_pauses_proportional_to_their_size() {
    let pause = |bytes: usize| {
        let mut leader = TestLeader::new(1..=2, 1..=2);
        leader.propose(1..=2, &Command::new(vec![7; bytes]));
        leader.complete_writes(SLOW);
        leader.lone.raft_worker.next_admission().map(|due| due - leader.lone.now.monotonic)
    };
    assert_eq!(pause(100), None, "the first small entry sets the baseline");
    assert_eq!(pause(128 << 10), Some(pause(32 << 10).expect("the commit is slow") * 4));
}

#[test]
fn throttling_pause_scales_with_number_of_raft_workers_running_the_tenants_groups() {
    let pause = |raft_workers| {
        let partition = Partition::new(raft_workers);
        let mut admission = Admission::default();
        admission.set_throttled((1..=20).map(|group| (GroupId(group), "busy".into())).collect(), partition);
        let progress =
            LogProgress { last_index: 1, last_entry_bytes: 32 << 10, committed: 1, wants_entry: true };
        admission.record_append(GroupId(1), &progress, Duration::ZERO);
        admission.record_progress(GroupId(1), &progress, Default::default, SLOW, FAST);
        admission.next_admission().expect("the group waits") - SLOW
    };
    assert!(!pause(1).is_zero());
    assert_eq!(pause(4), pause(1) * 4);
}
