//! Receives snapshots: validates the chunks, passes them to storage, and acknowledges them.

use super::ConcurrencyLimit;
use crate::{Lane, PeerInbound, PeersConfig, SnapshotOffer, SnapshotReceiver, SnapshotRefusal};
use quorate_proto::peer::v1::{
    RaftMessage, SnapshotBegin, SnapshotChunk, SnapshotFrame, SnapshotOffset, SnapshotReply, SnapshotStored,
    snapshot_frame::Frame, snapshot_reply::Reply,
};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

type ReplicaKey = (GroupId, ReplicaId);

/// Tracks the incoming snapshot transfers. Their total number is limited, and each replica has at most one.
#[derive(Debug)]
pub(crate) struct IncomingSnapshots {
    pub(crate) permits: Arc<ConcurrencyLimit>,
    active: Mutex<HashMap<ReplicaKey, ActiveTransfer>>,
}

#[derive(Debug)]
struct ActiveTransfer {
    superseded: CancellationToken,
    /// Held by the transfer that may write the replica's files.
    file_lock: Arc<tokio::sync::Mutex<()>>,
    generation: u64,
}

impl IncomingSnapshots {
    pub(crate) fn new(config: &PeersConfig) -> Self {
        Self {
            permits: Arc::new(ConcurrencyLimit::new(config.snapshot_receives_max)),
            active: Mutex::default(),
        }
    }

    /// Registers a transfer, and cancels any older one for the same replica, whose sender may have abandoned
    /// it. Returns the new transfer's cancellation token, the replica's file lock, and a generation for
    /// `unregister`.
    fn register(&self, key: ReplicaKey) -> (CancellationToken, Arc<tokio::sync::Mutex<()>>, u64) {
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        let superseded = CancellationToken::new();
        let entry = active.entry(key).or_insert_with(|| ActiveTransfer {
            superseded: CancellationToken::new(),
            file_lock: Arc::default(),
            generation: 0,
        });
        std::mem::replace(&mut entry.superseded, superseded.clone()).cancel();
        entry.generation += 1;
        (superseded, entry.file_lock.clone(), entry.generation)
    }

    fn unregister(&self, key: ReplicaKey, generation: u64) {
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        if active.get(&key).is_some_and(|entry| entry.generation == generation) {
            active.remove(&key);
        }
    }
}

/// The receiving side of one snapshot transfer.
pub(crate) struct ReceiveTask {
    pub(crate) inbound: Arc<dyn PeerInbound>,
    pub(crate) config: Arc<PeersConfig>,
    pub(crate) incoming: Arc<IncomingSnapshots>,
    pub(crate) shutdown: CancellationToken,
    pub(crate) from: NodeId,
    pub(crate) frames: Streaming<SnapshotFrame>,
    pub(crate) replies: mpsc::Sender<Result<SnapshotReply, Status>>,
}

/// The reason that a transfer ended before the snapshot was stored.
enum ReceiveError {
    Refused(SnapshotRefusal),
    /// The sender disconnected or stalled, or this node is shutting down. No reply is sent.
    Interrupted(String),
}

impl From<SnapshotRefusal> for ReceiveError {
    fn from(refusal: SnapshotRefusal) -> Self {
        Self::Refused(refusal)
    }
}

fn protocol_error(cause: impl Into<String>) -> ReceiveError {
    ReceiveError::Refused(SnapshotRefusal::Protocol(cause.into()))
}

/// The error for a frame that follows a failed write.
fn transfer_ended() -> ReceiveError {
    ReceiveError::Interrupted("the transfer has ended".to_owned())
}

impl ReceiveTask {
    pub(crate) async fn run(mut self, begin: SnapshotBegin) {
        let offer = SnapshotOffer {
            group: GroupId(begin.group),
            replica: ReplicaId(begin.replica),
            index: begin.index,
            term: begin.term,
            total_bytes: (!begin.is_open_ended).then_some(begin.total_bytes),
            manifest: begin.manifest,
        };
        let key = (offer.group, offer.replica);
        let (superseded, file_lock, generation) = self.incoming.register(key);
        let shutdown = self.shutdown.clone();
        let result = {
            let _file_guard = tokio::select! {
                biased;
                () = superseded.cancelled() => None,
                file_lock = file_lock.lock() => Some(file_lock),
            };
            // Do not race the transfer against the cancellation tokens, which could drop it during a disk
            // write. `receive_chunks` checks both tokens between frames.
            if _file_guard.is_none() {
                Err(SnapshotRefusal::Superseded.into())
            } else {
                self.receive(offer, &superseded, &shutdown).await
            }
        };
        self.incoming.unregister(key, generation);
        let (group, replica) = key;
        let from = self.from;
        match result {
            Ok(()) => self.reply(Reply::Stored(SnapshotStored {})).await,
            Err(ReceiveError::Refused(refusal)) => {
                tracing::info!(%group, %replica, %from, %refusal, "snapshot refused");
                self.reply(Reply::Refused(refusal.to_wire())).await;
            }
            Err(ReceiveError::Interrupted(cause)) => {
                tracing::info!(%group, %replica, %from, cause, "snapshot transfer interrupted");
            }
        }
    }

    /// Sends a reply, unless the sender has disconnected.
    async fn reply(&self, reply: Reply) {
        let _ = self.replies.send(Ok(SnapshotReply { reply: Some(reply) })).await;
    }

    async fn receive(
        &mut self,
        offer: SnapshotOffer,
        superseded: &CancellationToken,
        shutdown: &CancellationToken,
    ) -> Result<(), ReceiveError> {
        let permits = self.incoming.permits.clone();
        let _permit = permits.try_acquire().map_err(|_| SnapshotRefusal::Busy)?;
        let total_bytes = offer.total_bytes;
        if offer.manifest.len() > self.config.snapshot_chunk_bytes_max {
            return Err(protocol_error("the manifest exceeds the maximum chunk size"));
        }
        let (inbound, from) = (self.inbound.clone(), self.from);
        let receiver = run_blocking(move || inbound.begin_snapshot(from, offer)).await?;
        let mut receiver_slot = Some(receiver);
        let result = self.receive_chunks(&mut receiver_slot, total_bytes, superseded, shutdown).await;
        if let Some(receiver) = receiver_slot {
            // Dropping the receiver can block on pending writes, and must finish before the next transfer
            // starts.
            let _ = tokio::task::spawn_blocking(move || drop(receiver)).await;
        }
        result
    }

    async fn receive_chunks(
        &mut self,
        receiver_slot: &mut Option<Box<dyn SnapshotReceiver>>,
        total_bytes: Option<u64>,
        superseded: &CancellationToken,
        shutdown: &CancellationToken,
    ) -> Result<(), ReceiveError> {
        let mut received = receiver_slot.as_ref().map_or(0, |receiver| receiver.received_bytes());
        if total_bytes.is_some_and(|total| received > total) {
            return Err(
                SnapshotRefusal::Storage("the resume offset exceeds the snapshot's size".to_owned()).into()
            );
        }
        self.reply(Reply::Resume(SnapshotOffset { offset: received })).await;
        loop {
            let frame = tokio::select! {
                biased;
                () = superseded.cancelled() => return Err(SnapshotRefusal::Superseded.into()),
                () = shutdown.cancelled() => return Err(ReceiveError::Interrupted("this node is shutting down".to_owned())),
                frame = tokio::time::timeout(self.config.snapshot_stall_timeout, self.frames.message()) => frame,
            };
            let frame = match frame {
                Ok(Ok(Some(frame))) => frame.frame,
                Ok(Ok(None)) => {
                    return Err(ReceiveError::Interrupted("the sender closed the stream".to_owned()));
                }
                Ok(Err(status)) => {
                    return Err(ReceiveError::Interrupted(crate::connection::describe_status(&status)));
                }
                Err(_) => return Err(ReceiveError::Interrupted("timed out waiting for data".to_owned())),
            };
            match frame {
                Some(Frame::Chunk(chunk)) => {
                    check_chunk(&chunk, received, total_bytes, self.config.snapshot_chunk_bytes_max)?;
                    let receiver = receiver_slot.take().ok_or_else(transfer_ended)?;
                    let (receiver, end) = write_chunk(receiver, chunk).await?;
                    (*receiver_slot, received) = (Some(receiver), end);
                    self.reply(Reply::Progress(SnapshotOffset { offset: received })).await;
                }
                Some(Frame::Finish(finish)) => {
                    let total = total_bytes.unwrap_or(finish.total_bytes);
                    if received != total {
                        return Err(protocol_error(format!(
                            "the stream ended at {received} of {total} bytes"
                        )));
                    }
                    let message = finish
                        .message
                        .ok_or_else(|| protocol_error("the stream ended without the Raft message"))?;
                    let receiver = receiver_slot.take().ok_or_else(transfer_ended)?;
                    run_blocking(move || receiver.finish()).await?;
                    self.deliver(message);
                    return Ok(());
                }
                Some(Frame::Begin(_)) | None => return Err(protocol_error("unexpected frame")),
            }
        }
    }

    /// Delivers the Raft message even if the sender has disconnected, because the snapshot is stored.
    fn deliver(&self, message: RaftMessage) {
        self.inbound.receive(self.from, Lane::Append, vec![message]);
    }
}

fn check_chunk(
    chunk: &SnapshotChunk,
    received: u64,
    total_bytes: Option<u64>,
    bytes_max: usize,
) -> Result<(), ReceiveError> {
    let bytes = u64::try_from(chunk.data.len()).unwrap_or(u64::MAX);
    if chunk.offset != received {
        let cause = format!("the chunk has offset {}, but {received} was expected", chunk.offset);
        return Err(SnapshotRefusal::DamagedChunk(cause).into());
    }
    if crc32c::crc32c(&chunk.data) != chunk.crc32c {
        let cause = format!("the checksum at offset {received} does not match");
        return Err(SnapshotRefusal::DamagedChunk(cause).into());
    }
    let remaining = total_bytes.map_or(u64::MAX, |total| total.saturating_sub(received));
    if bytes == 0 || chunk.data.len() > bytes_max || bytes > remaining {
        return Err(protocol_error(format!(
            "a chunk of {bytes} bytes at offset {received}, where at most {remaining} are allowed"
        )));
    }
    Ok(())
}

async fn write_chunk(
    receiver: Box<dyn SnapshotReceiver>,
    chunk: SnapshotChunk,
) -> Result<(Box<dyn SnapshotReceiver>, u64), ReceiveError> {
    let bytes = u64::try_from(chunk.data.len()).unwrap_or(u64::MAX);
    let end = chunk.offset.saturating_add(bytes);
    let receiver = run_blocking(move || {
        let mut receiver = receiver;
        receiver.write(chunk.offset, &chunk.data)?;
        Ok(receiver)
    });
    Ok((receiver.await?, end))
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SnapshotRefusal> + Send + 'static,
) -> Result<T, ReceiveError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result.map_err(ReceiveError::Refused),
        Err(error) => Err(SnapshotRefusal::Storage(format!("the storage thread failed: {error}")).into()),
    }
}
