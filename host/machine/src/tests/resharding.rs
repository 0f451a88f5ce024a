//! Tests of the `range` imports and the `resharding` exports.

use super::kit::{
    Guest, GuestExt as _, SharedBuffer, apply, engine, expect_reply, expect_trap, position_at, query,
};
use crate::PluginRefusal;
use quorate_replica::{
    Overlay,
    ports::{Call, GroupLimits, Outcome, Plugin, TrapKind},
};
use quorate_types::{Bounds, Partitioning, RangeState, Route};
use std::{io, sync::Arc};

const OK: &str = "(call $ok (i32.const 0) (i32.const 0))";
/// WAT that replies with the list at address 104.
const REPLY_WITH_LIST: &str = "(call $ok (i32.load (i32.const 104)) (i32.load (i32.const 108)))";

fn guest(body: &str) -> Guest {
    Guest::store().resharding(OK, OK).apply(body).query(body)
}

/// Runs `body` as `release` and as `adopt`.
fn release_and_adopt(body: &str, limits: &GroupLimits) -> [Call; 2] {
    let start = || Guest::memory().resharding(body, body).start_with(limits);
    [
        start().release(position_at(10), b"", 1, Box::new(io::sink()), Overlay::empty()).expect("no fault").0,
        start().adopt(position_at(10), Box::new(io::empty()), Overlay::empty()).expect("no fault").0,
    ]
}

#[test]
fn routing_key_is_visible_for_exactly_one_call() {
    let absent = "(if (i32.eqz (i32.load8_u (i32.const 100))) (then (return (call $err (i32.const 0) (i32.const 0)))))";
    let mut instance = guest(&format!("(call $key (i32.const 100)) {absent} {REPLY_WITH_LIST}")).start();
    for call in [apply, query] {
        for key in ["ada", ""] {
            instance.set_route(&Route::to(key));
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), key);
            assert_eq!(call(instance.as_mut(), b"").outcome, Outcome::Rejection("".into()));
        }
    }
}

#[test]
fn key_position_and_bounds_host_calls_reflect_the_current_range_and_cost_fuel() {
    let range =
        Arc::new(RangeState::new(Partitioning::Hashed, Bounds { start: "g".into(), end: Some("pq".into()) }));
    for (call, unsharded, sharded, extra_fuel) in [
        ("$position (local.get $ptr) (local.get $len)", "abc", Partitioning::Hashed.position(b"abc"), 500),
        ("$bounds", "", "g".into(), 3),
    ] {
        let mut instance = guest(&format!("(call {call} (i32.const 104)) {REPLY_WITH_LIST}")).start();
        let before = apply(instance.as_mut(), b"abc");
        instance.set_range(&range);
        let after = apply(instance.as_mut(), b"abc");
        assert!(after.fuel >= before.fuel + extra_fuel, "{call}");
        assert_eq!((expect_reply(before), expect_reply(after)), (unsharded.into(), sharded));
    }
}

#[test]
fn state_moved_between_ranges_is_streamed_and_the_receiving_plugin_can_set_timers() {
    let release =
        "(call $write (local.get $ptr) (local.get $bytes)) (call $ok (local.get $ptr) (local.get $len))";
    let adopt = format!(
        "(call $read (i32.const 9) (i32.const 104)) (call $set-timer (i64.load32_u (i32.const 108)) (local.get $time)) {OK}"
    );
    for guest in [Guest::store(), Guest::memory()] {
        assert!(!guest.compile().reshards());
        let guest = guest.timers(OK).resharding(release, &adopt);
        assert!(guest.compile().reshards() && guest.compile().checked().imports_range);
        let (mut instance, sink) = (guest.start(), SharedBuffer::default());
        let (call, _) = instance
            .release(position_at(10), b"floor", 2, Box::new(sink.clone()), Overlay::empty())
            .expect("no fault");
        assert_eq!(expect_reply(call), "floor");
        assert_eq!(*sink.0.lock().expect("not poisoned"), b"fl");
        let (call, _) =
            instance.adopt(position_at(11), Box::new(&b"fl"[..]), Overlay::empty()).expect("no fault");
        assert_eq!(call.timers, [(2, Some(1_000))].into());
    }
}

#[test]
fn resharding_calls_use_the_migration_fuel_limit_and_cannot_emit_events() {
    let limits = GroupLimits { fuel_per_migration: 12_345, ..GroupLimits::default() };
    for call in release_and_adopt("(loop $again (br $again)) unreachable", &limits) {
        assert_eq!((expect_trap(&call).0, call.fuel), (TrapKind::OutOfFuel, 12_345));
    }
    for call in release_and_adopt(&format!("(call $emit {}) {OK}", "(i32.const 0)".repeat(4)), &limits) {
        assert_eq!(expect_trap(&call).0, TrapKind::NotAllowed);
    }
    for call in release_and_adopt(
        "(call $cancel-timer (i64.const 1)) (call $err (i32.const 200) (i32.const 1))",
        &limits,
    ) {
        assert_eq!((call.outcome, call.timers.len()), (Outcome::Rejection("\\u{0}".into()), 0));
    }
}

#[test]
fn plugin_that_reads_range_bounds_too_early_or_lacks_adopt_export_is_refused() {
    let early = guest(OK).upgrade("(call $bounds (i32.const 104)) (i32.const 1)", OK);
    let refusal = engine().compile(&early.bytes()).expect_err("the plugin should be refused");
    assert!(refusal.to_string().contains("the range is not known"), "{refusal}");
    let without_adopt = super::kit::wat(&guest(OK).text().replace(r#"(export "adopt" (func $adopt))"#, ""));
    assert!(matches!(engine().check(&without_adopt), Err(PluginRefusal::MissingExport { .. })));
}
