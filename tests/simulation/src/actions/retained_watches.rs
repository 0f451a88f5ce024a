//! Watchers of retained events. They follow a name across replicas, recoveries, restores and re-created groups.

use crate::{
    checks::{Invariant, ModelCursor},
    cluster::Simulation,
    node::{EventSource, LocalReplica},
};
use quorate_node::watching::{
    GroupEvent, NextPage, Opening, RetainedReader, Topics, WatchCursor, WatchMessage, WatchSpec, WatchStart,
};
use quorate_replica::{
    ports::AppliedPoint,
    tables::{EventStream, RetentionRefusal, StreamError},
};
use quorate_types::{ConsumerName, Cursor, GroupId, GroupName, NodeId};
use std::collections::BTreeMap;

/// The share of steps in which a connection breaks.
const BREAKS_PER_MILLE: u64 = 250;
/// The share of connections for which a watcher chooses a new starting point.
const RESTARTS_PER_MILLE: u64 = 200;
/// The share of connections for which a watcher takes another watcher's cursor, such as a cursor from the
/// source of a fork.
const FOREIGN_CURSORS_PER_MILLE: u64 = 150;
/// How far before the newest entry a watch from an index may start.
const INDEXES_BEHIND_MAX: u64 = 8;
/// The share of steps in which the events on disk are not cached.
const UNCACHED_PER_MILLE: u64 = 500;
/// The share of uncached reads during which the replica applies further entries.
const OVERTAKEN_PER_MILLE: u64 = 500;
/// How many entries a replica may apply during a read of its oldest events.
const OVERTAKING_ENTRIES_MAX: usize = 16;
/// The topic of watchers with a filter.
const TOPIC: &str = "orders";

/// The watchers, by the group and the consumer for which they read.
pub(crate) type RetainedWatchers = BTreeMap<(GroupName, ConsumerName), RetainedWatcher>;

#[derive(Debug, Default)]
pub(crate) struct RetainedWatcher {
    /// The last cursor that the watcher received, and the same position in the model.
    position: Option<(Cursor, ModelCursor)>,
    connection: Option<Connection>,
}

#[derive(Debug)]
struct Connection {
    node: NodeId,
    group: GroupId,
    spec: WatchSpec,
    /// The highest index that any replica had applied when the request arrived. It stands in for a linearizable read.
    barrier: u64,
    /// The replica's index at the previous step. A replica that went back was restarted, which ends its watches.
    applied: u64,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Requested,
    Confirming,
    Reading(RetainedReader),
}

impl Simulation {
    /// Advances a watcher by one step, in which it connects, waits or reads a page. Returns its cursor.
    pub(super) fn step_retained_watcher(
        &mut self,
        group: GroupId,
        name: &GroupName,
        consumer: &ConsumerName,
    ) -> Option<Cursor> {
        let key = (name.clone(), consumer.clone());
        let mut watcher = self.retained_watchers.remove(&key).unwrap_or_default();
        let breaks = self.random.retention.chance(BREAKS_PER_MILLE);
        let connection = watcher.connection.take().filter(|connection| connection.group == group && !breaks);
        if let Some(connection) = connection.or_else(|| self.request_watch(group, consumer, &mut watcher)) {
            let node = connection.node;
            if let Err(description) = self.serve_watch(&mut watcher, connection) {
                self.checks
                    .violate(Invariant::WatchedOnce, format!("node {node}, group {group}: {description}"));
            }
        }
        self.retained_watchers.entry(key).or_insert(watcher).position.map(|(cursor, _)| cursor)
    }

    fn request_watch(
        &mut self,
        group: GroupId,
        consumer: &ConsumerName,
        watcher: &mut RetainedWatcher,
    ) -> Option<Connection> {
        let nodes: Vec<NodeId> = self.replica_nodes(group).into_iter().collect();
        let (barrier, random) = (self.checks.applied_up_to(group), &mut self.random.retention);
        if random.chance(FOREIGN_CURSORS_PER_MILLE) {
            let others: Vec<_> = self.retained_watchers.values().filter_map(|other| other.position).collect();
            watcher.position = random.pick(&others);
        }
        let start = match (watcher.position.filter(|_| !random.chance(RESTARTS_PER_MILLE)), random.below(4)) {
            (Some((cursor, _)), _) => WatchStart::After(WatchCursor::Retained(cursor)),
            (None, 0) => WatchStart::Now,
            (None, 1) => WatchStart::Oldest,
            (None, 2) => WatchStart::Consumer(consumer.clone()),
            (None, _) => WatchStart::AfterIndex(barrier.saturating_sub(random.below(INDEXES_BEHIND_MAX))),
        };
        let topics: Topics = random.chance(300).then(|| TOPIC.to_owned()).into_iter().collect();
        let spec = WatchSpec { start, topics, key: None, progress: true, is_strict: true };
        Some(Connection {
            node: random.pick(&nodes)?,
            group,
            spec,
            barrier,
            applied: 0,
            stage: Stage::Requested,
        })
    }

    /// Takes the next step, and returns the connection to the watcher unless it has ended.
    fn serve_watch(
        &mut self,
        watcher: &mut RetainedWatcher,
        mut connection: Connection,
    ) -> Result<(), String> {
        let Connection { node, group, barrier, applied, .. } = connection;
        let source = self.local_replica(node, group).as_deref().map(LocalReplica::event_source);
        let Some(source) =
            source.filter(|source| source.point.index >= applied && !self.is_exempt_from_checks(node, group))
        else {
            return Ok(());
        };
        self.read_removed_events(&connection, &source)?;
        let source = self.vary_source(source, &connection);
        let stays_open = match &mut connection.stage {
            Stage::Confirming if source.point.index < barrier => true,
            Stage::Requested | Stage::Confirming => self.open_watch(watcher, &mut connection, &source)?,
            Stage::Reading(reader) => {
                self.read_page(watcher, group, reader, &connection.spec.topics, &source)?
            }
        };
        watcher.connection = stays_open.then_some(Connection { applied: source.point.index, ..connection });
        Ok(())
    }

    /// Sometimes makes a watcher read events from the disk, and sometimes at an earlier point than the store's, as
    /// when the read runs on another thread.
    fn vary_source(&mut self, mut source: EventSource, connection: &Connection) -> EventSource {
        let random = &mut self.random.disk_tables;
        if !source.point.tables.is_on_disk() || !random.chance(UNCACHED_PER_MILLE) {
            return source;
        }
        if matches!(connection.stage, Stage::Reading(_)) && random.chance(OVERTAKEN_PER_MILLE) {
            let index = random.between(connection.applied, source.point.index);
            if let Some(earlier) = self.checks.point_at(connection.group, index) {
                source.point.clone_from(earlier);
            }
        }
        source.without_cache()
    }

    /// If the store has just removed events from the disk, lets another watcher finish a read of them that began
    /// before. Ordinary watchers are rarely that far behind.
    fn read_removed_events(&mut self, other: &Connection, current: &EventSource) -> Result<(), String> {
        let Connection { node, group, .. } = *other;
        let oldest = |point: &AppliedPoint| point.tables.events.as_ref().map(EventStream::oldest);
        let recent = (1..current.point.index).rev().take(OVERTAKING_ENTRIES_MAX);
        let before_removal = recent
            .map_while(|index| self.checks.point_at(group, index).filter(|point| point.tables.is_on_disk()))
            .find(|point| oldest(point) != oldest(&current.point));
        let Some(point) = before_removal.cloned() else { return Ok(()) };
        let source = EventSource { point, state: current.state.clone() }.without_cache();
        let spec = WatchSpec { start: WatchStart::Oldest, ..other.spec.clone() };
        let mut connection =
            Connection { node, group, spec, barrier: 0, applied: 0, stage: Stage::Confirming };
        let mut watcher = RetainedWatcher::default();
        self.open_watch(&mut watcher, &mut connection, &source)?;
        if let Stage::Reading(reader) = &mut connection.stage {
            self.read_page(&mut watcher, group, reader, &connection.spec.topics, &source)?;
        }
        Ok(())
    }

    /// Compares the start of a watch with the model. Returns whether the connection stays open.
    fn open_watch(
        &mut self,
        watcher: &mut RetainedWatcher,
        connection: &mut Connection,
        EventSource { point, state }: &EventSource,
    ) -> Result<bool, String> {
        let (start, is_current) = (&connection.spec.start, matches!(connection.stage, Stage::Confirming));
        let opened = match connection.spec.open(point, state, is_current) {
            Ok(Opening::Confirm) if is_current => {
                return Err("a current replica does not start the watch".to_owned());
            }
            Ok(Opening::Confirm) => {
                self.coverage.watches_delayed += u64::from(point.index < connection.barrier);
                connection.stage = Stage::Confirming;
                return Ok(true);
            }
            Ok(Opening::Retained { reader, .. }) => Ok(reader),
            Ok(Opening::Live { .. }) => Err(RetentionRefusal::NotRetained),
            Err(StreamError::Refused(refusal)) => Err(refusal),
            Err(error) => return Err(format!("{start:?} cannot be read: {error}")),
        };
        // A lagging replica may serve a position that it has, but its lag justifies no error and no earlier start.
        let may_lag = opened.is_ok() && !matches!(start, WatchStart::Now | WatchStart::Consumer(_));
        let index = if may_lag { point.index } else { point.index.max(connection.barrier) };
        let model_cursor = watcher.position.take().map(|(_, model_cursor)| model_cursor);
        match (opened, self.expected_start(connection.group, index, start, model_cursor)) {
            (Ok(reader), Ok(model_cursor)) => {
                self.coverage.cursors_resumed += u64::from(matches!(start, WatchStart::After(_)));
                watcher.position = Some((reader.cursor(), model_cursor));
                connection.stage = Stage::Reading(reader);
                Ok(true)
            }
            (Err(refusal), Err(expected)) if refusal == expected => {
                self.coverage.events_gone += u64::from(refusal == RetentionRefusal::EventsGone);
                self.coverage.cursors_unknown += u64::from(refusal == RetentionRefusal::CursorUnknown);
                Ok(false)
            }
            (opened, expected) => {
                Err(format!("{start:?} gives {opened:?}, but the model at {index} has {expected:?}"))
            }
        }
    }

    /// Returns where a watch must start in the state at `applied`. `model_cursor` is the watcher's cursor in
    /// the model.
    fn expected_start(
        &self,
        group: GroupId,
        applied: u64,
        start: &WatchStart,
        model_cursor: Option<ModelCursor>,
    ) -> Result<ModelCursor, RetentionRefusal> {
        match (self.checks.stream_at(group, applied), start, model_cursor) {
            (Some(stream), WatchStart::Now, _) => Ok(stream.newest()),
            (Some(stream), WatchStart::Oldest, _) => Ok(stream.oldest()),
            (Some(stream), WatchStart::Consumer(name), _) => stream.consumer(name),
            (Some(stream), WatchStart::AfterIndex(index), _) if *index <= applied => stream.at_index(*index),
            (Some(stream), WatchStart::After(_), Some(model_cursor)) => stream.resume(model_cursor),
            (Some(_), ..) | (None, WatchStart::After(_), _) => Err(RetentionRefusal::CursorUnknown),
            (None, ..) => Err(RetentionRefusal::NotRetained),
        }
    }

    /// Compares the next page with the model. Returns whether the connection stays open.
    fn read_page(
        &mut self,
        watcher: &mut RetainedWatcher,
        group: GroupId,
        reader: &mut RetainedReader,
        topics: &Topics,
        source: &EventSource,
    ) -> Result<bool, String> {
        let EventSource { point, state } = source;
        self.coverage.disk_reads += u64::from(reader.needs_disk(point));
        let page = reader.read(point, state);
        if matches!(page, Err(StreamError::Outdated)) && source.is_outdated() {
            self.coverage.disk_reads_outdated += 1;
            return Ok(true);
        }
        let (_, mut model_cursor) = watcher.position.take().expect("a watch that has started has a position");
        let stream =
            self.checks.stream_at(group, point.index).filter(|stream| stream.resume(model_cursor).is_ok());
        let (page, stream) = match (page, stream) {
            (Ok(page), Some(stream)) => (page, stream),
            (Err(StreamError::Refused(RetentionRefusal::EventsGone)), None) => {
                self.coverage.events_gone += 1;
                return Ok(false);
            }
            (page, _) => return Err(format!("reading after {model_cursor:?} must not give {page:?}")),
        };
        let scanned = if page.next == NextPage::OnChange { usize::MAX } else { page.scanned as usize };
        let mut messages = page.messages.into_iter();
        for (expected, next) in stream.after(model_cursor).take(scanned) {
            model_cursor = next;
            if !topics.matches(&expected.topic) {
                continue;
            }
            let cursor = match messages.next() {
                // The model does not know the cursors, which are the IDs of retained events.
                Some(WatchMessage::Event { event, cursor, .. })
                    if event == GroupEvent { id: event.id, ..expected.clone() }
                        && event.public_id(None) == cursor =>
                {
                    cursor
                }
                message => return Err(format!("the watcher expects {expected:?}, and gets {message:?}")),
            };
            self.coverage.retained_events_read += 1;
            if self.random.retention.chance(BREAKS_PER_MILLE / 4) {
                watcher.position = Some((
                    cursor.parse().map_err(|_| format!("{cursor} is not a valid cursor"))?,
                    model_cursor,
                ));
                return Ok(false);
            }
        }
        watcher.position = Some((reader.cursor(), model_cursor));
        messages.next().map_or(Ok(true), |message| Err(format!("the watcher gets an extra {message:?}")))
    }
}
