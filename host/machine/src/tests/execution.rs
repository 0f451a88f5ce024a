//! Tests of the rules of execution version 2. The crate `quorate-execution` records their exact values.

use super::kit::{
    Guest, GuestExt as _, apply, engine, expect_reply, expect_trap, group, query, small_config, wat,
};
use crate::{Engine, EngineConfig, PluginLimits, newest_execution_version};
use bytes::Bytes;
use quorate_replica::ports::{GroupLimits, Outcome, Plugin, TrapKind};
use quorate_types::ExecutionVersion::{self, V1, V2};
use std::thread;

const OK: &str = "(call $ok (i32.const 0) (i32.const 0))";

fn endless_recursion() -> Guest {
    Guest::store().module("(func $down (call $down))").apply(&format!("(call $down) {OK}"))
}

#[test]
fn endless_recursion_traps_on_small_thread_stack() {
    for (version, message) in [(V1, "maximum stack size"), (V2, "maximum call depth")] {
        let plugin = engine().load(&endless_recursion().bytes(), version).expect("it compiles");
        let run =
            move || apply(plugin.start(&group(), &GroupLimits::default()).expect("it starts").as_mut(), b"");
        let call = thread::Builder::new()
            .stack_size(256 << 10)
            .spawn(run)
            .expect("a thread")
            .join()
            .expect("no panic");
        assert_eq!(expect_trap(&call).0, TrapKind::StackOverflow);
        assert!(expect_trap(&call).1.contains(message), "{call:?}");
    }
}

#[test]
fn plugin_cannot_fake_call_depth_trap() {
    let imitation = r#"(func $fake (@name "quorate:call-depth-exceeded") unreachable)"#;
    let mut instance = Guest::store().module(imitation).apply(&format!("(call $fake) {OK}")).start();
    assert_eq!(expect_trap(&apply(instance.as_mut(), b"")).0, TrapKind::Instruction);
}

#[test]
fn every_function_exit_releases_call_depth() {
    let exits = [
        "(i32.const 1) (i64.const 2)",
        "(block (loop (return (i32.const 1) (i64.const 2)))) unreachable",
        "(block (br 1 (i32.const 1) (i64.const 2))) unreachable",
        "(br_if 0 (i32.const 1) (i64.const 2) (i32.const 1)) unreachable",
        "(br_table 0 0 (i32.const 1) (i64.const 2) (i32.const 1))",
        "(return_call $leaf)",
        "(return_call_indirect (result i32 i64) (i32.const 0))",
    ];
    for exit in exits {
        let guest = Guest::store()
            .module(&format!(
                "(table funcref (elem $leaf)) (func $leaf (result i32 i64) (i32.const 1) (i64.const 2))
                 (func $leaves (result i32 i64) (call $leaf) drop drop {exit})"
            ))
            .apply(
                "(loop $again
                    (call $leaves) (local.set $n (i64.add (local.get $n))) (local.set $i (i32.add (local.get $i)))
                    (br_if $again (i32.lt_u (local.get $i) (i32.const 200000))))
                 (call $ok_u64 (local.get $n))",
            );
        assert_eq!(
            expect_reply(apply(guest.start().as_mut(), b"")).as_ref(),
            400_000_u64.to_le_bytes(),
            "{exit}"
        );
    }
}

#[test]
fn exceeding_fuel_after_the_last_fuel_check_traps_in_execution_rules_v2() {
    let straight = "(local.set $i (i32.add (local.get $i) (i32.const 1)))".repeat(5_000);
    let bytes = Guest::store().apply(&format!("(drop {OK}) {straight} (i32.const 16)")).bytes();
    let outcome = |version| {
        let limits = GroupLimits { fuel_per_command: 10_000, ..GroupLimits::default() };
        let plugin = engine().load(&bytes, version).expect("it compiles");
        apply(plugin.start(&group(), &limits).expect("it starts").as_mut(), b"")
    };
    assert_eq!(outcome(V1).outcome, Outcome::Reply(Bytes::new()));
    assert_eq!(expect_trap(&outcome(V2)).0, TrapKind::OutOfFuel);
}

/// Each core instance has its own counter, so a long chain of instances can exceed the native stack first.
#[test]
fn native_stack_overflow_is_a_trap() {
    let chain: String = (1..=40)
        .map(|link| {
            format!(
                r#"(core instance $link{link} (instantiate $Link (with "next" (instance $link{}))))"#,
                link - 1
            )
        })
        .collect();
    let modules = format!(
        r#"(core module $End (func (export "run"))) (core instance $link0 (instantiate $End))
        (core module $Link (import "next" "run" (func $next))
            (func $down (param i32) (if (local.get 0) (then (call $down (i32.sub (local.get 0) (i32.const 1)))) (else (call $next))))
            (func (export "run") (call $down (i32.const 70000))))
        {chain} (core module $Main (import "chain" "run" (func $chain))"#
    );
    let body = format!("(call $chain) {OK}");
    let text = Guest::store().apply(&body).query(&body).text().replace("(core module $Main", &modules);
    let text = text.replace("(instantiate $Main", r#"(instantiate $Main (with "chain" (instance $link40))"#);
    let plugin = engine().load(&wat(&text), V2).expect("it compiles");
    let start = || plugin.start(&group(), &GroupLimits::default()).expect("it starts");
    assert_eq!(expect_trap(&apply(start().as_mut(), b"")).0, TrapKind::StackOverflow);
    assert_eq!(expect_trap(&query(start().as_mut(), b"")).0, TrapKind::StackOverflow);
}

#[test]
fn calls_between_nested_components_require_execution_rules_v1() {
    let nested = r#"
        (component $Inner (core module $M (func (export "f"))) (core instance $m (instantiate $M))
            (func (export "f") (canon lift (core func $m "f"))))
        (instance $inner (instantiate $Inner)) (core func (canon lower (func $inner "f")))"#;
    let bytes = Guest::store().component_items(nested).bytes();
    assert_eq!(newest_execution_version(&Guest::store().bytes()), ExecutionVersion::LATEST);
    assert_eq!(newest_execution_version(&Guest::store().component_items("(core func (canon lower (func $query) (memory $libc \"memory\") (realloc (func $libc \"realloc\"))))").bytes()), V1);
    assert_eq!(engine().compile(&bytes).expect("it compiles").execution(), V1);
    let on_v2 = engine().load(&bytes, V2).expect("it compiles");
    let instance = on_v2.start(&group(), &GroupLimits::default()).expect("no fault");
    assert!(instance.start_trap().is_some_and(|trap| trap.message.contains("call each other")));
}

#[test]
fn execution_rules_v2_allow_calling_a_nested_component_only_if_it_just_traps() {
    let version = |body: &str, more: &str| {
        let nested = format!(
            r#"(component $Inner (core module $M (func (export "f") (result i32) {body})) (core instance $m (instantiate $M))
                (func (export "f") (result u32) (canon lift (core func $m "f"))))
            (instance $inner (instantiate $Inner)) {more}"#
        );
        let lifts = r#"(core module $M (func (export "f"))) (core instance $m (instantiate $M)) (func (canon lift (core func $m "f")))"#;
        newest_execution_version(&wat(&format!(
            r#"(component {nested} (core func (canon lower (func $inner "f"))) {lifts})"#
        )))
    };
    assert_eq!(version("unreachable", ""), V2);
    assert_eq!(version("i32.const 1", ""), V1);
    assert_eq!(version("unreachable", "(instance (instantiate $Inner))"), V1);
    assert_eq!(version("unreachable", r#"(export "inner" (component $Inner))"#), V1);
}

#[test]
fn upload_limits_do_not_apply_to_a_published_plugin() {
    let plugin = PluginLimits { bytes_max: 100, ..PluginLimits::default() };
    let engine = Engine::new(&EngineConfig { plugin, ..small_config() }).expect("it starts");
    assert!(engine.compile(&Guest::store().bytes()).is_err());
    assert!(engine.load(&Guest::store().bytes(), V1).is_ok());
}
