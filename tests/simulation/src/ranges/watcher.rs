//! Watches the sharded group. The watcher runs the server's event merge on feeds that respond in any order,
//! and reconnects by cursor.

use super::{KEYS, key, model::Model};
use crate::{
    checks::{Invariant, parse_number},
    cluster::Simulation,
    disk::StateDatabase,
    node::{EventSource, Node},
};
use quorate_catalog::ShardedGroup;
use quorate_node::watching::{
    FeedPage, Merge, MergeEffect, NextPage, Opening, RangeSet, RetainedReader, Topics, WatchMessage,
    WatchSpec, WatchStart,
};
use quorate_replica::tables::StreamError;
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, mem};

/// The chance that a pending read completes at a tick.
const READS_PER_MILLE: u64 = 400;
/// A third of the feeds stall for this long, so that a key often moves while its old events are unread.
const STALL_SECONDS: u64 = 2;
const RECONNECTS_PER_MILLE: u64 = 10;

pub(super) struct Watcher {
    merge: Merge,
    feeds: BTreeMap<GroupId, RetainedReader>,
    /// The pending work for each range, and for the catalog.
    pending: BTreeMap<GroupId, MergeEffect>,
    cursor: Option<String>,
    /// The last count of each key since the last reported gap.
    counts: BTreeMap<String, i64>,
    /// The counts when the watch was first confirmed. Its feeds open at different times, so only later events
    /// are guaranteed.
    confirmed: Option<BTreeMap<String, i64>>,
}

/// The states from which the feeds read.
struct Sources<'a> {
    model: &'a Model,
    nodes: &'a BTreeMap<NodeId, Node>,
    /// The number of reads that needed the disk.
    disk_reads: u64,
}

impl Sources<'_> {
    /// Returns a range's newest state. Events on disk are read from there, and so only while a replica has that state.
    fn newest(&self, range: GroupId) -> Option<EventSource> {
        let point = self.model.point(range)?;
        if !point.tables.is_on_disk() {
            return Some(EventSource { point: point.clone(), state: StateDatabase::new(None) });
        }
        let mut replicas = self.nodes.values().filter_map(|node| node.running.as_ref()?.replicas.get(&range));
        let current = replicas.find(|local| local.applied().digest == point.digest)?;
        Some(current.event_source().without_cache())
    }
}

fn spec(start: WatchStart) -> WatchSpec {
    WatchSpec { start, topics: Topics::default(), key: None, progress: true, is_strict: true }
}

impl Watcher {
    pub(super) fn open(start: WatchStart, set: &RangeSet) -> Option<Self> {
        let merge = Merge::open(&spec(start), set).ok()?;
        Some(Self {
            merge,
            feeds: BTreeMap::new(),
            pending: BTreeMap::new(),
            cursor: None,
            counts: BTreeMap::new(),
            confirmed: None,
        })
    }

    fn reconnect(self, set: &RangeSet) -> Option<Self> {
        let start = WatchStart::after(self.cursor.as_ref()?).expect("the watch returned this cursor");
        Some(Self {
            cursor: self.cursor,
            counts: self.counts,
            confirmed: self.confirmed,
            ..Self::open(start, set)?
        })
    }

    /// Completes the work that `is_ready` selects, and returns the messages. A refusal is a reported gap.
    fn advance(
        &mut self,
        sources: &mut Sources<'_>,
        set: &RangeSet,
        mut is_ready: impl FnMut(GroupId) -> bool,
    ) -> Result<Vec<WatchMessage>, StreamError> {
        if is_ready(GroupId::CATALOG) {
            self.merge.update_ranges(set, 0)?;
        }
        for (group, effect) in mem::take(&mut self.pending) {
            if !is_ready(group) || !self.complete_effect(sources, set, group, &effect)? {
                self.pending.insert(group, effect);
            }
        }
        let messages = self.merge.messages();
        self.pending.extend(self.merge.effects().into_iter().map(|effect| match effect {
            MergeEffect::Open { range, .. }
            | MergeEffect::Read { range, .. }
            | MergeEffect::Close { range } => (range, effect),
            MergeEffect::ReadCatalog { .. } => (GroupId::CATALOG, effect),
        }));
        Ok(messages)
    }

    /// Completes a range's pending work. Returns `false` if the range cannot respond yet.
    fn complete_effect(
        &mut self,
        sources: &mut Sources<'_>,
        set: &RangeSet,
        range: GroupId,
        effect: &MergeEffect,
    ) -> Result<bool, StreamError> {
        let source = sources.newest(range);
        let (point, messages, round) = match (effect, &source) {
            (MergeEffect::ReadCatalog { round }, _) => {
                self.merge.update_ranges(set, *round)?;
                return Ok(true);
            }
            (MergeEffect::Close { .. }, _) => return Ok(true),
            (_, None) => return Ok(false),
            (MergeEffect::Open { start, .. }, Some(EventSource { point, state })) => {
                let Opening::Retained { reader, first } =
                    spec(start.resolve(point)).open(point, state, true)?
                else {
                    return Ok(false);
                };
                self.feeds.insert(range, reader);
                (point, first, 0)
            }
            (MergeEffect::Read { round, .. }, Some(EventSource { point, state })) => {
                let reader = self.feeds.get_mut(&range).expect("the feed is open");
                sources.disk_reads += u64::from(reader.needs_disk(point));
                let page = reader.read(point, state)?;
                (point, page.messages, if page.next == NextPage::OnChange { *round } else { 0 })
            }
        };
        let generation = point.range.as_ref().map_or(0, |range| range.generation);
        self.merge.push_page(range, FeedPage { messages, generation, round });
        Ok(true)
    }

    /// Describes a key whose last event has not arrived.
    pub(super) fn describe_lag(&self, model: &Model) -> Option<String> {
        let (key, count) = self.counts.iter().find(|(key, count)| model.count(key) > Some(**count))?;
        Some(format!("the watcher has {key} only up to {count}: {:?}", self.merge))
    }
}

impl Simulation {
    /// Lets some of a watch's feeds respond. Returns its messages, or `None` if it has ended.
    pub(super) fn read_feeds(&mut self, watcher: &mut Watcher, set: &RangeSet) -> Option<Vec<WatchMessage>> {
        let (period, ranges) = (self.now.as_secs() / STALL_SECONDS, &mut self.ranges);
        let is_ready =
            |group: GroupId| !(group.0 + period).is_multiple_of(3) && ranges.random.chance(READS_PER_MILLE);
        let mut sources = Sources { model: &ranges.model, nodes: &self.nodes, disk_reads: 0 };
        let messages = watcher.advance(&mut sources, set, is_ready);
        self.coverage.range_disk_reads += sources.disk_reads;
        if let Err(error) = &messages
            && !matches!(error, StreamError::Refused(_))
        {
            self.checks.violate(Invariant::WatchedOnce, format!("a feed cannot be read: {error}"));
        }
        messages.ok()
    }

    pub(super) fn run_range_watcher(&mut self, sharded: &ShardedGroup) {
        let (set, ranges) = (RangeSet::from(sharded), &mut self.ranges);
        let watcher = match ranges.watcher.take() {
            Some(watcher) if ranges.random.chance(RECONNECTS_PER_MILLE) => watcher.reconnect(&set),
            Some(watcher) => Some(watcher),
            None => Watcher::open(WatchStart::Now, &set),
        };
        let Some(mut watcher) = watcher else { return };
        let Some(messages) = self.read_feeds(&mut watcher, &set) else { return };
        let ranges = &mut self.ranges;
        for message in messages {
            match message {
                WatchMessage::Event { event, cursor, .. } => {
                    self.coverage.events_merged += 1;
                    watcher.cursor = Some(cursor);
                    let (key, count) = (event.topic, parse_number(&event.payload).expect("a count"));
                    if watcher.confirmed.as_ref().and_then(|counts| counts.get(&key)) >= Some(&count) {
                        continue;
                    }
                    let previous = watcher.counts.insert(key.clone(), count);
                    if ranges.model.count(&key).is_some()
                        && previous.is_some_and(|previous| previous + 1 != count)
                    {
                        self.checks.violate(
                            Invariant::GapsReported,
                            format!("a watcher of {key} sees {count} after {previous:?}"),
                        );
                    }
                }
                WatchMessage::Started { .. } if watcher.confirmed.is_none() => {
                    let counts = (0..KEYS)
                        .map(key)
                        .filter_map(|key| ranges.model.count(&key).map(|count| (key, count)));
                    watcher.counts = counts.collect();
                    watcher.confirmed = Some(watcher.counts.clone());
                }
                WatchMessage::Missed { .. } => watcher.counts.clear(),
                _ => {}
            }
        }
        ranges.watcher = Some(watcher);
    }
}
