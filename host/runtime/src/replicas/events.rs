//! Broadcasts the events of one group to its watchers on this node.

use bytes::Bytes;
use quorate_node::watching::{EventId, GroupEvent, RecentEvents};
use quorate_replica::{ports::Event, tables::EventStream};
use quorate_types::{Cursor, Position};
use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    sync::{
        Notify,
        broadcast::{
            self,
            error::{RecvError, TryRecvError},
        },
        watch,
    },
    time::timeout,
};

/// The number of events that a slow watcher may lag behind before it loses the oldest.
const CHANNEL_CAPACITY: usize = 1024;
/// A buffering watcher is woken after at most this many events, well before the channel overflows.
const BUFFERED_EVENTS_MAX: usize = CHANNEL_CAPACITY / 4;
/// How long recent events are kept after the last watcher has left, in case it reconnects.
const ABSENCE_MAX: Duration = Duration::from_secs(60);

/// The estimated CPU time to deliver one event to one watcher, on threads that all tenants share.
pub(crate) const EVENT_DELIVERY_COST: Duration = Duration::from_micros(4);

/// Signals that the newest of the events that the group retains in its state has changed, and closes when
/// watches must end.
pub(crate) type StreamChanges = watch::Receiver<Option<Cursor>>;

/// The event channel of a group. It exists only while the group is watched, and briefly afterwards, because
/// it allocates its full capacity and most groups have no watchers.
#[derive(Default)]
pub(crate) struct Events {
    channel: Mutex<Option<EventChannel>>,
    /// Wakes the watchers that read retained events directly from the replica's state, instead of receiving
    /// copies through `channel`. If both are locked, `channel` is locked first.
    stream: Mutex<Option<watch::Sender<Option<Cursor>>>>,
    /// Dropped when watches end, so that live queries end with them. Locked after `channel`.
    end_sender: Mutex<Option<watch::Sender<()>>>,
    /// Whether replication to this replica has stalled. Accessed only while `channel` is locked.
    is_stalled: AtomicBool,
}

/// An item in the stream of a group's events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchItem {
    /// The next event.
    Event(GroupEvent),
    /// An unknown number of events was skipped.
    Gap,
}

struct EventChannel {
    sender: broadcast::Sender<WatchItem>,
    /// Wakes the buffering watchers after every `BUFFERED_EVENTS_MAX` events.
    flush: Arc<Notify>,
    /// The number of events since `flush` was last notified.
    unflushed: usize,
    recent: RecentEvents,
    /// When `publish` first found that no watcher was left.
    unwatched_since: Option<Instant>,
}

/// The events after the last event that a resuming watcher has seen.
#[derive(Debug)]
pub(crate) struct EventsSince {
    /// The events that were emitted in the meantime, or `None` if some may be missing.
    pub(crate) recent: Option<Vec<GroupEvent>>,
    /// Receives all later events.
    pub(crate) next: EventReceiver,
}

/// Receives a group's events for one watcher, from the time of its subscription.
#[derive(Debug)]
pub struct EventReceiver {
    events: broadcast::Receiver<WatchItem>,
    flush: Arc<Notify>,
    delay: Duration,
}

impl EventReceiver {
    /// Wraps a channel's receiver. `flush` ends the buffering delay early, before the channel overflows.
    #[must_use]
    pub fn new(events: broadcast::Receiver<WatchItem>, flush: Arc<Notify>) -> Self {
        Self { events, flush, delay: Duration::ZERO }
    }

    /// Buffers events for up to `delay` whenever the receiver has caught up. Events that arrive during the
    /// delay do not wake the task.
    #[must_use]
    pub fn with_buffering(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Waits for the next event. Cancellation safe, like [`broadcast::Receiver::recv`].
    ///
    /// # Errors
    /// If events were lost, or the channel is closed.
    pub async fn recv(&mut self) -> Result<WatchItem, RecvError> {
        if !self.delay.is_zero() {
            // Register before checking the channel, so that no notification is missed.
            let flush = self.flush.notified();
            if self.events.is_empty() {
                let _ = timeout(self.delay, flush).await;
            }
        }
        self.events.recv().await
    }

    /// Returns the next event without waiting.
    ///
    /// # Errors
    /// If there is no event, events were lost, or the channel is closed.
    pub fn try_recv(&mut self) -> Result<WatchItem, TryRecvError> {
        self.events.try_recv()
    }
}

impl EventChannel {
    fn new() -> Self {
        Self {
            sender: broadcast::Sender::new(CHANNEL_CAPACITY),
            flush: Arc::default(),
            unflushed: 0,
            recent: RecentEvents::default(),
            unwatched_since: None,
        }
    }

    fn subscribe(&mut self) -> EventReceiver {
        self.unwatched_since = None;
        EventReceiver::new(self.sender.subscribe(), self.flush.clone())
    }

    /// Broadcasts an item, and returns the number of watchers.
    fn send(&mut self, item: WatchItem) -> usize {
        let watchers = self.sender.send(item).unwrap_or_default();
        self.unflushed += 1;
        if self.unflushed >= BUFFERED_EVENTS_MAX {
            self.unflushed = 0;
            self.flush.notify_waiters();
        }
        watchers
    }
}

impl Events {
    fn channel(&self) -> MutexGuard<'_, Option<EventChannel>> {
        self.channel.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stream(&self) -> MutexGuard<'_, Option<watch::Sender<Option<Cursor>>>> {
        self.stream.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn end_sender(&self) -> MutexGuard<'_, Option<watch::Sender<()>>> {
        self.end_sender.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a channel that closes when watches must end, or `None` while replication has stalled.
    pub(crate) fn end_signal(&self) -> Option<watch::Receiver<()>> {
        let _channel = self.channel();
        (!self.is_stalled.load(Ordering::Relaxed))
            .then(|| self.end_sender().get_or_insert_default().subscribe())
    }

    /// Subscribes to changes of the retained events. Returns `None` while replication has stalled.
    pub(crate) fn stream_changes(&self) -> Option<StreamChanges> {
        let _channel = self.channel();
        // The initial cursor differs from that of any real event stream, so the first notification always
        // counts as a change.
        let new = || watch::Sender::new(Some(Cursor::default()));
        (!self.is_stalled.load(Ordering::Relaxed)).then(|| self.stream().get_or_insert_with(new).subscribe())
    }

    /// Wakes the watchers of retained events if `stream` has grown or ended. The new state of `stream` must
    /// already be visible to them.
    pub(crate) fn notify_stream_changed(&self, stream: Option<&EventStream>) {
        let mut changes = self.stream();
        changes.take_if(|changes| changes.is_closed());
        if let Some(changes) = &*changes {
            let newest = stream.map(EventStream::newest);
            changes.send_if_modified(|known| std::mem::replace(known, newest) != newest);
        }
    }

    /// Whether the group currently has a watcher.
    #[cfg(test)]
    pub(crate) fn has_watchers(&self) -> bool {
        self.channel().as_ref().is_some_and(|channel| channel.sender.receiver_count() > 0)
            || self.stream().as_ref().is_some_and(|changes| !changes.is_closed())
    }

    /// Runs `subscribe` on the channel, unless replication has stalled.
    fn with_channel<T>(&self, subscribe: impl FnOnce(&mut EventChannel) -> T) -> Option<T> {
        let mut channel = self.channel();
        (!self.is_stalled.load(Ordering::Relaxed))
            .then(|| subscribe(channel.get_or_insert_with(EventChannel::new)))
    }

    /// Subscribes to all future events. Returns `None` while replication has stalled.
    pub(crate) fn subscribe(&self) -> Option<EventReceiver> {
        self.with_channel(EventChannel::subscribe)
    }

    /// Subscribes to all events after `last`. Returns `None` while replication has stalled.
    pub(crate) fn subscribe_after(
        &self,
        last: EventId,
        is_wanted: impl Fn(&GroupEvent) -> bool,
    ) -> Option<EventsSince> {
        self.with_channel(|channel| EventsSince {
            recent: channel.recent.after(last, is_wanted),
            next: channel.subscribe(),
        })
    }

    /// Ends all watches, because the replica has stopped.
    pub(crate) fn end(&self) {
        *self.stream() = None;
        *self.end_sender() = None;
        *self.channel() = None;
    }

    /// Whether replication to this replica has stalled.
    pub(crate) fn is_stalled(&self) -> bool {
        let _channel = self.channel();
        self.is_stalled.load(Ordering::Relaxed)
    }

    /// Ends all watches and refuses new ones while replication has stalled, so that clients move to another node.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        let mut channel = self.channel();
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
        channel.take_if(|_| is_stalled);
        self.stream().take_if(|_| is_stalled);
        self.end_sender().take_if(|_| is_stalled);
    }

    /// Tells the current watchers that they may have missed events, and also any watcher that later resumes
    /// from an earlier position.
    pub(crate) fn report_gap(&self) {
        if let Some(channel) = &mut *self.channel() {
            channel.recent.clear();
            channel.send(WatchItem::Gap);
        }
    }

    /// Sends all events of a command atomically, so that no watch begins between them. Returns the number of
    /// deliveries.
    pub(crate) fn publish(&self, position: Position, key: Option<&Bytes>, events: &[Event]) -> usize {
        self.publish_at(Instant::now, position, key, events)
    }

    fn publish_at(
        &self,
        now: impl FnOnce() -> Instant,
        position: Position,
        key: Option<&Bytes>,
        events: &[Event],
    ) -> usize {
        let mut channel = self.channel();
        let Some(open_channel) = channel.as_mut().filter(|_| !events.is_empty()) else { return 0 };
        let events = GroupEvent::from_command(position, key, events);
        open_channel.recent.push(&events);
        let deliveries = events.into_iter().map(|event| open_channel.send(WatchItem::Event(event))).sum();
        if deliveries > 0 {
            open_channel.unwatched_since = None;
            return deliveries;
        }
        // The last watcher has left, but may reconnect within `ABSENCE_MAX`.
        let now = now();
        if now.saturating_duration_since(*open_channel.unwatched_since.get_or_insert(now)) >= ABSENCE_MAX {
            *channel = None;
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::pin::pin;

    fn position_at(index: u64) -> Position {
        Position { index, ..Position::default() }
    }

    fn single_event(topic: &str) -> [Event; 1] {
        [Event { topic: topic.into(), payload: Bytes::new() }]
    }

    fn item(index: u64, topic: &str) -> WatchItem {
        WatchItem::Event(GroupEvent::from_command(position_at(index), None, &single_event(topic)).remove(0))
    }

    #[test]
    fn channel_exists_only_while_watched_and_briefly_after() {
        let events = Events::default();
        events.publish(position_at(1), None, &single_event("unseen"));
        assert!(events.channel().is_none());
        let (mut first, mut other) =
            (events.subscribe().expect("not stalled"), events.subscribe().expect("not stalled"));
        events.publish(position_at(2), None, &single_event("seen"));
        for watcher in [&mut first, &mut other] {
            assert_eq!(watcher.try_recv().expect("an event"), item(2, "seen"));
        }
        drop((first, other));
        let unwatched_since = Instant::now();
        events.publish_at(|| unwatched_since, position_at(3), None, &single_event("late"));
        assert!(events.channel().is_some());
        events.publish_at(|| unwatched_since + ABSENCE_MAX, position_at(4), None, &single_event("later"));
        assert!(events.channel().is_none());
    }

    #[tokio::test]
    async fn buffering_watcher_wakes_after_many_events_or_delay() {
        let events = Events::default();
        let mut watcher = events.subscribe().expect("not stalled").with_buffering(Duration::from_secs(3_600));
        events.publish(position_at(1), None, &single_event("there already"));
        assert_eq!(watcher.recv().await.expect("an event"), item(1, "there already"));
        let mut next = pin!(watcher.recv());
        assert!(poll!(&mut next).is_pending());
        events.publish(position_at(2), None, &single_event("one"));
        assert!(poll!(&mut next).is_pending(), "the event is buffered");
        (3..=BUFFERED_EVENTS_MAX as u64)
            .for_each(|index| _ = events.publish(position_at(index), None, &single_event("many")));
        assert_eq!(next.await.expect("no event is lost"), item(2, "one"));

        let mut watcher = events.subscribe().expect("not stalled").with_buffering(Duration::from_millis(1));
        let mut next = pin!(watcher.recv());
        assert!(poll!(&mut next).is_pending());
        events.publish(position_at(1_000), None, &single_event("alone"));
        assert_eq!(next.await.expect("an event"), item(1_000, "alone"));
    }

    #[test]
    fn resubscribing_restarts_timeout_for_dropping_unwatched_channel() {
        let events = Events::default();
        drop(events.subscribe().expect("not stalled"));
        let unwatched_since = Instant::now();
        events.publish_at(|| unwatched_since, position_at(1), None, &single_event("late"));
        drop(events.subscribe_after(EventId::default(), |_| true));
        events.publish_at(|| unwatched_since + ABSENCE_MAX, position_at(2), None, &single_event("late"));
        assert!(events.channel().is_some());
        drop(events.subscribe().expect("not stalled"));
        events.publish_at(|| unwatched_since + 2 * ABSENCE_MAX, position_at(3), None, &single_event("late"));
        assert!(events.channel().is_some());
    }

    #[test]
    fn gap_is_reported_to_current_and_resuming_watchers() {
        let events = Events::default();
        let mut watcher = events.subscribe().expect("not stalled");
        let missed = || {
            events.subscribe_after(EventId::next(None, position_at(1)), |_| true).expect("not stalled").recent
        };
        events.publish(position_at(1), None, &single_event("before"));
        assert_eq!(missed(), Some(Vec::new()));
        events.report_gap();
        events.publish(position_at(9), None, &single_event("after"));
        let items: Vec<_> = std::iter::from_fn(|| watcher.try_recv().ok()).collect();
        assert_eq!(items, [item(1, "before"), WatchItem::Gap, item(9, "after")]);
        assert_eq!(missed(), None);
    }
}
