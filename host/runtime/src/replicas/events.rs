//! Broadcasts the events of one group to its watchers on this node.

use bytes::Bytes;
use quorate_node::watching::{EventId, GroupEvent, RecentEvents};
use quorate_replica::ports::{Event, EventStream};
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
const EVENTS_KEPT: usize = 1024;
/// A buffering watcher is woken after at most this many events, well before the channel overflows.
const GATHERED_MAX: usize = EVENTS_KEPT / 4;
/// How long recent events are kept after the last watcher has left, in case it reconnects.
const ABSENCE_MAX: Duration = Duration::from_secs(60);

/// The estimated CPU time to deliver one event to one watcher, on threads that all tenants share.
pub(crate) const EVENT_DELIVERY: Duration = Duration::from_micros(4);

/// Signals that the newest retained event has changed, and closes when watches must end.
pub(crate) type StreamChanges = watch::Receiver<Option<Cursor>>;

/// The event channel of a group. It exists only while the group is watched, and briefly afterwards, because
/// it allocates its full capacity and most groups have no watchers.
#[derive(Default)]
pub(crate) struct Events {
    watched: Mutex<Option<Watched>>,
    /// Wakes the watchers of retained events, which read the replica's state instead of a copy. Locked after
    /// `channel`.
    stream: Mutex<Option<watch::Sender<Option<Cursor>>>>,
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

struct Watched {
    channel: broadcast::Sender<WatchItem>,
    /// Wakes the buffering watchers after every `BUFFERED_EVENTS_MAX` events.
    many: Arc<Notify>,
    /// The number of events since `flush` was last notified.
    gathered: usize,
    recent: RecentEvents,
    /// When a publish first found no watcher left.
    left: Option<Instant>,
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
    many: Arc<Notify>,
    pause: Duration,
}

impl EventReceiver {
    /// Wraps a channel's receiver. `flush` ends the buffering delay early, before the channel overflows.
    #[must_use]
    pub fn new(events: broadcast::Receiver<WatchItem>, many: Arc<Notify>) -> Self {
        Self { events, many, pause: Duration::ZERO }
    }

    /// Buffers events for up to `delay` whenever the receiver has caught up. Events that arrive during the
    /// delay do not wake the task.
    #[must_use]
    pub fn gathering(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }

    /// Waits for the next event. Cancellation safe, like [`broadcast::Receiver::recv`].
    ///
    /// # Errors
    /// If events were lost, or the channel is closed.
    pub async fn recv(&mut self) -> Result<WatchItem, RecvError> {
        if !self.pause.is_zero() {
            // Register before checking the channel, so that no notification is missed.
            let many = self.many.notified();
            if self.events.is_empty() {
                let _ = timeout(self.pause, many).await;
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

impl Watched {
    fn new() -> Self {
        Self {
            channel: broadcast::Sender::new(EVENTS_KEPT),
            many: Arc::default(),
            gathered: 0,
            recent: RecentEvents::default(),
            left: None,
        }
    }

    fn subscribe(&mut self) -> EventReceiver {
        self.left = None;
        EventReceiver::new(self.channel.subscribe(), self.many.clone())
    }

    /// Broadcasts an item, and returns the number of watchers.
    fn send(&mut self, item: WatchItem) -> usize {
        let watchers = self.channel.send(item).unwrap_or_default();
        self.gathered += 1;
        if self.gathered >= GATHERED_MAX {
            self.gathered = 0;
            self.many.notify_waiters();
        }
        watchers
    }
}

impl Events {
    fn watched(&self) -> MutexGuard<'_, Option<Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stream(&self) -> MutexGuard<'_, Option<watch::Sender<Option<Cursor>>>> {
        self.stream.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes to changes of the retained events. Returns `None` while replication has stalled.
    pub(crate) fn stream_changes(&self) -> Option<StreamChanges> {
        let _watched = self.watched();
        // The initial value matches no state, so the first recorded state counts as a change.
        let new = || watch::Sender::new(Some(Cursor::default()));
        (!self.is_stalled.load(Ordering::Relaxed)).then(|| self.stream().get_or_insert_with(new).subscribe())
    }

    /// Wakes the watchers of retained events if `stream`, which they can already read, has grown or ended.
    pub(crate) fn note_stream(&self, stream: Option<&EventStream>) {
        let mut changes = self.stream();
        changes.take_if(|changes| changes.is_closed());
        if let Some(changes) = &*changes {
            let newest = stream.map(EventStream::newest);
            changes.send_if_modified(|known| std::mem::replace(known, newest) != newest);
        }
    }

    /// Whether the group currently has a watcher.
    #[cfg(test)]
    pub(crate) fn are_watched(&self) -> bool {
        self.watched().as_ref().is_some_and(|watched| watched.channel.receiver_count() > 0)
            || self.stream().as_ref().is_some_and(|changes| !changes.is_closed())
    }

    /// Runs `subscribe` on the channel, unless replication has stalled.
    fn open<T>(&self, subscribe: impl FnOnce(&mut Watched) -> T) -> Option<T> {
        let mut watched = self.watched();
        (!self.is_stalled.load(Ordering::Relaxed))
            .then(|| subscribe(watched.get_or_insert_with(Watched::new)))
    }

    /// Subscribes to all future events. Returns `None` while replication has stalled.
    pub(crate) fn subscribe(&self) -> Option<EventReceiver> {
        self.open(Watched::subscribe)
    }

    /// Subscribes to all events after `last`. Returns `None` while replication has stalled.
    pub(crate) fn since(
        &self,
        last: EventId,
        is_wanted: impl Fn(&GroupEvent) -> bool,
    ) -> Option<EventsSince> {
        self.open(|watched| EventsSince {
            recent: watched.recent.after(last, is_wanted),
            next: watched.subscribe(),
        })
    }

    /// Ends all watches, because the replica has stopped.
    pub(crate) fn end(&self) {
        *self.stream() = None;
        *self.watched() = None;
    }

    /// Whether replication to this replica has stalled.
    pub(crate) fn is_stalled(&self) -> bool {
        let _watched = self.watched();
        self.is_stalled.load(Ordering::Relaxed)
    }

    /// Ends all watches and refuses new ones while replication has stalled, so that clients move to another node.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        let mut watched = self.watched();
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
        watched.take_if(|_| is_stalled);
        self.stream().take_if(|_| is_stalled);
    }

    /// Reports a gap to the current watchers, and to those that resume from before it.
    pub(crate) fn skip(&self) {
        if let Some(watched) = &mut *self.watched() {
            watched.recent.clear();
            watched.send(WatchItem::Gap);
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
        let mut watched = self.watched();
        let Some(here) = watched.as_mut().filter(|_| !events.is_empty()) else { return 0 };
        let events = GroupEvent::of_command(position, key, events);
        here.recent.push(&events);
        let deliveries = events.into_iter().map(|event| here.send(WatchItem::Event(event))).sum();
        if deliveries > 0 {
            here.left = None;
            return deliveries;
        }
        // The last watcher has left, but may reconnect within `ABSENCE_MAX`.
        let now = now();
        if now.saturating_duration_since(*here.left.get_or_insert(now)) >= ABSENCE_MAX {
            *watched = None;
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::pin::pin;

    fn at(index: u64) -> Position {
        Position { index, ..Position::default() }
    }

    fn one(topic: &str) -> [Event; 1] {
        [Event { topic: topic.into(), payload: Bytes::new() }]
    }

    fn item(index: u64, topic: &str) -> WatchItem {
        WatchItem::Event(GroupEvent::of_command(at(index), None, &one(topic)).remove(0))
    }

    #[test]
    fn the_channel_is_there_while_somebody_watches_and_a_little_longer() {
        let events = Events::default();
        events.publish(at(1), None, &one("unseen"));
        assert!(events.watched().is_none());
        let (mut first, mut other) =
            (events.subscribe().expect("not stalled"), events.subscribe().expect("not stalled"));
        events.publish(at(2), None, &one("seen"));
        for watcher in [&mut first, &mut other] {
            assert_eq!(watcher.try_recv().expect("an event"), item(2, "seen"));
        }
        drop((first, other));
        let left = Instant::now();
        events.publish_at(|| left, at(3), None, &one("late"));
        assert!(events.watched().is_some());
        events.publish_at(|| left + ABSENCE_MAX, at(4), None, &one("later"));
        assert!(events.watched().is_none());
    }

    #[tokio::test]
    async fn who_lets_events_gather_is_woken_for_many_or_after_the_pause() {
        let events = Events::default();
        let mut watcher = events.subscribe().expect("not stalled").gathering(Duration::from_secs(3_600));
        events.publish(at(1), None, &one("there already"));
        assert_eq!(watcher.recv().await.expect("an event"), item(1, "there already"));
        let mut next = pin!(watcher.recv());
        assert!(poll!(&mut next).is_pending());
        events.publish(at(2), None, &one("one"));
        assert!(poll!(&mut next).is_pending(), "the event is buffered");
        (3..=GATHERED_MAX as u64).for_each(|index| _ = events.publish(at(index), None, &one("many")));
        assert_eq!(next.await.expect("no event is lost"), item(2, "one"));

        let mut watcher = events.subscribe().expect("not stalled").gathering(Duration::from_millis(1));
        let mut next = pin!(watcher.recv());
        assert!(poll!(&mut next).is_pending());
        events.publish(at(1_000), None, &one("alone"));
        assert_eq!(next.await.expect("an event"), item(1_000, "alone"));
    }

    #[test]
    fn who_comes_back_and_goes_again_is_waited_for_anew() {
        let events = Events::default();
        drop(events.subscribe().expect("not stalled"));
        let left = Instant::now();
        events.publish_at(|| left, at(1), None, &one("late"));
        drop(events.since(EventId::default(), |_| true));
        events.publish_at(|| left + ABSENCE_MAX, at(2), None, &one("late"));
        assert!(events.watched().is_some());
        drop(events.subscribe().expect("not stalled"));
        events.publish_at(|| left + 2 * ABSENCE_MAX, at(3), None, &one("late"));
        assert!(events.watched().is_some());
    }

    #[test]
    fn a_gap_is_reported_to_current_and_to_resuming_watchers() {
        let events = Events::default();
        let mut watcher = events.subscribe().expect("not stalled");
        let missed = || events.since(EventId::next(None, at(1)), |_| true).expect("not stalled").recent;
        events.publish(at(1), None, &one("before"));
        assert_eq!(missed(), Some(Vec::new()));
        events.skip();
        events.publish(at(9), None, &one("after"));
        let items: Vec<_> = std::iter::from_fn(|| watcher.try_recv().ok()).collect();
        assert_eq!(items, [item(1, "before"), WatchItem::Gap, item(9, "after")]);
        assert_eq!(missed(), None);
    }
}
