//! Tests of the rules that raft-rs 0.7.0 imposes on its host. Each test covers a failure that occurs when a
//! rule is broken.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voter, voters},
    lone::{LoneReplica, append, applied, commands, message, persists, refusals, sent, sent_types, snapshot},
};
use crate::{
    Effect, GroupInput, Input, LogPoint, RaftMessageType, RaftState, ReadMode, Refusal, Request, RequestId,
    Role,
};
use bytes::Bytes;
use quorate_types::{GroupId, NodeId, ReplicaId};

#[test]
fn leader_that_removes_itself_steps_down_immediately() {
    let mut cluster = Cluster::new(3, 1);
    let leader = cluster.wait_for_leader();
    let others: Vec<_> = (1..=3).filter(|node| *node != leader).collect();
    let request = cluster.change_members(leader, voters(others.clone()));
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    let status = cluster.status(leader);
    assert_eq!((status.role, status.leader), (Role::Follower, None));
    let refused = cluster.propose(leader, b"late");
    assert_eq!(cluster.wait_for_answer(refused), Answer::Refused(Refusal::NotLeader { leader: None }));
    // The remaining voters need not wait for an election timeout: the most up-to-date one receives
    // `TimeoutNow`.
    let before = cluster.now;
    let next = cluster.wait_for_leader_excluding(&[leader]);
    assert!(others.contains(&next));
    assert!(cluster.now - before < cluster.config.election_timeout / 2, "{:?}", cluster.now - before);
    cluster.commit(b"without it");
}

#[test]
fn leader_that_demotes_itself_steps_down_immediately() {
    let mut cluster = Cluster::new(3, 2);
    let leader = cluster.wait_for_leader();
    let mut members = voters(1..=3);
    let own = members.iter_mut().find(|member| member.replica.0 == leader).expect("the leader");
    own.role = quorate_types::MemberRole::Learner;
    let request = cluster.change_members(leader, members);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert_ne!(cluster.status(leader).role, Role::Leader);
    let index = cluster.commit(b"to a learner, too");
    cluster.wait_for_applied([leader], index);
}

/// Creates replica 1 and delivers a snapshot at index 50, which is not persisted yet.
fn replica_restoring_snapshot() -> (LoneReplica, Vec<Effect>) {
    let mut lone = LoneReplica::new(3);
    let effects = lone.receive(snapshot(2, 5, LogPoint { index: 50, term: 4 }, voters(1..=3)));
    (lone, effects)
}

#[test]
fn replica_does_not_tick_until_snapshot_is_persisted() {
    let (mut lone, effects) = replica_restoring_snapshot();
    assert_eq!(persists(&effects).filter(|persist| persist.restored.is_some()).count(), 1);
    assert!(sent_types(&lone.ticks(60)).is_empty(), "no campaign");
    assert_eq!(lone.status().role, Role::Follower);
}

#[test]
fn timeout_now_message_is_ignored_until_snapshot_is_persisted() {
    let (mut lone, _) = replica_restoring_snapshot();
    lone.receive(message(RaftMessageType::TimeoutNow, 2, 5));
    assert_eq!(lone.status().role, Role::Follower);
}

#[test]
fn replica_neither_applies_nor_campaigns_until_snapshot_is_loaded() {
    let (mut lone, effects) = replica_restoring_snapshot();
    let sequence = persists(&effects).last().expect("a write").sequence;
    let restores = |effects: &[Effect]| effects.iter().any(|effect| matches!(effect, Effect::Restore { .. }));
    assert!(!restores(&effects), "the restore must wait until the log reset is persisted");
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert!(restores(&effects));
    let more = append(2, 5, LogPoint { index: 50, term: 4 }, &[commands(9, &[b"next"])], 51);
    let effects = lone.step_and_persist(vec![Input::Message(more)]);
    assert!(applied(&effects).is_empty());
    assert!(sent_types(&lone.ticks(60)).is_empty());
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 50, time_ms: 7 })]);
    assert_eq!(applied(&effects), [(51, commands(9, &[b"next"]))]);
    assert!(
        sent_types(&lone.ticks(30)).contains(&RaftMessageType::RequestPreVote),
        "the replica campaigns again"
    );
}

#[test]
fn lost_snapshot_is_resent() {
    let mut cluster = Cluster::new(3, 4);
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.isolate(&[slow]);
    for _ in 0..30 {
        cluster.commit(b"missed");
    }
    cluster.snapshot(NodeId(leader), GROUP);
    cluster.faults.lost_snapshots_per_mille = 1_000;
    cluster.records_effects = true;
    cluster.heal();
    cluster.run_ms(5_000);
    let sends = |cluster: &Cluster| {
        cluster.effects.iter().filter(|(_, effect)| matches!(effect, Effect::SendSnapshot { .. })).count()
    };
    assert!(sends(&cluster) > 2, "tried {} times", sends(&cluster));
    cluster.faults.lost_snapshots_per_mille = 0;
    let index = cluster.checks.committed_up_to(GROUP);
    cluster.wait_for_applied([slow], index);
}

#[test]
fn read_waits_for_first_commit_of_the_term() {
    let mut lone = LoneReplica::new(3);
    lone.campaign();
    for kind in [RaftMessageType::RequestPreVoteResponse, RaftMessageType::RequestVoteResponse] {
        let term = if kind == RaftMessageType::RequestPreVoteResponse { 2 } else { lone.status().term };
        lone.step_and_persist(vec![Input::Message(message(kind, 2, term))]);
    }
    assert_eq!(lone.status().role, Role::Leader);
    let effects = lone.step(vec![Input::request(GROUP, RequestId(7), Request::Read(ReadMode::Linearizable))]);
    assert!(effects.is_empty(), "{effects:?}");
    // A read forwarded by a follower also waits for the leader's first commit of its term.
    let forwarded = crate::RaftMessage {
        context: Bytes::from_static(b"0123456789abcdef"),
        ..message(RaftMessageType::ReadIndex, 3, 0)
    };
    assert!(lone.receive(forwarded).is_empty());

    let effects = lone.acknowledge();
    let contexts: Vec<Bytes> = sent(&effects)
        .filter(|message| message.r#type() == RaftMessageType::Heartbeat && message.to_replica == 2)
        .map(|message| message.context.clone())
        .collect();
    assert_eq!(contexts.len(), 2, "both reads are now being confirmed");
    let response = crate::RaftMessage {
        context: contexts.last().expect("a read context").clone(),
        ..message(RaftMessageType::HeartbeatResponse, 2, lone.status().term)
    };
    let effects = lone.receive(response);
    let ready = Effect::ReadReady { group: GROUP, request: RequestId(7), index: 2 };
    assert!(effects.contains(&ready), "{effects:?}");
    assert_eq!(sent_types(&effects), [RaftMessageType::ReadIndexResponse]);
}

#[test]
fn message_for_previous_replica_on_the_node_is_ignored() {
    let mut lone = LoneReplica::unopened(super::lone::config());
    lone.open(RaftState::joining(GROUP, ReplicaId(9)));
    // The heartbeat is for replica 1, which this node has lost. Its commit index must not be applied to the
    // empty log of replica 9.
    let heartbeat = crate::RaftMessage { commit: 40, ..message(RaftMessageType::Heartbeat, 2, 3) };
    assert!(lone.receive(heartbeat.clone()).is_empty());
    assert_eq!(lone.status().term, 0);
    let heartbeat = crate::RaftMessage { commit: 0, to_replica: 9, ..heartbeat };
    lone.receive(heartbeat);
    assert_eq!(lone.status().term, 3);
}

#[test]
fn replica_with_lost_disk_is_replaced_under_a_new_id() {
    let mut cluster = Cluster::new(3, 5);
    for _ in 0..20 {
        cluster.commit(b"before");
    }
    let leader = cluster.wait_for_leader();
    let lost = 1 + leader % 3;
    cluster.crash(NodeId(lost));
    cluster.node(NodeId(lost)).groups.clear();
    cluster.start(NodeId(lost));
    cluster.open_replica(NodeId(lost), RaftState::joining(GROUP, ReplicaId(40)));
    let mut members: Vec<_> = voters(1..=3).into_iter().filter(|member| member.node.0 != lost).collect();
    members.push(quorate_types::Member { replica: ReplicaId(40), ..voter(lost) });
    let request = cluster.change_members(leader, members);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    let index = cluster.commit(b"after");
    cluster.wait_for_applied(1..=3, index);
}

#[test]
fn raft_panic_stops_only_the_affected_replica() {
    let mut lone = LoneReplica::new(1);
    let other = GroupId(2);
    lone.step_and_persist(vec![]);
    let start = RaftState::bootstrap(other, ReplicaId(1), voters(1..=2));
    lone.step(vec![Input::Open(Box::new(start))]);
    // The leader's commit index is beyond the end of this log, as happens when a disk loses acknowledged
    // writes.
    let bad_heartbeat =
        crate::RaftMessage { group: 2, commit: 1_000, ..message(RaftMessageType::Heartbeat, 2, 4) };
    let inputs = vec![
        Input::request(other, RequestId(1), Request::Read(ReadMode::Linearizable)),
        Input::Message(bad_heartbeat),
        Input::request(other, RequestId(2), Request::Read(ReadMode::Linearizable)),
    ];
    let effects = lone.step(inputs);
    let cause = effects.iter().find_map(|effect| match effect {
        Effect::ReplicaFailed { group, cause } if *group == other => Some(cause.clone()),
        _ => None,
    });
    assert!(cause.expect("a failure").contains("to_commit 1000 is out of range"));
    let refused = refusals(&effects);
    assert_eq!(refused[0], (1, Refusal::Closed { appended: false }));
    assert!(matches!(refused[1], (2, Refusal::Unavailable { .. })));
    let status = lone.raft_worker.status(other).expect("the failed replica still has a status");
    assert!(status.failure.expect("a cause").contains("out of range"));

    let effects = lone.propose(3, b"go on");
    assert_eq!(persists(&effects).count(), 1, "the other group keeps running");
    // The failed replica can be reopened.
    lone.step(vec![Input::Open(Box::new(RaftState::bootstrap(other, ReplicaId(1), voters(1..=2))))]);
    assert_eq!(lone.raft_worker.status(other).expect("open").failure, None);
}

#[test]
fn isolated_leader_answers_no_reads() {
    let mut cluster = Cluster::new(3, 7);
    let leader = cluster.wait_for_leader();
    cluster.isolate(&[leader]);
    let read = cluster.read(leader);
    // The leader has not noticed the partition yet.
    cluster.run_ms(300);
    assert_eq!(cluster.status(leader).role, Role::Leader);
    assert!(cluster.checks.is_pending(read));
}

#[test]
fn raft_rs_priority_field_is_unused() {
    let mut lone = LoneReplica::new(3);
    let effects = lone.campaign();
    assert!(sent(&effects).all(|message| message.priority == 0));
    // A candidate whose message carries priority 0 still gets the vote, because no replica sets a raft-rs
    // priority.
    let mut lone = LoneReplica::new(3);
    let candidate = crate::RaftMessage {
        index: 1,
        log_term: 1,
        commit: 1,
        commit_term: 1,
        ..message(RaftMessageType::RequestVote, 2, 2)
    };
    let effects = lone.step_and_persist(vec![Input::Message(candidate)]);
    assert!(sent(&effects).any(|message| !message.reject));
}

#[test]
fn stuck_state_machine_does_not_prevent_campaigning() {
    let mut cluster = Cluster::new(3, 9);
    let leader = cluster.wait_for_leader();
    let stuck = 1 + leader % 3;
    cluster.stuck_machines.insert(NodeId(stuck));
    // raft-rs refuses to campaign while a configuration change is committed but not applied.
    let mut members = voters(1..=3);
    members.push(quorate_types::Member {
        replica: ReplicaId(50),
        node: NodeId(leader),
        role: quorate_types::MemberRole::Learner,
    });
    let request = cluster.change_members(leader, members);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.run_ms(500);
    assert!(cluster.status(stuck).applied < cluster.status(stuck).commit);
    cluster.transfer(NodeId(leader), Some(ReplicaId(stuck)));
    cluster.run_ms(500);
    assert_eq!(cluster.leader_of(GROUP), Some(NodeId(stuck)));
}

#[test]
fn campaign_does_not_wait_to_fetch_committed_entries() {
    // The entries between the applied index and the commit index are on disk only, not in memory.
    let mut lone = LoneReplica::unopened(super::lone::config());
    let entries: Vec<_> = (2..=500)
        .map(|index| crate::LogEntry { index, term: 1, data: commands(index, &[b"large"]).encode() })
        .collect();
    let mut start = RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3));
    start.hard_state.commit = 500;
    start.log = crate::LogIndex::from_entries(&entries).expect("an index");
    let effects = lone.open(start);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Fetch { first: 2, last: 500, .. })));
    let effects = lone.ticks(20);
    assert!(sent_types(&effects).contains(&RaftMessageType::RequestPreVote));
}

#[test]
fn election_timeouts_depend_only_on_the_seed() {
    let elected = |seed| {
        let mut cluster = Cluster::new(5, seed);
        let leader = cluster.wait_for_leader();
        cluster.crash(NodeId(leader));
        let next = cluster.wait_for_leader_excluding(&[leader]);
        (leader, next, cluster.now)
    };
    assert_eq!(elected(1), elected(1));
    let different: std::collections::BTreeSet<_> = (0..8).map(elected).collect();
    assert!(different.len() > 4, "{different:?}");
}

#[test]
fn followers_campaign_at_different_times() {
    let mut campaigns_by_tick = std::collections::BTreeMap::<usize, usize>::new();
    for replica in 2..=6 {
        let config = crate::RaftWorkerConfig::new(NodeId(1), replica * 77);
        let mut lone = LoneReplica::unopened(config);
        lone.open(RaftState::bootstrap(GROUP, ReplicaId(replica), voters(1..=6)));
        let ticks = (1..=20).find(|_| !sent_types(&lone.tick()).is_empty()).expect("a campaign");
        assert!((10..20).contains(&ticks), "replica {replica} waited {ticks} ticks");
        *campaigns_by_tick.entry(ticks).or_default() += 1;
    }
    assert!(campaigns_by_tick.len() > 1, "{campaigns_by_tick:?}");
}
