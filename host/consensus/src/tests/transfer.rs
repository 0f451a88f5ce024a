//! Tests of leadership transfer.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP},
    lone::{LoneReplica, message, refusals, sent_types},
};
use crate::{Effect, Input, RaftMessageType, Refusal, Request, RequestId, Role};
use quorate_types::{NodeId, ReplicaId};
use std::time::Duration;

fn transfer(request: u64, to: Option<u64>) -> Input {
    Input::request(GROUP, RequestId(request), Request::TransferLeader { to: to.map(ReplicaId) })
}

#[test]
fn leadership_transfers_to_the_named_voter() {
    let mut cluster = Cluster::new(3, 7);
    let leader = cluster.wait_for_leader();
    let to = 1 + leader % 3;
    let before = cluster.now;
    let request = cluster.transfer(NodeId(leader), Some(ReplicaId(to)));
    assert_eq!(cluster.wait_for_answer(request), Answer::Transferred { to: ReplicaId(to) });
    assert_eq!(cluster.wait_for_leader_excluding(&[leader]), to);
    assert!(cluster.now - before < Duration::from_millis(100));
    // A transfer to the current leader succeeds without doing anything.
    let request = cluster.transfer(NodeId(to), Some(ReplicaId(to)));
    assert_eq!(cluster.wait_for_answer(request), Answer::Transferred { to: ReplicaId(to) });
}

#[test]
fn leadership_transfers_to_the_most_up_to_date_voter() {
    let mut cluster = Cluster::new(5, 8);
    let leader = cluster.wait_for_leader();
    let (first, second) = (1 + leader % 5, 1 + (leader + 1) % 5);
    cluster.isolate(&[first, second]);
    cluster.commit(b"missed by two");
    let request = cluster.transfer(NodeId(leader), None);
    let Answer::Transferred { to } = cluster.wait_for_answer(request) else { panic!("the transfer failed") };
    assert!(![leader, first, second].contains(&to.0), "{to}");
}

#[test]
fn impossible_transfer_is_refused_immediately() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let refused = refusals(&lone.step(vec![transfer(1, Some(9))]));
    assert!(matches!(refused[..], [(1, Refusal::NotTransferred { .. })]), "{refused:?}");
    let refused = refusals(&lone.step(vec![transfer(2, Some(2)), transfer(3, Some(3))]));
    assert!(
        matches!(refused[..], [(3, Refusal::Unavailable { .. })]),
        "only one transfer may run at a time: {refused:?}"
    );

    let mut alone = LoneReplica::new(1);
    let refused = refusals(&alone.step(vec![transfer(1, None)]));
    assert!(matches!(refused[..], [(1, Refusal::NotTransferred { .. })]), "{refused:?}");
    let mut follower = LoneReplica::new(3);
    let refused = refusals(&follower.step(vec![transfer(1, None)]));
    assert!(matches!(refused[..], [(1, Refusal::NotLeader { .. })]), "{refused:?}");
}

#[test]
fn commands_queue_during_transfer_and_resume_if_it_fails() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let effects = lone.step(vec![transfer(1, Some(2))]);
    assert!(sent_types(&effects).contains(&RaftMessageType::TimeoutNow));
    let last = lone.status().last;
    assert!(refusals(&lone.propose(2, b"waits")).is_empty());
    assert_eq!(lone.status().last, last, "nothing is appended");
    // The transfer target does not respond, but the other follower does.
    let mut refused = Vec::new();
    for _ in 0..10 {
        assert!(refused.is_empty());
        assert_eq!(lone.status().last, last);
        let alive = message(RaftMessageType::HeartbeatResponse, 3, lone.status().term);
        lone.receive(alive);
        refused = refusals(&lone.tick());
    }
    assert!(matches!(refused[..], [(1, Refusal::NotTransferred { .. })]), "{refused:?}");
    assert_eq!(lone.status().role, Role::Leader);
    assert_eq!(lone.status().last.index, last.index + 1, "the queued command is appended");
}

#[test]
fn queued_commands_are_redirected_to_the_new_leader() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.step(vec![transfer(1, Some(2))]);
    lone.propose(2, b"waits");
    let term = lone.status().term + 1;
    let vote = crate::RaftMessage {
        index: 2,
        log_term: term - 1,
        commit: 2,
        commit_term: term - 1,
        context: bytes::Bytes::from_static(b"CampaignTransfer"),
        ..message(RaftMessageType::RequestVote, 2, term)
    };
    let effects = lone.step_and_persist(vec![Input::Message(vote)]);
    let refused = refusals(&effects);
    let [(2, Refusal::NotLeader { leader: Some(successor) })] = refused[..] else { panic!("{refused:?}") };
    assert_eq!(successor.replica, ReplicaId(2));
    let effects = lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, term))]);
    let transferred = effects.iter().find_map(|effect| match effect {
        Effect::LeaderTransferred { request, leader, .. } => Some((*request, leader.replica)),
        _ => None,
    });
    assert_eq!(transferred, Some((RequestId(1), ReplicaId(2))), "{effects:?}");
}

#[test]
fn transfer_fails_if_a_different_voter_is_elected() {
    for (target, succeeds) in [(Some(2), false), (None, true)] {
        let mut lone = LoneReplica::new(3);
        lone.become_leader();
        lone.step(vec![transfer(1, target)]);
        let term = lone.status().term + 1;
        let effects =
            lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 3, term))]);
        let refused = refusals(&effects);
        assert_eq!(refused.is_empty(), succeeds, "{refused:?}");
    }
}

#[test]
fn closing_refuses_a_pending_transfer() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.step(vec![transfer(1, None)]);
    let refused = refusals(&lone.step(vec![Input::Close { group: GROUP }]));
    assert_eq!(refused, [(1, Refusal::Closed { appended: false })]);
}

#[test]
fn follower_that_reports_no_applied_index_is_not_considered_behind_in_applying() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    for (applied, is_lagging) in [(Some(0), true), (None, false)] {
        let response = message(RaftMessageType::HeartbeatResponse, 2, lone.status().term);
        lone.receive(crate::RaftMessage { applied, ..response });
        assert_eq!(lone.status().progress[1].is_apply_lagging, is_lagging);
    }
}
