//! Tables, pages and their layout in the store.

use super::probe::{Probe, assert_invalid, assert_same, request};
use quorate_script::{PreviousState, Script, Step};
use serde_json::{Value, json};

pub(super) fn fill(probe: &mut Probe, route: &str, name: &str, start: i64, count: u32, value: &str) {
    probe.command(
        "fill",
        &json!({"route": route, "name": name, "start": start, "count": count, "value": value}),
    );
}

/// Follows the cursors, and returns the keys of each page.
pub(super) fn pages(probe: &mut Probe, mut args: Value) -> Vec<Vec<Value>> {
    let mut pages = Vec::new();
    while pages.len() < 1000 {
        let page = probe.query("list", &args);
        pages.push(page["rows"].as_array().unwrap().iter().map(|row| row["key"].clone()).collect());
        if page["next"].is_null() {
            return pages;
        }
        args["after"] = page["next"].clone();
    }
    panic!("the pages do not end");
}

/// The cursors of the keys `("", i64::MIN)` and `("\u{10ffff}", 0)`, which enclose all rows of the tests.
pub(super) const LOWEST: &str = "AgABAQAAAAAAAAAA";
pub(super) const HIGHEST: &str = "AvSPv78AAQGAAAAAAAAAAA==";

pub(super) fn pages_within_a_route_and_prefix(probe: &mut Probe) {
    // In UTF-8 order, which differs from UTF-16 order for the last two.
    let names = ["", "a", "a\0", "ab", "\u{feff}", "🎭"];
    for route in ["q", "r", "r\0", "rr"] {
        names.into_iter().for_each(|name| fill(probe, route, name, -1, 2, "v"));
    }
    let mut keys: Vec<_> = names.iter().flat_map(|name| [json!([name, -1]), json!([name, 0])]).collect();
    assert_eq!(pages(probe, json!({"route": "r", "limit": 3})), keys.chunks(3).collect::<Vec<_>>());
    assert_eq!(pages(probe, json!({"route": "r", "name": "a"})), [&keys[2..4]]);
    assert_eq!(pages(probe, json!({"route": "r", "name": "a", "after": LOWEST})), [&keys[2..4]]);
    assert!(pages(probe, json!({"route": "r", "name": "a", "after": HIGHEST}))[0].is_empty());
    keys.reverse();
    assert_eq!(pages(probe, json!({"route": "r", "limit": 5, "reverse": true})).concat(), keys);
    assert_eq!(
        pages(probe, json!({"route": "r", "name": "a", "reverse": true, "after": HIGHEST})),
        [&keys[8..10]]
    );

    let key = |route| json!({"route": route, "name": "a", "number": 0});
    probe.command("remove", &key("r"));
    assert_eq!(
        [probe.query("get", &key("r")), probe.query("get", &key("q"))],
        [json!(null), json!({"value": "v"})]
    );

    let too_long = json!("A".repeat(8000));
    for (field, value) in
        [("limit", json!(0)), ("limit", json!(1001)), ("after", json!("?")), ("after", too_long)]
    {
        assert_invalid(
            &probe.replica.query(&request("list", &json!({"route": "r", field: value}))).unwrap(),
            field,
        );
    }
    fill(probe, "large", "a", 0, 3, &"x".repeat(30_000));
    fill(probe, "large", "b", 0, 1, &"x".repeat(70_000));
    assert_eq!(pages(probe, json!({"route": "large"})).iter().map(Vec::len).collect::<Vec<_>>(), [2, 1, 1]);
}

pub(super) fn lists_ten_thousand_rows_with_the_default_fuel(probe: &mut Probe) {
    (0..10_000).step_by(100).for_each(|start| fill(probe, "r", "seat", start, 100, "free"));
    let keys: Vec<_> = (0..10_000).map(|number| json!(["seat", number])).collect();
    assert!(pages(probe, json!({"route": "r"})) == keys.chunks(100).collect::<Vec<_>>());
    assert!(pages(probe, json!({"route": "r", "limit": 1000})).concat() == keys);
}

pub(super) fn uses_the_specified_layout(probe: &mut Probe) {
    probe.command("add", &json!({"name": "a", "amount": 7}));
    fill(probe, "r\0", "n", -1, 1, "v");
    // 4,096 ms.
    probe.command("plan", &json!({"route": "s", "id": "i", "at": "1970-01-01T00:00:04.096Z"}));
    let (keys, values): (Vec<_>, Vec<_>) = probe.replica.pairs().into_iter().unzip();
    let expected: [&[u8]; 5] = [
        b"\xfe\x01\0\x01\x01counters\0\x01\x02a\0\x01",
        b"\xfe\x01r\0\xff\0\x01\x01rows\0\x01\x02n\0\x01\x01\x7f\xff\xff\xff\xff\xff\xff\xff",
        b"\xfe\x01s\0\x01\x02i\0\x01",
        b"\xfe\x02\0\0\0\0\0\0\x10\0s\0\x01i\0\x01",
        b"\xfe\x04",
    ];
    assert_eq!(keys, expected);
    assert_eq!(values[..2], ["7", r#"{"value":"v"}"#]);
    assert_eq!(values[2][..12], *b"\0\0\0\0\0\0\x10\0\0\0\0\0");
    assert_same(
        &serde_json::from_slice(&values[2][12..]).unwrap(),
        &json!({"method": "run", "args": {"id": "i"}}),
    );
    assert_eq!(values[3..], ["", "\0\0\0\0\0\0\x10\0"]);
    assert_eq!(probe.replica.replica().applied().timers.iter().collect::<Vec<_>>(), [(32, 4096)]);
}

/// The state comes from the Rust probe, as in an upgrade to another language.
pub(super) fn migrates_the_rows_of_every_route(probe: &mut Probe) {
    let mut old = Probe::start("rust").unwrap();
    old.command("add", &json!({"name": "a", "amount": 1}));
    for route in ["a", "a\0", "b"] {
        fill(&mut old, route, "n", 0, 300, "v");
        old.command("plan", &json!({"route": route, "id": "i", "at": "2000-01-01T00:00:00Z"}));
    }
    for route in ["a", "a\\u0000", "b"] {
        let get =
            format!(r#"{{ method = "get", args = {{ route = "{route}", name = "n", number = 299 }} }}"#);
        let step = format!("{{ migrate-store = [], from = 0, query = {get}, result = {{ value = 'v!' }} }}");
        let mut script = Script::parse(&format!("[[case]]\nname = 'migration'\nsteps = [{step}]")).unwrap();
        if let Step::Migrate { state, .. } = &mut script.cases[0].steps[0].0 {
            *state = PreviousState::Pairs(old.replica.pairs());
        }
        quorate_script::run(&probe.subject, &script).unwrap();
    }
}
