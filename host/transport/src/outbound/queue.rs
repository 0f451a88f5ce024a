//! Queues the outgoing Raft messages of a lane (one connection to a peer), and batches them into frames
//! called envelopes.

use super::backlog::FairBacklog;
use crate::{INLINE_BYTES_MAX, PeersConfig, run_woken};
use futures::Stream;
use prost::Message;
use quorate_proto::peer::v1::{Envelope, RaftMessage};
use quorate_types::{Admission, Level};
use std::{
    collections::VecDeque,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
    time::SystemTime,
};
use tokio::sync::watch;

/// The send queue of one lane, bounded by message count and bytes. Pushing never blocks.
#[derive(Debug)]
pub(crate) struct LaneQueue {
    limits: Limits,
    state: Mutex<State>,
    /// Publishes `State::phase` to subscribers.
    phase_watch: watch::Sender<LanePhase>,
}

#[derive(Debug)]
struct Limits {
    messages_max: usize,
    bytes_max: usize,
    message_bytes_max: usize,
    envelope_messages_max: usize,
    envelope_bytes_max: usize,
}

#[derive(Debug)]
struct State {
    /// The messages to send next, in FIFO order, with their encoded sizes. Holds at most as many as fit into
    /// one frame (envelope).
    messages: VecDeque<(RaftMessage, usize)>,
    /// The messages that are queued after those in `messages`.
    backlog: FairBacklog,
    bytes: usize,
    phase: LanePhase,
    /// When an established connection last ended.
    disconnected_at: Option<SystemTime>,
    /// Identifies the current connection, so that the stream of a lost connection cannot take its successor's
    /// messages.
    connection_id: u64,
    waker: Option<Waker>,
    /// Whether a loss has been reported and no message has been queued since. Further reports would be
    /// redundant.
    loss_reported: bool,
    /// Why the peer was refused at the last handshake, if it was. Cleared when the lane connects.
    refusal: Option<Admission>,
    /// The highest cluster protocol version that the peer supports, according to its last handshake.
    max_level: Level,
    sent: u64,
    dropped: u64,
}

/// The connection state of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LanePhase {
    /// Not connected yet. Messages are queued.
    Connecting,
    /// Messages are sent as fast as the connection accepts them.
    Connected,
    /// Connecting failed, or the connection was lost. Messages are dropped immediately: they would be stale
    /// by the time the peer is back, and Raft retransmits them.
    Broken,
}

/// The result of pushing a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PushResult {
    Queued,
    /// The message was dropped, and the caller must report the loss.
    Lost,
    /// The message was dropped, but an earlier loss has already been reported.
    LostAgain,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueStatus {
    pub(crate) phase: LanePhase,
    pub(crate) disconnected_at: Option<SystemTime>,
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
    pub(crate) sent: u64,
    pub(crate) dropped: u64,
    pub(crate) refusal: Option<Admission>,
    pub(crate) max_level: Level,
}

impl LaneQueue {
    pub(crate) fn new(config: &PeersConfig) -> Self {
        Self {
            limits: Limits {
                messages_max: config.lane_messages_max,
                bytes_max: config.lane_bytes_max,
                message_bytes_max: config.message_bytes_max,
                envelope_messages_max: config.envelope_messages_max,
                envelope_bytes_max: config.envelope_bytes_max,
            },
            state: Mutex::new(State {
                messages: VecDeque::new(),
                backlog: FairBacklog::default(),
                bytes: 0,
                phase: LanePhase::Connecting,
                disconnected_at: None,
                connection_id: 0,
                waker: None,
                loss_reported: false,
                refusal: None,
                max_level: Level::FIRST,
                sent: 0,
                dropped: 0,
            }),
            phase_watch: watch::Sender::new(LanePhase::Connecting),
        }
    }

    /// Locks the state. Poisoning is ignored, because no update can panic halfway.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a message. The connection sends it after the next call to [`wake`](Self::wake).
    pub(crate) fn push(&self, message: RaftMessage) -> PushResult {
        let bytes = message.encoded_len();
        let mut state = self.state();
        if state.is_full(&self.limits, &message, bytes)
            || state.phase == LanePhase::Broken
            || bytes > self.limits.message_bytes_max
        {
            state.dropped += 1;
            return if std::mem::replace(&mut state.loss_reported, true) {
                PushResult::LostAgain
            } else {
                PushResult::Lost
            };
        }
        state.loss_reported = false;
        state.bytes += bytes;
        let fits_one_envelope = state.bytes <= self.limits.envelope_bytes_max
            && state.messages.len() < self.limits.envelope_messages_max;
        if state.backlog.is_empty() && fits_one_envelope {
            state.messages.push_back((message, bytes));
        } else {
            state.backlog.push(message, bytes);
        }
        PushResult::Queued
    }

    /// Wakes the connection to send the queued messages. If they are small, they are sent on the calling
    /// thread.
    pub(crate) fn wake(&self) {
        let mut state = self.state();
        let (waker, bytes) = (state.waker.take(), state.bytes);
        drop(state);
        match waker {
            Some(waker) if bytes <= INLINE_BYTES_MAX => run_woken(|| waker.wake()),
            Some(waker) => waker.wake(),
            None => {}
        }
    }

    /// Returns the stream of envelopes for a new connection attempt. The stream yields nothing until the lane
    /// is connected, and ends when that connection is lost or replaced.
    pub(crate) fn outgoing(self: &Arc<Self>) -> EnvelopeStream {
        let mut state = self.state();
        state.connection_id += 1;
        EnvelopeStream { queue: self.clone(), connection_id: state.connection_id }
    }

    /// Records a successful handshake with a peer that supports cluster protocol versions up to `max_level`,
    /// and starts sending.
    pub(crate) fn mark_connected(&self, max_level: Level) {
        let mut state = self.state();
        state.phase = LanePhase::Connected;
        (state.refusal, state.max_level) = (None, max_level);
        self.phase_watch.send_replace(LanePhase::Connected);
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Returns a receiver for the lane's current and future phases.
    pub(crate) fn phase_watch(&self) -> watch::Receiver<LanePhase> {
        self.phase_watch.subscribe()
    }

    /// Records that the peer answered, but that its identity or version prevents communication.
    pub(crate) fn set_refusal(&self, admission: Admission) {
        self.state().refusal = Some(admission);
    }

    /// Ends the current connection in order to try another address, and keeps the queued messages. Returns
    /// whether messages may have been lost.
    pub(crate) fn mark_connecting(&self) -> bool {
        self.end_connection(LanePhase::Connecting)
    }

    /// Records that the connection was lost or could not be established, and drops the queued messages.
    /// Returns whether a loss must be reported.
    pub(crate) fn mark_broken(&self) -> bool {
        self.end_connection(LanePhase::Broken)
    }

    fn end_connection(&self, phase: LanePhase) -> bool {
        let mut state = self.state();
        if state.phase == LanePhase::Connected {
            state.disconnected_at = Some(SystemTime::now());
        }
        // Messages in flight on a broken connection are lost too, but are not counted as dropped.
        let mut lost = state.phase == LanePhase::Connected;
        if phase == LanePhase::Broken {
            let queued = state.queued();
            lost |= queued > 0 || state.loss_reported;
            state.dropped += u64::try_from(queued).unwrap_or(u64::MAX);
            state.messages = VecDeque::new();
            state.backlog = FairBacklog::default();
            state.bytes = 0;
            state.loss_reported = false;
        }
        state.phase = phase;
        self.phase_watch.send_replace(phase);
        state.connection_id += 1;
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
        lost
    }

    pub(crate) fn status(&self) -> QueueStatus {
        let state = self.state();
        QueueStatus {
            phase: state.phase,
            disconnected_at: state.disconnected_at,
            messages: state.queued(),
            bytes: state.bytes,
            sent: state.sent,
            dropped: state.dropped,
            refusal: state.refusal,
            max_level: state.max_level,
        }
    }
}

impl State {
    /// Returns the number of queued messages.
    fn queued(&self) -> usize {
        self.messages.len() + self.backlog.len()
    }

    /// Returns whether there is no capacity for `message`. If other groups have filled the queue, a group
    /// without backlog may exceed the limits by up to a factor of two, so that it does not starve.
    fn is_full(&self, limits: &Limits, message: &RaftMessage, bytes: usize) -> bool {
        let exceeds = |factor: usize| {
            self.queued() >= limits.messages_max.saturating_mul(factor)
                || self.bytes.saturating_add(bytes) > limits.bytes_max.saturating_mul(factor)
        };
        exceeds(1) && (self.backlog.is_empty() || self.backlog.has_messages(message.group) || exceeds(2))
    }

    /// Removes the next message, if it fits into an envelope that already holds `envelope_bytes`. An empty
    /// envelope fits any message.
    fn pop_if_fits(&mut self, limits: &Limits, envelope_bytes: usize) -> Option<(RaftMessage, usize)> {
        let bytes = self.messages.front().map(|(_, bytes)| *bytes).or_else(|| self.backlog.next_bytes())?;
        if envelope_bytes > 0 && envelope_bytes.saturating_add(bytes) > limits.envelope_bytes_max {
            return None;
        }
        self.messages.pop_front().or_else(|| self.backlog.pop())
    }
}

/// The stream of envelopes (batches of Raft messages) for one connection.
#[derive(Debug)]
pub(crate) struct EnvelopeStream {
    queue: Arc<LaneQueue>,
    connection_id: u64,
}

impl Stream for EnvelopeStream {
    type Item = Envelope;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Envelope>> {
        let limits = &self.queue.limits;
        let mut state = self.queue.state();
        if state.connection_id != self.connection_id {
            return Poll::Ready(None);
        }
        // Send nothing before the handshake succeeds. Messages sent on a refused connection would be lost
        // without a report.
        let capacity =
            if state.phase == LanePhase::Connected { limits.envelope_messages_max.max(1) } else { 0 };
        let mut envelope = Envelope::default();
        envelope.messages.reserve_exact(capacity.min(state.messages.len()));
        let mut total_bytes = 0_usize;
        while envelope.messages.len() < capacity
            && let Some((message, bytes)) = state.pop_if_fits(limits, total_bytes)
        {
            total_bytes += bytes;
            state.bytes -= bytes;
            envelope.messages.push(message);
        }
        if envelope.messages.is_empty() {
            state.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        state.sent += u64::try_from(envelope.messages.len()).unwrap_or(u64::MAX);
        Poll::Ready(Some(envelope))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::peer::v1::RaftEntry;
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        task::Wake,
    };

    #[derive(Default)]
    struct WakeCounter(AtomicUsize);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn group_that_fills_the_send_queue_does_not_starve_another_group() {
        const MESSAGES_MAX: u64 = 8;
        let message = |group, index| {
            let entry = RaftEntry { data: vec![0; 60].into(), ..RaftEntry::default() };
            RaftMessage { group, index, entries: vec![entry], ..RaftMessage::default() }
        };
        let config = PeersConfig { lane_messages_max: 8, envelope_bytes_max: 100, ..PeersConfig::default() };
        let queue = Arc::new(LaneQueue::new(&config));
        for index in 0..MESSAGES_MAX {
            assert_eq!(queue.push(message(1, index)), PushResult::Queued);
        }
        assert_eq!(queue.push(message(1, MESSAGES_MAX)), PushResult::Lost);
        assert_eq!(queue.push(message(2, 0)), PushResult::Queued);

        let mut outgoing = queue.outgoing();
        queue.mark_connected(Level::FIRST);
        let mut context = Context::from_waker(Waker::noop());
        let mut sent = Vec::new();
        while let Poll::Ready(Some(envelope)) = Pin::new(&mut outgoing).poll_next(&mut context) {
            sent.extend(envelope.messages.into_iter().map(|message| (message.group, message.index)));
        }
        let position = sent.iter().position(|sent| *sent == (2, 0)).expect("the message was sent");
        assert!(position <= 2, "{sent:?}");
        sent.remove(position);
        assert_eq!(sent, (0..MESSAGES_MAX).map(|index| (1, index)).collect::<Vec<_>>());
        assert_eq!((queue.status().messages, queue.status().bytes), (0, 0));
    }

    #[test]
    fn messages_queued_before_the_sender_is_woken_are_sent_in_one_batch() {
        let queue = Arc::new(LaneQueue::new(&PeersConfig::default()));
        let mut outgoing = queue.outgoing();
        queue.mark_connected(Level::FIRST);
        let wakes = Arc::<WakeCounter>::default();
        let waker = Waker::from(wakes.clone());
        let mut context = Context::from_waker(&waker);
        assert!(Pin::new(&mut outgoing).poll_next(&mut context).is_pending());
        for _ in 0..3 {
            assert_eq!(queue.push(RaftMessage::default()), PushResult::Queued);
        }
        assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
        queue.wake();
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        let Poll::Ready(Some(envelope)) = Pin::new(&mut outgoing).poll_next(&mut context) else {
            panic!("no envelope is ready")
        };
        assert_eq!(envelope.messages.len(), 3);
    }
}
