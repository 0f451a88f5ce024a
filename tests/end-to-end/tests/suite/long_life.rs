//! Tests that data that is continually created and removed does not accumulate on disk.

use quorate_end_to_end::{
    long_life::{ChurnKind, ChurnWorkload},
    wait,
};

/// The number of rounds before the first disk measurement. The test runs `ROUNDS_FACTOR` times as many in
/// total, and `cargo xtask endurance life` runs a million.
const ROUNDS: u64 = 1_000;
const TIMES: u64 = 6;
/// Compacts logs early enough that they have the same length at both measurements, even if an entry has many
/// commands.
const CONFIGURATION: &str = "[snapshots]\nentries = 10\nlog_margin_entries = 1\n";

async fn lives(life: ChurnKind) {
    let mut group = ChurnWorkload::start(life, CONFIGURATION).await;
    group.run_rounds(ROUNDS).await;
    group.restart().await;
    let early = group.stored_bytes();
    group.run_rounds(ROUNDS * (TIMES - 1)).await;
    group.restart().await;
    // A database deletes obsolete files with a delay. Leaked messages would more than double the size.
    wait::until(&format!("{life:?} takes little more than {early} bytes"), || async {
        let late = group.stored_bytes();
        if late <= early / 2 * 3 { Ok(()) } else { Err(format!("{late} after {TIMES} times the rounds")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_are_acknowledged_leave_nothing_behind() {
    lives(ChurnKind::Queue).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_that_are_released_or_expire_leave_nothing_behind() {
    lives(ChurnKind::Lock).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_that_are_closed_or_abandoned_leave_nothing_behind() {
    lives(ChurnKind::Sessions).await;
}
