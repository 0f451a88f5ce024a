//! Tests of membership changes.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voter, voters},
    lone::{LoneReplica, refusals},
};
use crate::{EntryBody, Input, RaftState, Refusal, Request, RequestId, Role};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};

fn learner(replica: u64) -> Member {
    Member { role: MemberRole::Learner, ..voter(replica) }
}

/// Returns a five-node cluster with a group on nodes 1 to 3, and joining replicas on nodes 4 and 5.
fn cluster_with_two_joiners(seed: u64) -> Cluster {
    let mut cluster = Cluster::without_groups(5, seed);
    cluster.create(GROUP, &voters(1..=3));
    for node in [4, 5] {
        cluster.open_replica(NodeId(node), RaftState::joining(GROUP, ReplicaId(node)));
    }
    cluster.commit(b"before");
    cluster
}

fn configurations(cluster: &Cluster) -> Vec<crate::Configuration> {
    let bodies = cluster.checks.committed[&GROUP].values().filter_map(|(_, body)| match body {
        EntryBody::Configuration(configuration) => Some(configuration.clone()),
        _ => None,
    });
    bodies.collect()
}

#[track_caller]
fn apply_membership(cluster: &mut Cluster, members: Vec<Member>) {
    let leader = cluster.wait_for_leader();
    let request = cluster.change_members(leader, members);
    let answer = cluster.wait_for_answer(request);
    assert!(matches!(answer, Answer::Applied { .. }), "{answer:?}");
}

#[test]
fn learner_replicates_but_does_not_vote() {
    let mut cluster = cluster_with_two_joiners(1);
    let mut members = voters(1..=3);
    members.push(learner(4));
    apply_membership(&mut cluster, members);
    let index = cluster.commit(b"to all");
    cluster.wait_for_applied(1..=4, index);
    assert!(!configurations(&cluster)[0].is_joint(), "one change needs no joint configuration");
    // With two of three voters down, the learner cannot complete a quorum.
    cluster.crash(NodeId(2));
    cluster.crash(NodeId(3));
    cluster.run_ms(10_000);
    assert_eq!(cluster.leader_of(GROUP), None);
}

#[test]
fn learner_is_promoted_to_voter() {
    let mut cluster = cluster_with_two_joiners(2);
    for role in [MemberRole::Learner, MemberRole::Voter] {
        let mut members = voters(1..=3);
        members.push(Member { role, ..voter(4) });
        apply_membership(&mut cluster, members);
        let index = cluster.commit(b"to the newcomer, too");
        cluster.wait_for_applied([4], index);
        cluster.run_ms(100);
    }
    assert_eq!(cluster.status(1).configuration.voters().count(), 4);
    cluster.crash(NodeId(1));
    cluster.wait_for_leader_excluding(&[1]);
    cluster.commit(b"three of four");
}

#[test]
fn replacing_several_replicas_uses_a_joint_configuration() {
    let mut cluster = cluster_with_two_joiners(3);
    apply_membership(&mut cluster, voters([1, 4, 5]));
    let configurations = configurations(&cluster);
    assert!(
        configurations[0].is_joint() && !configurations[1].is_joint(),
        "the joint configuration is entered and left"
    );
    assert_eq!(configurations[0].outgoing, voters(1..=3));
    let index = cluster.commit(b"to the new");
    cluster.wait_for_applied([1, 4, 5], index);
    for removed in [2, 3] {
        cluster.destroy(NodeId(removed), GROUP);
    }
    cluster.commit(b"without the old");
}

#[test]
fn all_replicas_can_be_replaced_together() {
    let mut cluster = cluster_with_two_joiners(4);
    apply_membership(&mut cluster, voters([4, 5]));
    let next = cluster.wait_for_leader_excluding(&[1, 2, 3]);
    assert!([4, 5].contains(&next));
    cluster.run_ms(1_000);
    for removed in [1, 2, 3] {
        cluster.destroy(NodeId(removed), GROUP);
    }
    let index = cluster.commit(b"elsewhere");
    cluster.wait_for_applied([4, 5], index);
    assert_eq!(cluster.machine(4).commands.len(), 2);
}

#[test]
fn new_leader_exits_the_joint_configuration_entered_by_its_predecessor() {
    let mut cluster = cluster_with_two_joiners(5);
    let leader = cluster.wait_for_leader();
    cluster.change_members(leader, voters([2, 3, 4]));
    cluster.run_until("joint", |cluster| configurations(cluster).iter().any(crate::Configuration::is_joint));
    cluster.crash(NodeId(leader));
    cluster.run_until("left", |cluster| configurations(cluster).last().is_some_and(|last| !last.is_joint()));
    cluster.commit(b"after");
    assert_eq!(cluster.status(2).configuration.members, voters([2, 3, 4]));
}

#[test]
fn unfinished_membership_change_fails_on_leadership_loss() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let members = voters([2, 3, 4]);
    let request = RequestId(1);
    lone.step(vec![Input::request(
        GROUP,
        request,
        Request::ChangeMembers { members, promote_when_caught_up: false, replacing: None },
    )]);
    let heartbeat = super::lone::message(crate::RaftMessageType::Heartbeat, 2, 9);
    assert_eq!(refusals(&lone.receive(heartbeat)), [(1, Refusal::LeadershipLost)]);
}

#[test]
fn removed_leader_answers_all_pending_requests() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(3, seed);
        let leader = cluster.wait_for_leader();
        cluster.run_ms(500);
        let change = cluster.change_members(leader, voters((1..=3).filter(|replica| *replica != leader)));
        let mut requests = vec![change];
        for _ in 0..40 {
            cluster.next_event();
            requests.push(cluster.propose(leader, b"late"));
        }
        for request in requests {
            cluster.wait_for_answer(request);
        }
    }
}

#[test]
fn concurrent_membership_change_is_refused() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let propose = |request, members| {
        Input::request(
            GROUP,
            RequestId(request),
            Request::ChangeMembers { members, promote_when_caught_up: false, replacing: None },
        )
    };
    let effects = lone.step(vec![propose(1, voters(1..=4)), propose(2, voters(1..=2))]);
    let cause = "another membership change is in progress";
    assert_eq!(refusals(&effects), [(2, Refusal::Unavailable { cause })]);
}

#[test]
fn new_leader_refuses_changes_before_its_first_commit() {
    // A new leader must commit an entry first, or it could start a change while its predecessor's change is
    // still uncommitted.
    let mut lone = LoneReplica::new(1);
    let effects = lone.step(vec![Input::request(
        GROUP,
        RequestId(1),
        Request::ChangeMembers { members: voters(1..=2), promote_when_caught_up: false, replacing: None },
    )]);
    let cause = "its leader is new and has not committed anything yet";
    assert_eq!(refusals(&effects), [(1, Refusal::Unavailable { cause })]);
}

#[test]
fn invalid_membership_requests_are_refused() {
    let mut cluster = Cluster::new(3, 6);
    let leader = cluster.wait_for_leader();
    for members in [vec![], voters(1..=3), vec![learner(1)]] {
        let request = cluster.change_members(leader, members);
        assert!(matches!(cluster.wait_for_answer(request), Answer::Refused(Refusal::Configuration { .. })));
    }
    let request = cluster.change_members(1 + leader % 3, voters(1..=2));
    assert!(matches!(cluster.wait_for_answer(request), Answer::Refused(Refusal::NotLeader { .. })));
}

#[test]
fn removed_replica_that_missed_its_removal_does_not_disrupt_the_group() {
    let mut cluster = Cluster::new(4, 7);
    let leader = cluster.wait_for_leader();
    let removed = if leader == 4 { 3 } else { 4 };
    cluster.isolate(&[removed]);
    apply_membership(&mut cluster, voters((1..=4).filter(|replica| *replica != removed)));
    let term = cluster.status(leader).term;
    cluster.heal();
    cluster.run_ms(10_000);
    assert_eq!((cluster.leader_of(GROUP), cluster.status(leader).term), (Some(NodeId(leader)), term));
}

#[test]
fn configuration_survives_a_restart() {
    let mut cluster = cluster_with_two_joiners(8);
    apply_membership(&mut cluster, voters([1, 2, 4]));
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([1, 2, 4], index);
    for node in [1, 2, 4] {
        cluster.crash(NodeId(node));
        cluster.start(NodeId(node));
    }
    cluster.commit(b"again");
    for node in [1, 2, 4] {
        assert_eq!(cluster.status(node).configuration.members, voters([1, 2, 4]), "node {node}");
    }
}

#[test]
fn leader_reports_member_progress() {
    let mut cluster = Cluster::new(3, 9);
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.run_ms(500);
    cluster.isolate(&[slow]);
    let index = cluster.commit(b"missed by one");
    cluster.run_ms(500);
    let progress = cluster.status(leader).progress;
    assert_eq!(progress.len(), 3);
    for member in &progress {
        let has_entry = member.matched >= index;
        assert_eq!(has_entry, member.member.node != NodeId(slow), "{member:?}");
        assert_eq!(member.committed >= index, has_entry, "{member:?}");
    }
    assert!(cluster.status(slow).progress.is_empty());
}

#[test]
fn responsive_member_is_always_recently_active() {
    let mut cluster = Cluster::new(3, 10);
    let leader = cluster.wait_for_leader();
    cluster.run_ms(500);
    // Run for several election timeouts, after each of which raft-rs resets its activity flags.
    for _ in 0..3_000 {
        cluster.run_ms(1);
        let progress = cluster.status(leader).progress;
        assert!(progress.len() == 3 && progress.iter().all(|member| member.recently_active), "{progress:?}");
    }
    let silent = 1 + leader % 3;
    cluster.isolate(&[silent]);
    cluster.run_ms(2_500);
    for member in cluster.status(leader).progress {
        assert_eq!(member.recently_active, member.member.node != NodeId(silent), "{member:?}");
    }
}

#[test]
fn voter_learns_that_membership_change_committed_from_pre_vote_rejection_of_older_term() {
    // See `Replica::learn_commit` for the livelock that would occur if the voter ignored the commit index in
    // a rejection from an earlier term.
    let mut lone = LoneReplica::new(2);
    let joint =
        crate::Configuration { outgoing: voters([1, 2]), ..crate::Configuration::new(voters([1, 3])) };
    let final_configuration = crate::Configuration::new(voters([1, 3]));
    let bodies = [EntryBody::Configuration(joint), EntryBody::Configuration(final_configuration.clone())];
    let entries = super::lone::append(2, 5, RaftState::BOOTSTRAP, &bodies, 2);
    lone.step_and_persist(vec![Input::Message(entries)]);
    assert!(lone.status().configuration.is_joint());
    // Move the replica to a later term, as if it had lost an election.
    let later_vote = super::lone::message(crate::RaftMessageType::RequestVoteResponse, 3, 7);
    lone.step_and_persist(vec![Input::Message(later_vote)]);
    assert_eq!(lone.status().term, 7);
    lone.campaign();
    let refusal = crate::RaftMessage {
        reject: true,
        commit: 3,
        commit_term: 5,
        ..super::lone::message(crate::RaftMessageType::RequestPreVoteResponse, 2, 5)
    };
    lone.step_and_persist(vec![Input::Message(refusal)]);
    assert_eq!(lone.status().configuration, final_configuration);
    assert_eq!(lone.status().role, Role::Follower);
}
