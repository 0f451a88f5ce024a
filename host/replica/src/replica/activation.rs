//! Applies control entries (`Order`): plugin upgrades, reconfigurations, freezing after traps, and storage
//! quota changes.

use super::{CheckpointResult, EntryResult, Machine, Replica, ReplicaStart, store};
use crate::{
    CommittedEntry, Overlay, ReplicaFault,
    checkpoint_policy::LogGrowth,
    digest::EntryDigest,
    execution::EntryTables,
    in_memory::LastTrap,
    overlay::EmptyRangeCache,
    ports::{
        ActivationRecord, ActivePlugin, AppliedPoint, Plugin, QuotaFull, SnapshotInfo, StoreChanges,
        StoreView,
    },
};
use bytes::Bytes;
use quorate_proto::entry::{Activation, EntryBody, Order};
use quorate_types::{CodeId, PluginDigest, SettingsEdit};
use std::sync::Arc;

/// The length to which the error message of a failed upgrade or reconfiguration is truncated.
const FAILURE_BYTES_MAX: usize = 512;

/// How the state is carried over in an upgrade or a reconfiguration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StateMigration {
    /// The state version does not change. If `must_read_all` is set, the new plugin must read the entire
    /// saved state.
    Unchanged { must_read_all: bool },
    /// The new plugin migrates the state from state version `from`.
    Migrate { from: u32 },
    /// The plugin stays the same, and continues with new settings.
    Reconfigure,
}

/// The change that an upgrade or reconfiguration entry requests.
#[derive(Clone, Copy)]
enum RequestedChange<'a> {
    /// An upgrade to another plugin. If `must_read_all` is set, that plugin must read the entire saved state.
    Plugin {
        activation: Activation,
        must_read_all: bool,
    },
    Settings {
        number: u64,
        edit: &'a SettingsEdit,
    },
}

/// Determines how the state is carried over to the plugin `next`, or returns the reason why that is
/// impossible.
fn plan_migration(
    before: &dyn Plugin,
    next: &dyn Plugin,
    must_read_all: bool,
) -> Result<StateMigration, String> {
    if before.kind() != next.kind() {
        let (before, next) = (before.kind(), next.kind());
        return Err(format!("it is a {next} machine, and the group has the state of a {before} machine"));
    }
    let (from, to) = (before.state_version(), next.state_version());
    if from == to {
        Ok(StateMigration::Unchanged { must_read_all })
    } else if next.migrates() {
        Ok(StateMigration::Migrate { from })
    } else {
        Err(format!(
            "its state has version {to}, the group's has version {from}, and it does not export `upgrade`"
        ))
    }
}

/// Upgrades a view of a store machine at `point` to another plugin, without writing anything. `start` must have the
/// plugin of that point. The inner error says why the migration failed.
///
/// # Errors
/// If the host fails.
pub fn try_migration(
    start: &ReplicaStart,
    point: &AppliedPoint,
    view: Arc<dyn StoreView>,
    plugin: Arc<dyn Plugin>,
    plugin_digest: PluginDigest,
) -> Result<Result<Overlay, String>, ReplicaFault> {
    let active_plugin = Some(ActivePlugin { plugin: plugin_digest, state_version: plugin.state_version() });
    let limits = start.settings_at(point).limits.clone();
    let trap = Arc::new(LastTrap::default());
    let next = ReplicaStart { plugin, plugin_digest, limits, log_sink: trap.clone(), ..start.clone() };
    let mut after = AppliedPoint { active_plugin, ..point.clone() };
    let migrated = match plan_migration(start.plugin.as_ref(), next.plugin.as_ref(), true) {
        Ok(migration) => store::migrate_view(start, &next, migration, &mut after, view)?,
        Err(failure) => Err(failure),
    };
    Ok(migrated.map_err(|failure| {
        trap.explain(failure[..failure.floor_char_boundary(FAILURE_BYTES_MAX)].to_owned())
    }))
}

/// The result of a successful migration to a new plugin or new settings.
struct MigrationOutput {
    next: ReplicaStart,
    changes: StoreChanges,
    snapshot: Option<SnapshotInfo>,
}

impl Replica {
    /// Applies a control entry. `point` is the entry's applied point, whose digest is not yet updated.
    pub(super) fn apply_order(
        &mut self,
        entry: &CommittedEntry,
        order: &Order,
        mut point: AppliedPoint,
        mut digest: EntryDigest,
    ) -> Result<EntryResult, ReplicaFault> {
        let encoded = match (order, &entry.body) {
            // Hash this as `Activate`, so that the digest matches on nodes that do not distinguish the two
            // variants.
            (Order::ActivateWhole(activation), EntryBody::Order { time_ms, .. }) => {
                EntryBody::Order { time_ms: *time_ms, order: Order::Activate(*activation) }.encode()
            }
            // For a resharding entry (`RangeOrder`), the digest covers the result instead of the entry's
            // bytes, which avoids hashing the moved data twice.
            (Order::Range(_), _) => Bytes::new(),
            (_, body) => body.encode(),
        };
        digest.add_order(&encoded);
        match order {
            Order::Activate(activation) | Order::ActivateWhole(activation) => {
                let must_read_all = matches!(order, Order::ActivateWhole(_));
                self.activate(
                    RequestedChange::Plugin { activation: *activation, must_read_all },
                    point,
                    digest,
                )
            }
            Order::Reconfigure { number, edit } => {
                self.activate(RequestedChange::Settings { number: *number, edit }, point, digest)
            }
            Order::Range(order) => self.reshard(entry, order, point, digest),
            Order::Unfreeze => {
                point.poison.unfreeze();
                self.finish_order(point, digest)
            }
            Order::FreezeAfter { traps } => {
                point.poison.set_threshold(entry.index, *traps);
                self.finish_order(point, digest)
            }
            Order::Full { bytes, covers_messages } => {
                // A memory machine may have no instance now, so its linear memory is measured at its next call.
                let is_store = matches!(self.machine, Machine::Store(_));
                let full = point.full.get_or_insert(QuotaFull::new(if is_store { *bytes } else { 0 }));
                if *covers_messages && !full.covers_messages {
                    full.covers_messages = true;
                    full.saved_bytes = if is_store { 0 } else { *bytes };
                }
                self.finish_order(point, digest)
            }
            Order::Room => {
                point.full = None;
                self.finish_order(point, digest)
            }
        }
    }

    pub(super) fn finish_order(
        &mut self,
        mut point: AppliedPoint,
        digest: EntryDigest,
    ) -> Result<EntryResult, ReplicaFault> {
        point.digest = digest.finish();
        self.commit(StoreChanges::default(), &point)?;
        let index = point.index;
        self.applied = Arc::new(point);
        Ok(EntryResult { index, ..EntryResult::default() })
    }

    /// Writes an entry's store changes together with its applied point. Does nothing for a memory machine.
    pub(super) fn commit(&mut self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), ReplicaFault> {
        match self.machine {
            Machine::Memory(_) => Ok(()),
            Machine::Store(_) => {
                let counted = self.size.count_changes(self.start.state.as_ref(), &changes, point);
                counted.map_err(ReplicaFault::context("counting the changes of an entry"))?;
                let committed = self.start.state.commit(changes, point);
                committed.map_err(ReplicaFault::context("committing an entry"))
            }
        }
    }

    fn activate(
        &mut self,
        requested: RequestedChange<'_>,
        point: AppliedPoint,
        digest: EntryDigest,
    ) -> Result<EntryResult, ReplicaFault> {
        let (number, plugin, edit) = match requested {
            RequestedChange::Plugin { activation, .. } => (activation.number, activation.plugin, None),
            RequestedChange::Settings { number, edit } => (number, self.start.plugin_digest, Some(edit)),
        };
        let (index, time_ms) = (point.index, point.time_ms);
        let point_and_record = |failure: Option<String>| {
            let mut digest = EntryDigest::clone(&digest);
            digest.add_activation(failure.is_none());
            let record =
                Arc::new(ActivationRecord { number, plugin, edit: edit.cloned(), index, time_ms, failure });
            let activation = Some(record.clone());
            (AppliedPoint { digest: digest.finish(), activation, ..point.clone() }, record)
        };
        if let Some(last) = point.activation.as_ref().filter(|last| last.number >= number) {
            // The entry is a duplicate, or a later upgrade or reconfiguration has superseded it. Report a
            // failure, but leave the record of the latest one in the replicated state.
            let record = ActivationRecord {
                failure: Some(format!("upgrade {} of the group was activated before", last.number)),
                ..point_and_record(None).1.as_ref().clone()
            };
            let mut result = self.finish_order(point, digest)?;
            result.activation = Some(Arc::new(record));
            return Ok(result);
        }
        let (mut after, record) = point_and_record(None);
        // The new plugin or limits may fix the cause of a timer's trap, so retry trapped timers immediately.
        after.timers.expedite_retries(time_ms);
        let mut table_changes = None;
        let migration = match requested {
            RequestedChange::Plugin { must_read_all, .. } => {
                let next = self.start.compiled_plugin(CodeId { plugin, ..self.code() })?;
                after.active_plugin = Some(ActivePlugin { plugin, state_version: next.state_version() });
                after.poison.unfreeze();
                if matches!(self.machine, Machine::Memory(_)) {
                    // The new plugin needs a different amount of memory for the same state.
                    after.full = after.full.map(QuotaFull::unmeasured);
                }
                let outgoing = point.range.as_ref().and_then(|range| range.outgoing.as_ref());
                if outgoing.is_some_and(|slice| slice.state_version != next.state_version()) {
                    // A migration would not convert the data that is on its way to another key range. If the
                    // target refused that data, this range could never take it back.
                    Err("the state version cannot change while a slice is moving to another range".to_owned())
                } else {
                    plan_migration(self.start.plugin.as_ref(), next.as_ref(), must_read_all)
                }
            }
            RequestedChange::Settings { edit, .. } => {
                let settings = Arc::new(edit.applied_to(self.start.settings_at(&point)));
                let limits = &settings.limits;
                let has_consumers =
                    point.tables.events.as_ref().is_some_and(|events| events.consumer_count() > 0);
                if has_consumers && limits.event_retention_ms == 0 {
                    Err("event retention cannot be disabled while the group has consumers: delete them first"
                        .to_owned())
                } else {
                    let tables = EntryTables::begin_reconfiguration(&self.start, limits, &mut after)?;
                    table_changes = Some(tables.finish(&mut after.tables, limits)?);
                    if limits.needs_disk() && !after.tables.is_on_disk() {
                        Err("these limits need the events and idempotency keys on disk, which is impossible for a \
                            memory machine, and for a store that has a key with the host's reserved prefix"
                            .to_owned())
                    } else {
                        after.settings = Some(settings);
                        Ok(StateMigration::Reconfigure)
                    }
                }
            }
        };
        let mut result = EntryResult { index, activation: Some(record), ..EntryResult::default() };
        let migrated = match migration {
            Ok(migration) => self.migrate(migration, &mut after)?,
            Err(failure) => Err(failure),
        };
        match migrated {
            Ok(MigrationOutput { next, mut changes, snapshot }) => {
                if let Some(table_changes) = table_changes {
                    table_changes.add_to(&mut changes);
                }
                self.commit(changes, &after)?;
                self.start = Arc::new(next);
                self.growth = if snapshot.is_some() { LogGrowth::default() } else { self.growth };
                result.checkpoint = snapshot.map(CheckpointResult::Taken);
                self.applied = Arc::new(after);
            }
            Err(mut failure) => {
                failure.truncate(failure.floor_char_boundary(FAILURE_BYTES_MAX));
                let (after, record) = point_and_record(Some(failure));
                self.commit(StoreChanges::default(), &after)?;
                result.activation = Some(record);
                self.applied = Arc::new(after);
            }
        }
        Ok(result)
    }

    /// Switches a freshly opened copy of a group to another plugin without consuming a log index, so that later entries
    /// keep their positions and random numbers. Returns the reason if the migration fails.
    pub(crate) fn activate_in_place(&mut self, plugin: PluginDigest) -> Result<Option<String>, ReplicaFault> {
        let next = self.start.compiled_plugin(CodeId { plugin, ..self.code() })?;
        let active_plugin = Some(ActivePlugin { plugin, state_version: next.state_version() });
        let mut after = AppliedPoint { active_plugin, ..AppliedPoint::clone(&self.applied) };
        let migrated = match plan_migration(self.start.plugin.as_ref(), next.as_ref(), true) {
            Ok(migration) => self.migrate(migration, &mut after)?,
            Err(failure) => Err(failure),
        };
        match migrated {
            Ok(MigrationOutput { next, changes, .. }) => {
                self.commit(changes, &after)?;
                (self.start, self.applied) = (Arc::new(next), Arc::new(after));
                Ok(None)
            }
            Err(mut failure) => {
                failure.truncate(failure.floor_char_boundary(FAILURE_BYTES_MAX));
                Ok(Some(failure))
            }
        }
    }

    /// Migrates the state to the plugin and settings that `after` specifies. The inner error is the reason
    /// why the migration failed, in which case the state is unchanged.
    fn migrate(
        &mut self,
        migration: StateMigration,
        after: &mut AppliedPoint,
    ) -> Result<Result<MigrationOutput, String>, ReplicaFault> {
        let next = self.start.for_point(after)?;
        let migrated = match &mut self.machine {
            Machine::Store(empty_ranges) => {
                *empty_ranges = EmptyRangeCache::default();
                store::migrate(&self.start, &next, migration, after)?.map(|changes| (changes, None))
            }
            Machine::Memory(machine) => {
                let migrated = machine.migrate(&self.start, &next, migration, after, &mut self.growth)?;
                migrated
                    .map(|snapshot| (StoreChanges::default(), Some(snapshot)))
                    .map_err(|failure| failure.to_string())
            }
        };
        Ok(migrated.map(|(changes, snapshot)| MigrationOutput { next, changes, snapshot }))
    }
}
