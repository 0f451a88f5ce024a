//! Changes the typed plugin's table `orders`, and compares its indexes with filtered scans.

use super::{
    MixedRun,
    workload::{KEYS, Plugin, TrackedGroup},
};
use crate::wait;
use fastrand::Rng;
use quorate_client::Outcome;
use serde_json::{Value, json};

/// The number of order IDs, and of codes, under each routing key. All rows fit into one page, and codes often
/// conflict.
const ORDERS: u8 = 12;
const STATUSES: [&str; 2] = ["open", "sent"];

fn is_rejection(outcome: &Outcome, code: &str) -> bool {
    let Outcome::Rejection(text) = outcome else { return false };
    serde_json::from_slice::<Value>(text).is_ok_and(|rejection| rejection["code"] == code)
}

impl MixedRun {
    /// Puts or deletes an order, and checks the indexes under its routing key. Only one client may do this.
    pub(super) async fn change_order(&self, tracked: &TrackedGroup, random: &mut Rng) {
        let (route, id) = (KEYS[random.usize(..KEYS.len())], random.u8(..ORDERS));
        // Totals have one digit, so their text sorts like their value.
        let (status, total) = (STATUSES[random.usize(..STATUSES.len())], random.u8(..10).to_string());
        let mut order = json!({"status": status, "total": total, "paid": random.bool()});
        if random.bool() {
            order["code"] = format!("c{}", random.u8(..ORDERS)).into();
        }
        let command = if random.u8(..4) == 0 {
            json!({"method": "deleteOrder", "args": {"route": route, "id": id}})
        } else {
            json!({"method": "putOrder", "args": {"route": route, "id": id, "order": order}})
        };
        let outcome =
            self.submit(tracked.name, route, &self.unique_name("order"), &command.to_string()).await.outcome;
        assert!(
            matches!(outcome, Outcome::Reply(_)) || is_rejection(&outcome, "DUPLICATE"),
            "{command}: {outcome:?}"
        );
        self.check_route(tracked.name, route).await;
    }

    /// Checks all indexes of the tracked group or of a copy, whose orders must not change meanwhile.
    pub(super) async fn check_indexes(&self, tracked: &TrackedGroup, group: &str) {
        if tracked.plugin == Plugin::Typed {
            for route in KEYS {
                self.check_route(group, route).await;
            }
        }
    }

    async fn check_route(&self, group: &str, route: &str) {
        let scanned = self.ask(group, route, "orders", json!({})).await;
        let rows = scanned["rows"].as_array().expect("a list");
        let select = |field: &str, value: Value| -> Vec<Value> {
            rows.iter().filter(|row| row["value"][field] == value).cloned().collect()
        };
        for status in STATUSES {
            // The sort is stable, so equal totals stay in the order of their keys, as in the index.
            let mut expected = select("status", status.into());
            expected.sort_by(|left, right| {
                left["value"]["total"].as_str().cmp(&right["value"]["total"].as_str())
            });
            let page = self.ask(group, route, "ordersByStatus", json!({"status": status})).await;
            assert_eq!(page["rows"], Value::Array(expected), "{group}, route {route}, status {status}");
        }
        for paid in [false, true] {
            let page = self.ask(group, route, "ordersByPaid", json!({"paid": paid})).await;
            assert_eq!(page["rows"], Value::Array(select("paid", paid.into())), "{group}, route {route}");
        }
        for code in (0..ORDERS).map(|number| format!("c{number}")) {
            let found = self.ask(group, route, "orderByCode", json!({"code": code})).await;
            let found: Vec<_> = Some(&found).filter(|order| !order.is_null()).into_iter().collect();
            let expected = select("code", code.as_str().into());
            let expected: Vec<_> = expected.iter().map(|row| &row["value"]).collect();
            assert_eq!(found, expected, "{group}, route {route}, code {code}");
        }
    }

    /// Returns the result of a query. Waits for the indexes, which an upgrade may have begun to build.
    async fn ask(&self, group: &str, route: &str, method: &str, mut arguments: Value) -> Value {
        arguments["route"] = route.into();
        let request = json!({"method": method, "args": arguments}).to_string();
        wait::until(&format!("the indexes of {group} are built"), async || {
            match self.query(group, route, &request).await {
                Outcome::Reply(reply) => Ok(serde_json::from_slice::<Value>(&reply).expect("JSON")),
                outcome if is_rejection(&outcome, "INDEX_BUILDING") => Err(format!("{outcome:?}")),
                outcome => panic!("{group}, {request}: {outcome:?}"),
            }
        })
        .await
    }
}
