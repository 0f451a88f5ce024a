//! Computes the pairs that `docs/reference/typed.md` specifies for the probe's table `orders`.

use super::orders::{Order, Orders};
use bytes::Bytes;
use quorate_guests::typed_store::{integer, order_key, route_prefix, text};
use std::collections::BTreeMap;

pub(super) type Pairs = BTreeMap<Bytes, Bytes>;

pub(super) const INDEXES: [&str; 3] = ["byCode", "byPaid", "byStatus"];
pub(super) const STATE_KEY: &[u8] = b"\xfe\x05";
pub(super) const KEY_BYTES_MAX: usize = 4096;

/// Returns the prefix of the entries and violations of all indexes under a route.
pub(super) fn indexes_prefix(position: &[u8]) -> Vec<u8> {
    [route_prefix(position), vec![0]].concat()
}

pub(super) fn index_prefix(position: &[u8], index: &str) -> Vec<u8> {
    [indexes_prefix(position), text(b"orders"), text(index.as_bytes())].concat()
}

/// Returns the store key of a row's entry, or `None` if it has none. The key may be too long.
pub(super) fn entry_key(position: &[u8], index: &str, id: i64, order: &Order) -> Option<Vec<u8>> {
    let string = |value: &str| [vec![2], text(value.as_bytes())].concat();
    let rest = match index {
        "byCode" => string(order.code.as_deref()?),
        "byPaid" => [vec![4, u8::from(order.paid)], integer(id)].concat(),
        _ => [string(&order.status), integer(order.total), integer(id)].concat(),
    };
    Some([index_prefix(position, index), rest].concat())
}

pub(super) fn violation_key(position: &[u8], index: &str, id: i64) -> Vec<u8> {
    [index_prefix(position, index), vec![0xFF], integer(id)].concat()
}

/// Returns the index state in which all of `indexes` are built, or none if there is a cursor.
pub(super) fn state(cursor: &[u8], indexes: &[&str]) -> Vec<u8> {
    let mut state = text(cursor);
    for index in indexes {
        let definition: &[u8] = match *index {
            "byCode" => b"\x01code\0\x01\x01",
            "byPaid" => b"\0paid\0\x01\x03",
            _ => b"\0status\0\x01\x01total\0\x01\x02",
        };
        state.extend([text(b"orders"), text(index.as_bytes()), text(definition)].concat());
        state.push(u8::from(cursor.is_empty()));
    }
    state
}

/// Returns the cursor of the running build, which is empty if there is none.
pub(super) fn cursor(pairs: &Pairs) -> Vec<u8> {
    let mut cursor = Vec::new();
    let mut bytes = pairs.get(STATE_KEY).into_iter().flat_map(|state| state.iter().copied());
    while let Some(byte) = bytes.next() {
        if byte == 0 && bytes.next() == Some(1) {
            break;
        }
        cursor.push(byte);
    }
    cursor
}

/// Returns the store of an unsharded group with these rows, whose indexes are built and have no violations.
pub(super) fn built_store(routes: &[(&str, &Orders)]) -> Pairs {
    let mut pairs = vec![(STATE_KEY.to_vec(), state(&[], &INDEXES))];
    for &(route, orders) in routes {
        for (&id, order) in orders {
            pairs.push((order_key(route.as_bytes(), id), order.json().to_string().into_bytes()));
            let entries =
                INDEXES.into_iter().filter_map(|index| entry_key(route.as_bytes(), index, id, order));
            pairs.extend(entries.map(|key| (key, integer(id))));
        }
    }
    pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect()
}

/// Compares two stores byte by byte, except that rows may spell the same order differently.
#[track_caller]
pub(super) fn assert_same_store(found: &Pairs, expected: &Pairs) {
    let row = |value: &Bytes| serde_json::from_slice(value).ok().map(|json| Order::from_json(&json));
    for (key, value) in expected {
        let Some(found) = found.get(key) else { panic!("{key:?} is missing") };
        let is_same = found == value || row(value).is_some_and(|order| row(found) == Some(order));
        assert!(is_same, "{key:?} is {found:?}, not {value:?}");
    }
    if found.len() != expected.len() {
        panic!(
            "unexpected keys: {:?}",
            Vec::from_iter(found.keys().filter(|key| !expected.contains_key(*key)))
        );
    }
}
