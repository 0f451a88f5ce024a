//! Tests that data that is continually created and removed does not accumulate on disk.

use quorate_end_to_end::{
    churn::{ChurnKind, ChurnWorkload},
    wait,
};

/// The number of create-and-remove cycles before the first measurement of disk usage. The test runs
/// `ROUNDS_FACTOR` times as many in total, and `cargo xtask endurance life` runs a million.
const ROUNDS: u64 = 1_000;
const ROUNDS_FACTOR: u64 = 6;
/// Compacts logs early enough that they have the same length at both measurements, even if an entry has many
/// commands.
const CONFIGURATION: &str = "[snapshots]\nentries = 10\nlog_margin_entries = 1\n";

async fn assert_storage_is_bounded(kind: ChurnKind) {
    let mut workload = ChurnWorkload::start(kind, CONFIGURATION).await;
    workload.run_rounds(ROUNDS).await;
    workload.restart().await;
    let initial_bytes = workload.stored_bytes();
    workload.run_rounds(ROUNDS * (ROUNDS_FACTOR - 1)).await;
    workload.restart().await;
    // A database deletes obsolete files with a delay. Leaked messages would more than double the size.
    wait::until(&format!("{kind:?} uses little more than {initial_bytes} bytes"), || async {
        let final_bytes = workload.stored_bytes();
        if final_bytes <= initial_bytes / 2 * 3 {
            Ok(())
        } else {
            Err(format!("{final_bytes} after {ROUNDS_FACTOR} times the rounds"))
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_queue_messages_do_not_accumulate_on_disk() {
    assert_storage_is_bounded(ChurnKind::Queue).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_and_expired_locks_do_not_accumulate_on_disk() {
    assert_storage_is_bounded(ChurnKind::Lock).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_and_abandoned_sessions_do_not_accumulate_on_disk() {
    assert_storage_is_bounded(ChurnKind::Sessions).await;
}
