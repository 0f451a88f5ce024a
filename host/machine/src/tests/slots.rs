use super::kit::{Guest, Run as _, apply, group, reply, small};
use quorate_replica::ports::{GroupLimits, Plugin};

/// Writes to each of 16 pages, and to a table; answers with how many of those places were not as they begin.
const MARKS: &str = "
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
fn an_instance_finds_nothing_of_the_one_before_it() {
    for guest in [Guest::store(), Guest::memory()] {
        let guest = guest.module("(table $marked 10000 funcref) (func $mark) (elem declare func $mark)");
        // An instance gets the slot that another one of its plugin left, if there is one.
        let plugin = guest.apply(MARKS).compile();
        for _ in 0..100 {
            let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("the guest starts");
            assert_eq!(reply(apply(instance.as_mut(), b"")).as_ref(), 0_u64.to_le_bytes());
            assert_eq!(reply(apply(instance.as_mut(), b"")).as_ref(), 17_u64.to_le_bytes());
        }
    }
}

/// A slot passes between tenants. No test can have the system move a page at the very moment at which it is reset.
#[test]
fn no_slot_is_reset_by_what_the_page_tables_say() {
    assert_eq!(crate::settings::pool(&small(), 0).get_pagemap_scan(), wasmtime::Enabled::No);
}
