//! Serves exports, log cursors and uploads, in place of `host/runtime/src/{backups,imports}`.

use super::LocalReplica;
use crate::{
    archive::{State, TIME_SCALE},
    checks::Invariant,
    cluster::Simulation,
    disk::{WrittenSnapshot, lock},
    planted::Bug,
};
use bytes::Bytes;
use quorate_backup_plan::{
    HistoryId,
    follow::{Position, PositionReport},
};
use quorate_catalog::Group;
use quorate_consensus::{Configuration, LogEntry};
use quorate_node::{
    backup::{Continuation, Cursor, Gap, ReplicaLog},
    importing::{check_tables_size, first_snapshot, imported_tables},
};
use quorate_replica::{
    portable::{PairFramer, PairReader, encode_header},
    ports::{AppliedPoint, Poison, SnapshotHeader, SnapshotInfo, SnapshotTail},
    replayer::ReplayIdentity,
};
use quorate_types::{GroupId, GroupSettings, MachineKind, NodeId};
use std::{error::Error, ops::RangeInclusive, sync::Arc};

/// The size of an upload chunk. It is small, so that chunks end within keys, values and length prefixes.
const UPLOAD_CHUNK_BYTES: usize = 7;

/// A state at `start`, and the entries that lead from there to `end`.
pub(crate) struct Export {
    pub(crate) identity: ReplayIdentity,
    pub(crate) header: Bytes,
    /// The exported state. `None` for a memory machine without a snapshot.
    pub(crate) state: Option<Bytes>,
    pub(crate) start: Position,
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) end: Position,
}

fn position(point: &AppliedPoint) -> Position {
    Position { index: point.index, term: point.term, time_ms: point.time_ms * TIME_SCALE }
}

impl Simulation {
    /// Returns the replica if it may serve backup clients. The model cannot check a corrupted or fenced
    /// replica.
    fn backup_source(&mut self, id: NodeId, group: GroupId) -> Option<&mut LocalReplica> {
        let responds = self.node(id).suspended_until.is_none() && !self.is_exempt_from_checks(id, group);
        self.local_replica(id, group).filter(|local| responds && local.applied().index > 0)
    }

    /// Exports a replica's local state without consulting the leader, like `--local`, so the export may be
    /// older than earlier exports.
    pub(crate) fn export(&mut self, id: NodeId, history: &HistoryId) -> Option<Export> {
        let catalog = self.node_catalog(id);
        let group = catalog.group(history.group)?;
        let local = self
            .backup_source(id, group.id)
            .filter(|local| local.applied().configuration.epoch == history.epoch)?;
        let (header, state) = base_of(local, group)?;
        let (start, end) = (position(&header.point), position(local.applied()));
        let entries = self.read_log(id, group.id, start.index + 1..=end.index, usize::MAX);
        let initial_settings = GroupSettings::clone(&group.initial_settings());
        let identity =
            ReplayIdentity { group: group.info(), initial_plugin: group.initial_plugin, initial_settings };
        let is_complete = start.index + entries.len() as u64 == end.index;
        is_complete.then(|| Export {
            identity,
            header: encode_header(&header).concat().into(),
            state,
            start,
            entries,
            end,
        })
    }

    /// Answers a backup client's poll with the replica's position, and with the indexes of any entries after
    /// the client's cursor `stored`.
    pub(crate) fn poll_replica_log(
        &mut self,
        id: NodeId,
        history: &HistoryId,
        stored: Option<Position>,
    ) -> Result<(PositionReport, Option<RangeInclusive<u64>>), Gap> {
        let is_current = self.status(id, history.group).is_some_and(|status| status.leader.is_some());
        let local = self.backup_source(id, history.group).ok_or(Gap::NoReplica)?;
        let applied = Cursor::from(local.applied());
        let is_leader = local.is_leader() && local.term == applied.term;
        let report = PositionReport {
            node: id,
            epoch: applied.epoch,
            applied: position(local.applied()),
            is_current,
            is_leader,
        };
        let Some(Position { index, term, .. }) = stored else { return Ok((report, None)) };
        let log = lock(self.node(id).disk.log(history.group).ok_or(Gap::NoReplica)?);
        let extent = ReplicaLog { truncated: log.truncated, applied, last_index: log.last().index };
        let term_at = |index| log.entries.get(&index).map(|entry| entry.term).ok_or(Gap::NoReplica);
        match extent.after(Cursor { epoch: history.epoch, index, term }, term_at) {
            Continuation::Nothing => Ok((report, None)),
            Continuation::Entries(indexes) => Ok((report, Some(indexes))),
            Continuation::Gap(gap) => Err(gap),
        }
    }

    pub(crate) fn read_log(
        &self,
        id: NodeId,
        group: GroupId,
        indexes: RangeInclusive<u64>,
        bytes_max: usize,
    ) -> Vec<LogEntry> {
        let (first, last) = indexes.into_inner();
        self.nodes[&id].disk.log(group).map_or_default(|log| lock(log).read(first, last, bytes_max))
    }

    /// Writes the first snapshot of an import, and returns its point. Returns `None` if the node is not ready.
    /// Only a planted bug passes a `tail`.
    pub(crate) fn upload(
        &mut self,
        group: &Group,
        state: &State,
        tail: Option<&SnapshotTail>,
    ) -> Option<AppliedPoint> {
        let initial_member = group.initial_members.first()?;
        let node = self.node(initial_member.node);
        if node.running.is_none() || !node.disk.holds(group.id, initial_member.replica) {
            return None;
        }
        let mut snapshot = match imported_snapshot(&self.with_planted_origin(group), state) {
            Ok(snapshot) => snapshot,
            Err(error) => {
                self.checks
                    .violate(Invariant::Restorable, format!("{} refuses its state: {error}", group.name));
                return None;
            }
        };
        if self.settings.bug == Some(Bug::ImportWithoutEvents) {
            snapshot.info.header.point.tables.events = None;
        }
        let point = snapshot.info.header.point.clone();
        self.coverage.imports_with_disk_tables += u64::from(point.tables.is_on_disk());
        snapshot.info.header.tail = tail.cloned().map(|mut tail| {
            tail.saved.index += point.index - state.summary.index;
            Box::new(tail)
        });
        self.node(initial_member.node)
            .disk
            .directory(group.id, initial_member.replica)
            .snapshots
            .insert(snapshot);
        Some(point)
    }

    /// Returns the group's record, which a planted bug changes to continue the source's indexes and terms.
    pub(crate) fn with_planted_origin(&self, group: &Group) -> Group {
        let mut group = group.clone();
        if let Some(origin) =
            group.origin.as_mut().filter(|_| self.settings.bug == Some(Bug::KeepSourceIndex))
        {
            let origin = Arc::make_mut(origin);
            (origin.index, origin.term) = (origin.source.index + 1, origin.source.term + 1);
        }
        group
    }
}

/// Returns the base for an export: a store machine's current state, or a memory machine's newest snapshot or
/// the start of its log.
fn base_of(local: &LocalReplica, group: &Group) -> Option<(SnapshotHeader, Option<Bytes>)> {
    if group.kind == MachineKind::Store {
        let mut pairs = PairReader::new(local.replica().current_state().ok()??.into_stream());
        let mut bytes = Vec::new();
        while let Some(chunk) = pairs.next_chunk().ok()? {
            bytes.extend_from_slice(&chunk);
        }
        return Some((pairs.header().clone(), Some(bytes.into())));
    }
    if let Some(SnapshotInfo { header, .. }) = local.snapshots.latest() {
        let content = local.snapshots.get(header.point.index)?.content;
        return Some((header, Some(content)));
    }
    let poison = Poison::freezing_after(group.freeze_after_traps);
    let point =
        AppliedPoint { poison, ..AppliedPoint::initial(Configuration::new(group.initial_members.clone())) };
    let state_version = local.replica().plugin().state_version();
    Some((
        SnapshotHeader { point, kind: group.kind, plugin: group.initial_plugin, state_version, tail: None },
        None,
    ))
}

fn imported_snapshot(group: &Group, state: &State) -> Result<WrittenSnapshot, Box<dyn Error>> {
    let timers: Vec<_> = state.summary.timers.iter().collect();
    let mut header = first_snapshot(group, &group.limits, state.summary.state_version, &timers)?;
    let tables = state.summary.tables.export(state.with_consumers);
    check_tables_size(tables.len() as u64, &group.limits)?;
    header.point.tables = imported_tables(tables, header.point.index, &group.limits)?;
    let mut content = state.bytes.clone();
    if group.kind == MachineKind::Store {
        let mut framer =
            PairFramer::with_limits(&group.limits).with_tables(&header.point.tables, &group.limits, 0);
        let mut chunks = Vec::new();
        for chunk in content.chunks(UPLOAD_CHUNK_BYTES) {
            chunks.extend(framer.push(chunk)?);
        }
        chunks.extend(framer.finish()?);
        content = chunks.concat().into();
    }
    Ok(WrittenSnapshot {
        info: SnapshotInfo { header, bytes: content.len() as u64, table_bytes: 0 },
        content,
    })
}
