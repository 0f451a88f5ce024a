//! Tests of the `store` interface.

use super::kit::{
    FailingView, Guest, GuestExt as _, MapView, apply, data_segment, expect_reply, expect_trap, position_at,
    query,
};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Call, GroupLimits, Outcome, StoreChanges, StoreView, TrapKind},
};
use std::sync::Arc;

const FRUIT: &[(&str, &str)] =
    &[("apple", "red"), ("banana", "yellow"), ("cherry", "dark"), ("damson", "blue")];

fn run(guest: &Guest, view: Arc<dyn StoreView>, command: &'static [u8]) -> (Call, StoreChanges) {
    let overlay = Overlay::new(view, &GroupLimits::default());
    let (call, mut overlay) =
        guest.start().apply(position_at(10), &Bytes::from_static(command), overlay).expect("no fault");
    overlay.commit_command();
    (call, overlay.into_changes())
}

/// A plugin that replies with the value of the requested key, or rejects if the key is missing.
fn getter() -> Guest {
    let body = "(call $get (local.get $ptr) (local.get $len) (i32.const 64))
        (if (result i32) (i32.load8_u (i32.const 64))
            (then (call $ok (i32.load (i32.const 68)) (i32.load (i32.const 72))))
            (else (call $err (i32.const 0) (i32.const 0))))";
    Guest::store().apply(body).query(body)
}

#[test]
fn get_returns_value_or_none() {
    assert_eq!(expect_reply(run(&getter(), MapView::from_pairs(FRUIT), b"banana").0), "yellow");
    let (call, _) = run(&getter(), MapView::from_pairs(FRUIT), b"elder");
    assert_eq!(call.outcome, Outcome::Rejection(Bytes::new()));
}

#[test]
fn empty_value_differs_from_missing_key() {
    assert_eq!(expect_reply(run(&getter(), MapView::from_pairs(&[("key", "")]), b"key").0), "");
}

#[test]
fn overlay_records_puts_and_deletes() {
    let guest = Guest::store().module(&data_segment(512, "newapple")).apply(
        "(call $put (i32.const 512) (i32.const 3) (local.get $ptr) (local.get $len))
        (call $delete (i32.const 515) (i32.const 5))
        (call $get (i32.const 512) (i32.const 3) (i32.const 64))
        (call $ok (i32.load (i32.const 68)) (i32.load (i32.const 72)))",
    );
    let (call, changes) = run(&guest, MapView::from_pairs(FRUIT), b"value");
    assert_eq!(expect_reply(call), "value", "a command reads its own writes");
    let keys: Vec<_> = changes.keys.into_iter().collect();
    assert_eq!(keys, [("apple".into(), None), ("new".into(), Some("value".into()))]);
}

#[test]
fn delete_range_removes_keys_in_range() {
    let guest = Guest::store().module(&data_segment(512, "bd")).apply(
        "(call $delete-range (i32.const 512) (i32.const 1) (local.get $len) (i32.const 513) (i32.const 1))
        (call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 10) (i32.const 0)
            (i32.const 64))
        (call $ok_u64 (i64.load32_u (i32.const 68)))",
    );
    let (call, changes) = run(&guest, MapView::from_pairs(FRUIT), b"x");
    assert_eq!(expect_reply(call).as_ref(), 2_u64.to_le_bytes(), "apple and damson are left");
    assert_eq!(
        (changes.removed_ranges[0].start.as_ref(), changes.removed_ranges[0].end.as_deref()),
        (&b"b"[..], Some(&b"d"[..]))
    );
    let (call, changes) = run(&guest, MapView::from_pairs(FRUIT), b"");
    assert_eq!(
        expect_reply(call).as_ref(),
        1_u64.to_le_bytes(),
        "without an end bound, all later keys are deleted"
    );
    assert_eq!(changes.removed_ranges[0].end, None);
}

/// A plugin that scans the whole store with the limit and direction in the request, and replies with the
/// first pair as `key=value`.
fn scanner() -> Guest {
    let body = "(call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)
            (i32.load8_u (local.get $ptr)) (i32.load8_u offset=1 (local.get $ptr)) (i32.const 64))
        (if (i32.eqz (i32.load (i32.const 68))) (then (return (call $err (i32.const 0) (i32.const 0)))))
        (local.set $i (i32.load (i32.const 64)))
        (memory.copy (i32.const 128) (i32.load (local.get $i)) (i32.load offset=4 (local.get $i)))
        (i32.store8 (i32.add (i32.const 128) (i32.load offset=4 (local.get $i))) (i32.const 0x3d))
        (memory.copy (i32.add (i32.const 129) (i32.load offset=4 (local.get $i)))
            (i32.load offset=8 (local.get $i)) (i32.load offset=12 (local.get $i)))
        (call $ok (i32.const 128)
            (i32.add (i32.const 1) (i32.add (i32.load offset=4 (local.get $i)) (i32.load offset=12 (local.get $i)))))";
    Guest::store().apply(body).query(body)
}

#[test]
fn scan_works_in_both_directions() {
    assert_eq!(expect_reply(run(&scanner(), MapView::from_pairs(FRUIT), b"\x02\x00").0), "apple=red");
    assert_eq!(expect_reply(run(&scanner(), MapView::from_pairs(FRUIT), b"\x02\x01").0), "damson=blue");
    let (call, _) = run(&scanner(), MapView::from_pairs(FRUIT), b"\x00\x00");
    assert!(matches!(call.outcome, Outcome::Rejection(_)), "a limit of zero returns no pairs");
}

#[test]
fn scan_stops_at_a_mebibyte() {
    let big = Bytes::from(vec![1; 600 << 10]);
    let view = MapView(["a", "b", "c"].map(|key| (Bytes::from(key), big.clone())).into());
    let guest = Guest::store().apply(
        "(call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 10) (i32.const 0)
            (i32.const 64))
        (call $ok_u64 (i64.load32_u (i32.const 68)))",
    );
    let (call, _) = run(&guest, Arc::new(view), b"");
    assert!(call.fuel > 600 << 10, "the copied bytes cost fuel");
    assert_eq!(expect_reply(call).as_ref(), 1_u64.to_le_bytes());
}

#[test]
fn write_overlay_is_returned_for_rollback_after_rejection_or_trap() {
    let guest = Guest::store().apply(
        "(call $put (local.get $ptr) (local.get $len) (local.get $ptr) (local.get $len))
        (if (i32.eq (local.get $len) (i32.const 1)) (then unreachable))
        (call $err (i32.const 0) (i32.const 0))",
    );
    for command in [&b"x"[..], b"xy"] {
        let overlay = Overlay::new(MapView::from_pairs(&[]), &GroupLimits::default());
        let (_, mut overlay) =
            guest.start().apply(position_at(10), &Bytes::from_static(command), overlay).expect("no fault");
        overlay.roll_back_command();
        assert!(overlay.into_changes().is_empty());
    }
}

#[test]
fn query_reads_store() {
    let mut instance = getter().start();
    let call = instance
        .query(position_at(10), &Bytes::from("cherry"), MapView::from_pairs(FRUIT))
        .expect("no fault");
    assert_eq!(expect_reply(call), "dark");
    let call =
        instance.query(position_at(10), &Bytes::from("cherry"), MapView::from_pairs(&[("cherry", "pink")]));
    assert_eq!(expect_reply(call.expect("no fault")), "pink", "each query reads its own view");
}

#[test]
fn query_cannot_write_store() {
    let writes = [
        ("store.put", "(call $put (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 1))"),
        ("store.delete", "(call $delete (i32.const 0) (i32.const 1))"),
        (
            "store.delete-range",
            "(call $delete-range (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 0) (i32.const 0))",
        ),
    ];
    for (name, write) in writes {
        let guest = Guest::store().query(&format!("{write} (call $ok (i32.const 0) (i32.const 0))"));
        let call = query(guest.start().as_mut(), b"");
        let expected = format!("{name} may not be called in query, which cannot modify the store");
        assert_eq!(expect_trap(&call), (TrapKind::NotAllowed, expected.as_str()));
    }
}

#[test]
fn lifecycle_callback_has_read_only_store() {
    use quorate_replica::ports::LifecycleEvent::Shutdown;
    let reader = Guest::store().module(&data_segment(512, "apple")).lifecycle(
        "(call $get (i32.const 512) (i32.const 5) (i32.const 64))
        (call $log (i32.const 2) (i32.load (i32.const 68)) (i32.load (i32.const 72)))",
    );
    let callback =
        reader.start().lifecycle(position_at(10), &Shutdown, MapView::from_pairs(FRUIT)).expect("no fault");
    assert_eq!(callback.logs[0].message, "red");
    let writer = Guest::store().lifecycle("(call $delete (i32.const 512) (i32.const 5))");
    let callback =
        writer.start().lifecycle(position_at(10), &Shutdown, MapView::from_pairs(FRUIT)).expect("no fault");
    assert_eq!(callback.failure.expect("a trap").kind, TrapKind::NotAllowed);
}

#[test]
fn store_read_error_is_a_host_fault() {
    let limits = GroupLimits::default();
    for (guest, command) in [(getter(), &b"key"[..]), (scanner(), b"\x01\x00")] {
        let overlay = Overlay::new(Arc::new(FailingView), &limits);
        let mut instance = guest.start();
        let fault = instance
            .apply(position_at(10), &Bytes::from_static(command), overlay)
            .expect_err("the disk is gone");
        assert_eq!(fault.to_string(), "the disk is gone");
        let fault = guest
            .start()
            .query(position_at(10), &Bytes::from_static(command), Arc::new(FailingView))
            .expect_err("gone");
        assert_eq!(fault.to_string(), "the disk is gone");
        let fault = instance.query(position_at(10), &Bytes::new(), Arc::new(FailingView)).expect_err("spent");
        assert!(fault.to_string().contains("again"), "{fault}");
    }
}

/// A plugin that puts two pairs. The command's first two bytes are the key length and the value length.
fn putter() -> Guest {
    Guest::store().apply(
        "(call $put (i32.const 0) (i32.load8_u (local.get $ptr)) (i32.const 0) (i32.load8_u offset=1 (local.get $ptr)))
        (call $put (i32.const 1) (i32.load8_u (local.get $ptr)) (i32.const 0) (i32.load8_u offset=1 (local.get $ptr)))
        (call $ok (i32.const 0) (i32.const 0))",
    )
}

#[test]
fn oversized_key_value_or_write_set_traps() {
    let limits = GroupLimits {
        key_bytes_max: 10,
        value_bytes_max: 20,
        changed_bytes_per_command_max: 50,
        ..GroupLimits::default()
    };
    let outcome = |command: &'static [u8]| {
        let overlay = Overlay::new(MapView::from_pairs(&[]), &limits);
        let command = Bytes::from_static(command);
        putter().start_with(&limits).apply(position_at(10), &command, overlay).expect("no fault").0
    };
    expect_reply(outcome(&[10, 15]));
    for (command, prefix) in
        [(&[11, 1], "a key"), (&[1, 21], "a value"), (&[10, 16], "the command's write set")]
    {
        let call = outcome(command);
        let (kind, message) = expect_trap(&call);
        assert_eq!(kind, TrapKind::LimitExceeded);
        assert!(message.starts_with(prefix), "{message}");
        assert_eq!(call.fuel, limits.fuel_per_command, "a trap costs the whole budget");
    }
}

#[test]
fn get_with_oversized_key_traps() {
    let limits = GroupLimits { key_bytes_max: 3, ..GroupLimits::default() };
    let overlay = Overlay::new(MapView::from_pairs(FRUIT), &limits);
    let command = Bytes::from("cherry");
    let (call, _) = getter().start_with(&limits).apply(position_at(10), &command, overlay).expect("no fault");
    assert_eq!(expect_trap(&call).0, TrapKind::LimitExceeded);
    let call = getter()
        .start_with(&limits)
        .query(position_at(10), &command, MapView::from_pairs(FRUIT))
        .expect("no fault");
    assert_eq!(expect_trap(&call).0, TrapKind::LimitExceeded, "the limit also applies to queries");
}

#[test]
fn endless_read_loop_runs_out_of_fuel() {
    let guest = Guest::store().apply(
        "(loop $again (call $get (i32.const 0) (i32.const 1) (i32.const 64)) (br $again)) unreachable",
    );
    let call = apply(guest.start().as_mut(), b"");
    assert_eq!(expect_trap(&call).0, TrapKind::OutOfFuel);
}
