//! Tests of opening a replica from its persisted state.

use super::{
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, config},
};
use crate::{Effect, EntryBody, Input, LogEntry, LogPoint, RaftState, RaftWorker, RaftWorkerConfig, Request};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::time::Duration;

fn initial_state() -> RaftState {
    RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3))
}

fn entry(index: u64, term: u64) -> LogEntry {
    LogEntry { index, term, data: EntryBody::Empty.encode() }
}

fn open_failure(state: RaftState) -> String {
    let mut lone = LoneReplica::unopened(config());
    let effects = lone.open(state);
    let cause = effects.iter().find_map(|effect| match effect {
        Effect::ReplicaFailed { cause, .. } => Some(cause.clone()),
        _ => None,
    });
    assert_eq!(lone.status().failure, cause);
    cause.expect("a failure")
}

#[test]
fn reopened_replica_resumes_from_persisted_state() {
    let mut lone = LoneReplica::unopened(config());
    let mut state = initial_state();
    state.entries = vec![entry(2, 3), entry(3, 3)];
    state.hard_state.term = 4;
    state.hard_state.vote = Some(ReplicaId(3));
    state.applied = 2;
    lone.open(state);
    let status = lone.status();
    assert_eq!((status.term, status.commit, status.applied), (4, 2, 2), "applied entries count as committed");
    assert_eq!(status.last, LogPoint { index: 3, term: 3 });
}

#[test]
fn log_missing_committed_entries_fails_to_open() {
    let mut lost = initial_state();
    lost.hard_state.commit = 9;
    assert!(open_failure(lost).contains("entries were lost from its disk"));
    let mut ahead = initial_state();
    ahead.applied = 9;
    assert!(open_failure(ahead).contains("entries were lost from its disk"));
}

#[test]
fn log_with_gaps_fails_to_open() {
    let mut gap = initial_state();
    gap.entries = vec![entry(2, 1), entry(4, 1)];
    assert!(open_failure(gap).contains("not consecutive"));
    let mut overlapping = initial_state();
    overlapping.entries = vec![entry(1, 1)];
    assert!(open_failure(overlapping).contains("not consecutive"));
    let mut short = initial_state();
    short.log = crate::LogIndex::from_entries(&[entry(2, 1), entry(3, 1)]).expect("an index");
    short.entries = vec![entry(2, 1)];
    assert!(open_failure(short).contains("entries end at index 2"));
}

#[test]
fn reopening_closes_the_open_replica_first() {
    let mut lone = LoneReplica::new(3);
    lone.step(vec![Input::request(GROUP, crate::RequestId(1), Request::Read(crate::ReadMode::Linearizable))]);
    let effects = lone.open(initial_state());
    assert_eq!(super::lone::refusals(&effects).len(), 1);
    assert_eq!(lone.status().failure, None);
}

#[test]
fn joining_replica_waits_for_a_leader() {
    let mut lone = LoneReplica::unopened(config());
    lone.open(RaftState::joining(GROUP, ReplicaId(1)));
    assert_eq!(lone.ticks(100), [Effect::ReplicationStalled { group: GROUP, is_stalled: true }]);
    // The replica still responds to a leader that it does not know.
    let heartbeat = super::lone::message(crate::RaftMessageType::Heartbeat, 7, 3);
    let effects = lone.step_and_persist(vec![Input::Message(heartbeat)]);
    let answer = super::lone::sent(&effects).next().expect("a response");
    assert_eq!((answer.to_replica, answer.to_node), (7, 7));
}

#[test]
fn statuses_are_ordered_by_group_id() {
    let mut raft_worker = RaftWorker::new(config()).expect("a valid configuration");
    let open = |group| Input::Open(Box::new(RaftState::bootstrap(GroupId(group), ReplicaId(1), voters([1]))));
    raft_worker.step(crate::Now::default(), &mut vec![open(3), open(1), open(2)], &mut Vec::new());
    let groups: Vec<u64> = raft_worker.statuses().map(|status| status.group.0).collect();
    assert_eq!(groups, [1, 2, 3]);
    assert_eq!(raft_worker.status(GroupId(9)), None);
}

#[test]
fn invalid_worker_config_is_refused() {
    let invalid_field = |change: fn(&mut RaftWorkerConfig)| {
        let mut config = config();
        change(&mut config);
        RaftWorker::new(config).err().map(|error| error.field)
    };
    assert_eq!(invalid_field(|_| {}), None);
    assert_eq!(
        invalid_field(|config| config.heartbeat_interval = Duration::ZERO),
        Some("heartbeat_interval")
    );
    assert_eq!(
        invalid_field(|config| config.election_timeout = Duration::from_millis(299)),
        Some("election_timeout")
    );
    assert_eq!(invalid_field(|config| config.inflight_entries_max = 0), Some("inflight_entries_max"));
    assert_eq!(invalid_field(|config| config.waiting_bytes_max = 10), Some("waiting_bytes_max"));
}

#[test]
fn full_cluster_restart_loses_no_commands() {
    for seed in 0..5 {
        let mut cluster = Cluster::new(3, seed);
        cluster.entries_on_start_max = usize::try_from(seed).expect("small");
        for round in 0..5 {
            for _ in 0..5 {
                cluster.commit(b"kept");
            }
            for node in 1..=3 {
                cluster.crash(NodeId(node));
            }
            for node in 1..=3 {
                cluster.start(NodeId(node));
            }
            let index = cluster.commit(b"after");
            cluster.wait_for_applied(1..=3, index);
            assert_eq!(cluster.machine(1).commands.len(), (round + 1) * 6, "seed {seed}");
        }
    }
}
