//! Builds and parses the store keys that `docs/reference/typed.md` specifies.

use crate::raw::{KeySpace, StoreView};

pub(crate) const ROUTES: &[u8] = b"\xfe\x01";
/// The key space of all rows and scheduled calls, ordered by the position of their routing key.
pub(crate) const ROUTED: KeySpace = KeySpace::nested(ROUTES);
/// Encodes a position that is embedded in another store key.
const POSITION: KeySpace = KeySpace::nested(b"");
pub(crate) const DUE_INDEX: &[u8] = b"\xfe\x02";
pub(crate) const SLOTS: &[u8] = b"\xfe\x03";
pub(crate) const DISPATCH_TIME: &[u8] = b"\xfe\x04";
pub(crate) const INDEX_STATE: &[u8] = b"\xfe\x05";
pub(crate) const SWEEP_CURSOR: &[u8] = b"\xfe\x06";
/// The store's default limit on key length, which also applies to the bounds of a scan.
pub(crate) const KEY_BYTES_MAX: usize = 4096;
/// The kinds of pairs under a routing key, in their order.
pub(crate) const ENTRY: u8 = 0;
pub(crate) const ROW: u8 = 1;
pub(crate) const CALL: u8 = 2;
/// Follows the prefix of an index in the store key of a violation. No value starts with this byte.
pub(crate) const VIOLATION: u8 = 0xff;
const TEXT_END: [u8; 2] = [0, 1];

/// Appends `bytes` to `key`, in an encoding that preserves byte order and in which no value is a prefix of
/// another.
pub(crate) fn push_escaped(key: &mut Vec<u8>, bytes: &[u8]) {
    for &byte in bytes {
        key.push(byte);
        if byte == 0 {
            key.push(0xff);
        }
    }
    key.extend(TEXT_END);
}

#[inline]
pub(crate) fn push_text(key: &mut Vec<u8>, text: &str) {
    push_escaped(key, text.as_bytes());
}

#[inline]
pub(crate) fn take_escaped(key: &mut &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let byte = *key.split_off_first()?;
        if byte == 0 && *key.split_off_first()? == 1 {
            return Some(bytes);
        }
        bytes.push(byte);
    }
}

pub(crate) fn take_text(key: &mut &[u8]) -> Option<String> {
    String::from_utf8(take_escaped(key)?).ok()
}

/// Returns the routing key that has this position.
pub(crate) fn route(store: &StoreView, position: &[u8]) -> Option<String> {
    let hash_bytes = store.position_of(&[]).len();
    String::from_utf8(position.get(hash_bytes..)?.to_vec()).ok()
}

fn routed_key(position: &[u8], kind: u8, name: &str) -> Vec<u8> {
    let mut key = ROUTED.key(position);
    key.push(kind);
    push_text(&mut key, name);
    key
}

pub(crate) fn table(position: &[u8], name: &str) -> Vec<u8> {
    routed_key(position, ROW, name)
}

/// Splits the store key of a row of `table` into the prefix of its routing key, and its encoded key.
pub(crate) fn split_row<'a>(stored: &'a [u8], table: &str) -> (&'a [u8], &'a [u8]) {
    let (_, rest) = ROUTED.split(stored).expect("a row has a routing key");
    // A name has no bytes that need escaping.
    (&stored[..stored.len() - rest.len()], &rest[size_of_val(&ROW) + table.len() + TEXT_END.len()..])
}

/// Returns the prefix of the entries and violations of all indexes of a table. `route` is the prefix of a
/// routing key.
pub(crate) fn indexes(route: &[u8], table: &str) -> Vec<u8> {
    [route, &[ENTRY], table.as_bytes(), &TEXT_END].concat()
}

/// Returns the prefix of the entries and violations of one index.
pub(crate) fn index(route: &[u8], table: &str, name: &str) -> Vec<u8> {
    [route, &[ENTRY], table.as_bytes(), &TEXT_END, name.as_bytes(), &TEXT_END].concat()
}

/// Returns the store key which records that the index with this prefix cannot hold the row `key`.
pub(crate) fn violation(index: &[u8], key: &[u8]) -> Vec<u8> {
    let mut violation = [index, &[VIOLATION], key].concat();
    violation.truncate(KEY_BYTES_MAX);
    violation
}

/// Returns the exclusive end of the keys that extend `prefix` by whole key parts. No part starts with the
/// byte `FF`.
pub(crate) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[0xff]].concat()
}

/// Returns the smallest possible key above `key`.
pub(crate) fn successor(mut key: Vec<u8>) -> Vec<u8> {
    match key.iter().rposition(|byte| *byte != 0xff) {
        Some(last) if key.len() == KEY_BYTES_MAX => {
            key.truncate(last + 1);
            key[last] += 1;
        }
        _ => key.push(0),
    }
    key
}

/// Returns the smallest key that is at least `key`, and that the host accepts as the bound of a scan.
pub(crate) fn ceiling(key: &[u8]) -> Vec<u8> {
    if key.len() > KEY_BYTES_MAX { successor(key[..KEY_BYTES_MAX].to_vec()) } else { key.to_vec() }
}

/// Identifies a scheduled call.
pub(crate) struct CallId {
    pub(crate) position: Vec<u8>,
    pub(crate) id: String,
}

impl CallId {
    pub(crate) fn key(&self) -> Vec<u8> {
        routed_key(&self.position, CALL, &self.id)
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let (position, rest) = ROUTED.split(key)?;
        Some(Self { position: position.into(), id: take_text(&mut rest.strip_prefix(&[CALL])?)? })
    }

    pub(crate) fn index_key(&self, due_ms: u64) -> Vec<u8> {
        let mut key = [DUE_INDEX, &due_ms.to_be_bytes(), &POSITION.key(&self.position)].concat();
        push_text(&mut key, &self.id);
        key
    }

    pub(crate) fn from_index_key(key: &[u8]) -> Option<(u64, Self)> {
        let (due_ms, rest) = key.strip_prefix(DUE_INDEX)?.split_first_chunk()?;
        let (position, mut rest) = POSITION.split(rest)?;
        Some((u64::from_be_bytes(*due_ms), Self { position: position.into(), id: take_text(&mut rest)? }))
    }
}
