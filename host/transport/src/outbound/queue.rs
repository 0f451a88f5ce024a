use super::turns::Turns;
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

/// The messages that wait in one lane: bounded by count and bytes, never waited for.
#[derive(Debug)]
pub(crate) struct LaneQueue {
    limits: Limits,
    state: Mutex<State>,
    /// The state's phase, for those who wait for it.
    phase: watch::Sender<Phase>,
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
    /// What goes first, in the order in which it came: as much as one envelope takes.
    messages: VecDeque<(RaftMessage, usize)>,
    /// What waits behind them.
    turns: Turns,
    bytes: usize,
    phase: Phase,
    /// When an established connection last ended.
    disconnected_at: Option<SystemTime>,
    /// Counts connections, so that the stream of a lost one cannot take messages from the next one's.
    connection: u64,
    waker: Option<Waker>,
    /// Nothing was queued since a loss was last told; telling again would say nothing new.
    loss_told: bool,
    /// Why the node was not spoken to when it was last there.
    kept_apart: Option<Admission>,
    /// What the node said last that it reads.
    reads: Level,
    sent: u64,
    dropped: u64,
}

/// How a lane is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Not connected yet. Messages wait.
    Connecting,
    /// Connected. Messages wait only for the connection to take them.
    Connected,
    /// Connecting failed, or the connection is lost. Messages are dropped at once: they would be stale when
    /// the node is back, and raft repeats them.
    Broken,
}

/// The fate of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pushed {
    Queued,
    /// The message is lost, and somebody should be told.
    Lost,
    /// The message is lost like others that were told of before.
    LostToo,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueStatus {
    pub(crate) phase: Phase,
    pub(crate) disconnected_at: Option<SystemTime>,
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
    pub(crate) sent: u64,
    pub(crate) dropped: u64,
    pub(crate) kept_apart: Option<Admission>,
    pub(crate) reads: Level,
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
                turns: Turns::default(),
                bytes: 0,
                phase: Phase::Connecting,
                disconnected_at: None,
                connection: 0,
                waker: None,
                loss_told: false,
                kept_apart: None,
                reads: Level::FIRST,
                sent: 0,
                dropped: 0,
            }),
            phase: watch::Sender::new(Phase::Connecting),
        }
    }

    /// Every change of the state is whole before anything could panic, so a poisoned one is still good.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a message. The connection takes it once it is [woken](Self::wake).
    pub(crate) fn push(&self, message: RaftMessage) -> Pushed {
        let bytes = message.encoded_len();
        let mut state = self.state();
        if state.is_full(&self.limits, &message, bytes)
            || state.phase == Phase::Broken
            || bytes > self.limits.message_bytes_max
        {
            state.dropped += 1;
            return if std::mem::replace(&mut state.loss_told, true) {
                Pushed::LostToo
            } else {
                Pushed::Lost
            };
        }
        state.loss_told = false;
        state.bytes += bytes;
        let fits_one_envelope = state.bytes <= self.limits.envelope_bytes_max
            && state.messages.len() < self.limits.envelope_messages_max;
        if state.turns.is_empty() && fits_one_envelope {
            state.messages.push_back((message, bytes));
        } else {
            state.turns.push(message, bytes);
        }
        Pushed::Queued
    }

    /// Has the connection take what waits: on this thread, if that is little.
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

    /// A connection is being tried: what it will send once it stands. Ends when the lane turns to another
    /// connection.
    pub(crate) fn outgoing(self: &Arc<Self>) -> Outgoing {
        let mut state = self.state();
        state.connection += 1;
        Outgoing { queue: self.clone(), connection: state.connection }
    }

    /// The other node listens, and reads so much: what waits may go.
    pub(crate) fn connected(&self, reads: Level) {
        let mut state = self.state();
        state.phase = Phase::Connected;
        (state.kept_apart, state.reads) = (None, reads);
        self.phase.send_replace(Phase::Connected);
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// How the lane is, now and later.
    pub(crate) fn phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// The node was met, and is not to be spoken to.
    pub(crate) fn kept_apart(&self, admission: Admission) {
        self.state().kept_apart = Some(admission);
    }

    /// The node is looked for somewhere else: messages wait again. Whether messages may have been lost.
    pub(crate) fn connecting(&self) -> bool {
        self.end_connection(Phase::Connecting)
    }

    /// The connection is lost or did not come about. Whether messages may have been lost that nobody was told
    /// of.
    pub(crate) fn broken(&self) -> bool {
        self.end_connection(Phase::Broken)
    }

    fn end_connection(&self, phase: Phase) -> bool {
        let mut state = self.state();
        if state.phase == Phase::Connected {
            state.disconnected_at = Some(SystemTime::now());
        }
        // Messages that were under way when a connection broke are lost too, without having been counted.
        let mut lost = state.phase == Phase::Connected;
        if phase == Phase::Broken {
            let waiting = state.waiting();
            lost |= waiting > 0 || state.loss_told;
            state.dropped += u64::try_from(waiting).unwrap_or(u64::MAX);
            state.messages = VecDeque::new();
            state.turns = Turns::default();
            state.bytes = 0;
            state.loss_told = false;
        }
        state.phase = phase;
        self.phase.send_replace(phase);
        state.connection += 1;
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
            messages: state.waiting(),
            bytes: state.bytes,
            sent: state.sent,
            dropped: state.dropped,
            kept_apart: state.kept_apart,
            reads: state.reads,
        }
    }
}

impl State {
    /// How many messages wait.
    fn waiting(&self) -> usize {
        self.messages.len() + self.turns.len()
    }

    /// Whether there is no room for this message. What others have filled has some still for a group of which nothing
    /// waits in line.
    fn is_full(&self, limits: &Limits, message: &RaftMessage, bytes: usize) -> bool {
        let exceeds = |times: usize| {
            self.waiting() >= limits.messages_max.saturating_mul(times)
                || self.bytes.saturating_add(bytes) > limits.bytes_max.saturating_mul(times)
        };
        exceeds(1) && (self.turns.is_empty() || self.turns.has(message.group) || exceeds(2))
    }

    /// The next message, if an envelope that has so many bytes takes another one.
    fn next(&mut self, limits: &Limits, taken_bytes: usize) -> Option<(RaftMessage, usize)> {
        let bytes = self.messages.front().map(|(_, bytes)| *bytes).or_else(|| self.turns.next_bytes())?;
        if taken_bytes > 0 && taken_bytes.saturating_add(bytes) > limits.envelope_bytes_max {
            return None;
        }
        self.messages.pop_front().or_else(|| self.turns.pop())
    }
}

/// The envelopes of one connection.
#[derive(Debug)]
pub(crate) struct Outgoing {
    queue: Arc<LaneQueue>,
    connection: u64,
}

impl Stream for Outgoing {
    type Item = Envelope;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Envelope>> {
        let limits = &self.queue.limits;
        let mut state = self.queue.state();
        if state.connection != self.connection {
            return Poll::Ready(None);
        }
        // Nothing leaves before the welcome: what a connection took along that is refused would be lost
        // untold.
        let room = if state.phase == Phase::Connected { limits.envelope_messages_max.max(1) } else { 0 };
        let mut envelope = Envelope::default();
        envelope.messages.reserve_exact(room.min(state.messages.len()));
        let mut total_bytes = 0_usize;
        while envelope.messages.len() < room
            && let Some((message, bytes)) = state.next(limits, total_bytes)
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
    struct Wakings(AtomicUsize);

    impl Wake for Wakings {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_group_of_which_nothing_waits_has_room_and_the_next_turn_in_a_lane_that_another_fills() {
        const MESSAGES_MAX: u64 = 8;
        let message = |group, index| {
            let entry = RaftEntry { data: vec![0; 60].into(), ..RaftEntry::default() };
            RaftMessage { group, index, entries: vec![entry], ..RaftMessage::default() }
        };
        let config = PeersConfig { lane_messages_max: 8, envelope_bytes_max: 100, ..PeersConfig::default() };
        let queue = Arc::new(LaneQueue::new(&config));
        for index in 0..MESSAGES_MAX {
            assert_eq!(queue.push(message(1, index)), Pushed::Queued);
        }
        assert_eq!(queue.push(message(1, MESSAGES_MAX)), Pushed::Lost);
        assert_eq!(queue.push(message(2, 0)), Pushed::Queued);

        let mut outgoing = queue.outgoing();
        queue.connected(Level::FIRST);
        let mut context = Context::from_waker(Waker::noop());
        let mut sent = Vec::new();
        while let Poll::Ready(Some(envelope)) = Pin::new(&mut outgoing).poll_next(&mut context) {
            sent.extend(envelope.messages.into_iter().map(|message| (message.group, message.index)));
        }
        let place = sent.iter().position(|sent| *sent == (2, 0)).expect("it was sent");
        assert!(place <= 2, "{sent:?}");
        sent.remove(place);
        assert_eq!(sent, (0..MESSAGES_MAX).map(|index| (1, index)).collect::<Vec<_>>());
        assert_eq!((queue.status().messages, queue.status().bytes), (0, 0));
    }

    #[test]
    fn messages_that_are_added_before_the_connection_is_woken_travel_together() {
        let queue = Arc::new(LaneQueue::new(&PeersConfig::default()));
        let mut outgoing = queue.outgoing();
        queue.connected(Level::FIRST);
        let wakings = Arc::<Wakings>::default();
        let waker = Waker::from(wakings.clone());
        let mut context = Context::from_waker(&waker);
        assert!(Pin::new(&mut outgoing).poll_next(&mut context).is_pending());
        for _ in 0..3 {
            assert_eq!(queue.push(RaftMessage::default()), Pushed::Queued);
        }
        assert_eq!(wakings.0.load(Ordering::Relaxed), 0);
        queue.wake();
        assert_eq!(wakings.0.load(Ordering::Relaxed), 1);
        let Poll::Ready(Some(envelope)) = Pin::new(&mut outgoing).poll_next(&mut context) else {
            panic!("nothing is sent")
        };
        assert_eq!(envelope.messages.len(), 3);
    }
}
