//! Makes the store machine depend on its state database when the power fails, and checks that the database survived.

use super::{COUNT, PAIRS, PoweredCluster};
use crate::{snapshot_indexes, wait};
use quorate_proto::v1::ReplicaState;

/// Each node alternates between keeping local snapshots and keeping none, for this many cuts each.
const CUTS_PER_PHASE: u64 = 4;
const FILLER_BYTES: usize = 256 << 10;

/// Whether a node runs without local snapshots after this many cuts. Neighboring nodes are in opposite phases.
fn is_without_snapshots(node: u64, cuts: u64) -> bool {
    (node + cuts / CUTS_PER_PHASE) % 2 == 1
}

/// The environment that selects a node's mode after this many cuts.
pub(super) fn environment(node: u64, cuts: u64) -> [(&'static str, std::ffi::OsString); 1] {
    let mode = if is_without_snapshots(node, cuts) { "never" } else { "always" };
    [("QUORATE_CONFIG_SNAPSHOTS__LOCAL", mode.into())]
}

impl PoweredCluster {
    /// Waits until each node without local snapshots has compacted entries that it applied since its start, and returns
    /// whether there is such a node. Only a sync of the state database makes those entries durable.
    pub(super) async fn compact_behind_state(&self) -> bool {
        let mut applied = Vec::new();
        for node in self.cluster.nodes().iter().filter(|node| is_without_snapshots(node.id(), self.cuts)) {
            applied.push((
                node.id(),
                self.cluster.replica(node.id(), PAIRS).await.expect("it is running").applied,
            ));
        }
        for &(node, applied) in &applied {
            wait::until("the log is compacted without a snapshot", async || {
                let replica = self.cluster.replica(node, PAIRS).await?;
                let snapshots =
                    snapshot_indexes(&self.disk.path().join(format!("node-{node}")), replica.group);
                let is_compacted = replica.log_first > applied + 1 && snapshots.is_empty();
                is_compacted.then_some(()).ok_or_else(|| format!("snapshots {snapshots:?}: {replica:?}"))
            })
            .await;
        }
        !applied.is_empty()
    }

    /// Writes about this many bytes to the store without making it larger.
    pub(super) async fn churn(&self, bytes: u64) {
        let command = format!("put filler {}", "x".repeat(FILLER_BYTES));
        for _ in 0..bytes / FILLER_BYTES as u64 {
            self.cluster.reply(PAIRS, &command).await;
        }
        self.cluster.reply(PAIRS, "put filler x").await;
    }

    /// Waits until all replicas run. Fails if one cannot, which a majority would hide from the clients.
    pub(super) async fn check_replicas(&self) -> Result<(), String> {
        for node in self.cluster.nodes() {
            for group in [PAIRS, COUNT] {
                wait::until("the replica runs or has failed", async || {
                    let replica = self.cluster.replica(node.id(), group).await?;
                    match replica.state() {
                        ReplicaState::Running => Ok(Ok(())),
                        ReplicaState::Failed => Ok(Err(format!("a replica has failed: {replica:?}"))),
                        _ => Err(format!("{replica:?}")),
                    }
                })
                .await?;
            }
            // A node with local snapshots would hide this by rebuilding the database.
            if self.disk.path().join(format!("node-{}/state.damaged", node.id())).exists() {
                return Err(format!("the state database of node {} was damaged:\n{}", node.id(), node.log()));
            }
        }
        Ok(())
    }
}
