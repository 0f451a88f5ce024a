//! Tests of leader priorities, which determine the voter that a group prefers as its leader.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, config, message, sent_types},
};
use crate::{Input, RaftMessageType, RaftState, Refusal, Request, Role};
use quorate_types::{NodeId, ReplicaId};
use std::collections::BTreeMap;

fn priorities(pairs: &[(u64, u32)]) -> BTreeMap<ReplicaId, u32> {
    pairs.iter().map(|(replica, priority)| (ReplicaId(*replica), *priority)).collect()
}

/// Creates a group on nodes 1 to 3, bootstrapped with the given (replica, priority) pairs.
fn cluster(seed: u64, pairs: &[(u64, u32)]) -> Cluster {
    let mut cluster = Cluster::without_groups(3, seed);
    for member in voters(1..=3) {
        let mut start = RaftState::bootstrap(GROUP, member.replica, voters(1..=3));
        start.configuration.priorities = priorities(pairs);
        cluster.open_replica(member.node, start);
    }
    cluster
}

fn set_priorities(cluster: &mut Cluster, pairs: &[(u64, u32)]) -> Answer {
    let leader = cluster.wait_for_leader();
    let request = cluster.new_request(NodeId(leader), GROUP);
    let priorities = priorities(pairs);
    cluster.input(NodeId(leader), Input::request(GROUP, request, Request::ChangePriorities(priorities)));
    cluster.wait_for_answer(request)
}

#[test]
fn new_group_elects_highest_priority_voter() {
    for best in 1..=3 {
        let mut cluster = cluster(best, &[(best, 120)]);
        assert_eq!(cluster.wait_for_leader(), best);
        assert!(cluster.now.as_millis() < 300, "{:?}", cluster.now);
    }
}

#[test]
fn highest_priority_survivor_becomes_leader() {
    for seed in 0..10 {
        let mut cluster = cluster(seed, &[(1, 100), (2, 40), (3, 80)]);
        assert_eq!(cluster.wait_for_leader(), 1);
        cluster.commit(b"before");
        cluster.run_ms(500);
        cluster.crash(NodeId(1));
        let before = cluster.now;
        assert_eq!(cluster.wait_for_leader_excluding(&[1]), 3, "seed {seed}");
        // Allow up to two election timeouts, plus one for the minimum priority needed to campaign to
        // decrease.
        let waited = (cluster.now - before).as_millis();
        assert!(waited < 3_500, "seed {seed}: the election waited {waited} ms for the crashed voter");
    }
}

#[test]
fn restarted_higher_priority_voter_regains_leadership() {
    let mut cluster = cluster(4, &[(1, 200)]);
    assert_eq!(cluster.wait_for_leader(), 1);
    cluster.commit(b"before");
    cluster.crash(NodeId(1));
    let next = cluster.wait_for_leader_excluding(&[1]);
    cluster.commit(b"without it");
    assert_ne!(next, 1);
    cluster.start(NodeId(1));
    cluster.run_until("node 1 leads again", |cluster| cluster.leader_of(GROUP) == Some(NodeId(1)));
    let term = cluster.status(1).term;
    cluster.run_ms(10_000);
    assert_eq!(cluster.status(1).term, term, "node 1 must remain the leader");
}

#[test]
fn equal_priorities_cause_no_leadership_transfer() {
    let mut cluster = cluster(5, &[(3, 1)]);
    cluster.wait_for_leader();
    let term = cluster.status(1).term;
    cluster.run_ms(20_000);
    assert_eq!(cluster.status(1).term, term);
}

#[test]
fn priorities_and_membership_change_independently() {
    let mut cluster = cluster(6, &[]);
    assert_eq!(cluster.wait_for_leader(), 1);
    let answer = set_priorities(&mut cluster, &[(2, 150)]);
    assert!(matches!(answer, Answer::Applied { .. }), "{answer:?}");
    cluster.run_until("node 2 leads", |cluster| cluster.leader_of(GROUP) == Some(NodeId(2)));
    assert_eq!(cluster.status(2).configuration.members, voters(1..=3));
    // A membership change preserves the priorities.
    let leader = cluster.wait_for_leader();
    let request = cluster.change_members(leader, voters(1..=2));
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert_eq!(cluster.status(2).configuration.priorities, priorities(&[(2, 150)]));
}

#[test]
fn invalid_priorities_are_refused() {
    let mut cluster = cluster(7, &[]);
    for pairs in [&[(9, 1)][..], &[(1, 0), (2, 0), (3, 0)], &[(1, 100)], &[]] {
        let answer = set_priorities(&mut cluster, pairs);
        assert!(matches!(answer, Answer::Refused(Refusal::Configuration { .. })), "{pairs:?}: {answer:?}");
    }
    // A membership change that leaves only voters with priority 0 is refused too.
    assert!(matches!(set_priorities(&mut cluster, &[(1, 0), (2, 0)]), Answer::Applied { .. }));
    cluster.run_until("the only eligible voter leads", |cluster| cluster.leader_of(GROUP) == Some(NodeId(3)));
    cluster.wait_for_leader();
    let request = cluster.change_members(3, voters(1..=2));
    assert!(matches!(cluster.wait_for_answer(request), Answer::Refused(Refusal::Configuration { .. })));
}

#[test]
fn leader_set_to_priority_zero_transfers_leadership() {
    let mut cluster = cluster(8, &[]);
    let leader = cluster.wait_for_leader();
    set_priorities(&mut cluster, &[(leader, 0)]);
    let before = cluster.now;
    let next = cluster.wait_for_leader_excluding(&[leader]);
    assert_ne!(next, leader);
    assert!((cluster.now - before).as_millis() < 500, "{:?}", cluster.now - before);
    let request = cluster.transfer(NodeId(next), Some(ReplicaId(leader)));
    assert!(matches!(cluster.wait_for_answer(request), Answer::Refused(Refusal::NotTransferred { .. })));
}

#[test]
fn priority_zero_voter_with_newest_log_brings_another_voter_up_to_date() {
    let mut cluster = cluster(9, &[(3, 0)]);
    assert_eq!(cluster.wait_for_leader(), 1);
    cluster.isolate(&[2]);
    let index = cluster.commit(b"on one and three");
    cluster.crash(NodeId(1));
    cluster.heal();
    cluster.run_until("node 2 leads", |cluster| cluster.leader_of(GROUP) == Some(NodeId(2)));
    cluster.wait_for_applied([2], index);
    cluster.commit(b"after");
}

#[test]
fn priority_zero_voter_ignores_timeout_now_message() {
    let mut lone = LoneReplica::unopened(config());
    let mut start = RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3));
    start.configuration.priorities = priorities(&[(1, 0)]);
    lone.open(start);
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 5))]);
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::TimeoutNow, 2, 5))]);
    assert_eq!(lone.status().role, Role::Follower);
    // The voter also does not campaign on its own, even after several election timeouts.
    assert!(!sent_types(&lone.ticks(60)).contains(&RaftMessageType::RequestPreVote));
}

#[test]
fn preferred_voter_leads_only_after_applying_the_log() {
    let mut cluster = cluster(1, &[(1, 120)]);
    assert_eq!(cluster.wait_for_leader(), 1);
    cluster.stuck_machines.insert(NodeId(2));
    cluster.commit(b"only appended");
    cluster.run_ms(3_000);
    assert!(matches!(set_priorities(&mut cluster, &[(2, 200)]), Answer::Applied { .. }));
    cluster.run_ms(60_000);
    assert_eq!(cluster.status(1).role, Role::Leader);
    cluster.stuck_machines.clear();
    cluster.run_until("the preferred voter leads", |cluster| cluster.status(2).role == Role::Leader);
}
