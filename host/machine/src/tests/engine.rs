//! Tests of creating an engine, and of compiling and starting plugins.

use super::kit::{Guest, GuestExt as _, apply, engine, expect_reply, expect_trap, group, small_config, wat};
use crate::{Engine, EngineConfig, PluginRefusal, WASMTIME_VERSION};
use quorate_replica::ports::{GroupLimits, Plugin, TrapKind};
use quorate_types::{MachineKind, PluginDigest};

#[test]
fn compiled_plugin_reports_kind_and_digest() {
    let bytes = Guest::store().bytes();
    let plugin = engine().compile(&bytes).expect("a store machine");
    assert_eq!((plugin.kind(), plugin.has_lifecycle()), (MachineKind::Store, false));
    assert_eq!(plugin.digest(), PluginDigest::of(&bytes));
    let plugin = Guest::memory().lifecycle("").compile();
    assert_eq!((plugin.kind(), plugin.has_lifecycle()), (MachineKind::Memory, true));
}

#[test]
fn store_and_memory_machines_reply_to_commands() {
    for guest in [Guest::store(), Guest::memory()] {
        assert_eq!(expect_reply(apply(guest.start().as_mut(), b"hello")), "hello");
    }
}

#[test]
#[cfg(all(target_arch = "x86_64", target_os = "linux"))]
fn engine_fingerprint_is_unchanged_from_the_released_version() {
    assert_eq!(engine().fingerprint().as_str(), "wasmtime-48.0.8/x86_64-unknown-linux-gnu/6f0cba947235a787");
}

#[test]
fn wasmtime_version_matches_lock_file() {
    let lock = include_str!("../../../../Cargo.lock");
    assert!(lock.contains(&format!("name = \"wasmtime\"\nversion = \"{WASMTIME_VERSION}\"\n")));
}

#[test]
fn simd_runs_on_baseline_cpu_target() {
    // A swizzle and a float rounding, which have dedicated instructions only on newer CPUs.
    let guest = Guest::store().apply(
        "(i64.extend_i32_u (i8x16.extract_lane_u 0 (i8x16.swizzle
            (v128.const i8x16 9 8 7 6 5 4 3 2 1 0 1 2 3 4 5 6) (v128.const i8x16 3 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0))))
        (i64.trunc_f64_s (f64.ceil (f64.const 1.5)))
        i64.add (call $ok_u64)",
    );
    assert_eq!(expect_reply(apply(guest.start().as_mut(), b"")).as_ref(), 8_u64.to_le_bytes());
}

#[test]
fn nans_are_canonical() {
    let guest = Guest::store().apply(
        "(call $ok_u64 (i64.reinterpret_f64 (f64.add
            (f64.reinterpret_i64 (i64.const 0x7ff8dead00000001)) (f64.const 1))))",
    );
    assert_eq!(
        expect_reply(apply(guest.start().as_mut(), b"")).as_ref(),
        0x7ff8_0000_0000_0000_u64.to_le_bytes()
    );
}

#[test]
fn plugin_that_traps_on_start_is_refused() {
    let guest = Guest::store().module("(func $start unreachable) (start $start)");
    let refusal = engine().compile(&guest.bytes()).expect_err("it cannot start");
    assert!(matches!(refusal, PluginRefusal::DoesNotStart { .. }), "{refusal}");
    assert!(refusal.to_string().contains("unreachable"), "{refusal}");
}

#[test]
fn endless_start_function_is_refused() {
    let guest = Guest::store().module("(func $start (loop $again (br $again))) (start $start)");
    let refusal = engine().compile(&guest.bytes()).expect_err("it never starts");
    assert!(matches!(refusal, PluginRefusal::DoesNotStart { .. }), "{refusal}");
    assert!(refusal.to_string().contains("out of fuel"), "{refusal}");
}

#[test]
fn oversized_initial_memory_is_refused_or_traps() {
    let refusal = engine().compile(&Guest::store().pages(5_000).bytes()).expect_err("313 MiB");
    assert!(matches!(refusal, PluginRefusal::DoesNotStart { .. }), "{refusal}");
    let limits = GroupLimits { memory_bytes_max: 64 << 10, ..GroupLimits::default() };
    // If the plugin's initial memory passed the check at upload but exceeds the group's limit, commands trap.
    // This is not a host fault.
    let call = apply(Guest::store().pages(2).start_with(&limits).as_mut(), b"");
    let (kind, message) = expect_trap(&call);
    assert_eq!(kind, TrapKind::OutOfMemory, "it needs two pages");
    assert!(message.contains("failed to start in this group"), "{message}");
}

#[test]
fn group_limits_above_engine_capacity_are_a_host_fault() {
    let engine =
        Engine::new(&EngineConfig { memory_reservation_bytes: 64 << 20, ..small_config() }).expect("starts");
    let plugin = engine.compile(&Guest::store().bytes()).expect("compiles");
    let fault = plugin
        .start(&group(), &GroupLimits::default())
        .err()
        .expect("a 256 MiB limit exceeds the 64 MiB slot");
    assert!(fault.to_string().contains("ulimit -v"), "{fault}");
    let limits = GroupLimits { table_elements_max: 200_000, ..GroupLimits::default() };
    let fault = Guest::store()
        .compile()
        .start(&group(), &limits)
        .err()
        .expect("the engine supports only 100,000 elements per table");
    assert!(fault.to_string().contains("raise table_elements_max"), "{fault}");
}

#[test]
fn impossible_engine_config_is_an_error() {
    let error =
        Engine::new(&EngineConfig { table_elements_max: u32::MAX, instances_max: 4_000, ..small_config() })
            .expect_err("256 TiB of tables");
    assert!(error.to_string().contains("failed to start"), "{error}");
}

#[test]
fn concurrent_compilations_succeed() {
    std::thread::scope(|scope| {
        for number in 0..4_u32 {
            scope.spawn(move || {
                let guest = Guest::store().apply(&format!("(call $ok_u64 (i64.const {number}))"));
                assert_eq!(
                    expect_reply(apply(guest.start().as_mut(), b"")).as_ref(),
                    u64::from(number).to_le_bytes()
                );
            });
        }
    });
}

#[test]
fn plugin_with_many_core_modules_fits_in_pool() {
    // As in a Python plugin, each module has its own memory and table.
    let modules: String = (0..20)
        .map(|number| {
            format!(
                "(core module $M{number} (memory 1) (table 10 funcref)) (core instance (instantiate $M{number}))"
            )
        })
        .collect();
    let guest = Guest::store().component_items(&modules);
    assert_eq!(expect_reply(apply(guest.start().as_mut(), b"x")), "x");
    // Sanity check: the text is a valid component.
    assert!(!wat(&guest.text()).is_empty());
}
