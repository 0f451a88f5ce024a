//! Determines the newest execution version that the cluster may use.

use super::Cluster;
use crate::Deadline;
use quorate_types::{ExecutionVersion, Level};
use std::time::Duration;

/// The longest wait for a cluster that was just bootstrapped to raise its level.
const BOOTSTRAP_WAIT_MAX: Duration = Duration::from_secs(3);

impl Cluster {
    /// Returns the newest execution version that the cluster may use, as far as this node knows.
    pub(crate) async fn newest_execution(&self, deadline: Deadline) -> ExecutionVersion {
        // Wait for a new cluster to raise its level. Otherwise the version of its first groups would depend
        // on timing.
        let is_level_about_to_rise = || {
            let is_new = self.id().is_some() && self.catalog_state().cluster_id().is_none();
            is_new && self.known_nodes().iter().all(|node| self.is_connected(*node))
        };
        let wait_deadline = deadline.at_most(BOOTSTRAP_WAIT_MAX);
        while is_level_about_to_rise() && wait_deadline.wait_for_next_poll().await {}
        if self.catalog_state().level() >= Level::EXECUTION {
            ExecutionVersion::LATEST
        } else {
            ExecutionVersion::V1
        }
    }
}
