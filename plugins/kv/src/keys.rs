//! Defines the store's key layout. Numbers are big-endian `u64`s. A *slot* is the stored form of a user's key
//! or sequence name: the key itself, or in a hash-sharded group, normally its hash followed by the key (see
//! `layout`).
//!
//! | key | value |
//! | --- | --- |
//! | `k` and the slot of a key | the value |
//! | `s` and the slot of a sequence | the last allocated number |
//! | `l` and a term | the index of the log entry that recorded the term's leader change |
//! | `d` and the slot of a key | the key's expiry deadline in log time |
//! | `e`, a deadline and a slot | empty; these keys index the deadlines by time |
//! | `t` | a lower bound on all deadlines; present while the index has entries |
//! | `h` | empty; indicates that the slots in this range start with the key's hash |

use quorate_guest::Pair;

pub(crate) const DEADLINE: u8 = b'd';
pub(crate) const DEADLINE_INDEX: u8 = b'e';
pub(crate) const EARLIEST_DEADLINE: &[u8] = b"t";
pub(crate) const HASHED: &[u8] = b"h";

/// The store key prefix of the user's key-value pairs.
pub(crate) const ENTRY: u8 = b'k';

/// The store key prefix of sequences.
pub(crate) const SEQUENCE: u8 = b's';

/// The store key prefix of leader changes.
pub(crate) const LEADER: u8 = b'l';

pub(crate) const KEY_BYTES_MAX: usize = 1024;

pub(crate) const VALUE_BYTES_MAX: usize = 1024 * 1024;

/// Returns the store key that holds the value of `key`.
pub(crate) fn entry(key: &[u8]) -> Vec<u8> {
    [&[ENTRY], key].concat()
}

pub(crate) fn deadline(slot: &[u8]) -> Vec<u8> {
    [&[DEADLINE], slot].concat()
}

/// Returns the store key of the entry for `slot` in the index of expiry deadlines.
pub(crate) fn deadline_index(at_ms: u64, slot: &[u8]) -> Vec<u8> {
    [&[DEADLINE_INDEX], &at_ms.to_be_bytes()[..], slot].concat()
}

/// If `pair` stores a key's expiry deadline, returns the store key of its entry in the deadline index.
pub(crate) fn deadline_index_for(pair: &Pair) -> Option<Vec<u8>> {
    pair.key.strip_prefix(&[DEADLINE]).map(|slot| deadline_index(decode_u64(&pair.value), slot))
}

/// Parses the store key of a deadline index entry into the deadline and the slot (the stored form of the
/// user's key).
pub(crate) fn parse_deadline_index(key: &[u8]) -> Option<(u64, &[u8])> {
    let (at_ms, slot) = key.strip_prefix(&[DEADLINE_INDEX])?.split_first_chunk()?;
    Some((u64::from_be_bytes(*at_ms), slot))
}

/// Returns the store key that holds the last allocated number of a sequence.
pub(crate) fn sequence(name: &[u8]) -> Vec<u8> {
    [&[SEQUENCE], name].concat()
}

/// Strips the `ENTRY` prefix from a store key, which leaves the slot: the user's key, possibly preceded by
/// its hash.
pub(crate) fn entry_slot(store_key: &[u8]) -> &[u8] {
    store_key.get(1..).unwrap_or_default()
}

/// Returns the store key of the leader change in `term`.
pub(crate) fn leader(term: u64) -> [u8; 9] {
    let mut store_key = [LEADER; 9];
    store_key[1..].copy_from_slice(&term.to_be_bytes());
    store_key
}

/// Decodes the last 8 bytes of a store key or value as a big-endian number. Returns 0 if there are fewer.
pub(crate) fn decode_u64(bytes: &[u8]) -> u64 {
    bytes.last_chunk().map_or(0, |chunk| u64::from_be_bytes(*chunk))
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), String> {
    match key.len() {
        0 => Err("a key must not be empty".into()),
        1..=KEY_BYTES_MAX => Ok(()),
        bytes => Err(format!("the key has {bytes} bytes; the limit is {KEY_BYTES_MAX}")),
    }
}

pub(crate) fn check_value(value: &[u8]) -> Result<(), String> {
    match value.len() {
        0..=VALUE_BYTES_MAX => Ok(()),
        bytes => Err(format!("the value has {bytes} bytes; the limit is {VALUE_BYTES_MAX}")),
    }
}
