//! The positions in a cursor, and whether they belong to a table or an index.

use crate::{
    Bytes, Key,
    index::{definition::IndexDefinition, field::FieldType},
};
use std::fmt;

const FNV_OFFSET_BASIS: u32 = 0x811c_9dc5;
const FNV_PRIME: u32 = 0x0100_0193;

/// The encoded parts of a row or an index entry, and the tag of its table or index. Older SDKs wrote no tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) parts: Bytes,
    tag: Option<u32>,
}

impl Position {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let Some((parts, digits)) = text.split_once('~') else {
            return Some(Self { parts: text.parse().ok()?, tag: None });
        };
        let tag = u32::from_str_radix(digits, 16).ok().filter(|tag| format!("{tag:08x}") == digits)?;
        Some(Self { parts: parts.parse().ok()?, tag: Some(tag) })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{}", self.parts)?;
        self.tag.map_or(Ok(()), |tag| write!(formatter, "~{tag:08x}"))
    }
}

/// The table or index that a page is read from.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub(crate) table: &'static str,
    index: Option<IndexDefinition>,
    skip_key: fn(&mut &[u8]) -> Option<()>,
}

impl Source {
    pub(crate) fn new<K: Key>(table: &'static str, index: Option<IndexDefinition>) -> Self {
        Self { table, index, skip_key: K::skip }
    }

    pub(crate) fn position(&self, parts: Vec<u8>) -> Position {
        Position { parts: parts.into(), tag: Some(self.tag()) }
    }

    /// Returns whether a position is empty, or has the parts of this source and no other tag.
    pub(crate) fn accepts(&self, position: &Position) -> bool {
        let mut rest: &[u8] = &position.parts;
        let values: &[FieldType] = self.index.map_or(&[], |index| index.types);
        let is_unique = self.index.is_some_and(|index| index.is_unique);
        *position == Position::default()
            || position.tag.is_none_or(|tag| tag == self.tag())
                && values.iter().all(|value| value.skip(&mut rest).is_some())
                && (is_unique || (self.skip_key)(&mut rest).is_some())
                && rest.is_empty()
    }

    fn tag(&self) -> u32 {
        let add = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(FNV_PRIME);
        let names = self.index.iter().flat_map(|index| [&index.name].into_iter().chain(index.fields));
        names.fold(self.table.bytes().fold(FNV_OFFSET_BASIS, add), |hash, name| {
            name.bytes().fold(add(hash, 0), add)
        })
    }
}
