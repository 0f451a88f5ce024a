//! Executes a Raft worker's outbound effects: messages, snapshot transfers and log reads. Nothing here blocks
//! the worker.

use crate::{
    blocking::run_blocking,
    inbox::RaftInbox,
    replicas::{Caller, LocalReplica},
    snapshot_source::{StateSource, StoredSource},
};
use quorate_consensus::{
    GroupInput, Input, Lane, LogPoint, RaftMessage, SnapshotTransferId, lane, with_snapshot_point,
};
use quorate_node::applying::ApplyInput;
use quorate_storage::RaftStore;
use quorate_transport::{PeersHandle, SnapshotSource, SnapshotTransfer};
use quorate_types::{GroupId, MachineKind, NodeId};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::{runtime::Handle, sync::oneshot};
use tokio_util::sync::CancellationToken;

pub(crate) struct Outbound {
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) runtime: Handle,
    pub(crate) peers: PeersHandle,
    pub(crate) store: Arc<RaftStore>,
    pub(crate) transfers: Arc<SnapshotTransfers>,
}

/// The snapshot transfers in flight, with the tokens that cancel them.
#[derive(Default)]
pub(crate) struct SnapshotTransfers(Mutex<BTreeMap<SnapshotTransferId, CancellationToken>>);

impl SnapshotTransfers {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<SnapshotTransferId, CancellationToken>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn cancel(&self, id: SnapshotTransferId) {
        let Some(token) = self.lock().remove(&id) else { return };
        token.cancel();
    }
}

impl Outbound {
    /// Sends messages on a best-effort basis. Raft retransmits lost messages.
    pub(crate) fn send(&self, messages: impl IntoIterator<Item = RaftMessage>) {
        self.peers.send_all(messages.into_iter().map(|message| {
            let lane = match lane(&message) {
                Lane::Control => quorate_transport::Lane::Control,
                Lane::Append => quorate_transport::Lane::Append,
            };
            (NodeId(message.to_node), lane, message)
        }));
    }

    /// Reads log entries from disk on a blocking thread, and returns them through the inbox.
    pub(crate) fn fetch(&self, group: GroupId, first: u64, last: u64, bytes_max: usize) {
        let (store, inbox) = (self.store.clone(), self.inbox.clone());
        self.runtime.spawn_blocking(move || {
            let entries = store.entries(group, first, last, bytes_max).unwrap_or_else(|error| {
                tracing::warn!(%group, first, last, %error, "failed to read log entries");
                Vec::new()
            });
            inbox.push_feedback([Input::group(group, GroupInput::Fetched { first, entries })]);
        });
    }

    /// Sends a snapshot, and always reports the outcome to Raft, which would otherwise wait forever.
    pub(crate) fn send_snapshot(
        &self,
        replica: Option<Arc<LocalReplica>>,
        id: SnapshotTransferId,
        node: NodeId,
        message: RaftMessage,
    ) {
        let (inbox, peers) = (self.inbox.clone(), self.peers.clone());
        let SnapshotTransferId { group, to, .. } = id;
        let (transfers, cancelled) = (self.transfers.clone(), CancellationToken::new());
        transfers.lock().insert(id, cancelled.clone());
        self.runtime.spawn(async move {
            // The guard notifies Raft even if the task panics, or is canceled by the runtime's shutdown.
            let mut report = TransferReportGuard { inbox, transfers, id, delivered: false };
            // Hold only a weak reference, because the replica may be closed while the transfer is queued.
            let Some(replica) = replica.map(|replica| Arc::downgrade(&replica)) else { return };
            let transfer = async move {
                let replica =
                    replica.upgrade().ok_or_else(|| io::Error::other("the replica is no longer open"))?;
                let opened = match replica.shared.kind {
                    MachineKind::Memory => open_stored_snapshot(&replica, message).await,
                    MachineKind::Store => open_current_state(&replica, message).await,
                };
                let (source, message) = opened.map_err(io::Error::other)?;
                let point = message.snapshot.as_ref();
                let (index, term) = point.map_or((0, 0), |point| (point.index, point.term));
                Ok(SnapshotTransfer { group, to, index, term, source, message })
            };
            match cancelled.run_until_cancelled(peers.send_snapshot_lazily(node, transfer)).await {
                None => tracing::info!(%group, %to, %node, "snapshot transfer canceled"),
                Some(Ok(())) => {
                    tracing::info!(%group, %to, %node, "snapshot sent");
                    report.delivered = true;
                }
                Some(Err(error)) => tracing::warn!(%group, %to, %node, %error, "failed to send snapshot"),
            }
        });
    }
}

/// A snapshot that is ready to send, and the Raft message that announces it.
type OpenedSnapshot = (Box<dyn SnapshotSource>, RaftMessage);

/// Opens the stored snapshot that `message` refers to.
async fn open_stored_snapshot(
    replica: &LocalReplica,
    message: RaftMessage,
) -> Result<OpenedSnapshot, String> {
    let index = message.snapshot.as_ref().map_or(0, |point| point.index);
    let snapshots = replica.shared.snapshots.clone();
    let source = run_blocking(move || StoredSource::open(&snapshots, index)).await?;
    Ok((Box::new(source), message))
}

/// Opens the current on-disk state of a store machine as the snapshot to send. That state is at or after the
/// index in `message`, so the message is updated to match.
async fn open_current_state(replica: &LocalReplica, message: RaftMessage) -> Result<OpenedSnapshot, String> {
    let (reply, state) = oneshot::channel();
    replica.apply(ApplyInput::StateRequested(Caller::State(reply)));
    let state = state.await.map_err(|_| "the replica has stopped".to_owned())?;
    let stream = state.into_stream();
    let point = &stream.header().point;
    let log_point = LogPoint { index: point.index, term: point.term };
    let message = with_snapshot_point(message, log_point, &point.configuration);
    let snapshots = replica.shared.snapshots.clone();
    let source = run_blocking(move || StateSource::open(&snapshots, stream)).await?;
    Ok((Box::new(source), message))
}

/// Reports the outcome of a snapshot transfer to Raft when dropped, however the transfer ended.
struct TransferReportGuard {
    inbox: Arc<RaftInbox>,
    transfers: Arc<SnapshotTransfers>,
    id: SnapshotTransferId,
    delivered: bool,
}

impl Drop for TransferReportGuard {
    fn drop(&mut self) {
        let (id, delivered) = (self.id, self.delivered);
        // Remove the transfer first, because the report may start another transfer with the same ID.
        self.transfers.lock().remove(&id);
        self.inbox.push_feedback([Input::group(id.group, GroupInput::SnapshotSent { id, delivered })]);
    }
}
