//! Loads and migrates the states that a script supplies, in temporary instances.

use crate::{GroupSetup, INITIAL_TIME_MS, PreviousState};
use bytes::Bytes;
use quorate_replica::in_memory::{MemoryDisk, MemoryLog, MemoryStore};
use quorate_replica::ports::{
    AppliedPoint, Call, CallFailure, EmptyView, HostFault, LogLine, Outcome, StateStore,
};
use quorate_replica::{Configuration, Overlay, ReplicaStart, fire_upgrade_timer};
use quorate_types::{Caller, Position};
use std::io::Cursor;
use std::sync::Arc;

/// Migrates the state of another version in a fresh instance, and then runs `query`, if any. A refused
/// migration counts as a rejection. Appends the migration's log lines to `lines`.
pub(super) fn migrate(
    setup @ GroupSetup { info, subject, .. }: &GroupSetup,
    state: &PreviousState,
    from: u32,
    query: Option<&Bytes>,
    caller: Option<&Caller>,
    lines: &mut Vec<LogLine>,
) -> Result<Call, HostFault> {
    if !subject.plugin.migrates() {
        return Ok(Call::from_outcome(Outcome::Rejection("the plugin does not export `upgrade`".into())));
    }
    let mut instance = subject.plugin.start(info, &subject.limits)?;
    let position = Position { index: 1, ordinal: 0, time_ms: INITIAL_TIME_MS };
    let store = MemoryStore::default();
    let migrated = match state {
        PreviousState::Saved(saved) => {
            let migrated = instance.migrate_memory(position, from, Box::new(Cursor::new(saved.clone())));
            lines.append(&mut instance.take_logs());
            migrated?
        }
        PreviousState::Pairs(pairs) => {
            let point = AppliedPoint::initial(Configuration::default());
            let mut loader = store.begin_load()?;
            loader.put(pairs.clone().into_iter().collect())?;
            loader.finish(&point)?;
            let overlay = match begin_upgrade(setup, &store, lines)? {
                Ok(overlay) => overlay,
                Err(failure) => return Ok(failed_call(failure)),
            };
            let migrated = instance.migrate_store(position, from, overlay);
            lines.append(&mut instance.take_logs());
            let (migrated, mut overlay) = migrated?;
            overlay.commit_command();
            store.commit(overlay.into_changes(), &point)?;
            // Query a fresh instance, as a replica would for the entries after a migration.
            instance = subject.plugin.start(info, &subject.limits)?;
            migrated
        }
    };
    instance.set_caller(caller);
    query_after_load(migrated, query, |request| instance.query(position, request, store.view()?))
}

/// Fires the plugin's upgrade timer, if it has one, as after a plugin without one. Returns the overlay for the
/// migration, and appends the timer's log lines to `lines`.
fn begin_upgrade(
    GroupSetup { info, subject, .. }: &GroupSetup,
    store: &MemoryStore,
    lines: &mut Vec<LogLine>,
) -> Result<Result<Overlay, CallFailure>, HostFault> {
    let log = MemoryLog::default();
    let start = MemoryDisk::default().start(subject.plugin.clone(), subject.digest, subject.limits.clone());
    let start = ReplicaStart { group: info.clone(), log_sink: Arc::new(log.clone()), ..start };
    let mut point = AppliedPoint { time_ms: INITIAL_TIME_MS, ..start.initial.clone() };
    let fired = fire_upgrade_timer(&start, false, &mut point, store.view()?);
    lines.append(&mut log.take());
    fired.map_err(|fault| HostFault::from_message(fault.to_string()))
}

/// Loads `state` in a fresh instance, and then runs `query`, if any. A refused state counts as a rejection.
/// Appends the lines logged during the load to `lines`.
pub(super) fn load(
    GroupSetup { info, subject, .. }: &GroupSetup,
    state: &Bytes,
    query: Option<&Bytes>,
    caller: Option<&Caller>,
    lines: &mut Vec<LogLine>,
) -> Result<Call, HostFault> {
    let mut instance = subject.plugin.start(info, &subject.limits)?;
    let position = Position { index: 1, ordinal: 0, time_ms: INITIAL_TIME_MS };
    let loaded = instance.load(position, Box::new(Cursor::new(state.clone())));
    lines.append(&mut instance.take_logs());
    instance.set_caller(caller);
    query_after_load(loaded?, query, |request| instance.query(position, request, Arc::new(EmptyView)))
}

fn query_after_load(
    load_result: Result<(), CallFailure>,
    query: Option<&Bytes>,
    run_query: impl FnOnce(&Bytes) -> Result<Call, HostFault>,
) -> Result<Call, HostFault> {
    match (load_result, query) {
        (Ok(()), Some(request)) => run_query(request),
        (Ok(()), None) => Ok(Call::from_outcome(Outcome::Reply(Bytes::new()))),
        (Err(failure), _) => Ok(failed_call(failure)),
    }
}

fn failed_call(failure: CallFailure) -> Call {
    Call::from_outcome(match failure {
        CallFailure::Refused(reason) => Outcome::Rejection(reason.into()),
        CallFailure::Trapped(trap) => Outcome::Trapped(trap),
    })
}
