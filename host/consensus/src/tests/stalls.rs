//! Tests of how a replica reports that replication to it has stalled.

use super::{
    cluster::{GROUP, voters},
    lone::{LoneReplica, config, message},
};
use crate::{Effect, Input, RaftMessage, RaftMessageType, RaftState};
use quorate_types::{MemberRole, ReplicaId};

/// Runs `ticks` ticks and returns the stall reports. If `leader_last` is set, each tick also delivers a
/// heartbeat from a leader whose log ends at that index.
fn stall_reports(lone: &mut LoneReplica, ticks: usize, leader_last: Option<u64>) -> Vec<bool> {
    let heartbeat = leader_last
        .map(|index| Input::Message(RaftMessage { index, ..message(RaftMessageType::Heartbeat, 2, 2) }));
    let effects =
        (0..ticks).flat_map(|_| [lone.step_and_persist(Vec::from_iter(heartbeat.clone())), lone.tick()]);
    let report = |effect| match effect {
        Effect::ReplicationStalled { is_stalled, .. } => Some(is_stalled),
        _ => None,
    };
    effects.flatten().filter_map(report).collect()
}

#[test]
fn replica_reports_stalled_replication_if_leader_is_silent_or_entries_do_not_arrive() {
    for role in [MemberRole::Voter, MemberRole::Learner] {
        let mut members = voters(1..=3);
        members[0].role = role;
        let mut lone = LoneReplica::unopened(config());
        lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), members));
        assert!(stall_reports(&mut lone, 100, Some(1)).is_empty(), "an idle group has not stalled");
        for leader_last in [None, Some(9)] {
            assert!(stall_reports(&mut lone, 35, leader_last).is_empty());
            assert_eq!(stall_reports(&mut lone, 10, leader_last), [true], "{role:?}, {leader_last:?}");
            assert_eq!(stall_reports(&mut lone, 1, Some(1)), [false]);
        }
    }
}
