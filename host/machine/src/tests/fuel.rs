//! Tests that fuel consumption is exact and deterministic.

use super::kit::{Guest, GuestExt as _, apply, engine, expect_reply, group, position_at, small_config};
use crate::{Engine, EngineConfig};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{GroupLimits, Instance, Plugin},
};
use quorate_types::ExecutionVersion;

/// A plugin that makes a few host calls, and then consumes fuel in proportion to the first byte of the
/// command.
fn worker() -> Guest {
    Guest::store().apply(
        "(drop (call $random))
        (call $put (local.get $ptr) (local.get $len) (local.get $ptr) (local.get $len))
        (call $get (local.get $ptr) (local.get $len) (i32.const 64))
        (local.set $i (i32.mul (i32.load8_u (local.get $ptr)) (i32.const 100)))
        (loop $again (br_if $again (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))
        (call $ok (i32.load (i32.const 68)) (i32.load (i32.const 72)))",
    )
}

fn fuel_used(instance: &mut dyn Instance, command: &'static [u8]) -> u64 {
    let call = apply(instance, command);
    let fuel = call.fuel;
    assert_eq!(expect_reply(call), command);
    fuel
}

#[test]
fn command_fuel_matches_exact_values() {
    // Replicas must agree on these values. Changing a cost requires a new execution version.
    for (version, expected) in
        [(ExecutionVersion::V1, (38, [3_889, 7_889])), (ExecutionVersion::V2, (62, [3_913, 7_913]))]
    {
        let measure = |guest: Guest, command| {
            let plugin = engine().load(&guest.bytes(), version).expect("compiles");
            fuel_used(plugin.start(&group(), &GroupLimits::default()).expect("starts").as_mut(), command)
        };
        let work = [&b"\x01abc"[..], b"\x09abc"].map(|command| measure(worker(), command));
        assert_eq!((measure(Guest::store(), b"abc"), work), expected);
    }
}

#[test]
fn fresh_instances_use_same_fuel() {
    let plugin = worker().compile();
    let measure = || {
        let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
        [fuel_used(instance.as_mut(), b"\x05one"), fuel_used(instance.as_mut(), b"\x07two")]
    };
    let first = measure();
    assert!((0..20).all(|_| measure() == first));
}

#[test]
fn engine_config_does_not_affect_fuel() {
    let configs = [
        EngineConfig { instances_max: 4, memory_keep_resident_bytes: 0, ..small_config() },
        EngineConfig { parallel_compilation: false, memory_reservation_bytes: 512 << 20, ..small_config() },
        EngineConfig { query_ticks_max: 1, table_elements_max: 200_000, ..small_config() },
    ];
    let expected = fuel_used(worker().start().as_mut(), b"\x05one");
    for config in configs {
        let engine = Engine::new(&config).expect("starts");
        let plugin = engine.compile(&worker().bytes()).expect("compiles");
        let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
        assert_eq!(fuel_used(instance.as_mut(), b"\x05one"), expected, "{config:?}");
    }
}

#[test]
fn command_traps_at_exact_fuel_limit() {
    let fuel = fuel_used(worker().start().as_mut(), b"\xffabc");
    let apply_with_fuel = |fuel_per_command| {
        let limits = GroupLimits { fuel_per_command, ..GroupLimits::default() };
        apply(worker().start_with(&limits).as_mut(), b"\xffabc")
    };
    // A call succeeds only if at least one unit of fuel is left when it returns.
    let call = apply_with_fuel(fuel + 1);
    assert_eq!(call.fuel, fuel);
    expect_reply(call);
    let call = apply_with_fuel(fuel);
    assert_eq!(call.fuel, fuel, "a trap costs the whole budget");
    super::kit::expect_trap(&call);
}

#[test]
fn host_calls_cost_fuel_per_byte() {
    let logger = Guest::store().apply(
        "(call $log (i32.const 2) (i32.const 0) (i32.load8_u (local.get $ptr)))
        (call $ok (i32.const 0) (i32.const 0))",
    );
    let fuel = |command: &'static [u8]| apply(logger.start().as_mut(), command).fuel;
    assert_eq!(fuel(b"\x64") - fuel(b"\x0a"), 90);
}

#[test]
fn each_call_has_its_own_fuel_budget() {
    let mut instance = worker().start();
    let first = fuel_used(instance.as_mut(), b"\x05one");
    for _ in 0..50 {
        assert_eq!(fuel_used(instance.as_mut(), b"\x05one"), first, "this guest's allocator is stateless");
    }
}

#[test]
fn apply_receives_log_position() {
    let guest = Guest::store().apply(
        "(i64.store (i32.const 64) (local.get $index))
        (i32.store (i32.const 72) (local.get $ordinal))
        (i64.store (i32.const 80) (local.get $time))
        (call $ok (i32.const 64) (i32.const 24))",
    );
    let position = quorate_types::Position { index: 3, ordinal: 4, time_ms: 5 };
    let command = Bytes::new();
    let (call, _) = guest.start().apply(position, &command, Overlay::empty()).expect("no fault");
    let reply = expect_reply(call);
    assert_eq!(reply[..8], 3_u64.to_le_bytes());
    assert_eq!(reply[8..12], 4_u32.to_le_bytes());
    assert_eq!(reply[16..], 5_u64.to_le_bytes());
    assert_eq!(position_at(10).index, 10);
    assert!(!engine().fingerprint().as_str().is_empty());
}
