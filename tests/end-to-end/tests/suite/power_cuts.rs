//! Tests of repeated, simultaneous power failures on all nodes.

use quorate_end_to_end::{
    power_cuts::{self, PoweredCluster},
    say_skipped,
};
use quorate_volatile_disk::Loss;
use std::io;

/// The number of power failures per test. `cargo xtask endurance power` runs more.
const CUTS: u64 = 8;

/// Returns `None`, and reports the test as skipped, if this machine cannot mount the file system that
/// simulates power failures.
fn mounted<T>(done: io::Result<T>) -> Option<T> {
    done.inspect_err(|error| say_skipped("power cuts", &error.to_string())).ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_keeps_what_it_acknowledged_when_the_power_is_cut() {
    let Some(done) = mounted(power_cuts::rounds(1, CUTS, 1, |_| {}).await) else { return };
    assert!(done.lost.pages > 0 && done.acknowledged > 0 && done.after_state_sync > 0, "{done:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_keep_what_they_acknowledged_when_the_power_of_all_is_cut() {
    let Some(done) = mounted(power_cuts::rounds(3, CUTS / 2, 1, |_| {}).await) else { return };
    assert!(done.during_flush > 0, "{done:?}");
    assert!(done.lost.pages > 0 && done.acknowledged > 0 && done.after_state_sync > 0, "{done:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_disk_that_only_says_it_has_synced_has_lost_is_found_missing() {
    let Some(mut cluster) = mounted(PoweredCluster::start(1).await) else { return };
    cluster.progress(10).await;
    cluster.check(true).await.expect("no power cut has happened yet");
    cluster.ignore_syncs();
    cluster.progress(10).await;
    cluster.cut(Loss::Everything);
    cluster.ready().await;
    cluster.progress(1).await;
    let why = cluster.check(true).await.expect_err("ten commands of each client are lost");
    assert!(why.contains("comes behind step"), "{why}");
}
