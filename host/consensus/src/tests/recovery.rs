//! Tests of recovering a group that has permanently lost a majority of its voters.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voter, voters},
    lone::message,
};
use crate::{EntryBody, Input, RaftMessage, RaftMessageType, RaftState, Refusal, Request, RequestId, Role};
use quorate_proto::entry::RangeOrder;
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};

fn recover(cluster: &mut Cluster, node: u64, survivors: &[u64]) -> RequestId {
    let request = cluster.new_request(NodeId(node), GROUP);
    let survivors = survivors.iter().copied().map(ReplicaId).collect();
    cluster
        .input(NodeId(node), Input::request(GROUP, request, Request::Recover { survivors, is_range: false }));
    request
}

#[track_caller]
fn assert_recovery_refused(cluster: &mut Cluster, node: u64, survivors: &[u64], expected: &str) {
    let request = recover(cluster, node, survivors);
    let answer = cluster.wait_for_answer(request);
    let Answer::Refused(Refusal::NotRecovered { cause }) = &answer else { panic!("{answer:?}") };
    assert!(cause.contains(expected), "{cause}");
}

/// Creates a group of five voters, crashes all but 1 and 2, and waits until the crashed ones count as
/// unreachable. Every committed entry is on all five.
fn two_survivors_of_five(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(5, seed);
    let index = cluster.commit(b"before");
    cluster.wait_for_applied(1..=5, index);
    cluster.run_ms(500);
    for node in 3..=5 {
        cluster.crash(NodeId(node));
    }
    cluster.run_ms(6_000);
    assert!((1..=2).all(|node| cluster.status(node).role != Role::Leader));
    cluster
}

#[test]
fn survivors_resume_after_quorum_loss() {
    for seed in 0..5 {
        let mut cluster = two_survivors_of_five(seed);
        let request = recover(&mut cluster, 2, &[1, 2]);
        let answer = cluster.wait_for_answer(request);
        assert!(matches!(answer, Answer::Applied { .. }), "seed {seed}: {answer:?}");
        assert_eq!(cluster.status(2).role, Role::Leader);
        let index = cluster.commit(b"after");
        cluster.wait_for_applied(1..=2, index);
        for node in 1..=2 {
            let configuration = cluster.status(node).configuration;
            assert_eq!((configuration.members, configuration.epoch), (voters(1..=2), 1));
            assert_eq!(cluster.machine(node).commands.len(), 2, "the survivors must keep their commands");
        }
        // The recovered group supports membership changes and restarts like any other.
        cluster.open_replica(NodeId(5), RaftState::joining(GROUP, ReplicaId(50)));
        let newcomer = Member { replica: ReplicaId(50), ..voter(5) };
        let leader = cluster.wait_for_leader();
        let members = voters(1..=2).into_iter().chain([newcomer]).collect();
        cluster.start(NodeId(5));
        let request = cluster.change_members_with_promotion(leader, members, true);
        assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
        assert_eq!(cluster.status(leader).configuration.epoch, 1);
        for node in 1..=2 {
            cluster.crash(NodeId(node));
            cluster.start(NodeId(node));
        }
        cluster.commit(b"after a restart");
    }
}

#[test]
fn recovering_range_logs_shard_entry_before_new_membership_and_delays_reads_until_recovered() {
    let mut cluster = two_survivors_of_five(1);
    let request = cluster.new_request(NodeId(2), GROUP);
    let recover = Request::Recover { survivors: vec![ReplicaId(1), ReplicaId(2)], is_range: true };
    cluster.input(NodeId(2), Input::request(GROUP, request, recover));
    cluster.run_until("the survivor leads", |cluster| cluster.status(2).role == Role::Leader);
    let reads = [cluster.read(1), cluster.read(2)];
    let Answer::Applied { index: fenced_at } = cluster.wait_for_answer(request) else {
        panic!("the recovery failed")
    };
    let (_, before) = &cluster.checks.committed[&GROUP][&(fenced_at - 1)];
    assert!(
        matches!(before, EntryBody::Order { order, .. } if *order == RangeOrder::Shard.into()),
        "{before:?}"
    );
    for read in reads {
        let answer = cluster.wait_for_answer(read);
        assert!(matches!(answer, Answer::Read { index } if index >= fenced_at), "{answer:?}");
    }
}

#[test]
fn single_survivor_recovers_the_group() {
    let mut cluster = Cluster::new(3, 1);
    let index = cluster.commit(b"before");
    cluster.wait_for_applied(1..=3, index);
    for node in 2..=3 {
        cluster.crash(NodeId(node));
    }
    cluster.run_ms(6_000);
    let request = recover(&mut cluster, 1, &[1]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.commit(b"alone");
}

#[test]
fn surviving_learner_becomes_a_voter() {
    let mut cluster = Cluster::without_groups(4, 2);
    cluster.create(GROUP, &voters(1..=3));
    cluster.open_replica(NodeId(4), RaftState::joining(GROUP, ReplicaId(4)));
    let leader = cluster.wait_for_leader();
    let learner = Member { role: MemberRole::Learner, ..voter(4) };
    let request = cluster.change_members(leader, voters(1..=3).into_iter().chain([learner]).collect());
    cluster.wait_for_answer(request);
    let index = cluster.commit(b"before");
    cluster.wait_for_applied(1..=4, index);
    cluster.run_ms(500);
    for node in 2..=3 {
        cluster.crash(NodeId(node));
    }
    cluster.run_ms(6_000);
    let request = recover(&mut cluster, 4, &[1, 4]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([1, 4], index);
    assert_eq!(cluster.status(1).configuration.voters().count(), 2);
}

#[test]
fn recovery_is_refused_while_a_quorum_exists() {
    let mut cluster = Cluster::new(3, 3);
    let leader = cluster.wait_for_leader();
    cluster.run_ms(500);
    assert_recovery_refused(&mut cluster, leader, &[leader], "a leader");
    assert_recovery_refused(&mut cluster, 1 + leader % 3, &[1 + leader % 3], "a leader");
    // Two of three voters remain. They can elect a leader, even if they have not done so yet.
    cluster.crash(NodeId(leader));
    let other = 1 + leader % 3;
    cluster.run_until("the follower campaigns", |cluster| cluster.status(other).leader.is_none());
    if cluster.status(other).role != Role::Leader {
        let request = recover(&mut cluster, other, &[other]);
        assert!(matches!(cluster.wait_for_answer(request), Answer::Refused(Refusal::NotRecovered { .. })));
    }
}

#[test]
fn failed_replicas_on_live_nodes_count_as_lost() {
    let mut cluster = Cluster::without_groups(3, 12);
    cluster.create(GROUP, &voters(1..=3));
    // A second, hibernating group makes the nodes exchange coalesced heartbeats.
    let hibernated = GroupId(7);
    cluster.create(hibernated, &voters(1..=3));
    let index = cluster.commit(b"before");
    cluster.wait_for_applied(1..=3, index);
    let hibernates = |cluster: &Cluster, node: u64| {
        cluster.status_of(NodeId(node), hibernated).is_some_and(|status| status.is_hibernating)
    };
    cluster.run_until("the other group hibernates", |cluster| (1..=3).all(|node| hibernates(cluster, node)));
    cluster.allows_failures = true;
    for node in 2..=3 {
        let mut stop = RaftMessage { epoch: 9, ..message(RaftMessageType::Superseded, 1, 0) };
        (stop.to_replica, stop.to_node) = (node, node);
        cluster.input(NodeId(node), Input::Message(stop));
    }
    // Wake the group in case it is hibernating.
    cluster.propose(1, b"nobody takes it");
    cluster.run_ms(6_000);
    assert!((2..=3).all(|node| cluster.status(node).failure.is_some() && hibernates(&cluster, node)));
    let request = recover(&mut cluster, 1, &[1]);
    let answer = cluster.wait_for_answer(request);
    assert!(matches!(answer, Answer::Applied { .. }), "{answer:?}");
    assert_eq!(cluster.status(1).configuration.members, voters(1..=1));
}

#[test]
fn invalid_survivor_list_is_refused() {
    let mut cluster = two_survivors_of_five(4);
    assert_recovery_refused(&mut cluster, 1, &[2], "not among the listed survivors");
    assert_recovery_refused(&mut cluster, 1, &[], "not among the listed survivors");
    assert_recovery_refused(&mut cluster, 1, &[1, 1], "twice");
    assert_recovery_refused(&mut cluster, 1, &[1, 9], "not a member");
    assert_eq!(cluster.status(1).configuration.epoch, 0);
}

#[test]
fn survivor_with_outdated_log_cannot_recover_the_group() {
    let mut cluster = Cluster::new(5, 5);
    let leader = cluster.wait_for_leader();
    let behind = 1 + leader % 5;
    let ahead = 1 + behind % 5;
    cluster.run_ms(500);
    cluster.isolate(&[behind]);
    let index = cluster.commit(b"missed by one");
    cluster.wait_for_applied([ahead], index);
    for node in (1..=5).filter(|node| ![behind, ahead].contains(node)) {
        cluster.crash(NodeId(node));
    }
    cluster.heal();
    cluster.run_ms(6_000);
    assert_recovery_refused(&mut cluster, behind, &[behind, ahead], "more recent log");
    assert_eq!(
        cluster.status(behind).configuration.members,
        voters(1..=5),
        "the membership must be unchanged"
    );
    let request = recover(&mut cluster, ahead, &[behind, ahead]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.wait_for_applied([behind], index);
}

#[test]
fn recovery_fails_if_a_listed_survivor_is_unreachable() {
    let mut cluster = two_survivors_of_five(6);
    assert_recovery_refused(&mut cluster, 1, &[1, 2, 3], "one is unreachable");
    let request = recover(&mut cluster, 1, &[1, 2]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
}

#[test]
fn returning_members_of_the_old_epoch_are_stopped() {
    for seed in 0..5 {
        let mut cluster = two_survivors_of_five(seed);
        let request = recover(&mut cluster, 1, &[1, 2]);
        cluster.wait_for_answer(request);
        let index = cluster.commit(b"after");
        cluster.wait_for_applied(1..=2, index);
        let term = cluster.status(1).term;
        cluster.allows_failures = true;
        for node in 3..=5 {
            cluster.start(NodeId(node));
        }
        cluster.run_until("the former members have stopped", |cluster| cluster.failures.len() == 3);
        for node in 3..=5 {
            assert!(cluster.failures[&NodeId(node)].contains("recovered without this replica in epoch 1"));
        }
        cluster.run_ms(5_000);
        assert_eq!(cluster.status(1).term, term, "the former members must not trigger an election");
        let index = cluster.commit(b"and on");
        cluster.wait_for_applied(1..=2, index);
    }
}

#[test]
fn recovery_persists_across_survivor_restart() {
    let mut cluster = Cluster::new(3, 11);
    let index = cluster.commit(b"before");
    cluster.wait_for_applied(1..=3, index);
    for node in 2..=3 {
        cluster.crash(NodeId(node));
    }
    cluster.run_ms(6_000);
    let request = recover(&mut cluster, 1, &[1]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.run_ms(200);
    cluster.crash(NodeId(1));
    cluster.start(NodeId(1));
    cluster.commit(b"alone");
    assert_eq!(cluster.status(1).configuration.epoch, 1);
}

#[test]
fn recovery_skips_terms_that_lost_members_may_have_used() {
    let mut cluster = two_survivors_of_five(12);
    let before = cluster.status(2).term;
    let request = recover(&mut cluster, 2, &[1, 2]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert!(cluster.status(2).term >= before + crate::replica::TERMS_SKIPPED, "{}", cluster.status(2).term);
}

#[test]
fn failed_recovery_stops_no_replica() {
    let mut cluster = two_survivors_of_five(13);
    cluster.crash(NodeId(1));
    let request = recover(&mut cluster, 2, &[1, 2]);
    // A replica that was presumed lost restarts while the recovery still waits for the survivors.
    cluster.start(NodeId(3));
    let answer = cluster.wait_for_answer(request);
    assert!(matches!(answer, Answer::Refused(Refusal::NotRecovered { .. })), "{answer:?}");
    cluster.start(NodeId(4));
    let index = cluster.commit(b"after all");
    cluster.wait_for_applied(2..=4, index);
}

#[test]
fn empty_joining_replica_ignores_message_that_it_was_superseded() {
    let mut cluster = two_survivors_of_five(14);
    let request = recover(&mut cluster, 2, &[1, 2]);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.open_replica(NodeId(5), RaftState::joining(GROUP, ReplicaId(50)));
    cluster.start(NodeId(5));
    // The sender is a member that does not know about the new replica yet.
    let mut message = RaftMessage {
        group: GROUP.0,
        from_replica: 1,
        to_replica: 50,
        from_node: 1,
        to_node: 5,
        epoch: 1,
        ..RaftMessage::default()
    };
    message.set_type(RaftMessageType::Superseded);
    cluster.step(NodeId(5), vec![Input::Message(message)]);
    let newcomer = Member { replica: ReplicaId(50), ..voter(5) };
    let leader = cluster.wait_for_leader();
    let members = voters(1..=2).into_iter().chain([newcomer]).collect();
    let request = cluster.change_members_with_promotion(leader, members, true);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    let index = cluster.commit(b"with it");
    cluster.wait_for_applied([1, 2, 5], index);
}

/// Creates a group of five voters whose recovery was interrupted: of the survivors 1 and 2, replica 2 has
/// appended the new configuration, and replica 1 crashes before receiving it.
fn interrupted_recovery(seed: u64) -> Cluster {
    let mut cluster = two_survivors_of_five(seed);
    recover(&mut cluster, 2, &[1, 2]);
    cluster.run_until("the survivors' configuration is proposed", |cluster| {
        let status = cluster.status(2);
        let has_committed_in_term = cluster.checks.log_point(GROUP, status.commit).term == status.term;
        status.role == Role::Leader && has_committed_in_term && status.last.index > status.commit
    });
    cluster.crash(NodeId(1));
    cluster.run_ms(6_000);
    cluster
}

#[test]
fn interrupted_recovery_can_be_repeated_with_fewer_survivors() {
    for seed in 0..5 {
        for restarts in [false, true] {
            let mut cluster = interrupted_recovery(seed);
            if restarts {
                cluster.crash(NodeId(2));
                cluster.start(NodeId(2));
                cluster.run_ms(6_000);
            }
            let request = recover(&mut cluster, 2, &[2]);
            let answer = cluster.wait_for_answer(request);
            assert!(matches!(answer, Answer::Applied { .. }), "seed {seed}, restarts {restarts}: {answer:?}");
            assert_eq!(cluster.status(2).configuration.members, voters(2..=2));
            cluster.commit(b"alone");
        }
    }
}

#[test]
fn concurrent_recovery_requests_are_both_answered() {
    for seed in 0..5 {
        let mut cluster = two_survivors_of_five(seed);
        for request in [1, 2].map(|node| recover(&mut cluster, node, &[1, 2])) {
            cluster.wait_for_answer(request);
        }
    }
}
