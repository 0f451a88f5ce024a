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
/// The store's default limit on key length, which also applies to the bounds of a scan.
pub(crate) const KEY_BYTES_MAX: usize = 4096;
const ROW: u8 = 1;
const CALL: u8 = 2;

/// Appends `text` to `key`, in an encoding that preserves byte order and in which no value is a prefix of
/// another.
pub(crate) fn push_text(key: &mut Vec<u8>, text: &str) {
    for byte in text.bytes() {
        key.push(byte);
        if byte == 0 {
            key.push(0xff);
        }
    }
    key.extend([0, 1]);
}

pub(crate) fn take_text(key: &mut &[u8]) -> Option<String> {
    let mut text = Vec::new();
    loop {
        let byte = *key.split_off_first()?;
        if byte == 0 && *key.split_off_first()? == 1 {
            return String::from_utf8(text).ok();
        }
        text.push(byte);
    }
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
