//! Tests of which actions wait for the log's disk, and of disk stalls.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, append, applied, commands, config, message, persists, refusals, sent, sent_types},
};
use crate::{
    Effect, EntryBody, GroupInput, HardState, Input, LogPoint, Persist, RaftMessage, RaftMessageType,
    RaftState, ReadMode, Refusal, Request, RequestId, Role,
};
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};

const BOOTSTRAP: LogPoint = RaftState::BOOTSTRAP;

fn vote_request(from: u64, term: u64) -> RaftMessage {
    let log_fields =
        RaftMessage { index: 1, log_term: 1, commit: 1, commit_term: 1, ..RaftMessage::default() };
    let request = message(RaftMessageType::RequestVote, from, term);
    RaftMessage {
        index: log_fields.index,
        log_term: log_fields.log_term,
        commit: log_fields.commit,
        commit_term: log_fields.commit_term,
        ..request
    }
}

#[test]
fn vote_is_sent_only_once_durable() {
    let mut lone = LoneReplica::new(3);
    let effects = lone.receive(vote_request(2, 5));
    assert!(sent_types(&effects).is_empty());
    let writes: Vec<&Persist> = persists(&effects).collect();
    let hard_state = HardState { term: 5, vote: Some(ReplicaId(2)), commit: 1 };
    assert_eq!(writes[0].hard_state, Some(hard_state));
    let effects =
        lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence: writes[0].sequence })]);
    assert_eq!(sent_types(&effects), [RaftMessageType::RequestVoteResponse]);
}

#[test]
fn entries_are_acknowledged_only_once_durable() {
    let mut lone = LoneReplica::new(3);
    let first = lone.receive(append(2, 2, BOOTSTRAP, &[EntryBody::Empty], 1));
    let before = LogPoint { index: 2, term: 2 };
    let second = lone.receive(append(2, 2, before, &[commands(1, &[b"more"])], 1));
    assert!(sent_types(&first).is_empty() && sent_types(&second).is_empty());
    let sequence = |effects: &[Effect]| persists(effects).last().expect("a write").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence: sequence(&first) })]);
    assert_eq!(sent(&effects).map(|message| message.index).collect::<Vec<_>>(), [2]);
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence: sequence(&second) })]);
    assert_eq!(sent(&effects).map(|message| message.index).collect::<Vec<_>>(), [3]);
}

#[test]
fn completed_write_acknowledges_all_earlier_writes() {
    let mut lone = LoneReplica::new(3);
    lone.receive(append(2, 2, BOOTSTRAP, &[EntryBody::Empty], 1));
    let second = lone.receive(append(2, 2, LogPoint { index: 2, term: 2 }, &[EntryBody::Empty], 1));
    let sequence = persists(&second).last().expect("a write").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(sent(&effects).map(|message| message.index).collect::<Vec<_>>(), [2, 3]);
}

#[test]
fn durable_entry_is_acknowledged_while_the_next_is_overwritten() {
    let mut lone = LoneReplica::new(3);
    lone.receive(append(2, 2, BOOTSTRAP, &[EntryBody::Empty, commands(1, &[b"old"])], 1));
    let before = LogPoint { index: 2, term: 2 };
    let probed = lone.receive(append(3, 3, before, &[], 1));
    lone.receive(append(3, 3, before, &[EntryBody::Empty], 1));
    let sequence = persists(&probed).last().expect("the new term is written").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(lone.status().failure, None);
    let acknowledged: Vec<_> = sent(&effects).map(|message| (message.term, message.index)).collect();
    assert_eq!(acknowledged, [(2, 3), (3, 2)]);
}

#[test]
fn leader_replicates_entries_while_writing_them() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let effects = lone.propose(1, b"now");
    assert_eq!(persists(&effects).count(), 1);
    let appends: Vec<u64> = sent(&effects)
        .filter(|message| message.r#type() == RaftMessageType::Append && !message.entries.is_empty())
        .map(|message| message.to_replica)
        .collect();
    assert_eq!(appends.len(), 2, "{effects:?}");
}

#[test]
fn leader_commits_before_its_own_write_but_applies_only_after_it() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let effects = lone.propose(1, b"fast followers");
    let sequence = persists(&effects).last().expect("a write").sequence;
    let term = lone.status().term;
    let acknowledged =
        |from| RaftMessage { index: 3, ..message(RaftMessageType::AppendResponse, from, term) };
    let effects = lone.step(vec![Input::Message(acknowledged(2)), Input::Message(acknowledged(3))]);
    assert_eq!(lone.status().commit, 3);
    assert!(applied(&effects).is_empty());
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(applied(&effects).len(), 1);
}

#[test]
fn sole_voter_sends_nothing_before_its_term_is_durable() {
    // A sole voter needs no votes, so only the write of its term delays its messages. If it forgot its term
    // in a crash, it could lead in that term twice.
    let learner = Member { replica: ReplicaId(2), node: NodeId(2), role: MemberRole::Learner };
    let mut members = voters([1]);
    members.push(learner);
    let mut lone = LoneReplica::unopened(config());
    let effects = lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), members));
    assert!(sent_types(&effects).is_empty(), "{effects:?}");
    let sequence = persists(&effects).last().expect("a write").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert!(sent_types(&effects).contains(&RaftMessageType::Append));
}

/// Returns the role, term and leader of each reported role change.
fn roles(effects: &[Effect]) -> Vec<(Role, u64, Option<ReplicaId>)> {
    let roles = effects.iter().filter_map(|effect| match effect {
        Effect::RoleChanged { role, term, leader, .. } => {
            Some((*role, *term, leader.map(|leader| leader.replica)))
        }
        _ => None,
    });
    roles.collect()
}

#[test]
fn new_leader_reports_itself_as_candidate_until_its_term_is_durable() {
    // If the replica crashed now, future members could elect another leader in the term that it has
    // forgotten.
    let mut lone = LoneReplica::unopened(config());
    let mut effects = lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters([1])));
    assert_eq!(roles(&effects), [(Role::Candidate, 2, None)]);
    let read = |request, mode| Input::request(GROUP, RequestId(request), Request::Read(mode));
    effects.extend(lone.propose(1, b"early"));
    effects.extend(lone.step(vec![read(2, ReadMode::Linearizable), read(3, ReadMode::Lease)]));
    let to_itself = Input::request(GROUP, RequestId(4), Request::TransferLeader { to: Some(ReplicaId(1)) });
    let cause = "the new leader has not yet persisted its term";
    assert_eq!(refusals(&lone.step(vec![to_itself])), [(4, Refusal::Unavailable { cause })]);
    effects.extend(lone.ticks(3));
    let status = lone.status();
    assert_eq!((status.role, status.leader), (Role::Candidate, None));
    let mut sequences = Vec::new();
    for effect in &effects {
        match effect {
            Effect::Persist(persist) => sequences.push(persist.sequence),
            Effect::RoleChanged { role: Role::Candidate, .. } => {}
            other => panic!("{other:?}"),
        }
    }
    let first = Input::group(GROUP, GroupInput::Persisted { sequence: sequences[0] });
    let effects = lone.step_and_persist(vec![first]);
    assert_eq!(roles(&effects), [(Role::Leader, 2, Some(ReplicaId(1)))]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::LeaderEstablished { term: 2, .. })));
    let sequence = *sequences.last().expect("a write");
    let mut effects = effects;
    effects.extend(lone.step_and_persist(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]));
    assert!(applied(&effects).contains(&(3, commands(1_000, &[b"early"]))), "{effects:?}");
    let read = |effect: &Effect| match effect {
        Effect::ReadReady { request, .. } => Some(request.0),
        _ => None,
    };
    let mut answered: Vec<u64> = effects.iter().filter_map(read).collect();
    answered.sort_unstable();
    assert_eq!(answered, [2, 3]);
    assert_eq!(lone.status().role, Role::Leader);
}

#[test]
fn candidate_turned_sole_voter_waits_for_a_durable_term() {
    // The replica campaigns in a group of two, learns from a response that it is the sole voter, and then
    // elects itself.
    let mut lone = LoneReplica::new(2);
    let alone = EntryBody::Configuration(crate::Configuration::new(voters([1])));
    lone.step_and_persist(vec![Input::Message(append(2, 2, BOOTSTRAP, &[alone], 1))]);
    lone.campaign();
    let rejection = RaftMessage {
        reject: true,
        commit: 2,
        commit_term: 2,
        ..message(RaftMessageType::RequestPreVoteResponse, 2, 2)
    };
    let mut effects = lone.receive(rejection);
    for _ in 0..30 {
        effects.extend(lone.tick());
    }
    assert_eq!(lone.status().configuration.members.len(), 1);
    let unwritten = persists(&effects).filter(|persist| {
        persist.hard_state.is_some_and(|state| state.term == 3 && state.vote == Some(ReplicaId(1)))
    });
    let sequence = unwritten.last().expect("the replica votes for itself").sequence;
    assert!(!roles(&effects).iter().any(|(role, ..)| *role == Role::Leader), "{effects:?}");
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(roles(&effects), [(Role::Leader, 3, Some(ReplicaId(1)))]);
}

#[test]
fn commit_index_alone_causes_no_write() {
    let mut lone = LoneReplica::new(3);
    lone.step_and_persist(vec![Input::Message(append(2, 2, BOOTSTRAP, &[EntryBody::Empty], 1))]);
    let heartbeat = RaftMessage { commit: 2, ..message(RaftMessageType::Heartbeat, 2, 2) };
    let effects = lone.receive(heartbeat);
    assert_eq!(applied(&effects).len(), 1);
    assert_eq!(persists(&effects).count(), 0);
    // The commit index is persisted with the next write.
    let effects = lone.receive(append(2, 2, LogPoint { index: 2, term: 2 }, &[EntryBody::Empty], 2));
    let hard_state = persists(&effects).next().expect("a write").hard_state;
    assert_eq!(hard_state.map(|state| state.commit), Some(2));
}

#[test]
fn committed_membership_change_causes_a_write() {
    let mut lone = LoneReplica::new(3);
    let body = EntryBody::Configuration(crate::Configuration::new(voters(1..=4)));
    lone.step_and_persist(vec![Input::Message(append(2, 2, BOOTSTRAP, &[body], 1))]);
    let heartbeat = RaftMessage { commit: 2, ..message(RaftMessageType::Heartbeat, 2, 2) };
    let effects = lone.receive(heartbeat);
    let hard_state = persists(&effects).next().expect("a write").hard_state;
    assert_eq!(hard_state.map(|state| state.commit), Some(2));
}

/// If a follower reported the commit of a membership change before it is durable, the removed replicas could
/// be destroyed, and the follower would request their votes after a crash.
#[test]
fn follower_reports_a_membership_commit_only_once_durable() {
    let mut lone = LoneReplica::new(3);
    let body = EntryBody::Configuration(crate::Configuration::new(voters(1..=4)));
    lone.step_and_persist(vec![Input::Message(append(2, 2, BOOTSTRAP, &[body], 1))]);
    let heartbeat = || RaftMessage { commit: 2, ..message(RaftMessageType::Heartbeat, 2, 2) };
    let reported_commits =
        |effects: &[Effect]| sent(effects).map(|message| message.commit).collect::<Vec<_>>();
    let effects = lone.receive(heartbeat());
    let sequence = persists(&effects).last().expect("a write").sequence;
    assert_eq!(reported_commits(&effects), [1]);
    assert_eq!(reported_commits(&lone.receive(heartbeat())), [0; 0]);
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(reported_commits(&effects), [2]);
}

#[test]
fn new_leader_overwrites_conflicting_entries() {
    let mut lone = LoneReplica::new(3);
    let old = [EntryBody::Empty, commands(1, &[b"old"]), commands(1, &[b"older"])];
    lone.step_and_persist(vec![Input::Message(append(2, 2, BOOTSTRAP, &old, 1))]);
    let new = [commands(2, &[b"new"])];
    let effects = lone.receive(append(3, 3, LogPoint { index: 2, term: 2 }, &new, 1));
    let write = persists(&effects).next().expect("a write");
    assert_eq!(write.entries.iter().map(|entry| (entry.index, entry.term)).collect::<Vec<_>>(), [(3, 3)]);
    assert_eq!(lone.status().last, LogPoint { index: 3, term: 3 });
}

#[test]
fn group_commits_despite_a_followers_stuck_disk() {
    let mut cluster = Cluster::new(3, 2);
    let leader = cluster.wait_for_leader();
    cluster.stuck_disks.insert(NodeId(1 + leader % 3));
    for _ in 0..10 {
        cluster.commit(b"go on");
    }
    cluster.stuck_disks.clear();
    let index = cluster.checks.committed_up_to(GROUP);
    cluster.wait_for_applied(1..=3, index);
}

#[test]
fn leader_with_stalled_disk_transfers_leadership_and_can_lead_again() {
    let mut cluster = Cluster::new(3, 2);
    let leader = cluster.wait_for_leader();
    cluster.stuck_disks.insert(NodeId(leader));
    let (request, start) = (cluster.propose(leader, b"committed by the others"), cluster.now);
    let next = cluster.wait_for_leader_excluding(&[leader]);
    let stall_timeout = cluster.config.disk_stall_timeout;
    let waited = cluster.now - start;
    assert!((stall_timeout..stall_timeout + cluster.config.election_timeout).contains(&waited), "{waited:?}");
    let index = cluster.commit(b"served again");

    cluster.stuck_disks.clear();
    cluster.wait_for_applied(1..=3, index);
    assert!(
        matches!(cluster.wait_for_answer(request), Answer::Applied { .. }),
        "the command was never refused"
    );
    cluster.run(cluster.config.election_timeout);
    let request = cluster.transfer(NodeId(next), Some(ReplicaId(leader)));
    assert_eq!(cluster.wait_for_answer(request), Answer::Transferred { to: ReplicaId(leader) });
}

#[test]
fn disk_completing_other_groups_writes_is_not_stalled() {
    let stalls = |writes_for_others: bool| {
        let mut lone = LoneReplica::new(3);
        lone.receive(append(2, 2, BOOTSTRAP, &[EntryBody::Empty], 1));
        let stall_timeout = config().disk_stall_timeout.as_millis() / config().heartbeat_interval.as_millis();
        (0..stall_timeout * 2).any(|_| {
            let mut effects = lone.tick();
            if writes_for_others {
                let written = GroupInput::Persisted { sequence: 1 };
                effects.extend(lone.step(vec![Input::group(GroupId(2), written)]));
            }
            effects.contains(&Effect::DiskStalled(true))
        })
    };
    assert!(stalls(false) && !stalls(true));
}

#[test]
fn disk_stall_also_transfers_leadership_of_hibernating_groups() {
    let idle_group = GroupId(2);
    let mut cluster = Cluster::new(3, 4);
    cluster.create(idle_group, &voters(1..=3));
    cluster.run_until("one node leads both groups", |cluster| {
        let leader = cluster.leader_of(idle_group);
        leader.is_some() && cluster.leader_of(GROUP) == leader
    });
    cluster.run_ms(15_000);
    let leader = cluster.wait_for_leader();
    let is_hibernating = |cluster: &Cluster| {
        cluster.status_of(NodeId(leader), idle_group).is_some_and(|status| status.is_hibernating)
    };
    assert!(is_hibernating(&cluster));
    cluster.stuck_disks.insert(NodeId(leader));
    cluster.propose(leader, b"nothing is asked of the other group");
    cluster.run_until("another node leads the hibernating group", |cluster| {
        cluster.leader_of(idle_group).is_some_and(|next| next != NodeId(leader))
    });
}

#[test]
fn sole_voter_with_unpersisted_log_does_not_campaign() {
    // The replica was just a follower. The change that made it the sole voter is committed, but later entries
    // are not on disk. raft-rs would make it the leader immediately, and panic.
    let mut lone = LoneReplica::new(2);
    let alone = EntryBody::Configuration(crate::Configuration::new(voters([1])));
    lone.step_and_persist(vec![Input::Message(append(2, 2, BOOTSTRAP, &[alone], 2))]);
    assert_eq!(lone.status().configuration.members.len(), 1);
    let effects = lone.receive(append(2, 2, LogPoint { index: 2, term: 2 }, &[commands(1, &[b"tail"])], 2));
    let sequence = persists(&effects).last().expect("a write").sequence;
    lone.ticks(30);
    lone.receive(message(RaftMessageType::TimeoutNow, 2, 2));
    assert_eq!(lone.status().role, Role::Follower);
    assert_eq!(lone.status().failure, None);
    lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    let effects = lone.ticks(30);
    let sequence = persists(&effects).last().expect("a write with the vote").sequence;
    lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(lone.status().role, Role::Leader);
}

#[test]
fn reads_are_not_blocked_by_pending_writes() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    for request in 1..=200 {
        lone.propose(request, &[1; 100]);
    }
    let effects =
        lone.step(vec![Input::request(GROUP, RequestId(999), Request::Read(ReadMode::Linearizable))]);
    assert!(
        sent_types(&effects).contains(&RaftMessageType::Heartbeat),
        "heartbeats do not wait for the disk"
    );
}
