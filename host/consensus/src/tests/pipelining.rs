//! Tests that the number of entries in flight adapts to the round-trip time to the quorum.

use super::cluster::{Cluster, GROUP, voters};
use std::time::Duration;

const COMMANDS: usize = 300;

/// Proposes one command per millisecond. Returns the highest latency in milliseconds and the number of entries, both
/// after a warm-up.
fn steady_load(cluster: &mut Cluster, leader: u64) -> (usize, usize) {
    let (mut pending, mut slowest, mut entries) = (Vec::new(), 0, 0);
    for ms in 0..2 * COMMANDS {
        if ms == COMMANDS {
            (slowest, entries) = (0, cluster.command_counts().len());
        }
        pending.push((ms, cluster.propose(leader, &ms.to_le_bytes())));
        cluster.run_ms(1);
        slowest = slowest.max(ms + 1 - pending[0].0);
        pending.retain(|(_, request)| cluster.checks.is_pending(*request));
    }
    (slowest, cluster.command_counts().len() - entries)
}

#[test]
fn commands_commit_in_about_one_round_trip_when_the_quorum_is_distant() {
    let mut cluster = Cluster::without_groups(3, 1);
    cluster.one_way_delay = Duration::from_millis(15);
    cluster.create(GROUP, &voters(1..=3));
    let leader = cluster.wait_for_leader();
    let (slowest_ms, _) = steady_load(&mut cluster, leader);
    assert!(slowest_ms <= 42, "{slowest_ms} ms");
}

#[test]
fn queuing_delay_produces_large_entries_instead_of_a_deeper_pipeline() {
    let mut cluster = Cluster::new(3, 1);
    let leader = cluster.wait_for_leader();
    cluster.run_ms(500);
    cluster.one_way_delay = Duration::from_millis(15);
    let (_, entries) = steady_load(&mut cluster, leader);
    assert!(entries <= COMMANDS / 8, "{entries} entries");
}
