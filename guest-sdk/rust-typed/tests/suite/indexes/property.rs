//! Compares tables and indexes with a model, under random writes, upgrades, build steps and moves of routing keys.

use super::{
    INDEX_STATE,
    versions::{Definition, Item, Key, OLD, Options, Parts, Range, VERSIONS},
};
use quorate_typed::{IndexError, Limit, Page, PageRequest, raw::testing::Outcome};
use serde_json::{Value, from_slice, from_value, json};
use std::{cmp::Ordering, collections::BTreeMap};

const ROUTES: [&str; 4] = ["a", "a\0", "b", "c"];
const TEXTS: [&str; 5] = ["", "x", "x\0", "xy", "é"];
/// The length of a text that fits in no store key.
const LONG_BYTES: usize = 4100;

type Rows = BTreeMap<Key, Item>;

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end
    }

    fn key(&mut self) -> Key {
        (TEXTS[self.below(TEXTS.len())].into(), i64::try_from(self.below(5)).unwrap() - 2)
    }

    fn text(&mut self) -> Option<String> {
        match self.below(40) {
            0 => Some("x".repeat(LONG_BYTES)),
            1..8 => None,
            _ => Some(self.key().0),
        }
    }

    fn item(&mut self) -> Item {
        // Large rows end steps and pages early.
        let padding = "p".repeat(if self.below(4) == 0 { 33_000 } else { 0 });
        Item { tag: self.text(), code: self.text(), rank: self.key().1, padding }
    }

    fn parts(&mut self) -> Option<Parts> {
        let text = self.text().filter(|_| self.below(4) == 0)?;
        Some((text, (self.below(2) == 0).then(|| self.key().1)))
    }
}

fn values(index: &Definition, item: &Item) -> Option<Key> {
    Some((if index.field == "tag" { &item.tag } else { &item.code }.clone()?, item.rank))
}

fn is_long(index: &Definition, item: &Item) -> bool {
    values(index, item).is_some_and(|(text, _)| text.len() == LONG_BYTES)
}

fn is_duplicate(index: &Definition, rows: &Rows, key: &Key, item: &Item) -> bool {
    let own = values(index, item);
    index.is_unique
        && own.is_some()
        && rows.iter().any(|(other, row)| other != key && values(index, row) == own)
}

fn is_invalid(index: &Definition, rows: &Rows, key: &Key, item: &Item) -> bool {
    is_long(index, item) || is_duplicate(index, rows, key, item)
}

fn allows(options: &Options, values: &Key) -> bool {
    let holds = |parts: &Option<Parts>, test: fn(Ordering) -> bool| {
        parts.as_ref().is_none_or(|(text, number)| {
            test(values.0.cmp(text).then(number.map_or(Ordering::Equal, |number| values.1.cmp(&number))))
        })
    };
    holds(&options.prefix, Ordering::is_eq)
        && holds(&options.gt, Ordering::is_gt)
        && holds(&options.gte, Ordering::is_ge)
        && holds(&options.lt, Ordering::is_lt)
        && holds(&options.lte, Ordering::is_le)
}

fn request(method: &str, args: &Value) -> String {
    json!({"method": method, "args": args}).to_string()
}

/// Returns the keys that a lookup finds, in pages of `limit` rows or in one lazy scan.
fn select(
    range: &mut Range,
    route: &str,
    index: Option<&str>,
    options: &Options,
    limit: Option<Limit>,
) -> Result<Vec<Key>, IndexError> {
    let (mut keys, mut after) = (Vec::new(), None);
    loop {
        let is_first = after.is_none();
        let page = limit.map(|_| PageRequest { after, limit });
        let args = json!({"route": route, "index": index, "options": options, "page": page});
        let page: Page<Key, Item> = match range.raw().query(request("select", &args)) {
            Outcome::Rejection(rejection) => {
                let json: Value = from_slice(rejection.as_bytes()).unwrap();
                return Err(from_value(json!({json["code"].as_str().unwrap(): json["data"]})).unwrap());
            }
            outcome => from_slice(&outcome.reply()).unwrap(),
        };
        assert!(is_first || !page.rows.is_empty(), "a cursor promises more rows");
        assert!(page.rows.iter().filter(|row| !row.value.padding.is_empty()).count() <= 1 || limit.is_none());
        keys.extend(page.rows.into_iter().map(|row| row.key));
        after = page.next;
        if after.is_none() {
            return Ok(keys);
        }
    }
}

fn put(range: &mut Range, route: &str, rows: &[(Key, Item)]) -> Vec<Option<IndexError>> {
    from_slice(&range.raw().apply(request("put", &json!({"route": route, "rows": rows}))).reply()).unwrap()
}

fn delete(range: &mut Range, route: &str, key: &Key) {
    range.raw().apply(request("delete", &json!({"route": route, "key": key}))).reply();
}

fn check_put(range: &mut Range, route: &str, rows: &mut Rows, key: Key, item: Item) {
    let nothing = Options { lt: Some((String::new(), None)), ..Options::default() };
    let mut invalid = VERSIONS[range.version].iter().filter(|index| is_invalid(index, rows, &key, &item));
    let may_fail = invalid.clone().next().is_some();
    let must_fail = invalid.any(|index| select(range, route, Some(index.name), &nothing, None).is_ok());
    let before = range.raw().pairs();
    if let Some(error) = put(range, route, &[(key.clone(), item.clone())]).remove(0) {
        assert!(may_fail, "{error}");
        assert!(range.raw().pairs() == before, "a refused write changed the store");
    } else {
        assert!(!must_fail, "an invalid row was accepted");
        rows.insert(key, item);
    }
}

/// Checks a random lookup, and returns the kind of its outcome.
fn check_lookup(random: &mut Random, range: &mut Range, route: &str, rows: &Rows) -> &'static str {
    let indexes = VERSIONS[range.version];
    let index = indexes.get(random.below(indexes.len() + 1));
    let [prefix, gt, gte, lt, lte] = [(); 5].map(|()| random.parts());
    let options = Options { prefix, gt, gte, lt, lte, reverse: random.below(2) == 0 };
    let limit = Limit::new([0, 1 + u16::try_from(rows.len() / 10).unwrap(), 1000][random.below(3)]);
    match select(range, route, index.map(|index| index.name), &options, limit) {
        Ok(found) => {
            let order = |key: &Key, item| index.map_or(Some(key.clone()), |index| values(index, item));
            let mut expected: Vec<_> =
                rows.iter().filter_map(|(key, item)| Some((order(key, item)?, key))).collect();
            expected.sort();
            assert!(index.is_none_or(|index| !rows.values().any(|item| is_long(index, item))));
            assert!(index.is_none_or(|index| !index.is_unique || expected.is_sorted_by(|a, b| a.0 < b.0)));
            expected.retain(|(values, _)| allows(&options, values));
            if options.reverse {
                expected.reverse();
            }
            assert!(found.iter().eq(expected.iter().map(|(_, key)| *key)), "{options:?}: {found:?}");
            if index.is_some() { "index" } else { "table" }
        }
        Err(IndexError::Building { .. }) => {
            assert!(!range.raw().timers().is_empty(), "no build is running");
            "building"
        }
        Err(IndexError::Violated { key, .. }) => {
            // A duplicate remains a violation after the other row has changed, until it is written again.
            let (index, item) = (index.unwrap(), &rows[&serde_json::from_str::<Key>(&key).unwrap()]);
            assert!(is_long(index, item) || index.is_unique && values(index, item).is_some());
            "violated"
        }
        Err(error) => panic!("{error}"),
    }
}

/// Repairs all violations, and checks that the store is that of a new group with the same rows.
fn check_final_store(range: &mut Range, routes: &[&'static str], model: &mut BTreeMap<&str, Rows>) {
    if range.version == OLD {
        range.upgrade(1);
    }
    assert!((0..1000).any(|_| !range.step()), "the build does not end");
    let mut fresh = Range::new(range.version);
    for route in routes {
        let rows = model.entry(route).or_default();
        for (key, item) in rows.clone() {
            if VERSIONS[range.version].iter().any(|index| is_invalid(index, rows, &key, &item)) {
                delete(range, route, &key);
                rows.remove(&key);
            }
        }
        for range in [&mut *range, &mut fresh] {
            assert!(put(range, route, &Vec::from_iter(rows.clone())).iter().all(Option::is_none));
        }
    }
    let [mut found, expected] = [range, &mut fresh].map(|range| range.raw().pairs());
    // A new group has no state before its first row.
    found.retain(|pair| !expected.is_empty() || pair.key != INDEX_STATE);
    assert!(found == expected, "the store differs from a new one with the same rows");
}

/// Moves the highest routing key of a range to its neighbor, to a new range, or back as after a failed `adopt`.
fn move_route(random: &mut Random, ranges: &mut Vec<(Range, Vec<&'static str>)>, source: usize) {
    let mut target = source + usize::from(random.below(3) > 0);
    if target > source && (target == ranges.len() || random.below(2) == 0) {
        ranges.insert(target, (Range::new(1 + random.below(VERSIONS.len() - 1)), Vec::new()));
    } else if ranges[target].0.version == OLD {
        target = source;
    }
    let route = ranges[source].1.pop().unwrap();
    let slice = ranges[source].0.raw().release(route, u32::MAX).unwrap();
    ranges[target].0.raw().adopt(&slice).unwrap();
    ranges[target].1.push(route);
    ranges[target].1.sort_unstable();
    ranges.retain(|(_, routes)| !routes.is_empty());
}

#[test]
fn every_index_equals_a_filtered_scan() {
    let mut outcomes = BTreeMap::<_, usize>::new();
    for seed in 0..10 {
        println!("seed {seed}");
        let (mut random, mut model) = (Random(seed), BTreeMap::<_, Rows>::new());
        let mut ranges = vec![(Range::new(random.below(VERSIONS.len())), ROUTES.to_vec())];
        for _ in 0..250 {
            let route = ROUTES[random.below(ROUTES.len())];
            let owner = ranges.iter().position(|(_, routes)| routes.contains(&route)).unwrap();
            let (range, rows) = (&mut ranges[owner].0, model.entry(route).or_default());
            match random.below(200) {
                0..90 => check_put(range, route, rows, random.key(), random.item()),
                90..110 => {
                    let key = rows
                        .keys()
                        .nth(random.below(rows.len() + 1))
                        .cloned()
                        .unwrap_or_else(|| random.key());
                    delete(range, route, &key);
                    rows.remove(&key);
                }
                110..120 => drop(range.step()),
                120..132 => range.upgrade(random.below(VERSIONS.len())),
                132..136 if range.version != OLD => move_route(&mut random, &mut ranges, owner),
                // Enough entries that a step ends among them.
                136 if seed % 3 == 0 => {
                    let text = Some("many".to_owned());
                    let item = |rank| Item { tag: text.clone(), code: text.clone(), rank, ..Item::default() };
                    let many: Vec<_> = (0..140).map(|rank| (("many".into(), rank), item(rank))).collect();
                    assert!(put(range, route, &many).iter().all(Option::is_none));
                    rows.extend(many);
                }
                _ => *outcomes.entry(check_lookup(&mut random, range, route, rows)).or_default() += 1,
            }
        }
        ranges.iter_mut().for_each(|(range, routes)| check_final_store(range, routes, &mut model));
    }
    assert!(outcomes.len() == 4 && outcomes.values().all(|count| *count >= 10), "{outcomes:?}");
}
