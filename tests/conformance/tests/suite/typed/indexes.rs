//! Tests writes and lookups in indexes that are built.

use super::{
    index_layout::{KEY_BYTES_MAX, STATE_KEY, assert_same_store, built_store, entry_key},
    orders::{Order, Orders, by_code, command, delete, fill, filled, ids, put, rejected, upgrade},
    probe::{Probe, assert_invalid, assert_similar_fuel, request, result},
};
use quorate_replica::ports::Outcome;
use serde_json::{Value, json};

pub(super) fn describes_its_indexes(probe: &mut Probe) {
    let description = probe.query("$describe", &json!({}));
    let field = |name: &str, kind: &str| json!({"name": name, "type": kind});
    let expected = json!({
        "byCode": {"fields": [field("code", "string")], "unique": true},
        "byPaid": {"fields": [field("paid", "boolean")], "unique": false},
        "byStatus": {"fields": [field("status", "string"), field("total", "integer")], "unique": false},
    });
    assert_eq!(description["tables"]["orders"]["indexes"], expected);
    for code in ["DUPLICATE", "INDEX_KEY_TOO_LONG", "INDEX_BUILDING", "INDEX_VIOLATED"] {
        let data = &description["rejections"][code]["data"];
        let types = ["table", "index", "key"].map(|name| data["properties"][name]["type"].as_str());
        assert_eq!(types, [Some("string"), Some("string"), (code == "INDEX_VIOLATED").then_some("string")]);
    }
}

pub(super) fn uses_the_specified_layout_of_indexes(probe: &mut Probe) {
    let replica = &mut probe.replica;
    let order = Order::new("o\0", Some("é"));
    put(replica, "r\0", 7, &order).unwrap();
    let pairs = replica.pairs();
    let id = b"\x01\x80\0\0\0\0\0\0\x07";
    let key = |rest: &[u8], id: &[u8]| [&b"\xfe\x01r\0\xff\0\x01"[..], rest, id].concat();
    let expected = [
        key(b"\0orders\0\x01byCode\0\x01\x02\xc3\xa9\0\x01", b""),
        key(b"\0orders\0\x01byPaid\0\x01\x04\x01", id),
        key(b"\0orders\0\x01byStatus\0\x01\x02o\0\xff\0\x01\x01\x7f\xff\xff\xff\xff\xff\xff\xff", id),
        key(b"\x01orders\0\x01", id),
        STATE_KEY.to_vec(),
    ];
    assert_eq!(Vec::from_iter(pairs.keys().cloned()), expected);
    let vectors: Value = serde_json::from_str(include_str!("../../../../typed/indexes.json")).unwrap();
    let state: Vec<_> = pairs[STATE_KEY].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(vectors["states"][0]["state"], state.concat());
    assert_same_store(&pairs, &built_store(&[("r\0", &Orders::from([(7, order)]))]));

    let changed = Order { total: i64::MAX, paid: false, ..Order::new("p", None) };
    put(replica, "r\0", 7, &changed).unwrap();
    fill(replica, "s", 0..30);
    delete(replica, "s", 29);
    delete(replica, "s", 30);
    let expected = built_store(&[("r\0", &Orders::from([(7, changed)])), ("s", &filled(0..29))]);
    assert_same_store(&replica.pairs(), &expected);
}

/// A client may continue a page after an upgrade to another language.
pub(super) fn uses_the_specified_cursors_of_indexes(probe: &mut Probe) {
    fill(&mut probe.replica, "r", 0..6);
    let vectors: Vec<Value> = serde_json::from_str(include_str!("../../../../typed/cursors.json")).unwrap();
    for mut vector in vectors {
        vector["args"]["route"] = json!("r");
        let call =
            probe.replica.query(&request(vector["method"].as_str().unwrap(), &vector["args"])).unwrap();
        assert_eq!(
            matches!(call.outcome, Outcome::Reply(_)),
            vector["keys"].is_array(),
            "{vector}: {call:?}"
        );
        if vector["keys"].is_null() {
            assert_invalid(&call, "after");
            continue;
        }
        let page = result(&call);
        let keys: Value = page["rows"].as_array().unwrap().iter().map(|row| row["key"].clone()).collect();
        assert_eq!((&keys, &page["next"]), (&vector["keys"], &vector["next"]), "{vector}");
    }
}

pub(super) fn rejects_duplicates_without_changes(probe: &mut Probe) {
    let replica = &mut probe.replica;
    let (taken, without_code) = (Order::new("a", Some("c5")), Order::new("a", None));
    for (route, id, order) in [("r", 1, &taken), ("r", 2, &without_code), ("r", 3, &without_code)] {
        put(replica, route, id, order).unwrap();
    }
    let before = replica.pairs();
    for id in [2, 4] {
        assert_eq!(put(replica, "r", id, &Order::new("b", Some("c5"))), rejected("DUPLICATE", "byCode"));
    }
    let after_one_put = command(replica, "fillOrders", &json!({"route": "r", "start": 4, "count": 2}));
    assert_eq!(after_one_put, rejected("DUPLICATE", "byCode"));
    assert_eq!(replica.pairs(), before);

    // The code is free for its own row, under other routes, and after its row has changed or is deleted.
    put(replica, "r", 1, &Order::new("b", Some("c5"))).unwrap();
    put(replica, "s", 2, &taken).unwrap();
    put(replica, "r", 1, &without_code).unwrap();
    put(replica, "r", 2, &taken).unwrap();
    delete(replica, "r", 2);
    assert_eq!(by_code(replica, "r", "c5"), Ok(None));
    put(replica, "r", 3, &taken).unwrap();
    assert_eq!(by_code(replica, "r", "c5"), Ok(Some(taken)));
}

/// Returns an order whose entry in `index` has a store key of this size under the route `r`.
fn order_with_entry_of(index: &str, bytes: usize) -> Order {
    let order =
        |text: &str| if index == "byCode" { Order::new("a", Some(text)) } else { Order::new(text, None) };
    // The limit applies to the encoded bytes, of which each of these characters has two.
    let start = "é\0";
    let missing = bytes - entry_key(b"r", index, 0, &order(start)).unwrap().len();
    order(&(start.to_owned() + &"x".repeat(missing)))
}

pub(super) fn rejects_entries_that_are_too_long(probe: &mut Probe) {
    let replica = &mut probe.replica;
    for (id, index) in [(1, "byCode"), (2, "byStatus"), (3, "byStatus")] {
        put(replica, "r", id, &order_with_entry_of(index, KEY_BYTES_MAX)).unwrap();
        let before = replica.pairs();
        let too_long = order_with_entry_of(index, KEY_BYTES_MAX + 1);
        assert_eq!(put(replica, "r", id, &too_long), rejected("INDEX_KEY_TOO_LONG", index));
        assert_eq!(replica.pairs(), before);
    }

    // The host also limits the bounds of a scan to the size of a key.
    let longest = order_with_entry_of("byCode", KEY_BYTES_MAX);
    assert_eq!(by_code(replica, "r", longest.code.as_deref().unwrap()), Ok(Some(longest.clone())));
    for (reverse, expected) in [(false, [1, 2, 3]), (true, [3, 2, 1])] {
        let args = json!({"route": "r", "reverse": reverse, "limit": 1});
        assert_eq!(ids(replica, "ordersByStatus", &args).unwrap(), expected);
    }
    for (method, field) in [("orderByCode", "code"), ("ordersByStatus", "status")] {
        let args = json!({"route": "r", field: "x".repeat(KEY_BYTES_MAX)});
        let call = replica.query(&request(method, &args)).unwrap();
        assert!(!matches!(call.outcome, Outcome::Trapped(_)), "{method}: {call:?}");
    }
}

/// Returns the fuel of a lookup in each index, near the end of a table of this size.
fn lookup_fuel(probe: &Probe, rows: i64) -> [u64; 3] {
    // The Rust probe writes the rows fastest.
    let mut replica = Probe::start("rust").unwrap().replica;
    fill(&mut replica, "r", 0..rows);
    upgrade(&mut replica, &probe.subject);
    let id = rows - 100;
    let lookups = [
        ("orderByCode", json!({"route": "r", "code": format!("c{id}")}), "/total", json!(id.to_string())),
        ("ordersByPaid", json!({"route": "r", "paid": true, "limit": 5}), "/rows/4/key", json!(8)),
        (
            "ordersByStatus",
            json!({"route": "r", "status": "s0", "gte": id.to_string(), "limit": 5}),
            "/rows/4/key",
            json!(id + 40),
        ),
    ];
    lookups.map(|(method, args, pointer, expected)| {
        let call = replica.query(&request(method, &args)).unwrap();
        assert_eq!(result(&call).pointer(pointer), Some(&expected), "{method}");
        call.fuel
    })
}

pub(super) fn fuel_of_a_lookup_does_not_depend_on_the_size_of_the_table(probe: &mut Probe) {
    let (small, large) = (lookup_fuel(probe, 200), lookup_fuel(probe, 3000));
    large.into_iter().zip(small).for_each(|(large, small)| assert_similar_fuel(large, small));
}
