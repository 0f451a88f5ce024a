//! Tests of promoting learners to voters.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voter, voters},
};
use crate::{EntryBody, Input, RaftState, Refusal};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};

const PROMOTION_LAG_MAX: u64 = 5;

fn learner(replica: u64) -> Member {
    Member { role: MemberRole::Learner, ..voter(replica) }
}

/// Creates a five-node cluster with a group on nodes 1 to 3, and joining replicas on nodes 4 and 5.
fn cluster(seed: u64) -> Cluster {
    let mut cluster =
        Cluster::with_config(5, seed, |config| config.promotion_lag_entries_max = PROMOTION_LAG_MAX);
    for node in 1..=5 {
        cluster.destroy(NodeId(node), GROUP);
    }
    cluster.checks = Default::default();
    cluster.create(GROUP, &voters(1..=3));
    for node in [4, 5] {
        cluster.open_replica(NodeId(node), RaftState::joining(GROUP, ReplicaId(node)));
    }
    cluster.commit(b"before");
    cluster
}

fn initial_voters_and(others: &[Member]) -> Vec<Member> {
    voters(1..=3).into_iter().chain(others.iter().copied()).collect()
}

fn change_members(cluster: &mut Cluster, members: Vec<Member>) -> Answer {
    let leader = cluster.wait_for_leader();
    let request = cluster.change_members(leader, members);
    cluster.wait_for_answer(request)
}

/// Returns the number of learners and voters in each committed configuration, excluding joint ones.
fn configuration_history(cluster: &Cluster) -> Vec<(usize, usize)> {
    let bodies = cluster.checks.committed[&GROUP].values().filter_map(|(_, body)| match body {
        EntryBody::Configuration(configuration) if !configuration.is_joint() => {
            let voters = configuration.voters().count();
            Some((configuration.members.len() - voters, voters))
        }
        _ => None,
    });
    bodies.collect()
}

#[test]
fn lagging_learner_is_not_promoted() {
    let mut cluster = cluster(1);
    assert!(matches!(
        change_members(&mut cluster, initial_voters_and(&[learner(4)])),
        Answer::Applied { .. }
    ));
    let index = cluster.commit(b"to all");
    cluster.wait_for_applied([4], index);
    cluster.isolate(&[4]);
    for _ in 0..=PROMOTION_LAG_MAX {
        cluster.commit(b"missed");
    }
    cluster.run_ms(300);
    let answer = change_members(&mut cluster, initial_voters_and(&[voter(4)]));
    let Answer::Refused(Refusal::NotCaughtUp { replica, lag_entries_max, .. }) = answer else {
        panic!("{answer:?}")
    };
    assert_eq!((replica, lag_entries_max), (ReplicaId(4), PROMOTION_LAG_MAX));
    cluster.heal();
    let index = cluster.commit(b"to all again");
    cluster.wait_for_applied([4], index);
    cluster.run_ms(300);
    assert!(matches!(change_members(&mut cluster, initial_voters_and(&[voter(4)])), Answer::Applied { .. }));
}

#[test]
fn briefly_unreachable_up_to_date_replica_can_be_promoted_or_lead() {
    let mut cluster = cluster(7);
    assert!(matches!(
        change_members(&mut cluster, initial_voters_and(&[learner(4)])),
        Answer::Applied { .. }
    ));
    let index = cluster.commit(b"to all");
    cluster.wait_for_applied([1, 2, 3, 4], index);
    // Connections drop and recover while the group is idle, so no append response shows raft-rs that they
    // have recovered.
    let leader = NodeId(cluster.wait_for_leader());
    for node in (1..=4).map(NodeId).filter(|node| *node != leader) {
        cluster.input(leader, Input::Unreachable { node });
    }
    cluster.run_ms(300);
    let request = cluster.transfer(leader, None);
    let answer = cluster.wait_for_answer(request);
    assert!(matches!(answer, Answer::Transferred { .. }), "{answer:?}");
    let leader = NodeId(cluster.wait_for_leader());
    cluster.run_ms(300);
    cluster.input(leader, Input::Unreachable { node: NodeId(4) });
    cluster.run_ms(300);
    let answer = change_members(&mut cluster, initial_voters_and(&[voter(4)]));
    assert!(matches!(answer, Answer::Applied { .. }), "{answer:?}");
}

#[test]
fn membership_change_can_wait_for_learners_to_catch_up() {
    let mut cluster = cluster(2);
    assert!(matches!(
        change_members(&mut cluster, initial_voters_and(&[learner(4)])),
        Answer::Applied { .. }
    ));
    let index = cluster.commit(b"to all");
    cluster.wait_for_applied([4], index);
    cluster.isolate(&[4]);
    for _ in 0..=PROMOTION_LAG_MAX {
        cluster.commit(b"missed");
    }
    cluster.run_ms(300);
    let leader = cluster.wait_for_leader();
    let request = cluster.change_members_with_promotion(leader, initial_voters_and(&[voter(4)]), true);
    cluster.run_ms(2_000);
    assert!(cluster.checks.is_pending(request));
    // A second membership change is refused in the meantime, but commands still commit.
    let refused = cluster.change_members(leader, voters(1..=2));
    assert!(matches!(cluster.wait_for_answer(refused), Answer::Refused(Refusal::Unavailable { .. })));
    cluster.commit(b"meanwhile");
    cluster.heal();
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert_eq!(cluster.status(leader).configuration.voters().count(), 4);
}

#[test]
fn new_members_are_learners_until_caught_up() {
    let mut cluster = cluster(3);
    let leader = cluster.wait_for_leader();
    let members = vec![voter(leader), voter(4), voter(5)];
    let request = cluster.change_members_with_promotion(leader, members.clone(), true);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert_eq!(cluster.status(leader).configuration.members.len(), 3);
    assert_eq!(
        configuration_history(&cluster),
        [(2, 3), (0, 3)],
        "the new members are first added as learners, and then the voters change"
    );
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([leader, 4, 5], index);
}

#[test]
fn membership_change_times_out_on_unreachable_learner() {
    let mut cluster = cluster(4);
    let leader = cluster.wait_for_leader();
    cluster.isolate(&[4]);
    let request = cluster.change_members_with_promotion(leader, initial_voters_and(&[voter(4)]), true);
    let before = cluster.now;
    let answer = cluster.wait_for_answer(request);
    assert!(matches!(answer, Answer::Refused(Refusal::NotCaughtUp { .. })), "{answer:?}");
    assert!((25..40).contains(&(cluster.now - before).as_secs()), "{:?}", cluster.now - before);
    assert_eq!(cluster.status(leader).configuration.voters().count(), 3);
}

#[test]
fn pending_membership_change_fails_on_leadership_loss() {
    let mut cluster = cluster(5);
    let leader = cluster.wait_for_leader();
    cluster.isolate(&[4]);
    let request = cluster.change_members_with_promotion(leader, initial_voters_and(&[voter(4)]), true);
    cluster.run_ms(500);
    cluster.transfer(NodeId(leader), None);
    assert_eq!(cluster.wait_for_answer(request), Answer::Refused(Refusal::LeadershipLost));
}

#[test]
fn leader_removed_in_multi_member_change_transfers_leadership() {
    let mut cluster = cluster(6);
    let leader = cluster.wait_for_leader();
    let remaining = 1 + leader % 3;
    let request = cluster.change_members_with_promotion(leader, voters([remaining, 4, 5]), true);
    let answer = cluster.wait_for_answer(request);
    assert!(matches!(answer, Answer::Applied { .. }), "{answer:?}");
    let next = cluster.wait_for_leader_excluding(&[leader]);
    assert!([remaining, 4, 5].contains(&next));
    let index = cluster.commit(b"without it");
    cluster.wait_for_applied([remaining, 4, 5], index);
}

#[test]
fn learner_is_promoted_only_after_applying_the_log() {
    let mut cluster = cluster(1);
    assert!(matches!(
        change_members(&mut cluster, initial_voters_and(&[learner(4)])),
        Answer::Applied { .. }
    ));
    let index = cluster.commit(b"applied");
    cluster.wait_for_applied([4], index);
    cluster.stuck_machines.insert(NodeId(4));
    let index = cluster.commit(b"only appended");
    cluster.run_ms(3_000);
    assert_eq!(cluster.status(4).last.index, index);
    let answer = change_members(&mut cluster, initial_voters_and(&[voter(4)]));
    assert!(matches!(answer, Answer::Refused(Refusal::NotCaughtUp { .. })), "{answer:?}");
    cluster.stuck_machines.clear();
    cluster.run_ms(500);
    assert!(matches!(change_members(&mut cluster, initial_voters_and(&[voter(4)])), Answer::Applied { .. }));
}
