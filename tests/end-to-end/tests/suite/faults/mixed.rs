//! Tests all features together for about a minute. `cargo xtask endurance mixed` runs longer.

use quorate_end_to_end::mixed::{self, Coverage};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_events_and_restored_states_match_reference_model_under_random_faults() {
    mixed::run(1, Duration::from_secs(60), Coverage::Application).await;
}
