//! Reads and writes the JSON of rows and replies directly, without building a `Value`.
//!
//! This SDK writes *compact* JSON, which has no whitespace and sorted keys: `{"a":[1,2],"b":"x"}`. For such text,
//! serde sees the same calls here as in [`decode`](crate::decode). Both directions only accept. They return `None` for
//! anything unusual or invalid, and the caller then takes the general path, which reports all errors.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

use serde::{Serialize, de, de::DeserializeOwned, ser};
use std::{cell::Cell, fmt};

thread_local! {
    /// Whether the current conversion has declined. A result cannot tell, because a type's own code may ignore errors.
    static HAS_DECLINED: Cell<bool> = const { Cell::new(false) };
}

/// Like `decode::row` of `wire::parse`.
pub(crate) fn read<T: DeserializeOwned>(json: &[u8]) -> Option<T> {
    let mut reader = reader::Reader::new(json)?;
    HAS_DECLINED.set(false);
    let value = T::deserialize(&mut reader).ok()?;
    (reader.is_finished() && !HAS_DECLINED.get()).then_some(value)
}

/// Like `wire::to_storable_bytes` of `wire::encode`.
pub(crate) fn write<T: Serialize>(value: &T) -> Option<Vec<u8>> {
    let mut writer = writer::Writer::new();
    HAS_DECLINED.set(false);
    value.serialize(&mut writer).ok()?;
    (!HAS_DECLINED.get()).then(|| writer.finish())
}

/// The only error. It has no size, which keeps results cheap.
#[derive(Debug)]
struct Declined(());

#[cold]
fn decline() -> Declined {
    HAS_DECLINED.set(true);
    Declined(())
}

impl fmt::Display for Declined {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the value needs the general conversion")
    }
}

impl std::error::Error for Declined {}

impl de::Error for Declined {
    fn custom<T: fmt::Display>(_: T) -> Self {
        decline()
    }
}

impl ser::Error for Declined {
    fn custom<T: fmt::Display>(_: T) -> Self {
        decline()
    }
}

/// Returns the number of leading bytes that a JSON string contains unescaped.
#[inline]
fn plain_bytes(text: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 0xff;
    // Sets the high bit of the first byte that is less than `limit`, and of no byte before it.
    let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word & (ONES * 0x80);
    let mut rest = text;
    while let Some((word, after)) = rest.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        let found = below(word, b' ') | equal(b'"') | equal(b'\\');
        if found != 0 {
            return text.len() - rest.len() + found.trailing_zeros() as usize / 8;
        }
        rest = after;
    }
    let tail = rest.iter().position(|&byte| byte < b' ' || byte == b'"' || byte == b'\\');
    text.len() - rest.len() + tail.unwrap_or(rest.len())
}

/// Like `<`, but usually decides without a call of `memcmp`.
#[inline]
fn precedes(one: &[u8], other: &[u8]) -> bool {
    match (one.first(), other.first()) {
        (Some(a), Some(b)) if a != b => a < b,
        _ => one < other,
    }
}
