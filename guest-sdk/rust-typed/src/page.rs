//! The request and result types of paging.

use crate::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

const ROWS_DEFAULT: u16 = 100;
const ROWS_MAX: u16 = 1000;

/// Selects a page of rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PageRequest {
    /// The `next` of the previous page.
    pub after: Option<Cursor>,
    /// The maximum number of rows, from 1 to 1,000. The default is 100.
    pub limit: Option<Limit>,
}

/// A page of rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Page<K, V> {
    /// The rows. There can be fewer than requested even if more follow.
    pub rows: Vec<Entry<K, V>>,
    /// The cursor for the next page, if more rows follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<Cursor>,
}

/// A row and its key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Entry<K, V> {
    /// The key.
    pub key: K,
    /// The row.
    pub value: V,
}

/// An opaque position in a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Cursor(#[schemars(with = "String")] pub(crate) Interval);

/// The encoded keys in a cursor, or in `START..END`. In the scan's direction, a page follows `start`, and does
/// not pass `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) start: Option<Bytes>,
    pub(crate) end: Option<Bytes>,
}

impl Interval {
    fn parse(text: &str) -> Option<Self> {
        Some(match text.split_once("..") {
            None => Self { start: Some(text.parse().ok()?), end: None },
            Some((_, "")) => return None,
            Some(("", end)) => Self { start: None, end: Some(end.parse().ok()?) },
            Some((start, end)) => Self { start: Some(start.parse().ok()?), end: Some(end.parse().ok()?) },
        })
    }
}

impl Serialize for Interval {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let empty = Bytes::default();
        let start = self.start.as_ref().unwrap_or(&empty);
        match &self.end {
            None => start.serialize(serializer),
            Some(end) => serializer.collect_str(&format_args!("{start}..{end}")),
        }
    }
}

impl<'de> Deserialize<'de> for Interval {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?)
            .ok_or_else(|| Error::custom("expected the `next` cursor of a page, or START..END"))
    }
}

/// The maximum number of rows in a page, from 1 to 1,000.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct Limit(#[schemars(range(min = 1, max = ROWS_MAX))] pub(crate) u16);

impl Limit {
    /// Returns `None` unless `rows` is 1 to 1,000.
    #[must_use]
    pub fn new(rows: u16) -> Option<Self> {
        (1..=ROWS_MAX).contains(&rows).then_some(Self(rows))
    }
}

impl Default for Limit {
    fn default() -> Self {
        Self(ROWS_DEFAULT)
    }
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let limit = i64::deserialize(deserializer)?.try_into().ok().and_then(Self::new);
        limit.ok_or_else(|| Error::custom(format!("expected a limit from 1 to {ROWS_MAX}")))
    }
}
