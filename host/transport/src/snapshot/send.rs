//! Sends snapshots in throttled chunks, and resumes interrupted transfers.

use crate::{
    CallError, PeersHandle, RESUME_AT_END, SnapshotRefusal, SnapshotSendError, SnapshotSource,
    SnapshotTransfer, connection::Target, outbound::PeersInner, snapshot::Throttle,
};
use bytes::Bytes;
use quorate_proto::peer::v1::{
    SnapshotBegin, SnapshotChunk, SnapshotFinish, SnapshotFrame, SnapshotReply, snapshot_frame::Frame,
    snapshot_reply::Reply,
};
use quorate_types::{Backoff, NodeId};
use std::{io, sync::Arc, time::Duration};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Streaming;

/// The sender abandons the transfer after the receiver has found the complete snapshot damaged this many
/// times.
const DAMAGED_ATTEMPTS_MAX: u32 = 2;

impl PeersHandle {
    /// Sends a snapshot, followed by the Raft message that refers to it. Resumes after a broken connection,
    /// and returns once the receiver has stored the snapshot. Dropping the future cancels the transfer.
    ///
    /// The caller must report every error to Raft as a failed snapshot.
    ///
    /// # Errors
    /// If the receiver refuses the snapshot, the snapshot cannot be read, or the transfer makes no progress.
    pub async fn send_snapshot(
        &self,
        node: NodeId,
        transfer: SnapshotTransfer,
    ) -> Result<(), SnapshotSendError> {
        self.send_snapshot_lazily(node, async { Ok(transfer) }).await
    }

    /// Sends a snapshot, but opens it only once the concurrency limits admit it, so that a queued transfer
    /// holds no resources.
    ///
    /// # Errors
    /// As for [`send_snapshot`](Self::send_snapshot), or if the snapshot cannot be opened.
    pub async fn send_snapshot_lazily(
        &self,
        node: NodeId,
        transfer: impl Future<Output = io::Result<SnapshotTransfer>>,
    ) -> Result<(), SnapshotSendError> {
        let shutdown = &self.inner.shutdown;
        tokio::select! {
            biased;
            () = shutdown.cancelled() => Err(CallError::Closed.into()),
            sent = self.send_with_permits(node, transfer) => sent,
        }
    }

    async fn send_with_permits(
        &self,
        node: NodeId,
        transfer: impl Future<Output = io::Result<SnapshotTransfer>>,
    ) -> Result<(), SnapshotSendError> {
        let peer = self.inner.peer(node).ok_or(CallError::UnknownNode { node })?;
        let _peer_permit = peer.snapshot_sends.acquire().await.map_err(|_| CallError::Closed)?;
        let _global_permit = self.inner.snapshot_sends.acquire().await.map_err(|_| CallError::Closed)?;
        let transfer = transfer.await.map_err(SnapshotSendError::Source)?;
        let sending = SendTask::new(self.inner.clone(), node, transfer);
        let throttled = peer.clone();
        let sending = async move {
            let inner = sending.inner.clone();
            sending.run([&throttled.snapshot_throttle, &inner.snapshot_throttle]).await
        };
        // The task opens the connection itself, so that the connection also runs on the background runtime.
        // Dropping this future aborts the task.
        AbortOnDropHandle::new(self.inner.background.handle().spawn(sending)).await.unwrap_or_else(|error| {
            Err(SnapshotSendError::Source(io::Error::other(format!("the sending task failed: {error}"))))
        })
    }
}

struct SendTask {
    inner: Arc<PeersInner>,
    node: NodeId,
    transfer: SnapshotTransfer,
    total_bytes: Option<u64>,
    manifest: Bytes,
    /// The highest offset that the receiver has acknowledged in any attempt.
    acked_offset_max: u64,
}

impl SendTask {
    fn new(inner: Arc<PeersInner>, node: NodeId, transfer: SnapshotTransfer) -> Self {
        let total_bytes = transfer.source.total_bytes();
        let manifest = transfer.source.manifest();
        Self { inner, node, transfer, total_bytes, manifest, acked_offset_max: 0 }
    }

    async fn run(mut self, throttles: [&Throttle; 2]) -> Result<(), SnapshotSendError> {
        let config = self.inner.config.clone();
        let mut backoff = Backoff::new(config.backoff_min, config.backoff_max);
        let (mut attempts, mut damaged) = (0, 0);
        loop {
            let acked_before = self.acked_offset_max;
            let error = match self.attempt(throttles).await {
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            if self.acked_offset_max > acked_before {
                attempts = 0;
                backoff.reset();
            }
            attempts += 1;
            if matches!(error, SnapshotSendError::Refused(SnapshotRefusal::Damaged(_))) {
                damaged += 1;
                // The receiver has discarded the damaged snapshot. Resending it up to an offset that was
                // already acknowledged does not count as progress.
            }
            if !is_retryable(&error)
                || attempts >= config.snapshot_attempts_max
                || damaged >= DAMAGED_ATTEMPTS_MAX
            {
                return Err(error);
            }
            let SnapshotTransfer { group, to, .. } = self.transfer;
            let node = self.node;
            tracing::info!(%group, replica = %to, %node, %error, "retrying snapshot transfer");
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn attempt(&mut self, throttles: [&Throttle; 2]) -> Result<(), SnapshotSendError> {
        let config = self.inner.config.clone();
        let target = self.inner.target(self.node)?;
        let mut client = target.connect(&config).await?;
        // This never fills up: it has capacity for the window of chunks, plus the begin and finish frames.
        let (frames, outgoing) = mpsc::channel(config.snapshot_chunks_in_flight_max.saturating_add(2));
        let mut stream = SnapshotStream { target, frames, stall_timeout: config.snapshot_stall_timeout };
        stream.send(Frame::Begin(self.begin_frame())).await?;
        let replies = client.send_snapshot(ReceiverStream::new(outgoing));
        let mut replies = stream
            .with_timeout(replies)
            .await?
            .map_err(|status| stream.target.status_error(&status))?
            .into_inner();

        let Reply::Resume(resume) = stream.read_reply(&mut replies).await? else {
            return Err(stream.invalid_response("the start offset is missing").into());
        };
        if self.total_bytes.is_some_and(|total| resume.offset > total) {
            return Err(stream.invalid_response("the resume offset exceeds the snapshot's size").into());
        }
        let (mut written, mut next) = (resume.offset, resume.offset);
        self.acked_offset_max = self.acked_offset_max.max(written);
        let chunk_bytes = config.snapshot_chunk_bytes.min(config.snapshot_chunk_bytes_max);
        let chunk_bytes =
            throttles.iter().fold(chunk_bytes, |bytes, throttle| throttle.chunk_bytes(bytes)).max(1);
        let window_bytes =
            u64::try_from(chunk_bytes.saturating_mul(config.snapshot_chunks_in_flight_max.max(1)))
                .unwrap_or(u64::MAX);
        let mut end = self.total_bytes.or((resume.offset == RESUME_AT_END).then_some(RESUME_AT_END));
        loop {
            while end.is_none_or(|end| next < end) && next - written < window_bytes {
                let chunk = self.read_chunk(next, chunk_bytes).await.map_err(SnapshotSendError::Source)?;
                if chunk.data.is_empty() {
                    end = Some(next);
                    break;
                }
                for throttle in throttles {
                    throttle.acquire(chunk.data.len()).await;
                }
                next = next.saturating_add(u64::try_from(chunk.data.len()).unwrap_or(u64::MAX));
                stream.send(Frame::Chunk(chunk)).await?;
            }
            if end == Some(written) {
                break;
            }
            let Reply::Progress(progress) = stream.read_reply(&mut replies).await? else {
                return Err(stream.invalid_response("the write acknowledgment is missing").into());
            };
            if progress.offset <= written || progress.offset > next {
                return Err(stream.invalid_response("the peer acknowledged data that was not sent").into());
            }
            written = progress.offset;
            self.acked_offset_max = self.acked_offset_max.max(written);
        }
        let message = Some(self.transfer.message.clone());
        stream.send(Frame::Finish(SnapshotFinish { message, total_bytes: written })).await?;
        stream.stall_timeout = config.snapshot_finish_timeout;
        match stream.read_reply(&mut replies).await? {
            Reply::Stored(_) => Ok(()),
            _ => Err(stream.invalid_response("the peer did not confirm that the snapshot is stored").into()),
        }
    }

    fn begin_frame(&self) -> SnapshotBegin {
        SnapshotBegin {
            hello: Some(self.inner.identity.hello(self.node)),
            group: self.transfer.group.0,
            replica: self.transfer.to.0,
            index: self.transfer.index,
            term: self.transfer.term,
            total_bytes: self.total_bytes.unwrap_or(0),
            manifest: self.manifest.clone(),
            is_open_ended: self.total_bytes.is_none(),
        }
    }

    /// Reads the chunk at `offset`. A chunk is empty only at the end of a snapshot whose size is not known in
    /// advance.
    async fn read_chunk(&mut self, offset: u64, bytes_max: usize) -> io::Result<SnapshotChunk> {
        let source = std::mem::replace(&mut self.transfer.source, Box::new(PlaceholderSource));
        let read = tokio::task::spawn_blocking(move || {
            let mut source = source;
            let chunk = source.read_at(offset, bytes_max).map(|data| {
                let crc32c = crc32c::crc32c(&data);
                SnapshotChunk { offset, data, crc32c }
            });
            (source, chunk)
        });
        let (source, chunk) = read.await.map_err(io::Error::other)?;
        self.transfer.source = source;
        let chunk = chunk?;
        let bytes = chunk.data.len();
        let fits = match self.total_bytes {
            Some(total) => bytes > 0 && u64::try_from(bytes).is_ok_and(|bytes| bytes <= total - offset),
            None => true,
        };
        if bytes > bytes_max || !fits {
            let total = self.total_bytes.unwrap_or(u64::MAX);
            return Err(io::Error::other(format!(
                "reading the snapshot returned {bytes} bytes at offset {offset} of {total}"
            )));
        }
        Ok(chunk)
    }
}

/// A placeholder for the source while a blocking thread owns it.
struct PlaceholderSource;

impl SnapshotSource for PlaceholderSource {
    fn total_bytes(&self) -> Option<u64> {
        None
    }

    fn manifest(&self) -> Bytes {
        Bytes::new()
    }

    fn read_at(&mut self, _offset: u64, _bytes_max: usize) -> io::Result<Bytes> {
        Err(io::Error::other("the thread that read the snapshot panicked"))
    }
}

fn is_retryable(error: &SnapshotSendError) -> bool {
    match error {
        SnapshotSendError::Refused(refusal) => matches!(
            refusal,
            SnapshotRefusal::Busy | SnapshotRefusal::DamagedChunk(_) | SnapshotRefusal::Damaged(_)
        ),
        SnapshotSendError::Call(error) => {
            matches!(
                error,
                CallError::Connect { .. } | CallError::ConnectionLost { .. } | CallError::TimedOut { .. }
            )
        }
        SnapshotSendError::Source(_) => false,
    }
}

/// The stream of one attempt to send a snapshot.
struct SnapshotStream {
    target: Target,
    frames: mpsc::Sender<SnapshotFrame>,
    stall_timeout: Duration,
}

impl SnapshotStream {
    async fn with_timeout<T>(&self, future: impl Future<Output = T>) -> Result<T, CallError> {
        let timeout = self.stall_timeout;
        let node = self.target.node;
        tokio::time::timeout(timeout, future).await.map_err(|_| CallError::TimedOut { node, waited: timeout })
    }

    /// Queues a frame. A closed stream is ignored here, because reading the next reply returns the cause.
    async fn send(&self, frame: Frame) -> Result<(), CallError> {
        let sending = self.frames.send(SnapshotFrame { frame: Some(frame) });
        let _ = self.with_timeout(sending).await?;
        Ok(())
    }

    async fn read_reply(&self, replies: &mut Streaming<SnapshotReply>) -> Result<Reply, SnapshotSendError> {
        match self.with_timeout(replies.message()).await? {
            Ok(Some(SnapshotReply { reply: Some(Reply::Refused(refused)) })) => {
                Err(SnapshotRefusal::from_wire(&refused).into())
            }
            Ok(Some(SnapshotReply { reply: Some(reply) })) => Ok(reply),
            Ok(Some(SnapshotReply { reply: None })) => Err(self.invalid_response("empty response").into()),
            Ok(None) => {
                Err(self.target.connection_lost("the peer ended the transfer without a reason").into())
            }
            Err(status) => Err(self.target.status_error(&status).into()),
        }
    }

    fn invalid_response(&self, cause: &str) -> CallError {
        CallError::InvalidResponse { node: self.target.node, cause: cause.to_owned() }
    }
}
