//! The events of one group, for those who watch it on this node.

use crate::view::GroupEvent;
use quorate_types::Position;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::{
    sync::{
        Notify,
        broadcast::{
            self,
            error::{RecvError, TryRecvError},
        },
    },
    time::timeout,
};

/// Events a slow watcher may lag behind before it loses the oldest.
const EVENTS_KEPT: usize = 1024;
/// Whoever lets events gather is woken at the latest for so many: far from where the oldest are lost.
const GATHERED_MAX: usize = EVENTS_KEPT / 4;
/// The last events that are kept for watchers who come back, and their bytes.
const RECENT_MAX: usize = 256;
const RECENT_BYTES_MAX: usize = 1024 * 1024;
/// How long events are kept for a watcher who has gone.
const ABSENCE_MAX: Duration = Duration::from_secs(60);

/// A channel that is only there while somebody watches, and a little longer: it takes memory for all the
/// events that it may keep, and most groups are watched by nobody.
#[derive(Default)]
pub(crate) struct Events {
    watched: Mutex<Option<Watched>>,
}

struct Watched {
    channel: broadcast::Sender<GroupEvent>,
    /// Wakes those who let events gather, for every so many.
    many: Arc<Notify>,
    /// How many came since it last did.
    gathered: usize,
    recent: VecDeque<GroupEvent>,
    recent_bytes: usize,
    /// When it was first seen that the last watcher has gone.
    left: Option<Instant>,
}

/// The events behind one that a watcher has seen.
#[derive(Debug)]
pub struct EventsSince {
    /// Those that came from the position of that one on, it among them; none if some that came are not there
    /// any more.
    pub recent: Option<Vec<GroupEvent>>,
    /// All others.
    pub next: EventReceiver,
}

/// The events of a group from some time on, for one who watches it.
#[derive(Debug)]
pub struct EventReceiver {
    events: broadcast::Receiver<GroupEvent>,
    many: Arc<Notify>,
    pause: Duration,
}

impl EventReceiver {
    /// Receives the events of a channel. `many` wakes whoever lets them gather, before some are lost.
    #[must_use]
    pub fn new(events: broadcast::Receiver<GroupEvent>, many: Arc<Notify>) -> Self {
        Self { events, many, pause: Duration::ZERO }
    }

    /// Has events gather for so long once all that there were have been taken: what comes meanwhile wakes nobody.
    #[must_use]
    pub fn gathering(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }

    /// Waits for the next event. As [`broadcast::Receiver::recv`] it loses none when it is given up.
    ///
    /// # Errors
    /// If some were lost, or nothing more comes.
    pub async fn recv(&mut self) -> Result<GroupEvent, RecvError> {
        if !self.pause.is_zero() {
            // Before it is looked what there is: it counts all that come from here on.
            let many = self.many.notified();
            if self.events.is_empty() {
                let _ = timeout(self.pause, many).await;
            }
        }
        self.events.recv().await
    }

    /// The next event, if it is there.
    ///
    /// # Errors
    /// If it is not, or some were lost, or nothing more comes.
    pub fn try_recv(&mut self) -> Result<GroupEvent, TryRecvError> {
        self.events.try_recv()
    }
}

fn size(event: &GroupEvent) -> usize {
    event.topic.len() + event.payload.len()
}

impl Watched {
    fn new() -> Self {
        Self {
            channel: broadcast::Sender::new(EVENTS_KEPT),
            many: Arc::default(),
            gathered: 0,
            recent: VecDeque::new(),
            recent_bytes: 0,
            left: None,
        }
    }

    fn subscribe(&mut self) -> EventReceiver {
        self.left = None;
        EventReceiver::new(self.channel.subscribe(), self.many.clone())
    }

    /// Gives an event to those who watch, and tells how many they are.
    fn send(&mut self, event: GroupEvent) -> usize {
        let watchers = self.channel.send(event).unwrap_or_default();
        self.gathered += 1;
        if self.gathered >= GATHERED_MAX {
            self.gathered = 0;
            self.many.notify_waiters();
        }
        watchers
    }

    fn keep(&mut self, event: GroupEvent) {
        self.recent_bytes += size(&event);
        self.recent.push_back(event);
        while self.recent.len() > RECENT_MAX || self.recent_bytes > RECENT_BYTES_MAX {
            let Some(oldest) = self.recent.pop_front() else { break };
            self.recent_bytes -= size(&oldest);
        }
    }
}

impl Events {
    fn watched(&self) -> MutexGuard<'_, Option<Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether anybody watches them now.
    pub(crate) fn are_watched(&self) -> bool {
        self.watched().as_ref().is_some_and(|watched| watched.channel.receiver_count() > 0)
    }

    /// All events from now on.
    pub(crate) fn subscribe(&self) -> EventReceiver {
        self.watched().get_or_insert_with(Watched::new).subscribe()
    }

    /// All events behind one that was emitted there.
    pub(crate) fn since(&self, seen: Position) -> EventsSince {
        let mut watched = self.watched();
        let watched = watched.get_or_insert_with(Watched::new);
        let is_there = watched.recent.iter().any(|event| is_at(event, seen));
        let behind = watched.recent.iter().skip_while(|event| !is_at(event, seen));
        let recent = is_there.then(|| behind.cloned().collect());
        EventsSince { recent, next: watched.subscribe() }
    }

    /// Tells those who watch that nothing more comes: the replica does not go on.
    pub(crate) fn end(&self) {
        *self.watched() = None;
    }

    /// Gives an event to those who watch, and tells how many they are. It is not made for nobody.
    pub(crate) fn publish(&self, event: impl FnOnce() -> GroupEvent) -> usize {
        self.publish_at(Instant::now, event)
    }

    fn publish_at(&self, now: impl FnOnce() -> Instant, event: impl FnOnce() -> GroupEvent) -> usize {
        let mut watched = self.watched();
        let Some(here) = &mut *watched else { return 0 };
        let event = event();
        here.keep(event.clone());
        let watchers = here.send(event);
        if watchers > 0 {
            here.left = None;
            return watchers;
        }
        // The last of them has gone, and may come back.
        let now = now();
        if now.saturating_duration_since(*here.left.get_or_insert(now)) >= ABSENCE_MAX {
            *watched = None;
        }
        0
    }
}

/// Watchers know the place of an event, not its time.
fn is_at(event: &GroupEvent, seen: Position) -> bool {
    (event.position.index, event.position.ordinal) == (seen.index, seen.ordinal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use futures::poll;
    use std::pin::pin;

    fn event(index: u64, topic: &str) -> GroupEvent {
        let position = Position { index, ..Position::default() };
        GroupEvent { position, topic: topic.to_owned(), payload: Bytes::new() }
    }

    #[test]
    fn the_channel_is_there_while_somebody_watches_and_a_little_longer() {
        let events = Events::default();
        events.publish(|| event(1, "unseen"));
        assert!(events.watched().is_none());
        let (mut one, mut other) = (events.subscribe(), events.subscribe());
        events.publish(|| event(2, "seen"));
        for watcher in [&mut one, &mut other] {
            assert_eq!(watcher.try_recv().expect("an event").topic, "seen");
        }
        drop((one, other));
        let left = Instant::now();
        events.publish_at(|| left, || event(3, "late"));
        assert!(events.watched().is_some());
        events.publish_at(|| left + ABSENCE_MAX, || event(4, "later"));
        assert!(events.watched().is_none());
    }

    #[tokio::test]
    async fn who_lets_events_gather_is_woken_for_many_or_after_the_pause() {
        let events = Events::default();
        let mut watcher = events.subscribe().gathering(Duration::from_secs(3_600));
        events.publish(|| event(1, "there already"));
        assert_eq!(watcher.recv().await.expect("an event").position.index, 1);
        let mut next = pin!(watcher.recv());
        assert!(poll!(&mut next).is_pending());
        events.publish(|| event(2, "one"));
        assert!(poll!(&mut next).is_pending(), "it gathers");
        (3..=GATHERED_MAX as u64).for_each(|index| _ = events.publish(|| event(index, "many")));
        assert_eq!(next.await.expect("none is lost").position.index, 2);

        let mut watcher = events.subscribe().gathering(Duration::from_millis(1));
        let mut next = pin!(watcher.recv());
        assert!(poll!(&mut next).is_pending());
        events.publish(|| event(1_000, "alone"));
        assert_eq!(next.await.expect("an event").position.index, 1_000);
    }

    #[test]
    fn who_comes_back_and_goes_again_is_waited_for_anew() {
        let events = Events::default();
        drop(events.subscribe());
        let left = Instant::now();
        events.publish_at(|| left, || event(1, "late"));
        drop(events.since(Position { index: 1, ..Position::default() }));
        events.publish_at(|| left + ABSENCE_MAX, || event(2, "late"));
        assert!(events.watched().is_some());
        drop(events.subscribe());
        events.publish_at(|| left + 2 * ABSENCE_MAX, || event(3, "late"));
        assert!(events.watched().is_some());
    }

    #[test]
    fn who_comes_back_gets_what_came_meanwhile_or_is_told_that_something_is_missing() {
        let events = Events::default();
        drop(events.subscribe());
        (1..=3).for_each(|index| _ = events.publish(|| event(index, "meanwhile")));
        let place = |index| Position { index, ..Position::default() };
        let since = events.since(place(2));
        let indexes =
            since.recent.expect("all are there").iter().map(|event| event.position.index).collect::<Vec<_>>();
        assert_eq!(indexes, [2, 3]);
        assert!(events.since(place(7)).recent.is_none(), "it was never here");
        (4..=3 + RECENT_MAX as u64).for_each(|index| _ = events.publish(|| event(index, "many")));
        assert!(events.since(place(3)).recent.is_none(), "it is gone");
        assert!(events.since(place(4)).recent.is_some());
    }
}
