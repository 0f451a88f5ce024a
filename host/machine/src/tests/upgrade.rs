//! Tests of state versions and migrations.

use super::kit::{Guest, GuestExt as _, data_segment, engine, position_at};
use quorate_replica::{
    Overlay,
    ports::{CallFailure, EmptyView, GroupLimits, Plugin, TrapKind},
};
use std::{io::Cursor, sync::Arc};

const OK: &str = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";

fn overlay(limits: &GroupLimits) -> Overlay {
    Overlay::for_migration(Arc::new(EmptyView), limits)
}

/// Migrates an empty store from state version 3, and returns the result and the changes.
fn run_migration(guest: &Guest, limits: &GroupLimits) -> (Result<(), CallFailure>, Overlay) {
    let mut instance = guest.start_with(limits);
    instance.migrate_store(position_at(10), 3, overlay(limits)).expect("no fault")
}

fn trap_kind(result: &Result<(), CallFailure>) -> Option<TrapKind> {
    match result {
        Err(CallFailure::Trapped(trap)) => Some(trap.kind),
        _ => None,
    }
}

#[test]
fn plugin_reports_state_version() {
    let plain = Guest::store().compile();
    assert_eq!((plain.state_version(), plain.migrates()), (0, false));
    let second = Guest::store().upgrade("(i32.const 7)", OK).compile();
    assert_eq!((second.state_version(), second.migrates()), (7, true));
}

#[test]
fn failing_state_version_call_refuses_plugin() {
    for body in ["unreachable", "(loop $for_ever (br $for_ever)) unreachable"] {
        let bytes = Guest::store().upgrade(body, OK).bytes();
        let refusal = engine().compile(&bytes).expect_err("the plugin does not return a state version");
        assert!(refusal.to_string().contains("state-version"), "{refusal}");
    }
}

#[test]
fn store_migration_gets_source_version_and_writes_store() {
    let guest = Guest::store().upgrade(
        "(i32.const 7)",
        "(i32.store (i32.const 64) (local.get $from))
        (call $put (i32.const 64) (i32.const 1) (i32.const 64) (i32.const 4))
        (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
    );
    let (result, store) = run_migration(&guest, &GroupLimits::default());
    assert_eq!(result, Ok(()));
    let value = store.get(&[3]).expect("no fault").expect("the migration wrote the key");
    assert_eq!(value.as_ref(), [3, 0, 0, 0]);
}

#[test]
fn memory_migration_reads_saved_state() {
    let guest = Guest::memory().upgrade(
        "(i32.const 7)",
        "(call $read (i32.const 4) (i32.const 64))
        (if (i32.ne (i32.load (i32.load (i32.const 64))) (i32.const 0x64636261)) (then unreachable))
        (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
    );
    let migrate = |saved: &'static [u8]| {
        let mut instance = guest.start();
        instance.migrate_memory(position_at(10), 0, Box::new(Cursor::new(saved))).expect("no fault")
    };
    assert_eq!(migrate(b"abcd"), Ok(()));
    assert_eq!(trap_kind(&migrate(b"efgh")), Some(TrapKind::Instruction));
}

#[test]
fn take_logs_returns_log_lines_written_during_migration() {
    let logs = format!("(call $log (i32.const 2) (i32.const 512) (i32.const 4)) {OK}");
    let migrating =
        |guest: Guest| guest.module(&data_segment(512, "here")).upgrade("(i32.const 7)", &logs).start();
    let mut store = migrating(Guest::store());
    let (result, _) =
        store.migrate_store(position_at(10), 3, overlay(&GroupLimits::default())).expect("no fault");
    assert_eq!((result, store.take_logs()[0].message.as_str()), (Ok(()), "here"));
    let mut memory = migrating(Guest::memory());
    let result = memory.migrate_memory(position_at(10), 3, Box::new(std::io::empty())).expect("no fault");
    assert_eq!((result, memory.take_logs()[0].message.as_str()), (Ok(()), "here"));
}

#[test]
fn migration_has_own_limits_and_can_reject() {
    let limits = GroupLimits {
        fuel_per_command: 10_000,
        fuel_per_migration: 200_000,
        changed_bytes_per_command_max: 1,
        changed_bytes_per_migration_max: 100,
        ..GroupLimits::default()
    };
    let puts = |bytes: u32| {
        let body = format!(
            "(call $put (i32.const 64) (i32.const 1) (i32.const 64) (i32.const {bytes}))
            (local.set $i (i32.const 10000))
            (loop $burn (br_if $burn (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))
            {OK}"
        );
        Guest::store().upgrade("(i32.const 7)", &body)
    };
    assert_eq!(run_migration(&puts(99), &limits).0, Ok(()), "a migration may exceed the limits of a command");
    assert_eq!(trap_kind(&run_migration(&puts(100), &limits).0), Some(TrapKind::LimitExceeded));
    let endless = Guest::store().upgrade("(i32.const 7)", "(loop $for_ever (br $for_ever)) unreachable");
    assert_eq!(trap_kind(&run_migration(&endless, &limits).0), Some(TrapKind::OutOfFuel));
    let refusing = Guest::store().upgrade(
        "(i32.const 7)",
        "(i32.store (i32.const 64) (i32.const 0x6f6e))
        (call $answer (i32.const 1) (i32.const 64) (i32.const 2))",
    );
    assert_eq!(run_migration(&refusing, &limits).0, Err(CallFailure::Refused("no".into())));
}

#[test]
fn migration_cannot_emit_propose_or_set_timers() {
    for call in [
        "(call $emit (i32.const 64) (i32.const 1) (i32.const 64) (i32.const 1))",
        "(call $propose (i32.const 64) (i32.const 1))",
        "(call $set-timer (i64.const 1) (i64.const 1))",
    ] {
        let body = format!("(i32.store8 (i32.const 64) (i32.const 97)) {call} {OK}");
        let guest = Guest::store().upgrade("(i32.const 7)", &body);
        let result = run_migration(&guest, &GroupLimits::default()).0;
        assert_eq!(trap_kind(&result), Some(TrapKind::NotAllowed), "{call}: {result:?}");
    }
}
