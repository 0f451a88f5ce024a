//! Models the sharded group as one unsharded state. The model follows the entries of all ranges in the order
//! in which they are first applied.

use super::{KEYS, key, live::attributed};
use crate::{
    Coverage,
    checks::{Invariant, parse_number},
};
use bytes::Bytes;
use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_node::applying::AppliedEntry;
use quorate_replica::{
    EntryBody,
    ports::{AppliedPoint, Event},
};
use quorate_types::{Bounds, GroupId, RangeState};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

type CheckResult = Result<(), (Invariant, String)>;

#[derive(Debug, Default)]
struct Counter {
    count: i64,
    /// The highest count that a client has received.
    max_seen: i64,
    /// The range and the log time of the last increment.
    last_increment: Option<(GroupId, u64)>,
    deadline_ms: Option<u64>,
    /// The ranges that have ever owned the key.
    owners: BTreeSet<GroupId>,
    /// Whether an owner has lost committed entries, which exempts the key from checks.
    is_exempt: bool,
}

struct RangeRecord {
    point: AppliedPoint,
    /// The index at which the bounds last changed.
    bounds_changed_at: u64,
    /// The latest epoch that a recovery of the range has ended.
    ended_epoch: Option<u64>,
    /// Whether the range has had no sessions at some point since it last owned a key.
    is_drained: bool,
}

impl RangeRecord {
    /// Whether a recovery has begun whose configuration is not applied yet.
    fn is_recovering(&self) -> bool {
        self.ended_epoch >= Some(self.point.configuration.epoch)
    }

    /// Returns the range's state. A group that is not sharded yet owns all keys.
    fn state(&self) -> Arc<RangeState> {
        self.point.range.clone().unwrap_or_default()
    }

    fn served_bounds(&self) -> Bounds {
        if self.is_recovering() || self.point.is_fenced() {
            Bounds::empty()
        } else {
            self.state().bounds.clone()
        }
    }
}

#[derive(Default)]
pub(super) struct Model {
    counters: BTreeMap<String, Counter>,
    /// The count that each command produced.
    applied: BTreeMap<Bytes, i64>,
    ranges: BTreeMap<GroupId, RangeRecord>,
}

impl Model {
    /// Returns a range's latest applied point, or `None` if the range is unknown or recovering.
    pub(super) fn point(&self, range: GroupId) -> Option<&AppliedPoint> {
        self.ranges.get(&range).filter(|record| !record.is_recovering()).map(|record| &record.point)
    }

    pub(super) fn bounds_changed_at(&self, range: GroupId) -> Option<u64> {
        self.ranges.get(&range).map(|record| record.bounds_changed_at)
    }

    /// Returns the key's count, or `None` if the key is unknown or a recovery may have lost its increments.
    pub(super) fn count(&self, key: &str) -> Option<i64> {
        self.counters.get(key).filter(|counter| !counter.is_exempt).map(|counter| counter.count)
    }

    pub(super) fn max_seen(&self, key: &str) -> i64 {
        self.counters.get(key).map_or(0, |counter| counter.max_seen)
    }

    pub(super) fn has_applied(&self, command: &[u8]) -> bool {
        self.applied.contains_key(command)
    }

    /// Records a client's reply, and returns whether it is linearizable. The counts order a key's history, so
    /// no search is needed.
    pub(super) fn check_reply(
        &mut self,
        key: &str,
        command: Option<&[u8]>,
        min_count: i64,
        count: i64,
    ) -> bool {
        let counter = self.counters.entry(key.to_owned()).or_default();
        counter.max_seen = counter.max_seen.max(count);
        let is_own = command.is_none_or(|command| self.applied.get(command) == Some(&count));
        counter.is_exempt || (is_own && (min_count..=counter.count).contains(&count))
    }

    pub(super) fn record_recovery(&mut self, range: GroupId, old_epoch: u64, has_lost_entries: bool) {
        self.ranges.entry(range).and_modify(|record| record.ended_epoch = Some(old_epoch));
        for counter in self.counters.values_mut() {
            counter.is_exempt |= has_lost_entries && counter.owners.contains(&range);
        }
    }

    pub(super) fn follow_catalog(&mut self, catalog: &CatalogState, coverage: &mut Coverage) -> CheckResult {
        for (range, record) in self.ranges.extract_if(.., |range, _| catalog.was_deleted(*range)) {
            coverage.ranges_deleted += 1;
            if !record.is_drained && !record.is_recovering() && !record.point.is_fenced() {
                return Err((
                    Invariant::ExactlyOnce,
                    format!("range {range} is deleted with keys or sessions"),
                ));
            }
        }
        self.check_owners()
    }

    pub(super) fn apply(
        &mut self,
        catalog: &CatalogState,
        range: GroupId,
        applied: &AppliedEntry,
        point: &AppliedPoint,
        coverage: &mut Coverage,
    ) -> CheckResult {
        if catalog.was_deleted(range) {
            return Ok(());
        }
        self.advance(catalog, range, point, coverage)?;
        let commands =
            if let EntryBody::Commands { commands, .. } = &applied.entry.body { &commands[..] } else { &[] };
        for (index, call) in applied.result.commands.iter().enumerate() {
            let command =
                commands.get(index).and_then(|command| Some(attributed(command.bytes()?, command.caller())));
            call.events
                .iter()
                .try_for_each(|event| self.increment(range, point.time_ms, command.as_ref(), event))?;
        }
        if commands.is_empty() { self.check_owners() } else { Ok(()) }
    }

    /// Records the range's new point, and checks that a release belongs to a resharding in flight.
    fn advance(
        &mut self,
        catalog: &CatalogState,
        range: GroupId,
        point: &AppliedPoint,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let new = || RangeRecord {
            point: point.clone(),
            bounds_changed_at: 0,
            ended_epoch: None,
            is_drained: false,
        };
        let record = self.ranges.entry(range).or_insert_with(new);
        let before = record.state();
        record.point = point.clone();
        let after = record.state();
        record.is_drained =
            after.bounds.is_empty() && (record.is_drained || point.tables.sessions.is_empty());
        coverage.slice_parts += u64::from(after.incoming > before.incoming);
        if after.generation == before.generation || record.is_recovering() {
            return Ok(());
        }
        record.bounds_changed_at = point.index;
        coverage.slices_adopted += u64::from(after.last_verdict != before.last_verdict);
        coverage.slices_returned += u64::from(before.outgoing.is_some());
        coverage.ranges_refitted += u64::from(after.epoch > before.epoch);
        let in_flight = catalog.sharded_groups().find_map(|sharded| sharded.resharding_of(range));
        match after.outgoing.as_ref().filter(|slice| slice.index == point.index) {
            Some(slice) if in_flight.is_none_or(|resharding| resharding.number != slice.id.resharding) => {
                Err((Invariant::OneOwner, format!("{slice:?} is released outside its resharding")))
            }
            _ => Ok(()),
        }
    }

    /// Checks an increment made by `command`, or by a deadline if `command` is `None`.
    fn increment(
        &mut self,
        range: GroupId,
        time_ms: u64,
        command: Option<&Bytes>,
        event: &Event,
    ) -> CheckResult {
        let (key, count) = (&*event.topic, parse_number(&event.payload).expect("a count"));
        let counter = self.counters.entry(key.to_owned()).or_default();
        if counter.is_exempt {
            return Ok(());
        }
        let is_early = counter
            .last_increment
            .is_some_and(|(owner, last_ms)| time_ms < last_ms + u64::from(owner != range));
        let is_due = counter.deadline_ms.is_some_and(|deadline_ms| deadline_ms <= time_ms);
        let violated = if command.is_some_and(|command| self.applied.insert(command.clone(), count).is_some())
        {
            Some(Invariant::ExactlyOnce)
        } else if count != counter.count + 1 {
            Some(Invariant::RangesEqualModel)
        } else {
            (is_early || (command.is_none() && !is_due)).then_some(Invariant::KeyTime)
        };
        if let Some(invariant) = violated {
            return Err((
                invariant,
                format!("{command:?} takes {key} to {count} at {time_ms}, from {counter:?}"),
            ));
        }
        (counter.count, counter.last_increment) = (count, Some((range, time_ms)));
        counter.deadline_ms = command.and_then(|command| {
            deadline_delay_ms(command).map(|delay_ms| time_ms + delay_ms).or(counter.deadline_ms)
        });
        Ok(())
    }

    /// Checks that no two ranges overlap, and that every key that has had an owner is in a range or in a
    /// slice.
    fn check_owners(&mut self) -> CheckResult {
        let served_bounds: Vec<_> = self.ranges.values().map(RangeRecord::served_bounds).collect();
        if (0..served_bounds.len())
            .any(|index| served_bounds[..index].iter().any(|other| other.overlaps(&served_bounds[index])))
        {
            return Err((Invariant::OneOwner, format!("ranges overlap:\n{}", self.describe())));
        }
        let Some(partitioning) = self.ranges.values().next().map(|record| record.state().partitioning) else {
            return Ok(());
        };
        for key in (0..KEYS).map(key) {
            let position = partitioning.position(key.as_bytes());
            let holders =
                self.ranges.iter().filter(|(_, record)| record.state().redirect().bounds.contains(&position));
            let holders: Vec<_> = holders.map(|(range, _)| *range).collect();
            let counter = self.counters.entry(key.clone()).or_default();
            if holders.is_empty() && !counter.owners.is_empty() && !counter.is_exempt {
                return Err((
                    Invariant::OneOwner,
                    format!("{key} is in no range and no slice:\n{}", self.describe()),
                ));
            }
            counter.owners.extend(holders);
        }
        Ok(())
    }

    /// Describes a range that differs from the map, or a deadline that has yet to fire.
    pub(super) fn describe_unsettled(&self, sharded: &ShardedGroup) -> Option<String> {
        let served_bounds = |range| self.ranges.get(&range).map(RangeRecord::served_bounds);
        if let Some(entry) =
            sharded.ranges.iter().find(|entry| served_bounds(entry.group).as_ref() != Some(&entry.bounds))
        {
            return Some(format!("the map has {entry:?}:\n{}", self.describe()));
        }
        let (key, counter) =
            self.counters.iter().find(|(_, counter)| counter.deadline_ms.is_some() && !counter.is_exempt)?;
        Some(format!("the deadline of {key} has not fired: {counter:?}"))
    }

    pub(super) fn describe(&self) -> String {
        let line = |(range, record): (_, &RangeRecord)| {
            format!("  range {range} serves {}: {:?}", record.served_bounds(), record.point.range)
        };
        self.ranges.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

/// Returns the delay of the deadline that `command` sets, if any.
fn deadline_delay_ms(command: &[u8]) -> Option<u64> {
    str::from_utf8(command).ok()?.strip_prefix("arm ")?.split(' ').next()?.parse().ok()
}
