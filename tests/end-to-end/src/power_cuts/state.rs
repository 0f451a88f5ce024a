//! Makes the store machine depend on its state database when the power fails, and checks that the database survived.

use super::{COUNT_GROUP, PAIRS_GROUP, PowerCutCluster};
use crate::{requests::reply, snapshot_indexes, wait};
use quorate_proto::v1::{Consistency, ReplicaState};
use quorate_volatile_disk::{Loss, SyncFault};
use std::{path::PathBuf, time::Duration};

/// Each node alternates between keeping local snapshots and keeping none, for this many cuts each.
const CUTS_PER_PHASE: u64 = 4;
const FILLER_BYTES: usize = 256 << 10;
/// The maximum number of filler values to write, which is far more than a memtable holds.
const FILLERS_MAX: u64 = 400;

/// Whether a node runs without local snapshots after this many cuts. Neighboring nodes are in opposite phases.
fn is_without_snapshots(node: u64, cuts: u64) -> bool {
    (node + cuts / CUTS_PER_PHASE) % 2 == 1
}

/// The environment that selects a node's mode after this many cuts.
pub(super) fn environment(node: u64, cuts: u64) -> [(&'static str, std::ffi::OsString); 1] {
    let mode = if is_without_snapshots(node, cuts) { "never" } else { "always" };
    [("QUORATE_CONFIG_SNAPSHOTS__LOCAL", mode.into())]
}

impl PowerCutCluster {
    /// Waits until each node without local snapshots has compacted entries that it applied since its start, and returns
    /// whether there is such a node. Only a sync of the state database makes those entries durable.
    pub(super) async fn await_compaction_without_snapshot(&self) -> bool {
        let mut applied = Vec::new();
        for node in self.cluster.nodes().iter().filter(|node| is_without_snapshots(node.id(), self.cuts)) {
            applied.push((
                node.id(),
                self.cluster.replica(node.id(), PAIRS_GROUP).await.expect("it is running").applied,
            ));
        }
        for &(node, applied) in &applied {
            wait::until("the log is compacted without a snapshot", async || {
                let replica = self.cluster.replica(node, PAIRS_GROUP).await?;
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
            self.cluster.submit_reply(PAIRS_GROUP, &command).await;
        }
        self.cluster.submit_reply(PAIRS_GROUP, "put filler x").await;
    }

    /// Cuts the power during a memtable flush, so that the newer write-ahead file survives and the older one loses its
    /// unsynced records. Does nothing and returns false if all nodes bypass the write-ahead log in their current mode.
    ///
    /// # Panics
    /// If the state then lacks an acknowledged key.
    pub async fn cut_during_flush(&mut self) -> bool {
        let mut nodes = self.cluster.nodes().iter().map(crate::Node::id);
        let Some(node) = nodes.find(|node| !is_without_snapshots(*node, self.cuts)) else { return false };
        let directory = PathBuf::from(format!("node-{node}/state"));
        self.disk.fail_next_sync(&directory, "sst", SyncFault::PowerCut).expect("the node has a state");
        let (filler, mut acknowledged) = ("x".repeat(FILLER_BYTES), 0);
        let fill = async {
            for number in 0..FILLERS_MAX {
                // The marker outlives the filler, which keeps the state small.
                self.cluster.submit_reply(PAIRS_GROUP, &format!("put marker-{number} {}", self.cuts)).await;
                acknowledged = number + 1;
                self.cluster.submit_reply(PAIRS_GROUP, &format!("put filler {filler}")).await;
            }
        };
        let cut = async {
            while self.disk.has_pending_fault() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            biased;
            () = cut => {}
            () = fill => panic!("node {node} never flushed its memtable"),
        }
        self.disk.write_back_last(&directory, "log").expect("the state has a write-ahead file");
        let expected = self.cuts.to_string();
        self.cut_power(Loss::Everything);
        self.ready().await;
        let index = self.cluster.submit(PAIRS_GROUP, "put filler x").await.position.unwrap_or_default().index;
        for number in 0..acknowledged {
            let found = wait::until("the replica has caught up", async || {
                let query = format!("get marker-{number}");
                let answer = self.cluster.query_at(node, PAIRS_GROUP, &query, Consistency::Local).await;
                let answer = answer.map_err(|status| status.to_string())?;
                (answer.applied >= index).then_some(answer.outcome).ok_or_else(|| "it is behind".to_owned())
            })
            .await;
            assert_eq!(reply(found.as_ref()), expected, "marker {number} of {acknowledged} on node {node}");
        }
        true
    }

    /// Waits until all replicas run. Fails if one cannot, which a majority would hide from the clients.
    pub(super) async fn check_replicas(&self) -> Result<(), String> {
        for node in self.cluster.nodes() {
            for group in [PAIRS_GROUP, COUNT_GROUP] {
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
