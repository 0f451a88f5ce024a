//! Sends the state digests (attestations) of local replicas to their groups' leaders, in batches.

use quorate_transport::PeersHandle;
use quorate_types::{Attestation, NodeId};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The capacity of the queue of attestations (reports of state digests). Excess ones are dropped, and the
/// next digest comparison detects the same divergence.
pub(crate) const ATTESTATIONS_QUEUED_MAX: usize = 4_096;
/// How long attestations (reports of state digests) are collected into a batch before they are sent.
const BATCH_DELAY: Duration = Duration::from_millis(50);
/// The timeout for sending one batch to a peer.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// The channel on which apply workers queue attestations (reports of state digests), each with its
/// destination node.
pub(crate) type AttestationSender = mpsc::Sender<(NodeId, Attestation)>;

/// Sends the queued attestations (reports of state digests) to the groups' leaders, until the node stops.
pub(crate) async fn send_attestations(
    peers: PeersHandle,
    tasks: TaskTracker,
    stopping: CancellationToken,
    mut queue: mpsc::Receiver<(NodeId, Attestation)>,
) {
    loop {
        let first = tokio::select! {
            () = stopping.cancelled() => return,
            first = queue.recv() => first,
        };
        let Some((node, attestation)) = first else { return };
        let mut by_node = BTreeMap::from([(node, vec![attestation])]);
        tokio::time::sleep(BATCH_DELAY).await;
        while let Ok((node, attestation)) = queue.try_recv() {
            by_node.entry(node).or_default().push(attestation);
        }
        for (node, attestations) in by_node {
            let peers = peers.clone();
            tasks.spawn(async move {
                if let Err(error) = peers.send_attestations(node, &attestations, SEND_TIMEOUT).await {
                    tracing::debug!(%node, %error, "failed to send replica digests to peer");
                }
            });
        }
    }
}
