//! The results and the fuel of the plugins in `benchmarks/tpcb`, and the fast paths of the TypeScript SDK's tables.

use super::probe::{Probe, result};
use bytes::Bytes;
use serde_json::{Value, json};

/// For each language, the most fuel that `transact`, `statement` and `lines` may use. The budgets are a tenth above
/// their cost, so that a fast path cannot stop working unnoticed.
const BUDGETS: [(&str, [u64; 3]); 4] = [
    ("rust", [77_000, 1_470_000, 1_260_000]),
    ("typescript", [535_000, 740_000, 7_800_000]),
    ("python", [480_000, 10_300_000, 9_800_000]),
    ("go", [505_000, 4_330_000, 3_920_000]),
];

fn start(language: &'static str) -> Option<Probe> {
    Probe::start_plugin(language, &format!("tpcb-{language}"))
}

/// Puts the method first, as clients do. Another order can cost more fuel.
fn request(method: &str, args: &Value) -> Bytes {
    format!(r#"{{"method":"{method}","args":{args}}}"#).into()
}

/// Returns the result and the fuel of a query.
fn query(bank: &mut Probe, method: &str, args: &Value) -> (Value, u64) {
    let call = bank.replica.query(&request(method, args)).unwrap();
    (result(&call), call.fuel)
}

pub(super) fn keeps_the_books_and_its_fuel_budget(language: &'static str) {
    let Some(mut bank) = start(language) else { return };
    bank.command("load", &json!({"first": 0, "count": 50}));
    let deltas = (0..150).map(|number| number * 67 % 5000 - 2000);
    let mut transact = 0;
    for (number, delta) in deltas.clone().enumerate() {
        let call =
            bank.apply(request("transact", &json!({"aid": number % 50, "tid": number % 10, "delta": delta})));
        assert_eq!(result(&call), deltas.clone().take(number + 1).skip(number % 50).step_by(50).sum::<i64>());
        transact = call.fuel;
    }
    for (table, rows) in [("accounts", 50), ("tellers", 10), ("branches", 1), ("history", 150)] {
        let expected = json!({"total": deltas.clone().sum::<i64>(), "rows": rows, "last": rows - 1});
        assert_eq!(bank.query("sum", &json!({"table": table, "first": 0})), expected);
    }

    let [(page, statement), (mapped, lines)] =
        ["statement", "lines"].map(|method| query(&mut bank, method, &json!({"first": 20})));
    let rows = page["rows"].as_array().unwrap();
    assert!(
        rows.iter().map(|row| &row["value"]["delta"]).eq(&deltas
            .skip(20)
            .take(100)
            .map(Value::from)
            .collect::<Vec<_>>())
    );
    assert!(page["next"].is_string());
    let line = |row: &Value| {
        let Value::Object(change) = &row["value"] else { panic!("{row}") };
        json!({"id": row["key"], "account": change["aid"], "amount": change["delta"], "time": change["mtime"]})
    };
    assert_eq!(mapped, Value::from_iter(rows.iter().map(line)));

    let (_, budgets) = BUDGETS.into_iter().find(|(name, _)| *name == language).unwrap();
    let used = [transact, statement, lines];
    assert!(used.iter().zip(budgets).all(|(used, budget)| *used <= budget), "used {used:?} of {budgets:?}");
}

pub(super) fn rich_schemas_cost_little_more_than_plain_ones(language: &'static str) {
    let Some(mut bank) = start(language) else { return };
    let [plain, rich] = ["plain", "rich"].map(|table| {
        let row = |id: u32| json!({"amount": id * 7, "kind": if id.is_multiple_of(2) { "credit" } else { "debit" }, "note": "tea", "fee": 3});
        let swap = |id| request(&format!("swap_{table}"), &json!({"id": id, "row": row(id)}));
        for first in (0..1000).step_by(100) {
            bank.replica.apply_entry((first..first + 100).map(swap).collect()).unwrap();
        }
        let swapped = bank.apply(swap(1));
        assert_eq!(result(&swapped), row(1));
        let mut fuel = vec![swapped.fuel];
        for limit in [100, 1000] {
            let mut read = |method| query(&mut bank, &format!("{method}_{table}"), &json!({"limit": limit}));
            let [(page, page_fuel), (values, values_fuel)] = [read("page"), read("values")];
            assert_eq!(page["rows"], Value::from_iter((0..limit).map(|id| json!({"key": id, "value": row(id)}))));
            assert_eq!(values, Value::from_iter((0..limit).map(row)));
            fuel.extend([page_fuel, values_fuel]);
        }
        fuel
    });
    assert!(
        plain.iter().zip(&rich).all(|(plain, rich)| rich * 5 <= plain * 6),
        "plain: {plain:?}, rich: {rich:?}"
    );
}

#[test]
fn typescript_fast_paths_agree_with_the_general_code_on_random_tables() {
    let Some(mut plugin) = Probe::start_plugin("typescript", "random-rows") else { return };
    assert_eq!(plugin.command("compare_bounds", &json!({})), Value::Null);
    let tables = (0..).map(|table| plugin.command("compare", &json!({"table": table})));
    let counts: Vec<_> = tables.take_while(|counts| !counts.is_null()).collect();
    let [checked, declined] = ["checked", "declined"]
        .map(|name| counts.iter().filter_map(|counts| counts[name].as_u64()).sum::<u64>());
    assert!(checked > 2_000 && declined > 500, "the host checked {checked} pages, and declined {declined}");
}
