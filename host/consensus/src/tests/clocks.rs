//! Tests of how wrong wall clocks are reported, and how they affect leadership.

use super::cluster::{Cluster, GROUP};
use crate::{ClockReport, Effect};
use quorate_types::{NodeId, ReplicaId};

const HOUR_MS: i64 = 3_600_000;

/// Returns the last clock report that `node` emitted.
fn last_clock_report(cluster: &Cluster, node: u64) -> ClockReport {
    let reports = cluster.effects.iter().filter_map(|(source, effect)| match effect {
        Effect::ClockReportChanged(report) if source.0 == node => Some(report),
        _ => None,
    });
    reports.last().cloned().unwrap_or_default()
}

#[test]
fn leader_with_wrong_clock_is_reported_and_replaced() {
    // Run once with an awake group, and once with a hibernating group.
    for idle_ms in [1_000, 15_000] {
        let mut cluster = Cluster::new(3, 1);
        cluster.records_effects = true;
        let leader = cluster.wait_for_leader();
        cluster.run_ms(idle_ms);
        assert_eq!(cluster.status(leader).is_hibernating, idle_ms > 10_000);
        cluster.wall_offset_ms.insert(NodeId(leader), HOUR_MS);
        cluster.wait_for_leader_excluding(&[leader]);
        cluster.run_ms(30_000);
        assert_ne!(cluster.wait_for_leader(), leader);
        for node in 1..=3 {
            let report = last_clock_report(&cluster, node);
            assert!(report.is_wrong(NodeId(leader)) && report.offsets_ms.len() == 1, "{node}: {report:?}");
        }
        cluster.wall_offset_ms.clear();
        cluster.run_ms(15_000);
        assert_eq!(last_clock_report(&cluster, leader), ClockReport::default());
        let request =
            cluster.transfer(NodeId(cluster.leader_of(GROUP).expect("a leader").0), Some(ReplicaId(leader)));
        cluster.wait_for_answer(request);
        assert_eq!(cluster.wait_for_leader(), leader);
    }
}

#[test]
fn voter_with_wrong_clock_leads_if_no_other_can() {
    let mut cluster = Cluster::new(3, 2);
    cluster.wait_for_leader();
    cluster.crash(NodeId(3));
    cluster.wall_offset_ms.insert(NodeId(1), -HOUR_MS);
    cluster.commit(b"what node 3 lacks");
    cluster.run_ms(2_000);
    cluster.crash(NodeId(2));
    cluster.start(NodeId(3));
    assert_eq!(cluster.wait_for_leader(), 1);
    cluster.commit(b"go on");
}

#[test]
fn clock_skew_without_an_agreeing_majority_is_reported_but_leader_is_unchanged() {
    let mut cluster = Cluster::new(2, 3);
    cluster.records_effects = true;
    let leader = cluster.wait_for_leader();
    cluster.wall_offset_ms.insert(NodeId(leader), HOUR_MS);
    cluster.run_ms(30_000);
    assert_eq!(cluster.wait_for_leader(), leader);
    for node in 1..=2 {
        let report = last_clock_report(&cluster, node);
        assert!(report.is_undecided && report.offsets_ms.contains_key(&NodeId(leader)), "{node}: {report:?}");
    }
}

#[test]
fn hibernating_leader_with_stalled_disk_transfers_leadership_once_followers_wrong_clock_is_corrected() {
    let mut cluster = Cluster::new(3, 4);
    let leader = cluster.wait_for_leader();
    let (ineligible, wrong) = (1 + leader % 3, 1 + (leader + 1) % 3);
    cluster.wall_offset_ms.insert(NodeId(wrong), HOUR_MS);
    cluster.run_ms(5_000);
    let priorities = [(ReplicaId(ineligible), 0)].into();
    let id = cluster.new_request(NodeId(leader), GROUP);
    cluster.input(
        NodeId(leader),
        crate::Input::request(GROUP, id, crate::Request::ChangePriorities(priorities)),
    );
    cluster.wait_for_answer(id);
    cluster.run_ms(1_000);
    // Create another group, whose log write reveals that the disk has stalled.
    cluster.stuck_disks.insert(NodeId(leader));
    cluster.create(quorate_types::GroupId(99), &super::cluster::voters([leader]));
    cluster.run_ms(30_000);
    assert_eq!(cluster.wait_for_leader(), leader, "no other voter is eligible to lead");
    assert!(cluster.status(leader).is_hibernating, "{:?}", cluster.status(leader));
    cluster.wall_offset_ms.clear();
    cluster.run_ms(15_000);
    assert_eq!(cluster.wait_for_leader(), wrong);
}

#[test]
fn messages_that_waited_during_a_pause_raise_no_clock_alarm() {
    let mut cluster = Cluster::new(3, 5);
    cluster.records_effects = true;
    let paused = cluster.wait_for_leader();
    cluster.run_ms(15_000);
    cluster.stuck_raft_workers.insert((NodeId(paused), 0), Vec::new());
    cluster.run_ms(5_000);
    // The peers close their connections, and need a few seconds to reconnect after the pause.
    cluster.isolate(&[paused]);
    cluster.run_ms(70_000);
    let waiting = cluster.stuck_raft_workers.remove(&(NodeId(paused), 0)).expect("the node was paused");
    cluster.step(NodeId(paused), waiting);
    cluster.run_ms(4_000);
    assert_eq!(last_clock_report(&cluster, paused), ClockReport::default());
    cluster.wall_offset_ms.insert(NodeId(paused), HOUR_MS);
    cluster.heal();
    cluster.run_ms(5_000);
    assert!(last_clock_report(&cluster, paused).is_wrong(NodeId(paused)));
}
