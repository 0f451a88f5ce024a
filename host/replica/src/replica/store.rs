//! Store machines: a fresh instance per entry, each command in the overlay, one commit.

use super::{ReplicaStart, activation::StateMigration};
use crate::{
    CommittedEntry, Overlay, ReplicaFault,
    execution::{ApplyInstance, EntryExecutor, EntryMachine, EntryTables, EntryTasks, Task, refuse_events},
    overlay::EmptyRangeCache,
    ports::{AppliedPoint, Call, CallFailure, Full, Outcome, PendingTimers, StoreChanges},
    snapshot_source::open_snapshot,
    store_snapshot::load_pairs,
};
use quorate_types::{Position, RangeState};
use std::{mem, sync::Arc};

/// Finds the state on disk, or makes it from the newest snapshot or from nothing. With the plugin that it is
/// of.
pub(super) fn open(start: &ReplicaStart) -> Result<(ReplicaStart, AppliedPoint), ReplicaFault> {
    let applied = start.state.applied().map_err(ReplicaFault::while_doing("reading the applied point"))?;
    let newest = start.snapshots.newest().map_err(ReplicaFault::while_doing("listing the snapshots"))?;
    let newest = newest.map(|newest| newest.header.point.index);
    // Checked first, because an outdated state may name a plugin that no node has any more.
    let reached = applied.as_ref().map(|applied| applied.index).max(newest).unwrap_or(start.initial.index);
    let begins_behind = start.begins_behind()?;
    if reached < begins_behind {
        return Err(ReplicaFault::StateBehindLog { applied: reached, begins_behind });
    }
    match (applied, newest) {
        // The store may have lost commits that were not yet durable, and the log may be cut up to the
        // snapshot.
        (Some(applied), newest) if newest.is_none_or(|newest| newest <= applied.index) => {
            Ok((start.at(&applied)?, applied))
        }
        (_, Some(newest)) => load(start, newest),
        (_, None) => {
            let start = start.at(&start.initial)?;
            let begin = || start.state.begin_load()?.finish(&start.initial);
            begin().map_err(ReplicaFault::while_doing("starting an empty state"))?;
            let applied = start.initial.clone();
            Ok((start, applied))
        }
    }
}

/// Replaces the state by that of a snapshot. With the plugin that it is of.
pub(super) fn load(start: &ReplicaStart, index: u64) -> Result<(ReplicaStart, AppliedPoint), ReplicaFault> {
    let start = start.for_snapshot(index)?;
    let (header, mut source) = open_snapshot(&start, index)?;
    let point = header.point;
    let mut load = || {
        if start.state.take_in(&point)? {
            return Ok(());
        }
        let mut loader = start.state.begin_load()?;
        load_pairs(&mut source, loader.as_mut())?;
        loader.finish(&point)
    };
    load().map_err(ReplicaFault::while_doing("loading a snapshot into the state store"))?;
    Ok((start, point))
}

/// Executes an entry. With what came of it, what it changed in the store. `empty_ranges`: what is known of
/// the store, before and after.
pub(super) fn execute(
    start: &ReplicaStart,
    entry: &CommittedEntry,
    point: &mut AppliedPoint,
    tables: &mut EntryTables,
    empty_ranges: &mut EmptyRangeCache,
) -> Result<(Vec<Call>, StoreChanges), ReplicaFault> {
    let tasks = EntryTasks::of(entry, &point.timers);
    let mut machine = StoreEntry {
        start,
        instance: None,
        is_used: false,
        overlay: None,
        empty_ranges,
        full: point.full,
        range: point.range.clone(),
    };
    let calls = EntryExecutor::run(start, &tasks, point, tables, &mut machine)?;
    point.full = machine.full;
    let Some(overlay) = machine.overlay else { return Ok((calls, StoreChanges::default())) };
    let (changes, known) = overlay.into_changes_and_empty_ranges();
    *empty_ranges = known;
    Ok((calls, changes))
}

/// The machine of one entry: an instance that sees no other, and what its commands have changed.
struct StoreEntry<'a> {
    start: &'a ReplicaStart,
    instance: Option<ApplyInstance>,
    /// Whether that has been called.
    is_used: bool,
    /// Changes of the entry; none until a command is applied.
    overlay: Option<Overlay>,
    /// What is known of the store until there is an overlay, which takes it over. Lost with an entry that
    /// meets a fault.
    empty_ranges: &'a mut EmptyRangeCache,
    /// What the group takes, if it is full.
    full: Option<Full>,
    range: Option<Arc<RangeState>>,
}

impl StoreEntry<'_> {
    /// Has a call have no effect by which a full group would get fuller.
    fn hold_back(&mut self, task: &Task, call: Call, overlay: &Overlay) -> Result<Call, ReplicaFault> {
        let (Some(full), Outcome::Reply(_)) = (&mut self.full, &call.outcome) else { return Ok(call) };
        let growth = overlay.command_growth().map_err(ReplicaFault::while_doing("measuring a command"))?;
        if full.takes(&growth, matches!(task, Task::Timer(_))) {
            return Ok(call);
        }
        let Call { fuel, logs, .. } = call;
        Ok(Call { fuel, logs, ..Call::of(Outcome::Full) })
    }

    fn perform(
        &mut self,
        task: &Task,
        position: Position,
        timers: &PendingTimers,
    ) -> Result<(Call, Overlay), ReplicaFault> {
        let start = self.start;
        let overlay = match self.overlay.take() {
            Some(overlay) => overlay,
            None => {
                let view = start.state.view_of_writer();
                let view = view.map_err(ReplicaFault::while_doing("taking a view of the state"))?;
                Overlay::new(view, &start.limits).knowing(mem::take(self.empty_ranges))
            }
        };
        let instance = match &mut self.instance {
            Some(instance) => instance,
            None => self.instance.insert(ApplyInstance::start(start, self.range.as_ref())?),
        };
        let performed = task.perform(start, instance, position, overlay, timers);
        performed.map_err(ReplicaFault::while_doing("applying a command"))
    }
}

impl EntryMachine for StoreEntry<'_> {
    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &PendingTimers,
        may_emit: bool,
    ) -> Result<(Call, u64), ReplicaFault> {
        loop {
            let was_fresh = !mem::replace(&mut self.is_used, true);
            let (call, mut overlay) = self.perform(task, position, timers)?;
            let call = refuse_events(call, may_emit, &self.start.limits);
            let call = self.hold_back(task, call, &overlay)?;
            let changed_bytes = if matches!(call.outcome, Outcome::Reply(_)) {
                overlay.keep_command()
            } else {
                overlay.drop_command();
                0
            };
            self.overlay = Some(overlay);
            if let Outcome::Trapped(trap) = &call.outcome {
                (self.instance, self.is_used) = (None, false);
                // The verdict on a command must not depend on what its neighbours did to the instance.
                // From execution version 2 on, the kind of a trap is not replicated and so cannot decide this.
                let ignores_kind = !self.start.plugin.execution().depends_on_engine();
                if !was_fresh && (ignores_kind || trap.kind.depends_on_history()) {
                    continue;
                }
            }
            return Ok((call, changed_bytes));
        }
    }

    // Nothing is to be remembered: no instance is ever made again.
    fn skip(&mut self, _position: Position) {}

    fn skip_from(&mut self, _position: Position) {}

    fn holds_timers(&self) -> bool {
        self.full.is_some_and(|full| full.is_exhausted())
    }
}

/// What taking the state over to the plugin of `next` changes in it, or why that plugin cannot.
pub(super) fn migrate(
    next: &ReplicaStart,
    migration: StateMigration,
    point: &AppliedPoint,
) -> Result<Result<StoreChanges, CallFailure>, ReplicaFault> {
    // Without this check the entry would succeed, and every command after it would trap. Upgrades on execution version 1
    // have always done that, and their replay must not change.
    let checks_start =
        migration == StateMigration::Reconfigure || !next.plugin.execution().depends_on_engine();
    if checks_start && let Some(trap) = next.instance(None)?.start_trap() {
        return Ok(Err(CallFailure::Trapped(trap.clone())));
    }
    let StateMigration::Migrate { from } = migration else { return Ok(Ok(StoreChanges::default())) };
    let view = next.state.view().map_err(ReplicaFault::while_doing("taking a view of the state"))?;
    let overlay = Overlay::for_migration(view, &next.limits);
    let migrated =
        ApplyInstance::start(next, point.range.as_ref())?.migrate_store(point.position(), from, overlay);
    let (migrated, mut overlay) = migrated.map_err(ReplicaFault::while_doing("migrating the state"))?;
    Ok(migrated.map(|()| {
        overlay.keep_command();
        overlay.into_changes()
    }))
}
