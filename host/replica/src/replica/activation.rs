//! Orders of an operator: another plugin or other settings from here on, and what is done about commands that trap.

use super::{CheckpointResult, EntryResult, Machine, Replica, ReplicaStart, store};
use crate::{
    CommittedEntry, ReplicaFault,
    checkpoint_policy::Growth,
    digest::EntryDigest,
    execution::EntryTables,
    overlay::EmptyRangeCache,
    ports::{
        ActivationRecord, ActivePlugin, AppliedPoint, Full, Plugin, SnapshotInfo, StoreChanges, TableRows,
    },
};
use bytes::Bytes;
use quorate_proto::entry::{Activation, EntryBody, Order};
use quorate_types::{CodeId, PluginDigest, SettingsEdit};
use std::sync::Arc;

/// What is kept of why a plugin could not be activated.
const FAILURE_BYTES_MAX: usize = 512;

/// How the state of one plugin becomes that of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StateMigration {
    /// The version of the state stays the same. Whether the next plugin must read all of it.
    Unchanged { whole: bool },
    /// The next plugin migrates the state from this version.
    Migrate { from: u32 },
    /// The plugin stays, and continues under other settings.
    Reconfigure,
}

/// The change that a numbered order asks for.
#[derive(Clone, Copy)]
enum Requested<'a> {
    /// Another plugin. `whole`: it must read all of the state.
    Plugin {
        activation: Activation,
        whole: bool,
    },
    Settings {
        number: u64,
        edit: &'a SettingsEdit,
    },
}

/// How the state gets to `next`, or why it cannot.
fn migration(before: &dyn Plugin, next: &dyn Plugin, whole: bool) -> Result<StateMigration, String> {
    if before.kind() != next.kind() {
        let (before, next) = (before.kind(), next.kind());
        return Err(format!("it is a {next} machine, and the group has the state of a {before} machine"));
    }
    let (from, to) = (before.state_version(), next.state_version());
    if from == to {
        Ok(StateMigration::Unchanged { whole })
    } else if next.migrates() {
        Ok(StateMigration::Migrate { from })
    } else {
        Err(format!(
            "its state has version {to}, the group's has version {from}, and it does not export `upgrade`"
        ))
    }
}

/// What taking the state over to another plugin did.
struct Migrated {
    next: ReplicaStart,
    changes: StoreChanges,
    snapshot: Option<SnapshotInfo>,
}

impl Replica {
    /// Does what an operator has ordered. `point` is the entry, without its digest.
    pub(super) fn order(
        &mut self,
        entry: &CommittedEntry,
        order: &Order,
        mut point: AppliedPoint,
        mut digest: EntryDigest,
    ) -> Result<EntryResult, ReplicaFault> {
        let encoded = match (order, &entry.body) {
            // As nodes see it that know of no difference between the two.
            (Order::ActivateWhole(activation), EntryBody::Order { time_ms, .. }) => {
                EntryBody::Order { time_ms: *time_ms, order: Order::Activate(*activation) }.encode()
            }
            // The digest covers the result instead, which avoids hashing a slice twice.
            (Order::Range(_), _) => Bytes::new(),
            (_, body) => body.encode(),
        };
        digest.add_order(&encoded);
        match order {
            Order::Activate(activation) | Order::ActivateWhole(activation) => {
                let whole = matches!(order, Order::ActivateWhole(_));
                self.activate(Requested::Plugin { activation: *activation, whole }, point, digest)
            }
            Order::Reconfigure { number, edit } => {
                self.activate(Requested::Settings { number: *number, edit }, point, digest)
            }
            Order::Range(order) => self.reshard(entry, order, point, digest),
            Order::Unfreeze => {
                point.poison.unfreeze();
                self.ordered(point, digest)
            }
            Order::FreezeAfter { traps } => {
                point.poison.set(entry.index, *traps);
                self.ordered(point, digest)
            }
            Order::Full { bytes } => {
                // A memory machine may have no instance now, so its next call measures it.
                let bytes = if matches!(self.machine, Machine::Store(_)) { *bytes } else { 0 };
                point.full.get_or_insert(Full::of(bytes));
                self.ordered(point, digest)
            }
            Order::Room => {
                point.full = None;
                self.ordered(point, digest)
            }
        }
    }

    pub(super) fn ordered(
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

    /// Writes what an entry changed in the store, with its point.
    pub(super) fn commit(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), ReplicaFault> {
        match self.machine {
            Machine::Memory(_) => Ok(()),
            Machine::Store(_) => {
                let committed = self.start.state.commit(changes, point);
                committed.map_err(ReplicaFault::while_doing("committing an entry"))
            }
        }
    }

    fn activate(
        &mut self,
        requested: Requested<'_>,
        point: AppliedPoint,
        digest: EntryDigest,
    ) -> Result<EntryResult, ReplicaFault> {
        let (number, plugin, edit) = match requested {
            Requested::Plugin { activation, .. } => (activation.number, activation.plugin, None),
            Requested::Settings { number, edit } => (number, self.start.plugin_digest, Some(edit)),
        };
        let (index, time_ms) = (point.index, point.time_ms);
        let with = |failure: Option<String>| {
            let mut digest = EntryDigest::clone(&digest);
            digest.add_activation(failure.is_none());
            let record =
                Arc::new(ActivationRecord { number, plugin, edit: edit.cloned(), index, time_ms, failure });
            let activation = Some(record.clone());
            (AppliedPoint { digest: digest.finish(), activation, ..point.clone() }, record)
        };
        if let Some(last) = point.activation.as_ref().filter(|last| last.number >= number) {
            // Told twice, or of one that another has overtaken: what came of the last one stays what is
            // known.
            let record = ActivationRecord {
                failure: Some(format!("upgrade {} of the group was activated before", last.number)),
                ..with(None).1.as_ref().clone()
            };
            let mut result = self.ordered(point, digest)?;
            result.activation = Some(Arc::new(record));
            return Ok(result);
        }
        let (mut after, record) = with(None);
        // The new plugin or limits may fix the trap.
        after.timers.expedite_retries(time_ms);
        let mut rows = TableRows::default();
        let migration = match requested {
            Requested::Plugin { whole, .. } => {
                let next = self.start.compiled(CodeId { plugin, ..self.code() })?;
                after.active = Some(ActivePlugin { plugin, state_version: next.state_version() });
                after.poison.unfreeze();
                if matches!(self.machine, Machine::Memory(_)) {
                    // The new plugin needs a different amount of memory for the same state.
                    after.full = after.full.map(|_| Full::of(0));
                }
                let outgoing = point.range.as_ref().and_then(|range| range.outgoing.as_ref());
                if outgoing.is_some_and(|slice| slice.state_version != next.state_version()) {
                    // A migration would miss the slice, which could then never come back.
                    Err("the state version cannot change while a slice is moving to another range".to_owned())
                } else {
                    migration(self.start.plugin.as_ref(), next.as_ref(), whole)
                }
            }
            Requested::Settings { edit, .. } => {
                let settings = Arc::new(edit.applied_to(self.start.settings_at(&point)));
                let limits = &settings.limits;
                let has_consumers =
                    point.tables.events.as_ref().is_some_and(|events| events.consumer_count() > 0);
                if has_consumers && limits.event_retention_ms == 0 {
                    Err("event retention cannot be disabled while the group has consumers: delete them first"
                        .to_owned())
                } else {
                    let tables = EntryTables::begin_reconfiguration(self.start.group.id, limits, &mut after);
                    rows = tables.finish(&mut after.tables, limits);
                    after.settings = Some(settings);
                    Ok(StateMigration::Reconfigure)
                }
            }
        };
        let mut result = EntryResult { index, activation: Some(record), ..EntryResult::default() };
        let migrated = match migration {
            Ok(migration) => self.migrate(migration, &after)?,
            Err(failure) => Err(failure),
        };
        match migrated {
            Ok(Migrated { next, changes, snapshot }) => {
                self.commit(StoreChanges { rows, ..changes }, &after)?;
                self.start = Arc::new(next);
                self.growth = if snapshot.is_some() { Growth::default() } else { self.growth };
                result.checkpoint = snapshot.map(CheckpointResult::Taken);
                self.applied = Arc::new(after);
            }
            Err(mut failure) => {
                failure.truncate(failure.floor_char_boundary(FAILURE_BYTES_MAX));
                let (after, record) = with(Some(failure));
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
        let next = self.start.compiled(CodeId { plugin, ..self.code() })?;
        let active = Some(ActivePlugin { plugin, state_version: next.state_version() });
        let after = AppliedPoint { active, ..AppliedPoint::clone(&self.applied) };
        let migrated = match migration(self.start.plugin.as_ref(), next.as_ref(), true) {
            Ok(migration) => self.migrate(migration, &after)?,
            Err(failure) => Err(failure),
        };
        match migrated {
            Ok(Migrated { next, changes, .. }) => {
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

    /// Moves the state to the plugin and settings that `after` names, or returns the reason why it stays as it is.
    fn migrate(
        &mut self,
        migration: StateMigration,
        after: &AppliedPoint,
    ) -> Result<Result<Migrated, String>, ReplicaFault> {
        let next = self.start.at(after)?;
        let migrated = match &mut self.machine {
            Machine::Store(empty_ranges) => {
                *empty_ranges = EmptyRangeCache::default();
                store::migrate(&next, migration, after)?.map(|changes| (changes, None))
            }
            Machine::Memory(machine) => {
                let migrated = machine.migrate(&self.start, &next, migration, after, &mut self.growth)?;
                migrated.map(|snapshot| (StoreChanges::default(), Some(snapshot)))
            }
        };
        Ok(match migrated {
            Ok((changes, snapshot)) => Ok(Migrated { next, changes, snapshot }),
            Err(failure) => Err(failure.to_string()),
        })
    }
}
