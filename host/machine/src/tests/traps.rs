//! Tests of how failed calls are classified as traps or host faults.

use super::kit::{
    Guest, GuestExt as _, apply, expect_reply, expect_trap, group, position_at, query, small_config,
};
use crate::{Engine, EngineConfig};
use bytes::Bytes;
use quorate_replica::{
    FIRST_UPGRADE_TIMER, Overlay,
    ports::{CallFailure, EmptyView, GroupLimits, Outcome, Plugin, Trap, TrapKind},
};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

/// Runs `run` while another thread ticks the engine's clock as fast as it can.
pub(super) fn while_ticking<T>(engine: &Engine, run: impl FnOnce() -> T) -> T {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                engine.tick();
                std::thread::yield_now();
            }
        });
        let result = run();
        done.store(true, Ordering::Relaxed);
        result
    })
}

#[test]
fn trap_message_describes_failed_instruction() {
    let cases = [
        ("unreachable", "wasm `unreachable` instruction executed"),
        ("(drop (i32.div_u (i32.const 1) (i32.const 0))) unreachable", "integer divide by zero"),
        ("(drop (i32.load (i32.const 0x40000000))) unreachable", "out of bounds memory access"),
        ("(drop (i32.trunc_f64_s (f64.const nan))) unreachable", "invalid conversion to integer"),
    ];
    for (body, message) in cases {
        let call = apply(Guest::store().apply(body).start().as_mut(), b"");
        assert_eq!(expect_trap(&call), (TrapKind::Instruction, message));
        assert_eq!(call.fuel, GroupLimits::default().fuel_per_command, "a trap costs the whole budget");
    }
}

#[test]
fn endless_loop_runs_out_of_fuel() {
    let call = apply(Guest::store().apply("(loop $again (br $again)) unreachable").start().as_mut(), b"");
    let message = "the call exceeded the group's fuel limit of 200000000; raise it with `quorate group set GROUP \
                   --limit fuel_per_command=VALUE`";
    assert_eq!(expect_trap(&call), (TrapKind::OutOfFuel, message));
    assert_eq!((call.fuel, call.fuel_used()), (200_000_000, 200_000_000));
}

#[test]
fn trap_that_enters_the_replicated_state_keeps_its_released_wording() {
    let spin = "(loop $again (br $again)) unreachable";
    let limits =
        GroupLimits { fuel_per_command: 10_000, fuel_per_migration: 10_000, ..GroupLimits::default() };
    let plugin = Guest::store().timers(spin).upgrade("(i32.const 1)", spin).compile();
    let start = || plugin.start(&group(), &limits).expect("starts");
    let message = "the call exceeded the group's fuel limit";
    let (migrated, _) = start().migrate_store(position_at(10), 0, Overlay::empty()).expect("no fault");
    assert_eq!(
        migrated,
        Err(CallFailure::Trapped(Trap { kind: TrapKind::OutOfFuel, message: message.into() }))
    );
    let (fired, _) = start().fired(position_at(10), FIRST_UPGRADE_TIMER, Overlay::empty()).expect("no fault");
    assert_eq!(expect_trap(&fired).1, message);
}

#[test]
fn trap_reports_the_fuel_that_it_used() {
    let call = apply(Guest::store().apply("(drop (call $random)) unreachable").start().as_mut(), b"");
    assert!((100..200).contains(&call.fuel_used()), "{call:?}");
}

#[test]
fn access_below_address_zero_is_explained_as_a_stack_overflow() {
    let guest = Guest::store().apply("(i32.store offset=12 (i32.const -16) (i32.const 0)) unreachable");
    let call = apply(guest.start().as_mut(), b"");
    let (kind, message) = expect_trap(&call);
    assert_eq!(kind, TrapKind::Instruction, "the kind is replicated");
    assert!(
        message.starts_with("out of bounds memory access") && message.contains("overflowed its stack"),
        "{message}"
    );
}

#[test]
fn query_has_its_own_fuel_budget() {
    let limits = GroupLimits { fuel_per_query: 12_345, ..GroupLimits::default() };
    let guest = Guest::store().query("(loop $again (br $again)) unreachable");
    let call = query(guest.start_with(&limits).as_mut(), b"");
    assert_eq!((expect_trap(&call).0, call.fuel), (TrapKind::OutOfFuel, 12_345));
    assert!(expect_trap(&call).1.contains("--limit fuel_per_query="));
}

#[test]
fn endless_recursion_overflows_the_stack() {
    let guest = Guest::store()
        .module(
            "(func $deeper (param i32) (result i32) (i32.add (i32.const 1) (call $deeper (local.get 0))))",
        )
        .apply("(call $deeper (i32.const 0))");
    let call = apply(guest.start().as_mut(), b"");
    assert_eq!(expect_trap(&call).0, TrapKind::StackOverflow);
}

#[test]
fn endless_host_call_loops_trap() {
    let calls = [
        "(call $group (i32.const 64))",
        "(call $log (i32.const 2) (i32.const 0) (i32.const 60000))",
        "(drop (call $random))",
    ];
    for host_call in calls {
        let guest = Guest::store().apply(&format!("(loop $again {host_call} (br $again)) unreachable"));
        let limits = GroupLimits { fuel_per_command: 10_000_000, ..GroupLimits::default() };
        let call = apply(guest.start_with(&limits).as_mut(), b"");
        // Each `group` call allocates the name in the guest, so that loop may run out of either fuel or
        // memory.
        assert!(matches!(expect_trap(&call).0, TrapKind::OutOfFuel | TrapKind::OutOfMemory), "{host_call}");
        assert!(call.logs.len() <= 64);
    }
}

#[test]
fn oversized_reply_traps() {
    let limits = GroupLimits { reply_bytes_max: 4, ..GroupLimits::default() };
    assert_eq!(expect_reply(apply(Guest::store().start_with(&limits).as_mut(), b"1234")), "1234");
    let mut instance = Guest::store().start_with(&limits);
    let call = apply(instance.as_mut(), b"12345");
    assert_eq!(
        expect_trap(&call),
        (
            TrapKind::LimitExceeded,
            "the response is 5 bytes, but the group's limit is 4; raise it with `quorate group set GROUP --limit \
             reply_bytes_max=VALUE`"
        )
    );
    assert_eq!(call.fuel, limits.fuel_per_command);
    assert!(
        instance.apply(position_at(11), &Bytes::new(), Overlay::empty()).is_err(),
        "the instance is poisoned"
    );
    let rejecting = Guest::store().query("(call $err (local.get $ptr) (local.get $len))");
    let call = query(rejecting.start_with(&limits).as_mut(), b"12345");
    assert_eq!(
        expect_trap(&call).0,
        TrapKind::LimitExceeded,
        "the limit also applies to rejections and queries"
    );
}

#[test]
fn copying_too_much_in_one_call_traps() {
    let limits = GroupLimits { host_call_bytes_max: 64 << 10, ..GroupLimits::default() };
    let log = |bytes: u32| {
        let body = format!(
            "(call $log (i32.const 2) (i32.const 0) (i32.const {bytes})) (call $ok (i32.const 0) (i32.const 0))"
        );
        apply(Guest::store().pages(2).apply(&body).start_with(&limits).as_mut(), b"")
    };
    expect_reply(log(65_536));
    let call = log(65_537);
    assert_eq!(expect_trap(&call).0, TrapKind::LimitExceeded);
    let answer = Guest::store().pages(2).apply("(call $ok (i32.const 0) (i32.const 65537))");
    let call = apply(answer.start_with(&limits).as_mut(), b"");
    assert_eq!(expect_trap(&call).0, TrapKind::LimitExceeded, "the copy limit also applies to replies");
}

#[test]
fn component_abi_violation_traps() {
    let bodies = [
        // An out-of-bounds list, a misaligned result, an invalid result discriminant, and an out-of-bounds
        // result.
        "(call $ok (i32.const 65535) (i32.const 2))",
        "(i32.const 17)",
        "(call $answer (i32.const 2) (i32.const 0) (i32.const 0))",
        "(i32.const -4)",
    ];
    for body in bodies {
        let call = apply(Guest::store().apply(body).start().as_mut(), b"");
        let (kind, message) = expect_trap(&call);
        assert_eq!(kind, TrapKind::Instruction, "{body}: {message}");
    }
}

#[test]
fn invalid_utf8_string_traps() {
    let guest = Guest::store().module(r#"(data (i32.const 512) "\ff\fe")"#).apply(
        "(call $log (i32.const 2) (i32.const 512) (i32.const 2)) (call $ok (i32.const 0) (i32.const 0))",
    );
    assert_eq!(expect_trap(&apply(guest.start().as_mut(), b"")).0, TrapKind::Instruction);
}

#[test]
fn invalid_log_level_traps() {
    let guest = Guest::store().apply(
        "(call $log (i32.const 5) (i32.const 0) (i32.const 0)) (call $ok (i32.const 0) (i32.const 0))",
    );
    assert_eq!(expect_trap(&apply(guest.start().as_mut(), b"")).0, TrapKind::Instruction);
}

#[test]
fn call_after_trap_is_a_host_fault() {
    let mut instance = Guest::store().apply("unreachable").start();
    expect_trap(&apply(instance.as_mut(), b""));
    let fault = instance
        .apply(position_at(11), &Bytes::new(), Overlay::empty())
        .expect_err("the instance is poisoned");
    assert!(fault.to_string().contains("again"), "{fault}");
    assert!(instance.query(position_at(11), &Bytes::new(), Arc::new(EmptyView)).is_err());
}

#[test]
fn trap_does_not_affect_other_instances() {
    let plugin = Guest::store()
        .apply("(if (local.get $len) (then unreachable)) (call $ok (i32.const 0) (i32.const 0))")
        .compile();
    let start = || plugin.start(&group(), &GroupLimits::default()).expect("starts");
    let (mut first, mut second) = (start(), start());
    expect_trap(&apply(first.as_mut(), b"x"));
    expect_reply(apply(second.as_mut(), b""));
}

#[test]
fn stack_overflow_trap_is_deterministic() {
    let plugin = Guest::store()
        .module(
            "(func $deeper (param i32) (result i32) (i32.add (i32.const 1) (call $deeper (local.get 0))))",
        )
        .apply("(call $deeper (i32.const 0))")
        .compile();
    let run = || {
        let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
        apply(instance.as_mut(), b"").outcome
    };
    let first = run();
    assert!(matches!(first, Outcome::Trapped(_)));
    assert!((0..10).all(|_| run() == first));
}

#[test]
fn query_timeout_is_a_trap() {
    let engine = Engine::new(&small_config()).expect("starts");
    for guest in [Guest::store(), Guest::memory()] {
        let guest = guest.query("(loop $again (br $again)) unreachable");
        let plugin = engine.compile(&guest.bytes()).expect("compiles");
        let limits = GroupLimits { fuel_per_query: u64::MAX >> 1, ..GroupLimits::default() };
        let call = while_ticking(&engine, || {
            let mut instance = plugin.start(&group(), &limits).expect("starts");
            query(instance.as_mut(), b"")
        });
        assert_eq!(expect_trap(&call), (TrapKind::Watchdog, "the call exceeded this node's time limit"));
    }
}

#[test]
fn command_timeout_is_a_host_fault() {
    let engine = Engine::new(&EngineConfig { apply_ticks_max: 10, ..small_config() }).expect("starts");
    let guest = Guest::store().apply("(loop $again (br $again)) unreachable");
    let plugin = engine.compile(&guest.bytes()).expect("compiles");
    let limits = GroupLimits { fuel_per_command: u64::MAX >> 1, ..GroupLimits::default() };
    let mut instance = plugin.start(&group(), &limits).expect("starts");
    let fault = while_ticking(&engine, || {
        instance
            .apply(position_at(10), &Bytes::new(), Overlay::empty())
            .expect_err("a timeout must not be a command's outcome")
    });
    assert!(fault.to_string().contains("watchdog"), "{fault}");
}

#[test]
fn command_never_times_out_unless_the_engine_is_ticked() {
    let engine = Engine::new(&EngineConfig { apply_ticks_max: 1, ..small_config() }).expect("starts");
    let guest = Guest::store().apply("(loop $again (br $again)) unreachable");
    let plugin = engine.compile(&guest.bytes()).expect("compiles");
    let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
    assert_eq!(expect_trap(&apply(instance.as_mut(), b"")).0, TrapKind::OutOfFuel);
}
