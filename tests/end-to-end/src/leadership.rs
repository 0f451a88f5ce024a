//! Transfers the leadership of groups to the nodes on which a test needs it.

use crate::{Cluster, wait};
use serde_json::Value;

/// The error reasons after which a transfer is retried: the target has not opened its replica yet, or a busy
/// machine delayed the transfer or its response.
const TRANSIENT_REASONS: [&str; 2] = ["TRANSFER_FAILED", "OUTCOME_UNKNOWN"];

impl Cluster {
    /// Waits until node 1 knows the catalog's leader, and returns its node ID.
    pub async fn catalog_leader(&self) -> u64 {
        wait::until("the catalog has a leader", || async {
            match self.status(1).await?.catalog_leader_node {
                0 => Err("the catalog has no leader".to_owned()),
                node => Ok(node),
            }
        })
        .await
    }

    /// Makes `node` the leader of the group `test/GROUP`.
    ///
    /// # Panics
    /// If the transfer never succeeds, or is refused with a permanent error.
    pub async fn transfer_leadership(&self, group: &str, node: u64) {
        let moved = self.run_transfer(&[&format!("test/{group}"), "--to", &node.to_string()]).await;
        assert_eq!(moved["leader_node"], node, "{moved}");
    }

    /// Runs `quorate group transfer` with `arguments` until it succeeds, and returns its JSON output.
    ///
    /// # Panics
    /// If the transfer never succeeds, or is refused with a permanent error.
    pub async fn run_transfer(&self, arguments: &[&str]) -> Value {
        wait::until(&format!("leadership is transferred: {arguments:?}"), async || {
            let moved = self.quorate(&[&["group", "transfer", "--output", "json"][..], arguments].concat());
            if moved.code != 0 && TRANSIENT_REASONS.iter().any(|reason| moved.stderr.contains(reason)) {
                return Err(moved.stderr);
            }
            Ok(moved.json())
        })
        .await
    }
}
