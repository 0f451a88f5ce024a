//! Where in the store things are.
//!
//! | key | value |
//! | --- | --- |
//! | `k` and the slot of a key (see `layout`) | the value |
//! | `s` and the slot of a sequence | its last number, 8 bytes, the highest first |
//! | `l` and the term, 8 bytes, the highest first | the index of the entry that noted it, likewise |
//! | `d` and the slot of a key | its deadline in log time, likewise |
//! | `e`, a deadline and a slot | nothing: the index of deadlines |
//! | `t` | a time before which nothing is due; present while the index has entries |
//! | `h` | nothing: the slots of this hashed range are positions |

use quorate_guest::Pair;

pub(crate) const DEADLINE: u8 = b'd';
pub(crate) const DUE: u8 = b'e';
pub(crate) const EARLIEST: &[u8] = b"t";
pub(crate) const HASHED: &[u8] = b"h";

/// Before every key of the user's.
pub(crate) const ENTRY: u8 = b'k';

/// Before every name of a sequence.
pub(crate) const SEQUENCE: u8 = b's';

/// Before every term.
pub(crate) const LEADER: u8 = b'l';

/// The longest key.
pub(crate) const KEY_BYTES_MAX: usize = 1024;

/// The longest value.
pub(crate) const VALUE_BYTES_MAX: usize = 1024 * 1024;

/// Where the value of a key is.
pub(crate) fn entry(key: &[u8]) -> Vec<u8> {
    [&[ENTRY], key].concat()
}

pub(crate) fn deadline(slot: &[u8]) -> Vec<u8> {
    [&[DEADLINE], slot].concat()
}

/// The key of a deadline's index entry.
pub(crate) fn due(at_ms: u64, slot: &[u8]) -> Vec<u8> {
    [&[DUE], &at_ms.to_be_bytes()[..], slot].concat()
}

/// The key of the index entry, if the pair is a deadline.
pub(crate) fn due_of(pair: &Pair) -> Option<Vec<u8>> {
    pair.key.strip_prefix(&[DEADLINE]).map(|slot| due(number(&pair.value), slot))
}

/// The deadline and the slot of an index entry.
pub(crate) fn read_due(key: &[u8]) -> Option<(u64, &[u8])> {
    let (at_ms, slot) = key.strip_prefix(&[DUE])?.split_first_chunk()?;
    Some((u64::from_be_bytes(*at_ms), slot))
}

/// Where the last number of a sequence is.
pub(crate) fn sequence(name: &[u8]) -> Vec<u8> {
    [&[SEQUENCE], name].concat()
}

/// The key of an entry.
pub(crate) fn of_entry(stored: &[u8]) -> &[u8] {
    stored.get(1..).unwrap_or_default()
}

/// Where the index of a term is.
pub(crate) fn leader(term: u64) -> [u8; 9] {
    let mut stored = [LEADER; 9];
    stored[1..].copy_from_slice(&term.to_be_bytes());
    stored
}

/// The term or index behind a mark, or all of a value.
pub(crate) fn number(bytes: &[u8]) -> u64 {
    bytes.last_chunk().map_or(0, |number| u64::from_be_bytes(*number))
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), String> {
    match key.len() {
        0 => Err("a key has at least one byte".into()),
        1..=KEY_BYTES_MAX => Ok(()),
        bytes => Err(format!("the key has {bytes} bytes; the most is {KEY_BYTES_MAX}")),
    }
}

pub(crate) fn check_value(value: &[u8]) -> Result<(), String> {
    match value.len() {
        0..=VALUE_BYTES_MAX => Ok(()),
        bytes => Err(format!("the value has {bytes} bytes; the most is {VALUE_BYTES_MAX}")),
    }
}
