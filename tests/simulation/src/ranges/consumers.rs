//! Creates, follows and deletes consumers of the sharded group, while its ranges split and merge.

use super::{
    KEYS,
    calls::{CallOrigin, Payload, Reply},
    key,
    model::Model,
    watcher::Watcher,
};
use crate::{
    checks::{Invariant, parse_number},
    cluster::Simulation,
};
use quorate_catalog::ShardedGroup;
use quorate_node::watching::{
    ConsumerVisits, RangeSet, ShardedCursor, WatchMessage, WatchStart, awaits_first_slice, is_acknowledged,
};
use quorate_replica::{
    Command, ConsumerChange, ConsumerCommand,
    ports::{AppliedPoint, Outcome},
};
use quorate_types::{ConsumerName, GroupId};
use std::collections::BTreeMap;

/// The shares of ticks at which an idle consumer acknowledges its events, and loses its own state.
const ACKNOWLEDGEMENTS_PER_MILLE: u64 = 50;
const RESTARTS_PER_MILLE: u64 = 15;

pub(super) struct Consumer {
    name: ConsumerName,
    /// Whether it is deleted whenever a split begins.
    is_temporary: bool,
    /// Whether it exists once `visits` has ended.
    exists: bool,
    visits: Option<ConsumerVisits>,
    /// The changes that ranges have yet to confirm, last first.
    changes: Vec<(GroupId, ConsumerChange)>,
    attempt: Attempt,
    watcher: Option<Watcher>,
    /// The cursor of the last event, until it is acknowledged.
    cursor: Option<String>,
    keys: BTreeMap<String, KeyProgress>,
}

/// The state of the last of a consumer's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    Due,
    InFlight,
    Applied,
}

/// Counts of one key.
#[derive(Debug)]
struct KeyProgress {
    /// The ranges create a consumer at different times, so only later events are guaranteed.
    at_creation: i64,
    acknowledged: i64,
    received: i64,
}

impl Consumer {
    pub(super) fn pair() -> [Self; 2] {
        [("lasting", false), ("temporary", true)].map(|(name, is_temporary)| Self {
            name: name.parse().expect("a name"),
            is_temporary,
            exists: false,
            visits: None,
            changes: Vec::new(),
            attempt: Attempt::Due,
            watcher: None,
            cursor: None,
            keys: BTreeMap::new(),
        })
    }

    fn begin_change(&mut self, exists: bool) {
        let change =
            if exists { ConsumerChange::Create { from_oldest: false } } else { ConsumerChange::Delete };
        (self.exists, self.visits) = (exists, Some(ConsumerVisits::new(change)));
        self.changes.clear();
        self.keys.clear();
        self.attempt = Attempt::Due;
        self.restart();
    }

    fn restart(&mut self) {
        (self.watcher, self.cursor) = (None, None);
        self.keys.values_mut().for_each(|key| key.received = key.acknowledged);
    }

    fn is_in(&self, point: &AppliedPoint) -> bool {
        point.tables.events.as_ref().is_some_and(|stream| stream.consumer(&self.name).is_some())
    }

    pub(super) fn handle_reply(&mut self, reply: &Reply) {
        self.attempt = if matches!(reply, Reply::Outcome(Outcome::Retention(_))) {
            Attempt::Applied
        } else {
            Attempt::Due
        };
    }

    /// Describes an unconfirmed change, or a key whose last event is not acknowledged.
    pub(super) fn describe_lag(&self, model: &Model) -> Option<String> {
        let key = self.keys.iter().find(|(key, progress)| model.count(key) > Some(progress.acknowledged));
        (key.is_some() || !self.changes.is_empty())
            .then(|| format!("consumer {} waits for {key:?} and {:?}", self.name, self.changes))
    }
}

impl Simulation {
    pub(super) fn run_consumers(&mut self, sharded: &ShardedGroup) {
        let set = RangeSet::from(sharded);
        for index in 0..self.ranges.consumers.len() {
            let consumer = &mut self.ranges.consumers[index];
            if consumer.attempt == Attempt::InFlight {
                continue;
            }
            if self.coverage.majorities_lost > 0 {
                // A recovery may lose events and changes, so the operator gives up on the consumers.
                let mut points = sharded.groups().filter_map(|range| self.ranges.model.point(range));
                if consumer.exists || (consumer.visits.is_none() && points.any(|point| consumer.is_in(point)))
                {
                    consumer.begin_change(false);
                }
            } else if consumer.visits.is_none() {
                self.check_consumer_ranges(index, sharded);
                self.consume(index, &set);
                self.run_consumer_action(index, sharded, &set);
            }
            self.advance_consumer_change(index, sharded, &set);
        }
    }

    fn check_consumer_ranges(&mut self, index: usize, sharded: &ShardedGroup) {
        let consumer = &self.ranges.consumers[index];
        for range in sharded.groups() {
            let Some(point) = self.ranges.model.point(range) else { continue };
            let has_keys = point.range.as_ref().is_none_or(|state| !state.bounds.is_empty());
            if consumer.is_in(point) != consumer.exists && (has_keys || !consumer.exists) {
                let verb = if consumer.exists { "lacks the" } else { "has the deleted" };
                self.checks.violate(
                    Invariant::ConsumersComplete,
                    format!("range {range} {verb} consumer {}", consumer.name),
                );
            }
        }
    }

    fn consume(&mut self, index: usize, set: &RangeSet) -> Option<()> {
        let consumer = self.ranges.consumers.get_mut(index).filter(|consumer| consumer.exists)?;
        if consumer.watcher.is_none() && consumer.changes.is_empty() {
            consumer.restart();
            self.coverage.consumers_resumed +=
                u64::from(consumer.keys.values().any(|key| key.acknowledged > key.at_creation));
            consumer.watcher = Watcher::open(WatchStart::Consumer(consumer.name.clone()), set);
        }
        let mut watcher = consumer.watcher.take()?;
        let messages = self.read_feeds(&mut watcher, set)?;
        let consumer = &mut self.ranges.consumers[index];
        consumer.watcher = Some(watcher);
        for message in messages {
            let WatchMessage::Event { event, cursor, .. } = message else { continue };
            self.coverage.events_consumed += 1;
            consumer.cursor = Some(cursor);
            let (key, count) = (event.topic, parse_number(&event.payload).expect("a count"));
            let progress = consumer.keys.get_mut(&key).expect("a key of the scenario");
            if count == progress.received + 1 {
                progress.received = count;
            } else if count > progress.at_creation {
                let description =
                    format!("consumer {} sees {key} at {count} after {progress:?}", consumer.name);
                self.checks.violate(Invariant::ConsumersResume, description);
            }
        }
        Some(())
    }

    fn run_consumer_action(&mut self, index: usize, sharded: &ShardedGroup, set: &RangeSet) {
        let (consumer, random) = (&mut self.ranges.consumers[index], &mut self.ranges.random);
        if !consumer.changes.is_empty() {
            return;
        }
        let is_splitting = sharded.owners().count() > sharded.ranges.len();
        if !self.is_healing && (!consumer.exists || (consumer.is_temporary && is_splitting)) {
            consumer.begin_change(!consumer.exists);
        } else if !self.is_healing && random.chance(RESTARTS_PER_MILLE) {
            consumer.restart();
        } else if let Some(text) = consumer.cursor.take_if(|_| random.chance(ACKNOWLEDGEMENTS_PER_MILLE)) {
            let cursor: ShardedCursor = text.parse().expect("the watch returned this cursor");
            consumer.changes = cursor.acknowledgements(set).expect("the cursor is from this group");
            consumer.keys.values_mut().for_each(|key| key.acknowledged = key.received);
        }
    }

    /// Submits the next change that a range needs, or ends the visits.
    fn advance_consumer_change(&mut self, index: usize, sharded: &ShardedGroup, set: &RangeSet) {
        let (consumer, model) = (&mut self.ranges.consumers[index], &self.ranges.model);
        while let Some(&(range, change)) = consumer.changes.last() {
            if set.ranges.contains(&range) {
                let Some(point) = model.point(range) else { return };
                let command = ConsumerCommand { name: consumer.name.clone(), change };
                if consumer.attempt == Attempt::Due && !is_acknowledged(point, &command) {
                    consumer.attempt = Attempt::InFlight;
                    let payload = Payload::Command(Command::Consumer(command));
                    return self.start_range_call(
                        CallOrigin::Consumer(index),
                        self.leader_of(range),
                        range,
                        payload,
                    );
                }
                if awaits_first_slice(point, change) {
                    self.coverage.consumer_deletions_delayed += 1;
                    return;
                }
            }
            consumer.changes.pop();
            consumer.attempt = Attempt::Due;
        }
        let Some(visits) = &mut consumer.visits else { return };
        consumer.changes = visits.next_changes(set);
        consumer.changes.sort_by_cached_key(|_| self.ranges.random.next());
        if consumer.changes.is_empty() {
            consumer.visits = None;
            self.coverage.consumer_changes_resharding += u64::from(!sharded.reshardings.is_empty());
            for key in (0..KEYS).map(key).filter(|_| consumer.exists) {
                let count = model.count(&key).unwrap_or(0);
                consumer
                    .keys
                    .insert(key, KeyProgress { at_creation: count, acknowledged: count, received: count });
            }
        }
    }
}
