//! Tests all features together for one minute. `cargo xtask endurance mixed` runs longer.

use quorate_end_to_end::mixed;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_events_and_restored_states_match_reference_model_under_random_faults() {
    let totals = mixed::run(1, Duration::from_secs(60)).await;
    assert!(
        totals.commands > 0 && totals.events > 0 && totals.transfers > 0 && totals.actions.len() > 1,
        "{totals:?}"
    );
}
