//! Tests that an instance slot is fully reset before it is reused.

use super::kit::{Guest, GuestExt as _, apply, expect_reply, group, small_config};
use quorate_replica::ports::{GroupLimits, Plugin};

/// WAT that writes to 16 pages and one table element, and replies with how many of them were already
/// modified.
const WRITE_MARKERS: &str = "
    (drop (memory.grow (i32.const 16)))
    (local.set $len (i32.const 60000))
    (loop $pages
        (local.set $n (i64.add (local.get $n) (i64.load (local.get $len))))
        (i64.store (local.get $len) (i64.const 1))
        (local.set $len (i32.add (local.get $len) (i32.const 65536)))
        (br_if $pages (i32.lt_u (local.get $len) (i32.const 1048576))))
    (local.set $n (i64.add (local.get $n)
        (i64.extend_i32_u (i32.eqz (ref.is_null (table.get $marked (i32.const 9000)))))))
    (table.set $marked (i32.const 9000) (ref.func $mark))
    (call $ok_u64 (local.get $n))";

#[test]
fn reused_slot_has_no_data_from_previous_instance() {
    for guest in [Guest::store(), Guest::memory()] {
        let guest = guest.module("(table $marked 10000 funcref) (func $mark) (elem declare func $mark)");
        // A new instance reuses a slot of the same plugin, if one is free.
        let plugin = guest.apply(WRITE_MARKERS).compile();
        for _ in 0..100 {
            let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("the guest starts");
            assert_eq!(expect_reply(apply(instance.as_mut(), b"")).as_ref(), 0_u64.to_le_bytes());
            assert_eq!(expect_reply(apply(instance.as_mut(), b"")).as_ref(), 17_u64.to_le_bytes());
        }
    }
}

/// Slots are reused across tenants, and wasmtime's pagemap scan can miss a page that the kernel is migrating.
/// No test can trigger that race, so this checks that the scan is disabled.
#[test]
fn slot_reset_does_not_use_pagemap_scan() {
    assert_eq!(crate::settings::pool(&small_config(), 0).get_pagemap_scan(), wasmtime::Enabled::No);
}
