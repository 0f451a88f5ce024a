//! Brings what replicas of this node have noted of their states to those who lead their groups, many at a
//! time.

use quorate_transport::PeersHandle;
use quorate_types::{Attestation, NodeId};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// How many may wait to be sent; further ones are lost, and the next time they are asked shows the same.
pub(crate) const ATTESTATIONS_WAITING_MAX: usize = 4_096;
/// So long they are collected before they are sent.
const COLLECT: Duration = Duration::from_millis(50);
/// How long a node may take to take them.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Where workers put what is for another node.
pub(crate) type Attesting = mpsc::Sender<(NodeId, Attestation)>;

/// Sends what replicas have noted, for as long as the node runs.
pub(crate) async fn attest(
    peers: PeersHandle,
    tasks: TaskTracker,
    stopping: CancellationToken,
    mut noted: mpsc::Receiver<(NodeId, Attestation)>,
) {
    loop {
        let first = tokio::select! {
            () = stopping.cancelled() => return,
            first = noted.recv() => first,
        };
        let Some((node, attestation)) = first else { return };
        let mut by_node = BTreeMap::from([(node, vec![attestation])]);
        tokio::time::sleep(COLLECT).await;
        while let Ok((node, attestation)) = noted.try_recv() {
            by_node.entry(node).or_default().push(attestation);
        }
        for (node, attestations) in by_node {
            let peers = peers.clone();
            tasks.spawn(async move {
                if let Err(error) = peers.attest(node, &attestations, SEND_TIMEOUT).await {
                    tracing::debug!(%node, %error, "failed to send replica digests to peer");
                }
            });
        }
    }
}
