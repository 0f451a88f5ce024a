//! Calls the probe's methods for the table `orders`, and changes its rows through other plugins.

use super::{
    index_layout::cursor,
    probe::{rejection, request, result},
};
use crate::components::engine;
use quorate_guests::typed_store;
use quorate_replica::ports::{Call, GroupLimits, Outcome};
use quorate_script::{PluginUnderTest, ScriptReplica};
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::Range};

/// More steps than any build of these tests needs.
const STEPS_MAX: usize = 50;

/// The rows under one routing key.
pub(super) type Orders = BTreeMap<i64, Order>;
pub(super) type Page = Vec<(i64, Order)>;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Order {
    pub(super) status: String,
    pub(super) total: i64,
    pub(super) paid: bool,
    pub(super) code: Option<String>,
}

impl Order {
    pub(super) fn new(status: &str, code: Option<&str>) -> Self {
        Self { status: status.to_owned(), total: -1, paid: true, code: code.map(str::to_owned) }
    }

    pub(super) fn from_json(json: &Value) -> Self {
        Self {
            status: json["status"].as_str().unwrap().to_owned(),
            total: json["total"].as_str().unwrap().parse().unwrap(),
            paid: json["paid"].as_bool().unwrap(),
            code: json["code"].as_str().map(str::to_owned),
        }
    }

    pub(super) fn json(&self) -> Value {
        let mut json = json!({"status": self.status, "total": self.total.to_string(), "paid": self.paid});
        if let Some(code) = &self.code {
            json["code"] = json!(code);
        }
        json
    }

    /// Returns the editor's command that stores this row.
    pub(super) fn edit(&self, position: &[u8], id: i64) -> Vec<u8> {
        typed_store::edit(&typed_store::order_key(position, id), self.json().to_string().as_bytes())
    }
}

/// Returns the rows that `fillOrders` writes.
pub(super) fn filled(ids: Range<i64>) -> Orders {
    let order = |id: i64| Order {
        status: format!("s{}", id % 10),
        total: id,
        paid: id % 2 == 0,
        code: Some(format!("c{id}")),
    };
    ids.map(|id| (id, order(id))).collect()
}

/// Returns a plugin that changes the store directly, and knows nothing of indexes.
pub(super) fn editor() -> PluginUnderTest {
    compile(&typed_store::editor())
}

/// Like [`editor`], but the next plugin trusts the index state that this one leaves.
pub(super) fn editor_with_upgrade_timer() -> PluginUnderTest {
    let name = b"quorate:upgrade-timer";
    let length = u8::try_from(name.len()).unwrap();
    // A custom section: ID 0, section length, name length, name.
    compile(&[&typed_store::editor()[..], &[0, length + 1, length], name].concat())
}

fn compile(component: &[u8]) -> PluginUnderTest {
    let plugin = engine().compile(component).unwrap();
    PluginUnderTest { digest: plugin.digest(), plugin, limits: GroupLimits::default() }
}

#[track_caller]
pub(super) fn upgrade(replica: &mut ScriptReplica, subject: &PluginUnderTest) {
    assert_eq!(replica.upgrade(subject).unwrap(), None);
}

/// Upgrades to `editor`, and applies its command `edits`.
#[track_caller]
pub(super) fn edit_with(replica: &mut ScriptReplica, editor: &PluginUnderTest, edits: Vec<u8>) {
    upgrade(replica, editor);
    assert_replies(&replica.apply_entry(vec![edits.into()]).unwrap());
}

/// Lets the build take its next step, if one is running.
#[track_caller]
pub(super) fn step(replica: &mut ScriptReplica) {
    assert_replies(&replica.advance_time(GroupLimits::default().timer_delay_ms_min).unwrap());
}

#[track_caller]
pub(super) fn finish_build(replica: &mut ScriptReplica) {
    for _ in 0..STEPS_MAX {
        if cursor(&replica.pairs()).is_empty() {
            return;
        }
        step(replica);
    }
    panic!("the build does not end: its cursor is {}", cursor(&replica.pairs()).escape_ascii());
}

#[track_caller]
fn assert_replies(calls: &[Call]) {
    assert!(calls.iter().all(|call| matches!(call.outcome, Outcome::Reply(_))), "{calls:?}");
}

/// Returns the result of a call, or the `[CODE, DATA]` of its rejection.
#[track_caller]
pub(super) fn outcome(call: &Call) -> Result<Value, Value> {
    if matches!(call.outcome, Outcome::Reply(_)) {
        return Ok(result(call));
    }
    let rejection = rejection(call);
    Err(json!([rejection["code"], rejection["data"]]))
}

/// Returns the [`outcome`] of a rejection that names an index.
pub(super) fn rejected<T>(code: &str, index: &str) -> Result<T, Value> {
    Err(json!([code, {"table": "orders", "index": index}]))
}

/// Returns the [`outcome`] of a lookup in an index whose first violation is the row `id`.
pub(super) fn violated<T>(index: &str, id: i64) -> Result<T, Value> {
    Err(json!(["INDEX_VIOLATED", {"table": "orders", "index": index, "key": id.to_string()}]))
}

#[track_caller]
pub(super) fn command(replica: &mut ScriptReplica, method: &str, args: &Value) -> Result<(), Value> {
    outcome(&replica.apply_entry(vec![request(method, args)]).unwrap()[0]).map(drop)
}

#[track_caller]
pub(super) fn put(replica: &mut ScriptReplica, route: &str, id: i64, order: &Order) -> Result<(), Value> {
    command(replica, "putOrder", &json!({"route": route, "id": id, "order": order.json()}))
}

#[track_caller]
pub(super) fn delete(replica: &mut ScriptReplica, route: &str, id: i64) {
    command(replica, "deleteOrder", &json!({"route": route, "id": id})).unwrap();
}

/// Calls `fillOrders` in portions that fit the default fuel in every language.
#[track_caller]
pub(super) fn fill(replica: &mut ScriptReplica, route: &str, ids: Range<i64>) {
    for start in ids.clone().step_by(25) {
        let args = json!({"route": route, "start": start, "count": (ids.end - start).min(25)});
        command(replica, "fillOrders", &args).unwrap();
    }
}

#[track_caller]
pub(super) fn by_code(replica: &mut ScriptReplica, route: &str, code: &str) -> Result<Option<Order>, Value> {
    let call = replica.query(&request("orderByCode", &json!({"route": route, "code": code}))).unwrap();
    outcome(&call).map(|row| (!row.is_null()).then(|| Order::from_json(&row)))
}

/// Follows the cursors of a query. An empty result has no pages.
#[track_caller]
pub(super) fn pages(replica: &mut ScriptReplica, method: &str, args: &Value) -> Result<Vec<Page>, Value> {
    let (mut pages, mut args) = (Vec::new(), args.clone());
    while pages.len() < 1000 {
        let page = outcome(&replica.query(&request(method, &args)).unwrap())?;
        let rows = page["rows"].as_array().unwrap().iter();
        let rows: Page =
            rows.map(|row| (row["key"].as_i64().unwrap(), Order::from_json(&row["value"]))).collect();
        if rows.is_empty() {
            assert!(pages.is_empty() && page["next"].is_null(), "{method} {args} gave an empty page");
            return Ok(pages);
        }
        pages.push(rows);
        if page["next"].is_null() {
            return Ok(pages);
        }
        args["after"] = page["next"].clone();
    }
    panic!("the pages do not end");
}

/// Like [`pages`], but returns only the keys.
#[track_caller]
pub(super) fn ids(replica: &mut ScriptReplica, method: &str, args: &Value) -> Result<Vec<i64>, Value> {
    Ok(pages(replica, method, args)?.into_iter().flatten().map(|(id, _)| id).collect())
}
