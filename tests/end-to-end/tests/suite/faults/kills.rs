//! Tests that no acknowledged command is lost when random nodes are killed repeatedly.

use quorate_end_to_end::kills;

/// The number of kills. `cargo xtask bench failover` runs more.
const ROUNDS: u64 = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_kills_lose_no_acknowledged_command() {
    let kills = kills::rounds(ROUNDS, 1, |_| {}).await;
    assert_eq!(kills.kills.len() as u64, ROUNDS);
    assert!(kills.acknowledged > 0);
}
