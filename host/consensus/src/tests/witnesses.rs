//! Tests of witnesses: voters that store log entries without their payloads.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voter, voters},
};
use crate::{EntryBody, Input, RaftState, RaftWorkerConfig, Refusal, Request};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::time::Duration;

fn witness(replica: u64) -> Member {
    Member { role: MemberRole::Witness, ..voter(replica) }
}

fn with_witnesses(data: &[u64], witnesses: &[u64]) -> Vec<Member> {
    let data = data.iter().map(|replica| voter(*replica));
    data.chain(witnesses.iter().map(|replica| witness(*replica))).collect()
}

/// Creates a group with data replicas on nodes 1 and 2, and a witness on node 3.
fn cluster(seed: u64) -> Cluster {
    cluster_with(seed, |_| {})
}

fn cluster_with(seed: u64, change: impl FnOnce(&mut RaftWorkerConfig)) -> Cluster {
    let mut cluster = Cluster::without_groups(4, seed);
    change(&mut cluster.config);
    for node in (1..=4).map(NodeId) {
        cluster.crash(node);
        cluster.start(node);
    }
    cluster.create(GROUP, &with_witnesses(&[1, 2], &[3]));
    cluster
}

fn other_data_node(leader: u64) -> u64 {
    3 - leader
}

fn last_index(cluster: &Cluster, node: u64) -> u64 {
    cluster.status(node).last.index
}

#[test]
fn witness_stores_no_payloads_and_applies_nothing() {
    let mut cluster = cluster(1);
    let mut index = 0;
    for _ in 0..20 {
        index = cluster.commit(b"a secret command");
    }
    cluster.wait_for_applied(1..=2, index);
    cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 3) >= index);
    cluster.run_ms(500);
    let entries: Vec<_> = cluster.hosted(3, GROUP).disk.entries.values().cloned().collect();
    assert!(entries.len() >= 20);
    assert!(entries.iter().all(|entry| !entry.data.windows(6).any(|bytes| bytes == b"secret")));
    assert_eq!(entries.iter().filter(|entry| EntryBody::is_withheld(&entry.data)).count(), 20);
    assert_eq!((cluster.hosted(3, GROUP).delivered_index, cluster.machine(3).commands.len()), (1, 0));
    assert_eq!(cluster.status(3).commit, index);
}

#[test]
fn group_survives_loss_of_one_data_voter_or_the_witness() {
    for seed in 0..20 {
        for crashed in 1..=3 {
            let mut cluster = cluster(seed);
            let leader = cluster.wait_for_leader();
            cluster.run_ms(300);
            // Crash the node while commands are in flight.
            for _ in 0..10 {
                cluster.propose(leader, b"before");
            }
            cluster.run(Duration::from_micros(200 + seed * 100));
            cluster.crash(NodeId(crashed));
            cluster.wait_for_leader_excluding(&[crashed, 3]);
            let before = cluster.now;
            cluster.commit(b"after");
            assert!(cluster.now - before < Duration::from_secs(2), "seed {seed}, without {crashed}");
            cluster.start(NodeId(crashed));
            let index = cluster.commit(b"with all");
            cluster.wait_for_applied(1..=2, index);
            cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 3) >= index);
        }
    }
}

#[test]
fn witness_never_campaigns_or_leads() {
    let mut cluster = cluster(3);
    cluster.commit(b"before");
    let term = cluster.status(3).term;
    for node in 1..=2 {
        cluster.crash(NodeId(node));
    }
    cluster.run_ms(60_000);
    assert_eq!((cluster.leader_of(GROUP), cluster.status(3).term), (None, term));
    let leader = {
        cluster.start(NodeId(1));
        cluster.wait_for_leader()
    };
    assert_eq!(leader, 1);
    let request = cluster.transfer(NodeId(1), Some(ReplicaId(3)));
    let Answer::Refused(Refusal::NotTransferred { cause }) = cluster.wait_for_answer(request) else {
        panic!("moved")
    };
    assert!(cause.contains("witness"), "{cause}");
    let request = cluster.read(3);
    assert_eq!(cluster.wait_for_answer(request), Answer::Refused(Refusal::Witness));
}

#[test]
fn witness_is_never_ahead_of_a_healthy_follower() {
    for seed in 0..10 {
        let mut cluster = cluster(seed);
        cluster.faults.message_delay_us_max = 20_000;
        let leader = cluster.wait_for_leader();
        let follower = other_data_node(leader);
        cluster.run_ms(500);
        for _ in 0..300 {
            cluster.propose(leader, b"one of many");
            cluster.run_ms(2);
            assert!(last_index(&cluster, 3) <= last_index(&cluster, follower), "seed {seed}");
        }
        let before = cluster.command_counts().len();
        cluster.run_ms(1_000);
        assert!(cluster.command_counts().len() >= before && before > 0);
    }
}

#[test]
fn voter_missing_entry_committed_with_witness_cannot_lead() {
    for seed in 0..10 {
        let mut cluster = cluster(seed);
        let leader = cluster.wait_for_leader();
        let behind = other_data_node(leader);
        cluster.run_ms(300);
        cluster.isolate(&[behind]);
        let index = cluster.commit(b"on one disk");
        cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 3) >= index);
        cluster.crash(NodeId(leader));
        cluster.heal();
        cluster.run_ms(20_000);
        assert_eq!(
            cluster.leader_of(GROUP),
            None,
            "seed {seed}: a new leader would lose an acknowledged entry"
        );
        cluster.start(NodeId(leader));
        cluster.wait_for_applied([behind], index);
        cluster.commit(b"and on");
    }
}

#[test]
fn witness_receives_no_entries_it_cannot_help_commit() {
    for seed in 0..10 {
        let mut cluster = Cluster::without_groups(4, seed);
        cluster.create(GROUP, &with_witnesses(&[1, 2, 3], &[4]));
        let leader = cluster.wait_for_leader();
        cluster.commit(b"before");
        cluster.run_ms(300);
        let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
        cluster.isolate(&others);
        for _ in 0..5 {
            // The leader and the witness are not a majority of four voters.
            cluster.propose(leader, b"on the leader alone");
        }
        cluster.run_ms(900);
        assert!(last_index(&cluster, leader) > last_index(&cluster, 4), "seed {seed}");
        cluster.crash(NodeId(leader));
        cluster.heal();
        let next = cluster.wait_for_leader_excluding(&[leader]);
        assert!(others.contains(&next));
        let index = cluster.commit(b"without the one that is lost");
        cluster.wait_for_applied(others.clone(), index);
        cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 4) >= index);
    }
}

#[test]
fn group_with_witness_survives_loss_of_one_of_three_data_voters() {
    for seed in 0..10 {
        let mut cluster = Cluster::without_groups(4, seed);
        cluster.create(GROUP, &with_witnesses(&[1, 2, 3], &[4]));
        let leader = cluster.wait_for_leader();
        cluster.run_ms(300);
        cluster.crash(NodeId(1 + leader % 3));
        for _ in 0..10 {
            cluster.commit(b"with the witness");
        }
        let crashed = [leader, 1 + leader % 3];
        cluster.start(NodeId(crashed[1]));
        cluster.crash(NodeId(leader));
        let next = cluster.wait_for_leader_excluding(&[leader]);
        assert!(!crashed.contains(&next), "seed {seed}: only the third data replica has the whole log");
        cluster.commit(b"on");
    }
}

#[test]
fn membership_change_commits_while_new_voter_has_an_empty_log() {
    for seed in 0..10 {
        let mut cluster = cluster(seed);
        let leader = cluster.wait_for_leader();
        cluster.commit(b"before");
        cluster.run_ms(300);
        cluster.isolate(&[other_data_node(leader)]);
        // After the change, the quorum is three of four. The new voter receives the log only once the change
        // takes effect.
        cluster.open_replica(NodeId(4), RaftState::joining(GROUP, ReplicaId(4)));
        let request = cluster.change_members(leader, with_witnesses(&[1, 2, 4], &[3]));
        assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }), "seed {seed}");
        let index = cluster.commit(b"with the newcomer");
        cluster.wait_for_applied([leader, 4], index);
    }
}

#[test]
fn leader_waits_only_briefly_for_a_lagging_data_voter() {
    let mut cluster = cluster(5);
    let leader = cluster.wait_for_leader();
    cluster.run_ms(500);
    cluster.isolate(&[other_data_node(leader)]);
    let before = cluster.now;
    cluster.commit(b"with the witness");
    let waited = cluster.now - before;
    assert!(waited > Duration::from_millis(300) && waited < Duration::from_secs(1), "{waited:?}");
    for _ in 0..10 {
        let before = cluster.now;
        cluster.commit(b"at once");
        assert!(cluster.now - before < Duration::from_millis(100), "{:?}", cluster.now - before);
    }
    // The leader does not wait at all for a voter that is reported unreachable.
    cluster.heal();
    cluster.run_ms(2_000);
    cluster.isolate(&[other_data_node(leader)]);
    cluster.input(NodeId(leader), Input::Unreachable { node: NodeId(other_data_node(leader)) });
    let before = cluster.now;
    cluster.commit(b"at once");
    assert!(cluster.now - before < Duration::from_millis(100), "{:?}", cluster.now - before);
}

#[test]
fn witness_joins_without_snapshot_data_and_catches_up_before_voting() {
    let mut cluster = Cluster::without_groups(4, 6);
    cluster.create(GROUP, &voters(1..=2));
    for _ in 0..20 {
        cluster.commit(b"before");
    }
    let joining = RaftState { is_witness: true, ..RaftState::joining(GROUP, ReplicaId(3)) };
    cluster.open_replica(NodeId(3), joining);
    let leader = cluster.wait_for_leader();
    cluster.records_effects = true;
    let request = cluster.change_members_with_promotion(leader, with_witnesses(&[1, 2], &[3]), true);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    let index = cluster.commit(b"after");
    cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 3) >= index);
    assert!(
        cluster.status(3).truncated.index > 15,
        "the witness starts at a recent index instead of receiving the whole log"
    );
    let snapshots = cluster.effects.iter().filter(|(_, effect)| {
        matches!(effect, crate::Effect::SendSnapshot { .. } | crate::Effect::SnapshotWanted { .. })
    });
    assert_eq!(snapshots.count(), 0, "no snapshot is requested or sent for a witness");
    let configurations: Vec<_> = cluster.checks.committed[&GROUP]
        .values()
        .filter_map(|(_, body)| match body {
            EntryBody::Configuration(configuration) => Some(configuration.members[2].role),
            _ => None,
        })
        .collect();
    assert_eq!(configurations, [MemberRole::WitnessLearner, MemberRole::Witness]);
    cluster.crash(NodeId(other_data_node(leader)));
    cluster.commit(b"with the witness");
}

#[test]
fn witness_behind_the_compacted_log_catches_up() {
    let mut cluster = cluster(7);
    cluster.commit(b"before");
    cluster.crash(NodeId(3));
    for _ in 0..50 {
        cluster.commit(b"while it is away");
    }
    for node in 1..=2 {
        cluster.snapshot(NodeId(node), GROUP);
    }
    cluster.run_ms(500);
    assert!((1..=2).all(|node| cluster.status(node).truncated.index > 20));
    cluster.start(NodeId(3));
    let index = cluster.commit(b"after");
    cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 3) >= index);
    let crashed = cluster.wait_for_leader();
    cluster.crash(NodeId(crashed));
    cluster.wait_for_leader_excluding(&[crashed]);
    cluster.commit(b"with the witness");
}

#[test]
fn witness_compacts_its_log_automatically() {
    let mut cluster = cluster(8);
    let leader = cluster.wait_for_leader();
    for _ in 0..300 {
        for _ in 0..10 {
            cluster.propose(leader, b"one of many");
            cluster.run(Duration::from_micros(1_500));
        }
    }
    cluster.run_ms(500);
    let status = cluster.status(3);
    assert!(status.truncated.index >= 1_000, "{:?}", status.truncated);
    cluster.run_ms(100);
    assert!(cluster.hosted(3, GROUP).disk.entries.len() < 1_100);
    cluster.crash(NodeId(3));
    cluster.start(NodeId(3));
    cluster.crash(NodeId(other_data_node(leader)));
    cluster.commit(b"with the witness");
}

#[test]
fn replica_cannot_switch_between_witness_and_data_roles() {
    let mut cluster = cluster(9);
    let leader = cluster.wait_for_leader();
    cluster.commit(b"before");
    for members in [voters(1..=3), with_witnesses(&[leader], &[3 - leader, 3])] {
        let request = cluster.change_members(leader, members);
        let Answer::Refused(Refusal::Configuration { cause }) = cluster.wait_for_answer(request) else {
            panic!("changed")
        };
        assert!(cause.contains("remove it"), "{cause}");
    }
    // A replica fails if it is opened as a data replica while its group lists it as a witness.
    cluster.allows_failures = true;
    let start = cluster.hosted(3, GROUP).disk.raft_state(GROUP, usize::MAX);
    cluster.input(NodeId(3), Input::Open(Box::new(RaftState { is_witness: false, ..start })));
    assert!(
        cluster.failures[&NodeId(3)].contains("lists this replica as a witness"),
        "{:?}",
        cluster.failures
    );
}

#[test]
fn recovery_does_not_count_a_witness_as_having_data() {
    let recover = |cluster: &mut Cluster, node: u64, survivors: &[u64]| {
        let request = cluster.new_request(NodeId(node), GROUP);
        let survivors = survivors.iter().copied().map(ReplicaId).collect();
        cluster.input(
            NodeId(node),
            Input::request(GROUP, request, Request::Recover { survivors, is_range: false }),
        );
        cluster.wait_for_answer(request)
    };
    let mut cluster = cluster(10);
    let leader = cluster.wait_for_leader();
    let behind = other_data_node(leader);
    cluster.run_ms(300);
    cluster.isolate(&[behind]);
    cluster.commit(b"lost with its only disk");
    cluster.crash(NodeId(leader));
    cluster.heal();
    cluster.run_ms(6_000);
    let Answer::Refused(Refusal::NotRecovered { cause }) = recover(&mut cluster, 3, &[3]) else {
        panic!("recovered")
    };
    assert!(cause.contains("witness"), "{cause}");
    // The witness has an entry that the data replica lacks, so it refuses its vote.
    let Answer::Refused(Refusal::NotRecovered { cause }) = recover(&mut cluster, behind, &[behind, 3]) else {
        panic!("recovered")
    };
    assert!(cause.contains("omit it"), "{cause}");
    // The recovery deliberately loses a committed entry, so reset the invariant checks.
    cluster.checks.committed.clear();
    assert!(matches!(recover(&mut cluster, behind, &[behind]), Answer::Applied { .. }));
    cluster.commit(b"alone");

    // If no entry is lost, the witness survives the recovery and remains a witness.
    let mut cluster = self::cluster(11);
    let leader = cluster.wait_for_leader();
    let members = with_witnesses(&[1, 2, 4], &[3]);
    cluster.open_replica(NodeId(4), RaftState::joining(GROUP, ReplicaId(4)));
    let request = cluster.change_members_with_promotion(leader, members, true);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    let index = cluster.commit(b"on all");
    cluster.wait_for_applied([1, 2, 4], index);
    cluster.run_ms(500);
    for crashed in [leader, other_data_node(leader)] {
        cluster.crash(NodeId(crashed));
    }
    cluster.run_ms(6_000);
    assert!(matches!(recover(&mut cluster, 4, &[3, 4]), Answer::Applied { .. }));
    assert_eq!(cluster.status(4).configuration.members, [witness(3), voter(4)]);
}

#[test]
fn voter_with_the_only_copy_of_an_entry_is_not_removed() {
    for seed in 0..10 {
        let mut cluster = cluster(seed);
        let leader = cluster.wait_for_leader();
        let behind = other_data_node(leader);
        cluster.run_ms(300);
        cluster.isolate(&[behind]);
        let index = cluster.commit(b"on one disk");
        // The leader and the witness could commit this change, but then no remaining replica could lead.
        cluster.change_members(leader, with_witnesses(&[behind], &[3]));
        cluster.run_ms(3_000);
        assert_eq!(cluster.status(leader).configuration.members.len(), 3, "seed {seed}");
        cluster.heal();
        cluster.run_until("the membership change takes effect", |cluster| {
            cluster.status(behind).configuration.members.len() == 2
                && cluster.leader_of(GROUP) == Some(NodeId(behind))
        });
        cluster.wait_for_applied([behind], index);
        cluster.destroy(NodeId(leader), GROUP);
        cluster.commit(b"after");
    }
}

#[test]
fn group_with_a_witness_hibernates() {
    let mut cluster = cluster_with(12, |config| config.hibernate_after = Some(Duration::from_secs(2)));
    cluster.commit(b"before");
    cluster.run_until("all hibernate", |cluster| (1..=3).all(|node| cluster.status(node).is_hibernating));
    let leader = cluster.wait_for_leader();
    cluster.crash(NodeId(leader));
    cluster.wait_for_leader_excluding(&[leader]);
    cluster.commit(b"after");
    cluster.start(NodeId(leader));
    cluster.run_until("all hibernate", |cluster| (1..=3).all(|node| cluster.status(node).is_hibernating));
}

#[test]
fn witness_learner_receives_no_payloads() {
    let mut cluster = Cluster::without_groups(3, 13);
    cluster.create(GROUP, &voters(1..=2));
    let joining = RaftState { is_witness: true, ..RaftState::joining(GROUP, ReplicaId(3)) };
    cluster.open_replica(NodeId(3), joining);
    let leader = cluster.wait_for_leader();
    let mut members = voters(1..=2);
    members.push(Member { role: MemberRole::WitnessLearner, ..voter(3) });
    let request = cluster.change_members(leader, members);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.records_effects = true;
    let index = cluster.commit(b"a secret command");
    cluster.run_until("the witness has the entry", |cluster| last_index(cluster, 3) >= index);
    let sent = cluster.effects.iter().filter_map(|(_, effect)| match effect {
        crate::Effect::Send(message) if message.to_node == 3 => Some(message),
        _ => None,
    });
    let entries: Vec<_> = sent.flat_map(|message| &message.entries).collect();
    assert!(!entries.is_empty());
    assert!(entries.iter().all(|entry| !entry.data.windows(6).any(|bytes| bytes == b"secret")));
}
