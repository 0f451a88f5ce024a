//! The upgrade from 0.3.0, which also moves retained events and idempotency keys to disk.

use crate::data::Release;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask test --released`"]
async fn a_cluster_is_upgraded_rolled_back_and_finalized_under_load() {
    super::procedure::run_procedure(Release::V0_3).await;
}
