//! Tests the bounds of a table's scans.

use super::{
    probe::{Probe, assert_similar_fuel, request, result},
    tables::{HIGHEST, LOWEST, fill, pages},
};
use quorate_replica::Random;
use serde_json::{Value, json};
use std::cmp::Ordering;

/// The name of a bound, and whether it admits a key that compares to it in this way.
pub(super) type Bound = (&'static str, fn(Ordering) -> bool);

pub(super) const BOUNDS: [Bound; 4] =
    [("gt", Ordering::is_gt), ("gte", Ordering::is_ge), ("lt", Ordering::is_lt), ("lte", Ordering::is_le)];

/// In UTF-8 order, which differs from UTF-16 order for the last two.
pub(super) const NAMES: [&str; 6] = ["", "a", "a\0", "ab", "\u{feff}", "🎭"];

/// The numbers of the rows under each name. The encoding of -1 ends in `FF`.
const NUMBERS: [i64; 3] = [-1, 0, 1];

fn fill_routes(probe: &mut Probe) {
    for route in ["q", "r", "r\0"] {
        NAMES.into_iter().for_each(|name| fill(probe, route, name, NUMBERS[0], 3, "v"));
    }
}

/// Compares the pages of `list` with the keys that the prefix and the bounds in `args` admit.
#[track_caller]
fn assert_lists(probe: &mut Probe, args: &Value) {
    let is_admitted = |&(name, number): &(&str, i64)| {
        let compare = |bound: &Value| {
            let by_number = bound["number"].as_i64().map_or(Ordering::Equal, |bound| number.cmp(&bound));
            name.cmp(bound["name"].as_str().unwrap()).then(by_number)
        };
        args["name"].as_str().is_none_or(|prefix| prefix == name)
            && BOUNDS.iter().all(|(bound, admits)| args.get(*bound).map(compare).is_none_or(*admits))
    };
    let keys = NAMES.into_iter().flat_map(|name| NUMBERS.map(|number| (name, number)));
    let mut keys: Vec<_> = keys.filter(is_admitted).map(|(name, number)| json!([name, number])).collect();
    if args["reverse"] == true {
        keys.reverse();
    }
    let limit = usize::try_from(args["limit"].as_u64().unwrap()).unwrap();
    let expected: Vec<&[Value]> =
        if keys.is_empty() { vec![&keys[..]] } else { keys.chunks(limit).collect() };
    assert_eq!(pages(probe, args.clone()), expected, "{args}");
}

pub(super) fn pages_between_bounds(probe: &mut Probe) {
    fill_routes(probe);
    let values =
        [json!({"name": "a"}), json!({"name": "a", "number": -1}), json!({"name": "aa", "number": 7})];
    for (bound, _) in BOUNDS {
        for value in &values {
            for reverse in [false, true] {
                assert_lists(probe, &json!({"route": "r", bound: value, "reverse": reverse, "limit": 6}));
            }
        }
    }

    let mut random = Random::new(1);
    for _ in 0..60 {
        let mut args = json!({"route": "r", "reverse": random.below(2) == 0, "limit": 1 + random.below(6)});
        let prefix = (random.below(3) == 0).then(|| NAMES[random.below_usize(NAMES.len())]);
        if let Some(prefix) = prefix {
            args["name"] = json!(prefix);
        }
        for (bound, _) in BOUNDS {
            if random.below(3) == 0 {
                let name = NAMES[random.below_usize(NAMES.len())];
                args[bound] = json!({"name": prefix.filter(|_| random.below(4) > 0).unwrap_or(name)});
                if let Some(number) = NUMBERS.get(random.below_usize(NUMBERS.len() + 1)) {
                    args[bound]["number"] = json!(number);
                }
            }
        }
        assert_lists(probe, &args);
    }
}

pub(super) fn cursors_do_not_widen_bounds(probe: &mut Probe) {
    fill_routes(probe);
    let mut keys = |after: &str, reverse: bool| {
        let (gt, lt) = (json!({"name": "a", "number": 0}), json!({"name": "a\0", "number": 0}));
        pages(probe, json!({"route": "r", "gt": gt, "lt": lt, "after": after, "reverse": reverse})).concat()
    };
    assert_eq!(keys(LOWEST, false), [json!(["a", 1]), json!(["a\0", -1])]);
    assert_eq!(keys(HIGHEST, true), [json!(["a\0", -1]), json!(["a", 1])]);
    assert!(keys(HIGHEST, false).is_empty() && keys(LOWEST, true).is_empty());
}

pub(super) fn fuel_does_not_depend_on_the_rows_before_a_bound(probe: &mut Probe) {
    (0..2000).step_by(100).for_each(|start| fill(probe, "r", "n", start, 100, "v"));
    let mut fuel = |bound: &str, number: i64, reverse: bool| {
        let args =
            json!({"route": "r", bound: {"name": "n", "number": number}, "reverse": reverse, "limit": 5});
        let call = probe.replica.query(&request("list", &args)).unwrap();
        assert_eq!(result(&call)["rows"][0]["key"], json!(["n", number]));
        call.fuel
    };
    assert_similar_fuel(fuel("gte", 1900, false), fuel("gte", 0, false));
    assert_similar_fuel(fuel("lte", 100, true), fuel("lte", 1999, true));
}
