//! Tests how an upgrade builds indexes on existing rows.

use super::{
    index_layout::{
        INDEXES, KEY_BYTES_MAX, STATE_KEY, assert_same_store, built_store, cursor, index_prefix, state,
        violation_key,
    },
    orders::{
        Order, Orders, by_code, delete, edit_with, editor, editor_with_upgrade_timer, fill, filled,
        finish_build, ids, pages, put, rejected, step, upgrade, violated,
    },
    probe::Probe,
};
use quorate_guests::typed_store::{edit, fill_orders, integer, order_key};
use quorate_script::ScriptReplica;
use serde_json::{Value, json};

const BUILD_TIMER: u64 = (1 << 31) - 3;
/// A step ends with the row that brings it to 256 writes, and each row has three entries.
const ROWS_PER_STEP: i64 = 86;

/// Changes the store through a plugin without indexes, and upgrades to the probe again.
#[track_caller]
fn roll_back_and_edit(probe: &mut Probe, edits: &[Vec<u8>]) {
    edit_with(&mut probe.replica, &editor(), edits.concat());
    upgrade(&mut probe.replica, &probe.subject);
}

/// Leaves the store as a version of the probe without `byPaid` would, and upgrades to the probe again.
#[track_caller]
fn add_by_paid(probe: &mut Probe) {
    let prefix = index_prefix(b"r", "byPaid");
    let entries = probe.replica.pairs().into_keys().filter(|key| key.starts_with(&prefix));
    let mut edits: Vec<_> = entries.map(|key| edit(&key, &[])).collect();
    edits.push(edit(STATE_KEY, &state(&[], &["byCode", "byStatus"])));
    edit_with(&mut probe.replica, &editor_with_upgrade_timer(), edits.concat());
    upgrade(&mut probe.replica, &probe.subject);
}

/// Asserts that all indexes are being built, and that the last step ended with this row.
#[track_caller]
fn assert_built_through(replica: &ScriptReplica, route: &[u8], id: i64) {
    let cursor = [order_key(route, id), vec![0]].concat();
    assert_eq!(replica.pairs()[STATE_KEY], state(&cursor, &INDEXES));
}

fn timers(replica: &ScriptReplica) -> Vec<u64> {
    replica.replica().applied().timers.iter().map(|(id, _)| id).collect()
}

#[track_caller]
fn paid_ids(replica: &mut ScriptReplica, route: &str) -> Result<Vec<i64>, Value> {
    ids(replica, "ordersByPaid", &json!({"route": route, "paid": true}))
}

#[track_caller]
fn ids_by_status(replica: &mut ScriptReplica, route: &str) -> Result<Vec<i64>, Value> {
    ids(replica, "ordersByStatus", &json!({"route": route}))
}

pub(super) fn serves_requests_during_a_build(probe: &mut Probe) {
    roll_back_and_edit(probe, &[b"a", b"b", b"c"].map(|route| fill_orders(route, 0..100)));
    let replica = &mut probe.replica;
    assert_built_through(replica, b"a", ROWS_PER_STEP - 1);
    assert_eq!(timers(replica), [BUILD_TIMER]);

    // The build is within the route `a`, and has not reached `c`.
    let mut changed = filled(0..100);
    for route in ["a", "c"] {
        assert_eq!(by_code(replica, route, "c0"), rejected("INDEX_BUILDING", "byCode"));
        assert_eq!(paid_ids(replica, route), rejected("INDEX_BUILDING", "byPaid"));
        assert_eq!(ids_by_status(replica, route), rejected("INDEX_BUILDING", "byStatus"));
        assert_eq!(ids(replica, "orders", &json!({"route": route})).unwrap(), Vec::from_iter(0..100));
        for id in [-1, 0, 99, 100] {
            let order = Order::new("changed", Some(&format!("new{id}")));
            put(replica, route, id, &order).unwrap();
            changed.insert(id, order);
        }
        for id in [1, 98] {
            delete(replica, route, id);
            changed.remove(&id);
        }
    }
    assert_eq!(put(replica, "a", 3, &Order::new("a", Some("c2"))), rejected("DUPLICATE", "byCode"));

    step(replica);
    assert_eq!(by_code(replica, "a", "new99"), Ok(changed.get(&99).cloned()));
    assert_eq!(by_code(replica, "c", "new99"), rejected("INDEX_BUILDING", "byCode"));
    assert!(replica.restart().unwrap());
    finish_build(replica);
    assert!(timers(replica).is_empty());
    assert_eq!(by_code(replica, "c", "new99"), Ok(changed.get(&99).cloned()));
    let expected = built_store(&[("a", &changed), ("b", &filled(0..100)), ("c", &changed)]);
    assert_same_store(&replica.pairs(), &expected);
}

/// Each upgrade takes one step.
pub(super) fn continues_the_build_of_another_language(probe: &mut Probe) {
    let mut rust = Probe::start("rust").unwrap();
    roll_back_and_edit(&mut rust, &[fill_orders(b"r", 0..300)]);
    let replica = &mut rust.replica;
    upgrade(replica, &probe.subject);
    assert_built_through(replica, b"r", 2 * ROWS_PER_STEP - 1);
    step(replica);
    assert_built_through(replica, b"r", 3 * ROWS_PER_STEP - 1);
    let expected = built_store(&[("r", &filled(0..300))]);
    for subject in [&rust.subject, &probe.subject] {
        upgrade(replica, subject);
        assert_same_store(&replica.pairs(), &expected);
    }
}

pub(super) fn names_rows_that_violate_an_index(probe: &mut Probe) {
    let (shared, too_long) = (Order::new("a", Some("x")), Order::new(&"x".repeat(KEY_BYTES_MAX), None));
    let rows = [
        (b"r", 1, &shared),
        (b"r", 2, &shared),
        (b"r", 3, &shared),
        (b"r", 4, &too_long),
        (b"s", 1, &shared),
    ];
    roll_back_and_edit(probe, &rows.map(|(route, id, order)| order.edit(route, id)));
    let replica = &mut probe.replica;
    let pairs = replica.pairs();
    for (index, id) in [("byCode", 2), ("byCode", 3), ("byStatus", 4)] {
        assert_eq!(pairs[&violation_key(b"r", index, id)[..]], integer(id));
    }
    assert_eq!(by_code(replica, "r", "other"), violated("byCode", 2));
    assert_eq!(ids_by_status(replica, "r"), violated("byStatus", 4));
    assert_eq!(paid_ids(replica, "r").unwrap(), [1, 2, 3, 4]);
    assert_eq!(by_code(replica, "s", "x"), Ok(Some(shared.clone())));

    // A violating row can change its other fields, but no further row can join it.
    put(replica, "r", 2, &Order::new("b", Some("x"))).unwrap();
    put(replica, "r", 4, &Order { paid: false, ..too_long }).unwrap();
    assert_eq!(put(replica, "r", 5, &shared), rejected("DUPLICATE", "byCode"));
    assert_eq!(by_code(replica, "r", "x"), violated("byCode", 2));

    let changed = Order::new("a", Some("y"));
    put(replica, "r", 2, &changed).unwrap();
    assert_eq!(by_code(replica, "r", "x"), violated("byCode", 3));
    // A row takes the entry that another row has given up only when it is written again.
    delete(replica, "r", 1);
    assert_eq!(by_code(replica, "r", "x"), violated("byCode", 3));
    put(replica, "r", 3, &shared).unwrap();
    assert_eq!(by_code(replica, "r", "x"), Ok(Some(shared.clone())));
    delete(replica, "r", 4);
    assert_eq!(ids_by_status(replica, "r").unwrap(), [2, 3]);
    let (r, s) = (Orders::from([(2, changed), (3, shared.clone())]), Orders::from([(1, shared)]));
    assert_same_store(&replica.pairs(), &built_store(&[("r", &r), ("s", &s)]));
}

pub(super) fn rebuilds_indexes_after_a_rollback(probe: &mut Probe) {
    fill(&mut probe.replica, "r", 0..100);
    fill(&mut probe.replica, "s", 0..1);
    let mut orders = filled(1..101);
    orders.insert(1, Order::new("changed", Some("c0")));
    let edits = [
        edit(&order_key(b"r", 0), &[]),
        orders[&1].edit(b"r", 1),
        fill_orders(b"r", 100..101),
        edit(&order_key(b"s", 0), &[]),
    ];
    roll_back_and_edit(probe, &edits);
    let replica = &mut probe.replica;
    assert_eq!(by_code(replica, "r", "c1"), rejected("INDEX_BUILDING", "byCode"));
    finish_build(replica);
    assert_eq!(by_code(replica, "r", "c1"), Ok(None));
    assert_same_store(&replica.pairs(), &built_store(&[("r", &orders)]));
}

/// A step ends at a key of the largest size, although the next scan cannot start at a longer one.
pub(super) fn deletes_the_longest_entries_of_a_dropped_index(probe: &mut Probe) {
    let entry = |id| {
        let mut key = [index_prefix(b"r", "dropped"), vec![2]].concat();
        let end = [vec![0, 1], integer(id)].concat();
        key.resize(KEY_BYTES_MAX - end.len(), b'x');
        edit(&[key, end].concat(), &integer(id))
    };
    // All edits together would exceed the size of a command.
    edit_with(&mut probe.replica, &editor(), (0..128).flat_map(entry).collect());
    roll_back_and_edit(probe, &Vec::from_iter((128..257).map(entry)));
    finish_build(&mut probe.replica);
    assert_same_store(&probe.replica.pairs(), &built_store(&[]));
}

pub(super) fn keeps_built_indexes_while_it_adds_another(probe: &mut Probe) {
    let orders = filled(0..300);
    roll_back_and_edit(probe, &[fill_orders(b"r", 0..300)]);
    finish_build(&mut probe.replica);
    add_by_paid(probe);
    let replica = &mut probe.replica;
    let after_entries = [index_prefix(b"r", "byCode"), vec![0xFF]].concat();
    assert_eq!(cursor(&replica.pairs()), after_entries);
    assert_eq!(paid_ids(replica, "r"), rejected("INDEX_BUILDING", "byPaid"));
    assert_eq!(by_code(replica, "r", "c299"), Ok(orders.get(&299).cloned()));
    assert_eq!(put(replica, "r", 0, &orders[&299]), rejected("DUPLICATE", "byCode"));
    finish_build(replica);
    assert_same_store(&replica.pairs(), &built_store(&[("r", &orders)]));
}

pub(super) fn builds_past_more_violations_than_a_step_scans(probe: &mut Probe) {
    let shared = Order::new("a", Some("x"));
    roll_back_and_edit(probe, &Vec::from_iter((0..300).map(|id| shared.edit(b"r", id))));
    finish_build(&mut probe.replica);
    let before = probe.replica.pairs();
    add_by_paid(probe);
    // Violations sort after the cursor that skips the entries.
    let after_violations = [index_prefix(b"r", "byCode"), vec![0xFF, 0xFF]].concat();
    assert_eq!(cursor(&probe.replica.pairs()), after_violations);
    finish_build(&mut probe.replica);
    assert_same_store(&probe.replica.pairs(), &before);
}

pub(super) fn ends_steps_and_pages_early_for_large_rows(probe: &mut Probe) {
    let mut row = Order::new("a", None).json();
    row["unknown"] = json!("x".repeat(30_000));
    let row = row.to_string();
    roll_back_and_edit(probe, &Vec::from_iter((0..5).map(|id| edit(&order_key(b"r", id), row.as_bytes()))));
    assert_built_through(&probe.replica, b"r", 2);
    finish_build(&mut probe.replica);
    let pages = pages(&mut probe.replica, "ordersByPaid", &json!({"route": "r", "paid": true})).unwrap();
    assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2, 1]);
}
