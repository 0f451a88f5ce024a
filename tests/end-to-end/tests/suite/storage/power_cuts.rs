//! Tests of repeated, simultaneous power failures on all nodes.

use quorate_end_to_end::{
    power_cuts::{self, PowerCutCluster},
    report_skipped,
};
use quorate_volatile_disk::Loss;
use std::io;

/// The number of power failures per test. `cargo xtask endurance power` runs more.
const CUTS: u64 = 8;

/// Returns `None`, and reports the test as skipped, if this machine cannot mount the file system that
/// simulates power failures.
fn skip_if_unmountable<T>(result: io::Result<T>) -> Option<T> {
    result.inspect_err(|error| report_skipped("power cuts", &error.to_string())).ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_keeps_acknowledged_writes_after_power_cut() {
    let Some(stats) = skip_if_unmountable(power_cuts::rounds(1, CUTS, 1, |_| {}).await) else { return };
    assert!(stats.lost.pages > 0 && stats.acknowledged > 0 && stats.after_state_sync > 0, "{stats:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_keep_acknowledged_writes_after_power_cut() {
    let Some(stats) = skip_if_unmountable(power_cuts::rounds(3, CUTS / 2, 1, |_| {}).await) else { return };
    assert!(stats.during_flush > 0, "{stats:?}");
    assert!(stats.lost.pages > 0 && stats.acknowledged > 0 && stats.after_state_sync > 0, "{stats:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn durability_check_detects_writes_lost_by_disk_that_ignores_fsync() {
    let Some(mut cluster) = skip_if_unmountable(PowerCutCluster::start(1).await) else { return };
    cluster.wait_for_progress(10).await;
    cluster.check(true).await.expect("no power cut has happened yet");
    cluster.ignore_syncs();
    cluster.wait_for_progress(10).await;
    cluster.cut_power(Loss::Everything);
    cluster.ready().await;
    cluster.wait_for_progress(1).await;
    let error = cluster.check(true).await.expect_err("ten commands of each client are lost");
    assert!(error.contains("follows step"), "{error}");
}
