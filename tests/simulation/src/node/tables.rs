//! Checks and reads the retained events and idempotency keys that a replica keeps on disk.

use super::LocalReplica;
use crate::{
    checks::{Invariant, compare_host_pairs},
    cluster::Simulation,
    disk::StateDatabase,
};
use quorate_consensus::{Command, EntryBody};
use quorate_node::applying::AppliedEntry;
use quorate_replica::{
    ports::{AppliedPoint, StateStore},
    tables::EventStream,
};
use quorate_types::{GroupId, MachineKind, NodeId};

/// The number of entries between two checks of a running replica's pairs, each of which reads them all.
const ENTRIES_BETWEEN_CHECKS: u64 = 16;

/// The state from which a watcher reads retained events.
pub(crate) struct EventSource {
    pub(crate) point: AppliedPoint,
    /// The store of a replica that has applied at least the entry of `point`.
    pub(crate) state: StateDatabase,
}

impl EventSource {
    /// Evicts the cached pages of events on disk. No run emits enough events to fill the cache.
    pub(crate) fn without_cache(mut self) -> Self {
        if self.point.tables.is_on_disk() {
            self.point.tables.events = self.point.tables.without_rows().events;
        }
        self
    }

    /// Whether the store has removed events since `point`.
    pub(crate) fn is_outdated(&self) -> bool {
        let oldest = |point: &AppliedPoint| point.tables.events.as_ref().map(EventStream::oldest);
        self.state.applied().ok().flatten().is_some_and(|stored| oldest(&stored) != oldest(&self.point))
    }
}

impl LocalReplica {
    pub(crate) fn event_source(&self) -> EventSource {
        EventSource { point: self.applied().clone(), state: self.state.clone() }
    }
}

impl Simulation {
    /// Checks that a replica's store has exactly the events and keys that its applied point describes, and the size
    /// that it has counted.
    pub(super) fn check_host_pairs(&mut self, id: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(id, group).filter(|local| local.kind == MachineKind::Store)
        else {
            return;
        };
        let point = local.applied();
        let (index, is_on_disk) = (point.index, point.tables.is_on_disk());
        let compared = compare_host_pairs(&point.tables, &local.state.pairs());
        self.coverage.summaries_checked += u64::from(is_on_disk);
        if let Err(fault) = compared {
            let description = format!("node {id}, group {group}, entry {index}: {fault}");
            self.checks.violate(Invariant::PairsMatchSummary, description);
        }
        self.check_stored_size(id, group);
    }

    /// Occasionally checks the host's pairs after an entry, and counts what the entry did with the tables on disk.
    pub(super) fn check_applied_tables(
        &mut self,
        id: NodeId,
        group: GroupId,
        applied: &AppliedEntry,
        point: &AppliedPoint,
    ) {
        if point.index.is_multiple_of(ENTRIES_BETWEEN_CHECKS) {
            self.check_host_pairs(id, group);
        }
        let Some(before) = self.checks.point_at(group, point.index - 1).filter(|_| point.tables.is_on_disk())
        else {
            return;
        };
        let coverage = &mut self.coverage;
        let moves = if self.checks.is_sharded {
            &mut coverage.range_tables_moved
        } else {
            &mut coverage.tables_moved
        };
        *moves += u64::from(!before.tables.is_on_disk() && before.tables.retained_bytes() > 0);
        if let EntryBody::Commands { commands, .. } = &applied.entry.body {
            let repeats = commands.iter().zip(&applied.result.commands).filter(|(command, call)| {
                matches!(command, Command::ApplyKeyed(_)) && call.duplicate_of.is_some()
            });
            coverage.keys_repeated_from_disk += repeats.count() as u64;
        } else {
            coverage.keys_adopted_on_disk +=
                point.tables.keys.count().saturating_sub(before.tables.keys.count());
        }
    }
}
