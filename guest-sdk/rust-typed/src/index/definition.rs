//! The definitions of a plugin's indexes, which are checked, sorted and encoded at compile time.

use super::field::FieldType;
use crate::definition::{TableDefinition, is_name};
use serde_json::Value;
use std::cmp::Ordering;

const INDEXES_PER_TABLE_MAX: usize = 8;
const MESSAGE_BYTES_MAX: usize = 1024;

#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct IndexDefinition {
    pub(crate) table: &'static str,
    pub(crate) name: &'static str,
    pub(crate) fields: &'static [&'static str],
    pub(crate) types: &'static [FieldType],
    pub(crate) is_unique: bool,
}

/// All indexes of a plugin.
#[doc(hidden)]
pub struct Indexes {
    /// Sorted by table, and then by name.
    pub definitions: &'static [IndexDefinition],
    /// The index state in which all of them are built.
    pub built_state: &'static [u8],
}

impl Indexes {
    pub(crate) const NONE: Self = Self { definitions: &[], built_state: &built_state::<2>(&[]).0 };

    pub(crate) fn of_table(&self, table: &str) -> impl Iterator<Item = &'static IndexDefinition> {
        self.definitions.iter().filter(move |index| index.table == table)
    }
}

impl IndexDefinition {
    /// Returns the store key of a row's entry, or `None` if it has none. The key may be too long to store.
    pub(crate) fn entry(&self, prefix: &[u8], key: &[u8], row: &Value) -> Option<Vec<u8>> {
        let mut entry = prefix.to_vec();
        for (field, kind) in self.fields.iter().zip(self.types) {
            kind.push(row.get(field)?, &mut entry)?;
        }
        if !self.is_unique {
            entry.extend(key);
        }
        Some(entry)
    }

    const fn order(&self, other: &Self) -> Ordering {
        compare(self.table, other.table).then(compare(self.name, other.name))
    }

    const fn check(&self, tables: &[TableDefinition]) {
        self.require(
            is_name(self.name),
            "the name must match [A-Za-z][A-Za-z0-9_]* and have at most 64 characters",
        );
        self.require(self.fields.len() == self.types.len(), "list one field for each of its 1 to 8 types");
        let mut fields = self.fields;
        while let [field, rest @ ..] = fields {
            let mut later = rest;
            while let [other, tail @ ..] = later {
                self.require(compare(field, other).is_ne(), "list each field only once");
                later = tail;
            }
            fields = rest;
        }
        let mut tables = tables;
        while let [table, rest @ ..] = tables {
            if compare(table.name, self.table).is_eq() {
                return;
            }
            tables = rest;
        }
        self.require(false, "declare the table as a constant in the `#[plugin]` block");
    }

    /// Like `assert!`, which cannot format a message at compile time.
    const fn require(&self, condition: bool, remedy: &str) {
        if condition {
            return;
        }
        let mut message = Buffer::<MESSAGE_BYTES_MAX>::EMPTY;
        let mut parts: &[&str] = &["the index ", self.name, " of table ", self.table, ": ", remedy];
        while let [part, rest @ ..] = parts {
            message.extend(part.as_bytes(), 0);
            parts = rest;
        }
        if let Some((bytes, _)) = message.bytes.split_at_checked(message.length)
            && let Ok(message) = str::from_utf8(bytes)
        {
            panic!("{}", message);
        }
        panic!("{}", remedy);
    }
}

/// Sorts a plugin's indexes. Panics on the mistakes that are apparent without the rows' schemas.
#[doc(hidden)]
pub const fn checked_indexes<const N: usize>(
    mut indexes: [IndexDefinition; N],
    tables: &[TableDefinition],
) -> [IndexDefinition; N] {
    let mut next = 0;
    while next < N {
        let mut at = next;
        while at > 0 && indexes[at].order(&indexes[at - 1]).is_lt() {
            indexes.swap(at, at - 1);
            at -= 1;
        }
        next += 1;
    }
    let mut at = 0;
    while at < N {
        let index = &indexes[at];
        index.check(tables);
        index.require(at == 0 || index.order(&indexes[at - 1]).is_ne(), "give each index its own name");
        index.require(
            at < INDEXES_PER_TABLE_MAX
                || compare(index.table, indexes[at - INDEXES_PER_TABLE_MAX].table).is_ne(),
            "a table has at most 8 indexes; remove one",
        );
        at += 1;
    }
    indexes
}

/// Returns the first `BYTES` bytes, and the full length, of the state in which these sorted indexes are built.
#[doc(hidden)]
pub const fn built_state<const BYTES: usize>(mut indexes: &[IndexDefinition]) -> ([u8; BYTES], usize) {
    let mut state = Buffer::EMPTY;
    state.text("", 0);
    while let [index, rest @ ..] = indexes {
        state.text(index.table, 0);
        state.text(index.name, 0);
        // The definition is a text, so its contents are escaped.
        state.extend(&[index.is_unique as u8], 1);
        let mut field = 0;
        while field < index.fields.len() {
            state.text(index.fields[field], 1);
            state.extend(&[index.types[field] as u8], 1);
            field += 1;
        }
        state.extend(&[0, 1, true as u8], 0);
        indexes = rest;
    }
    (state.bytes, state.length)
}

/// Collects bytes at compile time. Those beyond its capacity are only counted.
struct Buffer<const CAPACITY: usize> {
    bytes: [u8; CAPACITY],
    length: usize,
}

impl<const CAPACITY: usize> Buffer<CAPACITY> {
    const EMPTY: Self = Self { bytes: [0; CAPACITY], length: 0 };

    /// Appends bytes inside `depth` nested texts, each of which follows a `00` with an `FF`.
    const fn extend(&mut self, mut bytes: &[u8], depth: u8) {
        while let [byte, rest @ ..] = bytes {
            if *byte == 0 && depth > 0 {
                self.extend(&[0, 0xff], depth - 1);
            } else {
                if self.length < CAPACITY {
                    self.bytes[self.length] = *byte;
                }
                self.length += 1;
            }
            bytes = rest;
        }
    }

    const fn text(&mut self, text: &str, depth: u8) {
        self.extend(text.as_bytes(), depth + 1);
        self.extend(&[0, 1], depth);
    }
}

const fn compare(left: &str, right: &str) -> Ordering {
    let (mut left, mut right) = (left.as_bytes(), right.as_bytes());
    loop {
        match (left, right) {
            ([], []) => return Ordering::Equal,
            ([a, left_rest @ ..], [b, right_rest @ ..]) if *a == *b => {
                (left, right) = (left_rest, right_rest);
            }
            ([a, ..], [b, ..]) if *a > *b => return Ordering::Greater,
            (_, []) => return Ordering::Greater,
            _ => return Ordering::Less,
        }
    }
}
