//! Runs a store machine. Each entry gets a fresh instance, its commands write to an overlay, and the overlay
//! is committed once.

use super::{ReplicaStart, activation::StateMigration, fire_upgrade_timer};
use crate::{
    CommittedEntry, Overlay, ReplicaFault,
    execution::{ApplyInstance, EntryExecutor, EntryMachine, EntryTables, EntryTasks, Task},
    host_keys::PluginView,
    overlay::EmptyRangeCache,
    ports::{
        AppliedPoint, Call, CallFailure, GroupLimits, Outcome, PendingTimers, QuotaFull, StoreChanges,
        StoreGrowth, StoreView,
    },
    snapshot_source::open_snapshot,
    store_snapshot::load_pairs,
    tables::Outbox,
};
use quorate_types::{Position, RangeState};
use std::{mem, sync::Arc};

/// The estimated size of an idempotency key or an event, apart from its content.
const RETAINED_ITEM_BYTES: usize = 256;

/// The instance that has executed an entry. Dropping it takes time, and frees its place in the node's pool.
pub struct UsedInstance {
    _instance: ApplyInstance,
}

/// Opens the state on disk, or creates it from the newest snapshot or as an empty state. Returns the plugin
/// that the state belongs to, and its applied point.
pub(super) fn open(start: &ReplicaStart) -> Result<(ReplicaStart, AppliedPoint), ReplicaFault> {
    let applied = start.state.applied().map_err(ReplicaFault::context("reading the applied point"))?;
    let newest = start.snapshots.newest().map_err(ReplicaFault::context("listing the snapshots"))?;
    let newest = newest.map(|newest| newest.header.point.index);
    // Check for a gap between the state and the log before looking up the plugin, because an outdated state
    // may name a plugin that no node has any more.
    let recoverable_index =
        applied.as_ref().map(|applied| applied.index).max(newest).unwrap_or(start.initial.index);
    let compacted_index = start.compacted_index()?;
    if recoverable_index < compacted_index {
        return Err(ReplicaFault::StateBehindLog { applied: recoverable_index, compacted_index });
    }
    match (applied, newest) {
        // Use the store only if it is at least as recent as the newest snapshot. It may have lost commits
        // that were not yet durable, and the log may be compacted up to the snapshot.
        (Some(applied), newest) if newest.is_none_or(|newest| newest <= applied.index) => {
            Ok((start.for_point(&applied)?, applied))
        }
        (_, Some(newest)) => load(start, newest),
        (_, None) => {
            let start = start.for_point(&start.initial)?;
            let begin = || start.state.begin_load()?.finish(&start.initial);
            begin().map_err(ReplicaFault::context("starting an empty state"))?;
            let applied = start.initial.clone();
            Ok((start, applied))
        }
    }
}

/// Replaces the state with the snapshot at `index`. Returns the plugin that the state belongs to, and its
/// applied point.
pub(super) fn load(start: &ReplicaStart, index: u64) -> Result<(ReplicaStart, AppliedPoint), ReplicaFault> {
    let start = start.for_snapshot(index)?;
    let (header, mut source) = open_snapshot(&start, index)?;
    let point = header.point;
    let mut load = || {
        if start.state.ingest_prepared(&point)? {
            return Ok(());
        }
        let mut loader = start.state.begin_load()?;
        load_pairs(&mut source, loader.as_mut())?;
        loader.finish(&point)
    };
    load().map_err(ReplicaFault::context("loading a snapshot into the state store"))?;
    Ok((start, point))
}

/// Executes an entry, and returns the results of its calls and its store changes. `empty_ranges` caches the
/// key ranges that are known to be empty, and is updated to reflect the entry. The instance is left in `used`.
pub(super) fn execute(
    start: &ReplicaStart,
    entry: &CommittedEntry,
    point: &mut AppliedPoint,
    tables: &mut EntryTables,
    empty_ranges: &mut EmptyRangeCache,
    used: &mut Option<UsedInstance>,
) -> Result<(Vec<Call>, StoreChanges), ReplicaFault> {
    let tasks = EntryTasks::new(entry, &point.timers);
    let mut machine = StoreEntry {
        start,
        instance: None,
        is_used: false,
        overlay: None,
        empty_ranges,
        full: point.full,
        outbox: point.full.map(|_| point.tables.messages.outbox.clone()),
        cached_bytes: point.tables.sessions.reply_bytes(),
        reserves_host_keys: start.reserves_host_keys(point),
        range: point.range.clone(),
    };
    let calls = EntryExecutor::run(start, &tasks, point, tables, &mut machine)?;
    point.full = machine.full;
    *used = machine.instance.map(|instance| UsedInstance { _instance: instance });
    let Some(overlay) = machine.overlay else { return Ok((calls, StoreChanges::default())) };
    let (changes, updated_ranges) = overlay.into_changes_and_empty_ranges();
    *empty_ranges = updated_ranges;
    Ok((calls, changes))
}

/// Estimates the bytes by which a call's outcome and events grow the host's tables.
fn retained_bytes(task: &Task, call: &Call, limits: &GroupLimits) -> usize {
    let outcome = match (task, &call.outcome) {
        (Task::Keyed(_), Outcome::Reply(bytes) | Outcome::Rejection(bytes)) => {
            RETAINED_ITEM_BYTES + bytes.len()
        }
        (Task::Keyed(_), _) => RETAINED_ITEM_BYTES,
        _ => 0,
    };
    let events = call.events.iter().filter(|_| limits.event_retention_ms > 0);
    outcome + events.map(|event| RETAINED_ITEM_BYTES + event.topic.len() + event.payload.len()).sum::<usize>()
}

/// A store machine while it executes one entry: an instance that serves only this entry, and the changes made
/// so far.
struct StoreEntry<'a> {
    start: &'a ReplicaStart,
    instance: Option<ApplyInstance>,
    /// Whether `instance` has already executed a call.
    is_used: bool,
    /// The entry's changes. `None` until the first call.
    overlay: Option<Overlay>,
    /// The cache of empty key ranges, which moves into the overlay when that is created. It is lost if the
    /// entry ends with a fault.
    empty_ranges: &'a mut EmptyRangeCache,
    /// Restricts growth if the group's tenant has reached its storage quota.
    full: Option<QuotaFull>,
    /// The outbox before the entry, if the group is full.
    outbox: Option<Outbox>,
    /// The size of the sessions' cached replies before the entry, plus those that a full group has admitted since.
    cached_bytes: u64,
    /// Whether the events and idempotency keys are on disk, where the storage quota limits them.
    reserves_host_keys: bool,
    range: Option<Arc<RangeState>>,
}

impl StoreEntry<'_> {
    /// Replaces a call's outcome with `Outcome::Full` if the call would grow a group that has reached its
    /// storage quota.
    fn enforce_quota(&mut self, task: &Task, call: Call, overlay: &Overlay) -> Result<Call, ReplicaFault> {
        let Some(full) = &mut self.full else { return Ok(call) };
        let is_reply = matches!(call.outcome, Outcome::Reply(_));
        let growth = if is_reply { overlay.command_growth() } else { Ok(StoreGrowth::default()) };
        let growth = growth.map_err(ReplicaFault::context("measuring a command"))?;
        let retained =
            if self.reserves_host_keys { retained_bytes(task, &call, &self.start.limits) } else { 0 };
        let answered = task
            .answer()
            .and_then(|answer| self.outbox.as_ref()?.get(&answer.destination, answer.number, &answer.origin));
        let is_admitted_outcome = answered.is_some_and(|message| {
            let freed = message.sent.command.len() + message.sent.tag.len();
            full.admits_outcome(
                growth.bytes.saturating_add_unsigned(retained as u64).saturating_sub_unsigned(freed as u64),
            )
        });
        let uses_reserve = is_admitted_outcome || matches!(task, Task::Timer(_));
        let cached = task.cached_bytes(&call.outcome);
        if full.admits_cached(&growth, self.cached_bytes, cached)
            && (is_admitted_outcome || full.admits_retained(&growth, retained))
            && full.admit(&growth, uses_reserve)
        {
            self.cached_bytes += cached as u64;
            return Ok(call);
        }
        let Call { fuel, logs, .. } = call;
        Ok(Call { fuel, logs, ..Call::from_outcome(Outcome::Full) })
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
                let view = start.state.writer_view();
                let view = view.map_err(ReplicaFault::context("taking a view of the state"))?;
                let view = if self.reserves_host_keys { Arc::new(PluginView(view)) } else { view };
                Overlay::new(view, &start.limits).with_empty_ranges(mem::take(self.empty_ranges))
            }
        };
        let instance = match &mut self.instance {
            Some(instance) => instance,
            None => self.instance.insert(ApplyInstance::start(start, self.range.as_ref())?),
        };
        let performed = task.perform(start, instance, position, overlay, timers);
        performed.map_err(ReplicaFault::context("applying a command"))
    }
}

impl EntryMachine for StoreEntry<'_> {
    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &PendingTimers,
        check_output: impl Fn(Call) -> Call,
    ) -> Result<(Call, u64), ReplicaFault> {
        loop {
            let was_fresh = !mem::replace(&mut self.is_used, true);
            let (call, mut overlay) = self.perform(task, position, timers)?;
            let call = check_output(call);
            let trap_kind = if let Outcome::Trapped(trap) = &call.outcome { Some(trap.kind) } else { None };
            let call = self.enforce_quota(task, call, &overlay)?;
            let changed_bytes = if matches!(call.outcome, Outcome::Reply(_)) {
                overlay.commit_command()
            } else {
                overlay.roll_back_command();
                0
            };
            self.overlay = Some(overlay);
            if let Some(trap_kind) = trap_kind {
                (self.instance, self.is_used) = (None, false);
                // Retry on a fresh instance: a command's outcome must not depend on what other commands of
                // the entry did to the instance. From version 2 of the execution rules on, replicas may
                // report different trap kinds, so the retry must not depend on the kind.
                let ignores_kind = !self.start.plugin.execution().depends_on_engine();
                if !was_fresh && (ignores_kind || trap_kind.depends_on_history()) {
                    continue;
                }
            }
            return Ok((call, changed_bytes));
        }
    }

    // A store machine never rebuilds an instance by replay, so it need not record skipped calls.
    fn skip(&mut self, _position: Position) {}

    fn skip_from(&mut self, _position: Position) {}

    fn holds_timers(&mut self, _position: Position) -> Result<bool, ReplicaFault> {
        Ok(self.full.is_some_and(|full| full.is_exhausted()))
    }
}

/// Migrates the state to the plugin of `next`, after its upgrade timer, which may change the timers of `point`.
/// Returns the store changes, or the reason for the failure.
pub(super) fn migrate(
    previous: &ReplicaStart,
    next: &ReplicaStart,
    migration: StateMigration,
    point: &mut AppliedPoint,
) -> Result<Result<StoreChanges, String>, ReplicaFault> {
    // Check that the plugin can start. Otherwise the entry would succeed, and every command after it would
    // trap. Upgrades under version 1 of the execution rules have always skipped this check, and their replay
    // must not change.
    let checks_start =
        migration == StateMigration::Reconfigure || !next.plugin.execution().depends_on_engine();
    if checks_start && let Some(trap) = next.start_instance(None)?.start_trap() {
        return Ok(Err(CallFailure::Trapped(trap.clone()).to_string()));
    }
    if migration == StateMigration::Reconfigure {
        return Ok(Ok(StoreChanges::default()));
    }
    let view = next.state.view().map_err(ReplicaFault::context("taking a view of the state"))?;
    let view = next.plugin_view(point, view);
    Ok(migrate_view(previous, next, migration, point, view)?.map(Overlay::into_changes))
}

/// Runs the upgrade timer and the migration on the plugin's view of a store, and returns that view with their changes.
pub(super) fn migrate_view(
    previous: &ReplicaStart,
    next: &ReplicaStart,
    migration: StateMigration,
    point: &mut AppliedPoint,
    view: Arc<dyn StoreView>,
) -> Result<Result<Overlay, String>, ReplicaFault> {
    let overlay = match fire_upgrade_timer(next, previous.plugin.requests_upgrade_timer(), point, view)? {
        Ok(overlay) => overlay,
        Err(failure) => return Ok(Err(failure.to_string())),
    };
    let StateMigration::Migrate { from } = migration else { return Ok(Ok(overlay)) };
    let migrated =
        ApplyInstance::start(next, point.range.as_ref())?.migrate_store(point.position(), from, overlay);
    let (migrated, mut overlay) = migrated.map_err(ReplicaFault::context("migrating the state"))?;
    if let Err(failure) = migrated {
        return Ok(Err(failure.to_string()));
    }
    if let Some(refusal) = refuse_growth(point, &overlay)? {
        return Ok(Err(refusal));
    }
    overlay.commit_command();
    Ok(Ok(overlay))
}

/// Charges the current call of an upgrade to the reserve of a full group, or returns why it does not fit.
pub(super) fn refuse_growth(
    point: &mut AppliedPoint,
    overlay: &Overlay,
) -> Result<Option<String>, ReplicaFault> {
    let Some(full) = point.full.as_mut().filter(|full| full.covers_messages) else { return Ok(None) };
    let bytes = overlay.command_growth().map_err(ReplicaFault::context("measuring a migration"))?.bytes;
    let remedy = "delete data, or raise the quota";
    Ok((!full.admit_migration(bytes))
        .then(|| format!("it adds {bytes} bytes, but the tenant has reached its storage quota: {remedy}")))
}
