//! The upgrade from the previous release, which `cargo xtask demo upgrade` shows.

use crate::data::Release;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_upgraded_rolled_back_and_finalized_under_load() {
    super::procedure::run_procedure(Release::PREVIOUS).await;
}
