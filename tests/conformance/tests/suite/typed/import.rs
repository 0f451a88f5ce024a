//! Tests the command `$import`.

use super::{
    index_layout::{assert_same_store, built_store},
    orders::filled,
    probe::{Probe, assert_invalid, rejection, request, result},
};
use quorate_script::ScriptRanges;
use quorate_types::{Caller, Partitioning};
use serde_json::{Value, json};

fn args(table: &str, rows: &[Value]) -> Value {
    json!({"table": table, "rows": rows, "replace": false, "dryRun": false})
}

fn with(mut args: Value, flag: &str) -> Value {
    args[flag] = true.into();
    args
}

/// The row that `fillOrders` writes.
fn order(route: &str, id: u64) -> Value {
    let (status, code) = (format!("s{}", id % 10), format!("c{id}"));
    json!([route, id, {"status": status, "total": id.to_string(), "paid": id.is_multiple_of(2), "code": code}])
}

pub(super) fn imports_and_indexes_each_row_once(probe: &mut Probe) {
    let mut rows = [order("r", 0), order("s", 0), order("r", 1), order("r", 1)];
    let verdicts = json!(["added", "added", "added", "unchanged"]);
    let dry_run = rejection(&probe.apply(request("$import", &with(args("orders", &rows), "dryRun"))));
    assert_eq!((&dry_run["code"], &dry_run["data"]), (&json!("DRY_RUN"), &verdicts));
    assert!(probe.replica.pairs().is_empty());

    assert_eq!(probe.command("$import", &args("orders", &rows)), verdicts);
    let expected = built_store(&[("r", &filled(0..2)), ("s", &filled(0..1))]);
    assert_same_store(&probe.replica.pairs(), &expected);

    // The same value in another form is the same row.
    rows[0][2]["total"] = 0.into();
    rows[1][2]["code"] = "other".into();
    assert_eq!(probe.command("$import", &args("orders", &rows[..2])), json!(["unchanged", "kept"]));
    assert_same_store(&probe.replica.pairs(), &expected);
    let replace = with(args("orders", &rows[..2]), "replace");
    assert_eq!(probe.command("$import", &replace), json!(["unchanged", "replaced"]));
    for (code, exists) in [("c0", false), ("other", true)] {
        assert_eq!(!probe.query("orderByCode", &json!({"route": "s", "code": code})).is_null(), exists);
    }

    assert_eq!(
        probe.command("$import", &args("rows", &[json!(["r", ["é", -7], {"value": "v"}])])),
        json!(["added"])
    );
    assert_eq!(probe.query("get", &json!({"route": "r", "name": "é", "number": -7})), json!({"value": "v"}));
    assert_eq!(probe.command("$import", &args("counters", &[json!(["", "n", 4])])), json!(["added"]));
    assert_eq!(probe.command("add", &json!({"name": "n", "amount": 1})), 5);
}

pub(super) fn refuses_bad_rows_and_stores_the_others(probe: &mut Probe) {
    let mut rows = Vec::from_iter([0, 2, 3, 4, 5, 6, 1].map(|id| order("r", id)));
    rows[1][1] = "two".into();
    rows[2][2]["total"] = "many".into();
    rows[3][2].as_object_mut().unwrap().remove("paid");
    rows[4][2]["code"] = "c0".into();
    rows[5][2]["status"] = "s".repeat(5000).into();
    let verdicts = probe.command("$import", &args("orders", &rows));
    let summary = |verdict: &Value| match verdict {
        Value::String(_) => verdict.clone(),
        _ => json!([verdict["code"], verdict["data"].get("field").unwrap_or(&verdict["data"]["index"])]),
    };
    let expected = json!([
        "added",
        ["INVALID_ARGUMENTS", "key"],
        ["INVALID_ARGUMENTS", "value.total"],
        ["INVALID_ARGUMENTS", "value.paid"],
        ["DUPLICATE", "byCode"],
        ["INDEX_KEY_TOO_LONG", "byStatus"],
        "added",
    ]);
    assert_eq!(Value::from_iter(verdicts.as_array().unwrap().iter().map(summary)), expected);
    assert_same_store(&probe.replica.pairs(), &built_store(&[("r", &filled(0..2))]));

    for (args, path) in [
        (args("missing", &[]), "table"),
        (args("orders", &[order("r", 7), json!(["r", 8])]), "rows"),
        (args("orders", &[order(&"r".repeat(1025), 7)]), "rows"),
        (with(args("orders", &[]), "other"), ""),
        (json!({"table": "orders", "rows": []}), ""),
    ] {
        assert_invalid(&probe.apply(request("$import", &args)), path);
    }
}

pub(super) fn only_operators_import(probe: &mut Probe) {
    let import = request("$import", &args("orders", &[order("r", 0)]));
    let token = |role| Caller::new(Some("acme"), "ada", role);
    for caller in [Caller::user("acme", "login", "admin", "{}"), token("group"), token("write")] {
        probe.replica.set_caller(Some(caller));
        assert_eq!(rejection(&probe.apply(import.clone()))["code"], "FORBIDDEN");
    }
    probe.replica.set_caller(Some(token("publish")));
    assert_eq!(rejection(&probe.replica.query(&import).unwrap())["code"], "UNKNOWN_METHOD");
    assert_eq!(result(&probe.apply(import)), json!(["added"]));
}

pub(super) fn skips_the_rows_of_other_ranges(probe: &mut Probe) {
    let mut sharded = ScriptRanges::new(&probe.subject, Partitioning::Ordered).unwrap();
    sharded.split(0, &"b".into(), 1).unwrap();
    let import = request("$import", &args("orders", &[order("a", 0), order("b", 0)]));
    let expected = [("a", ["added", "elsewhere"]), ("b", ["elsewhere", "added"])];
    for (range, (key, verdicts)) in sharded.ranges().iter_mut().zip(expected) {
        range.set_routing_key(Some(key.into()));
        assert_eq!(result(&range.apply_entry(vec![import.clone()]).unwrap()[0]), json!(verdicts));
    }
}
