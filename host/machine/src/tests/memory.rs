//! Tests of the limits on memories and tables, and of per-tenant memory accounting.

use super::kit::{Guest, GuestExt as _, apply, engine, expect_reply, expect_trap};
use crate::Engine;
use quorate_replica::ports::{Call, GroupInfo, GroupLimits, Plugin, TrapKind};
use quorate_types::GroupId;
use std::sync::atomic::Ordering;

const MIB: u64 = 1 << 20;

/// A plugin that grows its memory by the page count in the command's first two bytes. If that fails, it traps
/// like an allocator, or rejects if the command has a third byte.
fn grower() -> Guest {
    Guest::store().apply(
        "(if (i32.eq (memory.grow (i32.load16_u (local.get $ptr))) (i32.const -1)) (then
            (if (i32.eq (local.get $len) (i32.const 2)) (then unreachable))
            (return (call $err (i32.const 0) (i32.const 0)))))
        (call $ok_u64 (i64.extend_i32_u (memory.size)))",
    )
}

fn grow(command: &'static [u8]) -> Call {
    let limits = GroupLimits { memory_bytes_max: 2 * MIB, ..GroupLimits::default() };
    apply(grower().start_with(&limits).as_mut(), command)
}

#[test]
fn memory_growth_stops_at_limit() {
    assert_eq!(
        expect_reply(grow(b"\x1f\x00")).as_ref(),
        32_u64.to_le_bytes(),
        "one page and 31 more are 2 MiB"
    );
    let call = grow(b"\x20\x00");
    let (kind, message) = expect_trap(&call);
    assert_eq!(kind, TrapKind::OutOfMemory);
    assert!(message.contains("2097152 bytes"), "{message}");
}

#[test]
fn plugin_can_handle_denied_growth() {
    let call = grow(b"\x20\x00!");
    assert!(matches!(call.outcome, quorate_replica::ports::Outcome::Rejection(_)));
}

#[test]
fn growth_beyond_address_space_is_not_a_host_fault() {
    // The group has the highest possible limit, 4 GiB, and the growth exceeds what a 32-bit memory can
    // address.
    let limits = GroupLimits { memory_bytes_max: 4 << 30, ..GroupLimits::default() };
    let guest = Guest::store().apply(
        "(if (i32.ne (memory.grow (i32.const 65536)) (i32.const -1)) (then unreachable))
        (if (i32.ne (memory.grow (i32.const -1)) (i32.const -1)) (then unreachable))
        (call $ok (i32.const 0) (i32.const 0))",
    );
    expect_reply(apply(guest.start_with(&limits).as_mut(), b""));
}

#[test]
fn growth_beyond_declared_maximum_is_not_a_host_fault() {
    let guest = Guest::store()
        .module("(memory $own 1 2)")
        .apply("(call $ok_u64 (i64.extend_i32_s (memory.grow $own (i32.const 2))))");
    assert_eq!(expect_reply(apply(guest.start().as_mut(), b"")).as_ref(), (-1_i64).to_le_bytes());
}

#[test]
fn memory_limit_covers_all_memories_of_instance() {
    let limits = GroupLimits { memory_bytes_max: 2 * MIB, ..GroupLimits::default() };
    let guest = Guest::store().module("(memory $own 1)").apply(
        "(drop (memory.grow (i32.const 15)))
        (call $ok_u64 (i64.extend_i32_s (memory.grow $own (i32.const 16))))",
    );
    assert_eq!(expect_reply(apply(guest.start_with(&limits).as_mut(), b"")).as_ref(), (-1_i64).to_le_bytes());
}

#[test]
fn tenant_memory_usage_counts_live_instances_except_those_of_trial_runs() {
    let group = GroupInfo { id: GroupId(8), name: "measured/one".parse().expect("a name") };
    let start = |engine: &Engine| {
        let plugin = engine.compile(&grower().bytes()).expect("compiles");
        plugin.start(&group, &GroupLimits::default()).expect("the guest starts")
    };
    let tenant_bytes = engine().memory_by_tenant().counter("measured");
    let trial = start(&engine().for_trials());
    assert_eq!(tenant_bytes.load(Ordering::Relaxed), 0);
    let mut instance = start(engine());
    expect_reply(apply(instance.as_mut(), b"\x1f\x00"));
    assert_eq!(tenant_bytes.load(Ordering::Relaxed), 2 * MIB, "one page and 31 more");
    drop((trial, instance));
    assert_eq!(tenant_bytes.load(Ordering::Relaxed), 0);
}

#[test]
fn table_growth_stops_at_limit() {
    let guest = Guest::store().module("(table $t 10 funcref)").apply(
        "(call $ok_u64 (i64.extend_i32_s
            (table.grow $t (ref.null func) (i32.load8_u (local.get $ptr)))))",
    );
    let limits = GroupLimits { table_elements_max: 100, ..GroupLimits::default() };
    let grow = |command| expect_reply(apply(guest.start_with(&limits).as_mut(), command));
    assert_eq!(grow(b"\x5a").as_ref(), 10_i64.to_le_bytes());
    assert_eq!(grow(b"\x5b").as_ref(), (-1_i64).to_le_bytes());
}

#[test]
fn denied_growth_does_not_affect_later_traps() {
    let limits = GroupLimits { memory_bytes_max: 2 * MIB, ..GroupLimits::default() };
    let guest = Guest::store().apply(
        "(if (i32.eqz (local.get $len)) (then unreachable))
        (drop (memory.grow (i32.const 1000)))
        (call $ok (i32.const 0) (i32.const 0))",
    );
    let mut instance = guest.start_with(&limits);
    expect_reply(apply(instance.as_mut(), b"grow"));
    assert_eq!(expect_trap(&apply(instance.as_mut(), b"")).0, TrapKind::Instruction);
}
