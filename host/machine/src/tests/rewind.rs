//! Tests of rewinding, with plugins that try to carry state from one use of an instance to the next.

use super::{
    kit::{Guest, apply, expect_reply, expect_trap, group, query, small_config},
    wasi,
};
use crate::{CompiledPlugin, Engine, EngineConfig};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    determinism::Random,
    ports::{Call, GroupInfo, GroupLimits, Instance, Plugin},
};
use quorate_types::{ExecutionVersion, GroupId, Position};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

struct Fixture {
    engine: Engine,
    plugin: Arc<CompiledPlugin>,
}

impl Fixture {
    fn new(component: &[u8], config: &EngineConfig) -> Self {
        let engine = Engine::new(config).expect("the engine starts");
        Self { plugin: engine.compile(component).expect("it compiles"), engine }
    }

    fn start(&self, group: &GroupInfo) -> Box<dyn Instance> {
        self.plugin.start(group, &GroupLimits::default()).expect("it starts")
    }

    fn apply_entry(&self, group: &GroupInfo, command: &Bytes) -> Call {
        self.start(group).apply(Position::default(), command, Overlay::empty()).expect("no fault").0
    }

    fn reused(&self) -> u64 {
        self.engine.instance_stats().reused
    }
}

fn named_group(id: u64, name: &str) -> GroupInfo {
    GroupInfo { id: GroupId(id), name: name.parse().expect("a name") }
}

/// Asserts that every rewinding mode yields the same replies and fuel as new instances, and reuses an
/// instance `reused` times.
#[track_caller]
fn assert_matches_new_instances(component: &[u8], entries: &[(GroupInfo, Bytes)], reused: u64) {
    let run = |config: EngineConfig| {
        let fixture = Fixture::new(component, &config);
        let calls = entries.iter().map(|(group, command)| fixture.apply_entry(group, command));
        (calls.map(|call| (call.fuel, expect_reply(call))).collect::<Vec<_>>(), fixture.reused())
    };
    let (expected, reuse_count) = run(EngineConfig { rewind_instances: false, ..small_config() });
    assert_eq!(reuse_count, 0);
    // Verification reads all pages, which could hide a bug. The plugin's own view is therefore also tested
    // without it.
    for (use_page_scan, verify_rewinds) in [(true, true), (true, false), (false, true), (false, false)] {
        let found = run(EngineConfig { use_page_scan, verify_rewinds, ..small_config() });
        assert_eq!(
            found,
            (expected.clone(), reused),
            "scan: {use_page_scan}, verification: {verify_rewinds}"
        );
    }
}

fn three_entries() -> Vec<(GroupInfo, Bytes)> {
    vec![(group(), Bytes::new()); 3]
}

#[test]
fn scattered_writes_are_undone_in_every_memory() {
    const ENTRIES: u64 = 60;
    // The second memory has initial data, a page that the start function zeroes, and pages that it fills.
    let module = format!(
        r#"(memory $second 32) (data (memory $second) (i32.const 0) "{}")
        (func $begin
            (memory.fill $second (i32.const 8192) (i32.const 0) (i32.const 4096))
            (memory.fill $second (i32.const 900000) (i32.const 7) (i32.const 200000)))
        (start $begin)"#,
        "d".repeat(200_000)
    );
    // Sums and overwrites the word at each address of the command, and the first word, which the accessor borrows.
    let body = "(local.set $n (i64.load $second (i32.const 0)))
        (i64.store $second (i32.const 0) (i64.const -1))
        (loop $next
            (local.set $len (i32.sub (local.get $len) (i32.const 8)))
            (local.set $i (i32.load (i32.add (local.get $ptr) (local.get $len))))
            (local.set $n (i64.add (local.get $n)
                (i64.add (i64.load $second (local.get $i)) (i64.load offset=65536 (local.get $i)))))
            (i64.store $second (local.get $i) (i64.const 1))
            (i64.store offset=65536 (local.get $i) (i64.const 1))
            (br_if $next (local.get $len)))
        (call $ok_u64 (local.get $n))";
    let mut random = Random::new(1);
    // Each word straddles two pages.
    let mut command = || (0..30).flat_map(|_| (random.below(511) * 4096 + 4092).to_le_bytes()).collect();
    let entries: Vec<_> = (0..ENTRIES).map(|_| (group(), command())).collect();
    assert_matches_new_instances(
        &Guest::store().pages(33).module(&module).apply(body).bytes(),
        &entries,
        ENTRIES - 1,
    );
}

#[test]
fn rewind_restores_globals_of_every_type() {
    let (mut module, mut begin, mut body) = (String::new(), String::new(), String::new());
    for (index, kind) in ["i32", "i64", "f32", "f64", "v128"].into_iter().enumerate() {
        let value = |number: u8| match kind {
            "v128" => format!("(v128.const i64x2 {number} {number})"),
            _ => format!("({kind}.const {number})"),
        };
        module += &format!("(global ${kind} (mut {kind}) {})", value(1));
        begin += &format!("(global.set ${kind} {})", value(2));
        let address = 256 + 16 * index;
        body += &format!(
            "({kind}.store (i32.const {address}) (global.get ${kind})) (global.set ${kind} {})",
            value(3)
        );
    }
    let module = format!("{module} (func $begin {begin}) (start $begin)");
    let body = format!("{body} (call $ok (i32.const 256) (i32.const 80))");
    assert_matches_new_instances(&Guest::store().module(&module).apply(&body).bytes(), &three_entries(), 2);

    // A memory machine has no accessors.
    let start_fuel = |guest: Guest| {
        let fixture = Fixture::new(&guest.module(&module).bytes(), &small_config());
        fixture.plugin.start_measured(&group(), &GroupLimits::default()).fuel_left()
    };
    assert_eq!(start_fuel(Guest::store()), start_fuel(Guest::memory()));
}

#[test]
fn state_that_cannot_be_restored_prevents_instance_reuse() {
    let module = r#"(table $t 2 funcref) (elem (table $t) (i32.const 0) func $one $two)
        (func $one (result i64) i64.const 1) (func $two (result i64) i64.const 2)
        (elem $elements func $two) (data $bytes "x") (memory $empty 0)"#;
    let component = |more: &str, change: &str| {
        let body = format!("(call $ok_u64 (call_indirect $t (result i64) (i32.const 0))) {change}");
        Guest::store().pages(300).module(&format!("{module} {more}")).apply(&body).bytes()
    };
    assert_matches_new_instances(&component("", ""), &three_entries(), 2);
    for (more, change) in [
        ("", "(table.set $t (i32.const 0) (ref.func $two))"),
        ("", "(table.fill $t (i32.const 0) (ref.func $two) (i32.const 1))"),
        ("", "(table.copy $t $t (i32.const 0) (i32.const 1) (i32.const 1))"),
        ("", "(table.init $t $elements (i32.const 0) (i32.const 0) (i32.const 1))"),
        ("", "(drop (table.grow $t (ref.func $two) (i32.const 1)))"),
        ("", "(elem.drop $elements)"),
        ("", "(memory.init $bytes (i32.const 0) (i32.const 0) (i32.const 1)) (data.drop $bytes)"),
        ("", "(drop (memory.grow (i32.const 1)))"),
        ("", "(drop (memory.grow $empty (i32.const 1)))"),
        ("", "(memory.fill (i32.const 4096) (i32.const 1) (i32.const 17000000))"),
        ("(func $begin (drop (memory.grow $empty (i32.const 1)))) (start $begin)", ""),
        ("(global $f (mut funcref) (ref.func $one))", "(global.set $f (ref.func $two))"),
    ] {
        assert_matches_new_instances(&component(more, change), &three_entries(), 0);
    }
}

#[test]
fn a_change_of_resource_handles_prevents_instance_reuse() {
    let opened = "(global $out (mut i32) (i32.const 0)) (func $begin (global.set $out (call $get-stdout))) (start $begin)";
    for (body, reused) in [
        ("(call $print (global.get $out) (i32.const 0) (i32.const 1) (i32.const 64))", 2),
        ("(global.set $out (call $get-stdout))", 0),
        ("(call $close (global.get $out))", 0),
    ] {
        let body = format!("{body} (call $ok_u64 (i64.extend_i32_u (global.get $out)))");
        assert_matches_new_instances(
            &wasi::with_wasi(&Guest::store().module(opened).apply(&body)),
            &three_entries(),
            reused,
        );
    }
    let own = Guest::store()
        .component_items("(type $own (resource (rep i32))) (core func (canon resource.new $own))");
    assert_matches_new_instances(&own.bytes(), &three_entries(), 0);
}

#[test]
fn groups_reuse_each_others_instances_only_within_tenant_and_if_initialization_ignores_group() {
    let groups = [
        named_group(1, "acme/a"),
        named_group(2, "acme/b"),
        named_group(3, "other/a"),
        named_group(1, "acme/a"),
    ];
    let entries = groups.map(|group| (group, Bytes::new()));
    let body = "(call $group (i32.const 272)) (i64.store (i32.const 288) (call $random))
        (call $ok (i32.const 256) (i32.const 40))";
    for (begin, reused) in
        [("", 2), ("(call $group (i32.const 256))", 1), ("(i64.store (i32.const 256) (call $random))", 1)]
    {
        let guest = Guest::store().module(&format!("(func $begin {begin}) (start $begin)")).apply(body);
        assert_matches_new_instances(&guest.bytes(), &entries, reused);
    }
}

#[test]
fn instance_is_reused_after_a_query_but_not_after_trap_or_limit_change() {
    let fixture = Fixture::new(&Guest::store().pages(2).apply("unreachable").bytes(), &small_config());
    expect_reply(query(fixture.start(&group()).as_mut(), b"x"));
    let too_little = GroupLimits { memory_bytes_max: 1 << 16, ..GroupLimits::default() };
    assert!(fixture.plugin.start(&group(), &too_little).expect("no fault").start_trap().is_some());
    expect_trap(&apply(fixture.start(&group()).as_mut(), b""));
    fixture.start(&group()).set_limits(&too_little);
    assert_eq!((fixture.reused(), fixture.engine.instance_stats().idle), (1, 0));
}

#[test]
fn instance_is_reused_after_a_temporary_limit_on_timers() {
    let fixture = Fixture::new(&Guest::store().bytes(), &small_config());
    let mut instance = fixture.start(&group());
    instance.set_limits(&GroupLimits { timers_max: 1_000, ..GroupLimits::default() });
    instance.set_limits(&GroupLimits::default());
    drop(instance);
    drop(fixture.start(&group()));
    assert_eq!(fixture.reused(), 1);
}

#[test]
fn instances_with_in_memory_state_or_execution_rules_v1_are_not_reused() {
    let fixture = Fixture::new(&Guest::memory().bytes(), &small_config());
    drop(fixture.start(&group()));
    let old = fixture.engine.load(&Guest::store().bytes(), ExecutionVersion::V1).expect("it compiles");
    drop(old.start(&group(), &GroupLimits::default()).expect("it starts"));
    assert_eq!(fixture.engine.instance_stats().idle, 0);
}

/// Uses an instance three times for each of `tenants` tenants.
fn serve_tenants(fixture: &Fixture, tenants: u64) {
    for tenant in (0..3 * tenants).map(|entry| entry / 3) {
        expect_reply(fixture.apply_entry(&named_group(tenant, &format!("tenant{tenant}/a")), &Bytes::new()));
    }
}

#[test]
fn idle_instances_are_limited_in_number_expire_and_are_not_charged_to_tenants() {
    let fixture = Fixture::new(&Guest::store().bytes(), &small_config());
    serve_tenants(&fixture, 80);
    assert_eq!((fixture.engine.instance_stats().idle, fixture.engine.instances()), (64, 0));
    let bytes = fixture.engine.memory_by_tenant().counter("tenant79");
    let held = fixture.start(&named_group(79, "tenant79/a"));
    assert_eq!(bytes.load(Ordering::Relaxed), 1 << 16);
    drop(held);
    assert_eq!(bytes.load(Ordering::Relaxed), 0);
    (0..40).for_each(|_| fixture.engine.tick());
    assert_eq!((fixture.engine.instance_stats().idle, bytes.load(Ordering::Relaxed)), (0, 0));
}

#[test]
fn idle_instances_use_at_most_an_eighth_of_the_memory_limit() {
    let body = "(memory.fill (i32.const 0) (i32.const 1) (i32.const 0x800000)) (call $ok_u64 (i64.const 0))";
    let config = EngineConfig { instances_memory_bytes_max: 512 << 20, ..small_config() };
    let fixture = Fixture::new(&Guest::store().pages(128).apply(body).bytes(), &config);
    serve_tenants(&fixture, 6);
    assert_eq!(fixture.engine.instance_stats().idle, 4, "each instance takes 8 MiB, plus its saved copy");
}

#[test]
fn full_pool_evicts_an_idle_instance_instead_of_waiting() {
    let config = EngineConfig { instances_max: 2, instance_wait: Duration::ZERO, ..small_config() };
    let fixture = Fixture::new(&Guest::store().bytes(), &config);
    serve_tenants(&fixture, 5);
    assert_eq!((fixture.reused(), fixture.engine.instance_stats().idle), (10, 2));
}
