//! Tests of nodes that run several Raft workers.

use super::{
    checks::Answer,
    cluster::{Cluster, voters},
};
use crate::{Effect, Input, Partition, Request};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::time::Duration;

/// The leader of all groups.
const LEADER: NodeId = NodeId(1);

/// Returns enough groups that each of four Raft workers has some.
fn groups() -> impl Iterator<Item = GroupId> {
    (1..=8).map(GroupId)
}

fn groups_of(raft_worker: usize) -> impl Iterator<Item = GroupId> {
    groups().filter(move |group| Partition::new(4).raft_worker_of(*group) == raft_worker)
}

fn all_hibernate(cluster: &Cluster) -> bool {
    cluster
        .nodes
        .values()
        .flat_map(|node| &node.raft_workers)
        .all(|raft_worker| raft_worker.stats().awake == 0)
}

fn has_moved(cluster: &Cluster, group: GroupId) -> bool {
    cluster.leader_of(group).is_some_and(|leader| leader != LEADER)
}

/// Creates three nodes with the given numbers of Raft workers, and lets their groups hibernate.
fn hibernating_cluster(raft_workers: [usize; 3], seed: u64) -> Cluster {
    let mut cluster = Cluster::without_groups(3, seed);
    cluster.config.hibernate_after = Some(Duration::from_secs(2));
    for (node, raft_workers) in (1..).map(NodeId).zip(raft_workers) {
        cluster.raft_workers.insert(node, raft_workers);
        cluster.crash(node);
        cluster.start(node);
    }
    groups().for_each(|group| cluster.create(group, &voters(1..=3)));
    cluster.run_ms(4_000);
    for group in groups() {
        let leader = cluster.leader_of(group).expect("a leader");
        let (id, transfer) =
            (cluster.new_request(leader, group), Request::TransferLeader { to: Some(ReplicaId(1)) });
        cluster.input(leader, Input::request(group, id, transfer));
    }
    cluster.run_ms(5_000);
    assert!(all_hibernate(&cluster) && groups().all(|group| cluster.leader_of(group) == Some(LEADER)));
    cluster.records_effects = true;
    cluster
}

#[test]
fn evenly_spaced_group_ids_spread_evenly_over_workers_and_catalog_uses_primary_worker() {
    for raft_workers in 1..=8 {
        let partition = Partition::new(raft_workers);
        assert_eq!(partition.raft_worker_of(GroupId::CATALOG), Partition::PRIMARY);
        for stride in 1..=8 {
            let mut counts = vec![0; raft_workers];
            (1..)
                .step_by(stride)
                .take(50 * raft_workers)
                .for_each(|id| counts[partition.raft_worker_of(GroupId(id))] += 1);
            assert!(counts.iter().all(|count| (44..=56).contains(count)), "stride {stride}: {counts:?}");
        }
    }
}

#[test]
fn idle_workers_send_nothing_and_step_once_per_election_timeout() {
    let mut cluster = hibernating_cluster([4, 4, 4], 1);
    cluster.secondary_steps = 0;
    cluster.run_ms(60_000);
    assert!(
        cluster.effects.len().abs_diff(3 * 2 * 600) <= 6,
        "expected one coalesced heartbeat per peer and tick: {}",
        cluster.effects.len()
    );
    assert!(cluster.secondary_steps <= 3 * 3 * 70, "{}", cluster.secondary_steps);
    assert!(all_hibernate(&cluster));
}

#[test]
fn woken_replica_does_not_receive_ticks_its_worker_skipped() {
    let mut cluster = hibernating_cluster([4, 1, 1], 2);
    let ticks = |cluster: &Cluster| cluster.nodes[&LEADER].raft_workers[1].stats().replica_ticks;
    cluster.run_until("the Raft worker has slept for a long time", |cluster| {
        cluster.nodes[&LEADER].raft_workers[1].idle_until() < Some(cluster.now + Duration::from_millis(200))
    });
    let before = ticks(&cluster);
    cluster.propose_to(LEADER, groups_of(1).next().expect("a group"), b"wake");
    assert_eq!(ticks(&cluster), before + 1);
}

#[test]
fn idle_workers_detect_dead_leader_after_one_election_timeout() {
    for seed in 0..5 {
        let mut cluster = hibernating_cluster([1, 4, 3], seed);
        cluster.run_ms(seed * 200);
        cluster.crash(LEADER);
        cluster.run_ms(850);
        assert!(all_hibernate(&cluster));
        cluster.run_ms(350);
        assert!(
            cluster
                .nodes
                .values()
                .flat_map(|node| &node.raft_workers)
                .all(|raft_worker| raft_worker.stats().hibernating == 0)
        );
        cluster.run_until("new leaders", |cluster| groups().all(|group| has_moved(cluster, group)));
    }
}

#[test]
fn stuck_worker_loses_leadership_while_others_keep_serving() {
    for stuck in [Partition::PRIMARY, 2] {
        let mut cluster = hibernating_cluster([4, 1, 3], 3);
        let busy = groups_of(1).next().expect("a group");
        cluster.stuck_raft_workers.insert((LEADER, stuck), Vec::new());
        for _ in 0..60 {
            let request = cluster.propose_to(LEADER, busy, b"busy");
            assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
            cluster.run_ms(100);
        }
        assert!(groups_of(stuck).all(|group| has_moved(&cluster, group)), "Raft worker {stuck}");

        let waiting = cluster.stuck_raft_workers.remove(&(LEADER, stuck)).expect("the Raft worker was stuck");
        cluster.step(LEADER, waiting);
        cluster.run_ms(10_000);
        assert!(all_hibernate(&cluster), "Raft worker {stuck} has recovered");
    }
}

#[test]
fn disk_stall_seen_by_one_worker_transfers_leadership_of_groups_on_all_workers() {
    let mut cluster = hibernating_cluster([4, 2, 1], 4);
    cluster.stuck_disks.insert(LEADER);
    cluster.propose_to(LEADER, groups_of(3).next().expect("a group"), b"write");
    cluster.run_until("new leaders", |cluster| groups().all(|group| has_moved(cluster, group)));
    cluster.stuck_disks.clear();
    cluster.run_ms(1_000);
    cluster.effects.retain(|(_, effect)| matches!(effect, Effect::DiskStalled(_)));
    assert_eq!(cluster.effects, [true, false].map(|is_stalled| (LEADER, Effect::DiskStalled(is_stalled))));
}

#[test]
fn wrong_clock_is_reported_once_and_transfers_leadership_of_groups_on_all_workers() {
    let mut cluster = hibernating_cluster([4, 2, 1], 5);
    cluster.wall_offset_ms.insert(LEADER, 3_600_000);
    cluster.run_until("new leaders", |cluster| groups().all(|group| has_moved(cluster, group)));
    cluster
        .effects
        .retain(|(node, effect)| *node == LEADER && matches!(effect, Effect::ClockReportChanged(_)));
    assert_eq!(cluster.effects.len(), 1);
}
