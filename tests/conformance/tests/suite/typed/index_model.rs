//! Models the table `orders` under one routing key, and checks a replica's indexes against filtered scans.

use super::{
    bounds::{BOUNDS, NAMES},
    index_layout::{
        INDEXES, KEY_BYTES_MAX, Pairs, assert_same_store, cursor, entry_key, indexes_prefix, violation_key,
    },
    orders::{Order, Orders, Page, by_code, pages, rejected, violated},
};
use bytes::Bytes;
use quorate_guests::typed_store::{integer, route_prefix};
use quorate_replica::Random;
use quorate_script::ScriptReplica;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Includes two numbers that are equal as floats.
const TOTALS: [i64; 7] = [i64::MIN, -1, 0, 255, 1 << 53, (1 << 53) + 1, i64::MAX];
/// Twice as many as a route has rows, so that about half are taken.
const CODES: u64 = 128;

pub(super) fn pick<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.below_usize(values.len())]
}

fn random_code(random: &mut Random) -> String {
    format!("c{}", random.below(CODES))
}

/// Returns an order without a code, whose entries are not too long.
pub(super) fn plain_order(random: &mut Random) -> Order {
    let status = pick(random, &NAMES).to_owned();
    Order { status, total: pick(random, &TOTALS), paid: random.below(2) == 0, code: None }
}

/// Returns an order that may be a duplicate, or have an entry that is too long.
pub(super) fn random_order(random: &mut Random) -> Order {
    let order = plain_order(random);
    match random.below(10) {
        0 => Order { status: "x".repeat(KEY_BYTES_MAX), ..order },
        1 => Order { code: Some("x".repeat(KEY_BYTES_MAX)), ..order },
        2 | 3 => order,
        _ => Order { code: Some(random_code(random)), ..order },
    }
}

pub(super) struct Model {
    pub(super) route: &'static str,
    pub(super) position: Bytes,
    orders: Orders,
    /// The rows whose code another row has had at the same time. Which of them have a violation depends on
    /// the progress of builds.
    duplicates: BTreeSet<i64>,
}

impl Model {
    pub(super) fn new(route: &'static str, position: Bytes) -> Self {
        Self { route, position, orders: Orders::new(), duplicates: BTreeSet::new() }
    }

    /// Puts a row, or deletes it.
    pub(super) fn set(&mut self, id: i64, order: Option<Order>) {
        let old = self.orders.remove(&id);
        if old.and_then(|old| old.code) != order.as_ref().and_then(|order| order.code.clone()) {
            self.duplicates.remove(&id);
        }
        let Some(order) = order else { return };
        for other in self.others_with_code(id, &order) {
            self.duplicates.extend([id, other]);
        }
        self.orders.insert(id, order);
    }

    fn others_with_code(&self, id: i64, order: &Order) -> Vec<i64> {
        let same = self.orders.iter().filter(|(_, other)| order.code.is_some() && other.code == order.code);
        same.map(|(other, _)| *other).filter(|other| *other != id).collect()
    }

    /// Asserts that the rejection of a put has a cause. [`Self::check_entries`] finds the opposite mistake.
    pub(super) fn check_rejection(&self, id: i64, order: &Order, outcome: &Result<(), Value>) {
        let is_too_long =
            |index| entry_key(&self.position, index, id, order).is_some_and(|key| key.len() > KEY_BYTES_MAX);
        let too_long = INDEXES.into_iter().filter(|index| is_too_long(*index));
        let mut allowed: Vec<_> = too_long.map(|index| rejected("INDEX_KEY_TOO_LONG", index)).collect();
        if !self.others_with_code(id, order).is_empty() {
            allowed.push(rejected("DUPLICATE", "byCode"));
        }
        assert!(allowed.contains(outcome), "{outcome:?} is not one of {allowed:?}");
    }

    fn is_building(&self, pairs: &Pairs) -> bool {
        let cursor = cursor(pairs);
        !cursor.is_empty() && cursor < [route_prefix(&self.position), vec![2]].concat()
    }

    /// Returns the rows that have a violation of `index` in the store.
    pub(super) fn violations(&self, pairs: &Pairs, index: &str) -> Vec<i64> {
        let ids = self.orders.keys().copied();
        ids.filter(|id| pairs.contains_key(&violation_key(&self.position, index, *id)[..])).collect()
    }

    /// Asserts that each row has its entry or a justified violation in every index, and that there is
    /// nothing else. Does nothing while the indexes are being built.
    pub(super) fn check_entries(&self, pairs: &Pairs) {
        if self.is_building(pairs) {
            return;
        }
        let mut expected = Pairs::new();
        for index in INDEXES {
            for (&id, order) in &self.orders {
                let Some(entry) = entry_key(&self.position, index, id, order) else { continue };
                let violation = violation_key(&self.position, index, id);
                let may_violate = index == "byCode" && self.duplicates.contains(&id);
                let violates =
                    entry.len() > KEY_BYTES_MAX || (may_violate && pairs.contains_key(&violation[..]));
                let key = if violates { violation } else { entry };
                let other = expected.insert(key.into(), integer(id).into());
                assert!(other.is_none(), "row {id} is a duplicate without a violation");
            }
        }
        let (mut found, prefix) = (pairs.clone(), indexes_prefix(&self.position));
        found.retain(|key, _| key.starts_with(&prefix));
        assert_same_store(&found, &expected);
    }

    /// Returns the rejection of lookups in `index`, if any.
    fn availability(&self, pairs: &Pairs, index: &str) -> Result<(), Value> {
        if self.is_building(pairs) {
            return rejected("INDEX_BUILDING", index);
        }
        self.violations(pairs, index).first().map_or(Ok(()), |id| violated(index, *id))
    }

    fn scan(&self, filter: impl Fn(&Order) -> bool) -> Page {
        self.orders
            .iter()
            .filter(|(_, order)| filter(order))
            .map(|(id, order)| (*id, order.clone()))
            .collect()
    }

    /// Compares a random lookup in `index`, or a scan of the table, with the model. Returns its rejection.
    pub(super) fn check_lookup(
        &self,
        replica: &mut ScriptReplica,
        index: Option<&str>,
        random: &mut Random,
    ) -> Result<(), Value> {
        let availability = index.map_or(Ok(()), |index| self.availability(&replica.pairs(), index));
        let limit = pick(random, &[3_usize, 16, 100]);
        let mut args = json!({"route": self.route, "limit": limit});
        let (method, rows) = match index {
            None => ("orders", self.scan(|_| true)),
            Some("byCode") => {
                let code = random_code(random);
                let row = self.scan(|order| order.code.as_ref() == Some(&code)).pop().map(|(_, order)| order);
                assert_eq!(by_code(replica, self.route, &code), availability.clone().map(|()| row), "{code}");
                return availability;
            }
            Some("byPaid") => {
                let paid = random.below(2) == 0;
                args["paid"] = json!(paid);
                ("ordersByPaid", self.scan(|order| order.paid == paid))
            }
            Some(_) => ("ordersByStatus", self.scan_by_status(&mut args, random)),
        };
        let expected =
            availability.clone().map(|()| rows.chunks(limit).map(<[_]>::to_vec).collect::<Vec<_>>());
        assert_eq!(pages(replica, method, &args), expected, "{method} {args}");
        availability
    }

    /// Adds random options of `ordersByStatus` to `args`, and returns the rows that they select.
    fn scan_by_status(&self, args: &mut Value, random: &mut Random) -> Page {
        let status = (random.below(4) > 0).then(|| pick(random, &NAMES));
        if let Some(status) = status {
            args["status"] = json!(status);
        }
        let mut rows = self.scan(|order| status.is_none_or(|status| order.status == status));
        for (name, admits) in BOUNDS {
            if random.below(4) == 0 {
                let bound = (status.unwrap_or_default(), pick(random, &TOTALS));
                args[name] = json!(bound.1.to_string());
                rows.retain(|(_, order)| admits((order.status.as_str(), order.total).cmp(&bound)));
            }
        }
        rows.sort_by_key(|(id, order)| (order.status.clone(), order.total, *id));
        if random.below(2) == 0 {
            args["reverse"] = json!(true);
            rows.reverse();
        }
        rows
    }
}
