//! Models the expected state of one group.
//!
//! Each key has one writer, which retries a command with its idempotency key until it is acknowledged. So the
//! state is known exactly: the value of a key is the number of its acknowledged writes.

use quorate_client::{Event, Position};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::RangeInclusive,
};

/// The number of bookmarks that are kept. They span a few minutes, far less than the retention period.
const BOOKMARKS_MAX: usize = 256;

/// An acknowledged increment of a key.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) idempotency_key: String,
    pub(super) position: Position,
    /// When the writer received the acknowledgment.
    pub(super) acknowledged_ms: u64,
}

/// The events of one watch of the consumer.
#[derive(Debug)]
pub(super) struct Delivery {
    /// The watch's key filter.
    pub(super) key_filter: Option<usize>,
    pub(super) events: Vec<Event>,
    pub(super) is_acknowledged: bool,
}

/// The cursor of a write's event, which a watch without a filter has delivered.
#[derive(Clone, Debug)]
pub(super) struct Bookmark {
    pub(super) cursor: String,
    /// The key of the write.
    key: usize,
    /// For each key, the number of writes whose events precede the cursor. It is exact for `key`.
    next: Vec<RangeInclusive<usize>>,
    is_sharded: bool,
}

impl Bookmark {
    /// Whether the cursor is valid in a fork or a restored group whose keys have these `values`.
    pub(super) fn is_inherited(&self, values: &[usize], is_sharded: bool) -> bool {
        !is_sharded && !self.is_sharded && *self.next[self.key].end() <= values[self.key]
    }

    /// Whether the cursor may be past the writes that gave the keys these `values`.
    pub(super) fn has_reached(&self, values: &[usize]) -> bool {
        self.next.iter().zip(values).all(|(next, value)| next.end() >= value)
    }
}

#[derive(Debug)]
struct Key {
    name: &'static str,
    writes: Vec<Write>,
    /// The number of writes whose events the consumer has acknowledged. A restore leaves only an upper bound.
    consumed: RangeInclusive<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    keys: Vec<Key>,
    /// The acknowledged timers by name, with the key that their event must have, if any, and the ID of that event.
    timers: BTreeMap<String, (Option<&'static str>, Option<String>)>,
    /// The ID of each write's event, by key and number.
    event_ids: BTreeMap<(usize, usize), String>,
    /// The watches' deliveries. They are checked only when no write is in flight, because an event can arrive
    /// before its write's acknowledgment.
    pub(super) deliveries: Vec<Delivery>,
    bookmarks: VecDeque<Bookmark>,
}

impl Model {
    pub(super) fn new(keys: &[&'static str]) -> Self {
        let keys = keys.iter().map(|name| Key { name, writes: Vec::new(), consumed: 0..=0 }).collect();
        Self { keys, ..Self::default() }
    }

    pub(super) fn writes(&self, key: usize) -> &[Write] {
        &self.keys[key].writes
    }

    /// Returns the bookmarks of the checked deliveries, oldest first.
    pub(super) fn bookmarks(&self) -> Vec<Bookmark> {
        self.bookmarks.iter().cloned().collect()
    }

    /// Checks that a write's event is the next one after `bookmark`, and moves the bookmark there.
    pub(super) fn advance(&mut self, group: &str, bookmark: &mut Bookmark, event: &Event) {
        bookmark.key = self.check_write(group, event, &mut bookmark.next);
        bookmark.cursor.clone_from(&event.cursor);
        bookmark.is_sharded = event.range.is_some();
    }

    pub(super) fn add_write(&mut self, key: usize, write: Write) {
        self.keys[key].writes.push(write);
    }

    pub(super) fn add_timer(&mut self, name: String, event_key: Option<&'static str>) {
        self.timers.insert(name, (event_key, None));
    }

    /// The values that a key may have had in a period. A write takes effect between its log time and its
    /// acknowledgment: an archive can cover a time at which an entry had its timestamp, but was not committed.
    pub(super) fn values_in(&self, key: usize, period: &RangeInclusive<u64>) -> RangeInclusive<usize> {
        let writes = self.writes(key);
        // An adoption can move log time slightly ahead of the clock.
        let is_required =
            |write: &&Write| write.acknowledged_ms.max(write.position.time_ms) < *period.start();
        let is_allowed = |write: &&Write| write.position.time_ms <= *period.end();
        writes.iter().take_while(is_required).count()..=writes.iter().take_while(is_allowed).count()
    }

    /// Resets the model to the values of a restored state. That state's timers may fire again, so they are no
    /// longer tracked.
    pub(super) fn rewind(&mut self, values: &[usize], is_sharded: bool) {
        self.bookmarks.retain(|bookmark| bookmark.is_inherited(values, is_sharded));
        for (key, value) in self.keys.iter_mut().zip(values) {
            key.writes.truncate(*value);
            key.consumed = 0..=*key.consumed.end().min(value);
        }
        self.event_ids.retain(|(key, number), _| *number < values[*key]);
        self.timers.clear();
    }

    /// Updates the model for a consumer that starts after the newest event.
    pub(super) fn skip_events(&mut self) {
        for key in &mut self.keys {
            key.consumed = key.writes.len()..=key.writes.len();
        }
    }

    /// Checks that each watch began after the acknowledged events, and continued in order and without a gap.
    /// `timer_of` names the timer of an event, if a timer emitted it.
    pub(super) fn check_deliveries(&mut self, group: &str, timer_of: impl Fn(&Event) -> Option<String>) {
        for Delivery { key_filter, events, is_acknowledged } in std::mem::take(&mut self.deliveries) {
            let next = self.keys.iter().map(|key| key.consumed.clone()).collect();
            let mut bookmark = Bookmark { cursor: String::new(), key: 0, next, is_sharded: false };
            for event in &events {
                let is_selected = |key_filter: usize| {
                    event.key.as_ref().is_none_or(|key| key == self.keys[key_filter].name)
                };
                assert!(
                    key_filter.is_none_or(is_selected),
                    "{group}: the watch of key {key_filter:?} got {event:?}"
                );
                match timer_of(event) {
                    Some(timer) => self.check_timer(group, &timer, event),
                    None => self.advance(group, &mut bookmark, event),
                }
            }
            if is_acknowledged {
                self.keys.iter_mut().zip(&bookmark.next).for_each(|(key, next)| key.consumed = next.clone());
            }
            if key_filter.is_none() && !bookmark.cursor.is_empty() {
                if self.bookmarks.len() == BOOKMARKS_MAX {
                    self.bookmarks.pop_front();
                }
                self.bookmarks.push_back(bookmark);
            }
        }
    }

    fn check_timer(&mut self, group: &str, timer: &str, event: &Event) {
        let Some((key, id)) = self.timers.get_mut(timer) else { return };
        let has_key = |key: &str| event.key.as_ref().is_some_and(|own| own == key);
        assert!(key.is_none_or(has_key), "{group}: expected the key {key:?}: {event:?}");
        assert_eq!(
            *id.get_or_insert_with(|| event.id.clone()),
            event.id,
            "{group}: timer {timer} fired twice"
        );
    }

    /// Returns the key of the write that emitted the event.
    fn check_write(&mut self, group: &str, event: &Event, next: &mut [RangeInclusive<usize>]) -> usize {
        let key = self.keys.iter().position(|key| event.key.as_ref().is_some_and(|own| own == key.name));
        let key = key.unwrap_or_else(|| panic!("{group}: an event has an unknown key: {event:?}"));
        let number = self.writes(key).iter().position(|write| Some(write.position) == event.position);
        let number = number.unwrap_or_else(|| panic!("{group}: no acknowledged write emitted {event:?}"));
        assert!(
            next[key].contains(&number),
            "{group}: expected event {:?}, and got {number}: {event:?}",
            next[key]
        );
        next[key] = number + 1..=number + 1;
        if let Some(first) = self.event_ids.get(&(key, number)) {
            assert_eq!(*first, event.id, "{group}: the ID of an event changed: {event:?}");
        } else {
            assert!(
                self.event_ids.values().all(|id| *id != event.id),
                "{group}: two events have the ID of {event:?}"
            );
            self.event_ids.insert((key, number), event.id.clone());
        }
        key
    }

    /// Returns an error that describes an event that the consumer has yet to receive and acknowledge, if
    /// there is one.
    pub(super) fn check_consumed(&self) -> Result<(), String> {
        if let Some(key) = self.keys.iter().find(|key| *key.consumed.start() < key.writes.len()) {
            return Err(format!(
                "key {:?} has {} writes, and {:?} are consumed",
                key.name,
                key.writes.len(),
                key.consumed
            ));
        }
        let pending = self.timers.iter().find(|(_, (_, id))| id.is_none());
        pending.map_or(Ok(()), |(name, _)| Err(format!("timer {name} has not fired")))
    }
}
