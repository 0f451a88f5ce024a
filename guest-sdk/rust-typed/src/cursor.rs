//! The positions in a cursor, and whether they belong to a table or an index.

use crate::{
    Bytes, Key,
    index::{definition::IndexDefinition, field::FieldType},
};

const FNV_OFFSET_BASIS: u32 = 0x811c_9dc5;
const FNV_PRIME: u32 = 0x0100_0193;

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

    /// Returns the cursor of a row or an index entry with these encoded parts.
    pub(crate) fn cursor(&self, mut parts: Vec<u8>) -> Bytes {
        parts.extend(self.tag().into_iter().flatten());
        parts.into()
    }

    /// Returns the encoded parts in a cursor, or `None` if it belongs to another source. Older SDKs wrote no tag.
    pub(crate) fn position<'a>(&self, cursor: &'a [u8]) -> Option<&'a [u8]> {
        let mut rest = cursor;
        let values: &[FieldType] = self.index.map_or(&[], |index| index.types);
        let is_unique = self.index.is_some_and(|index| index.is_unique);
        let is_own = cursor.is_empty()
            || values.iter().all(|value| value.skip(&mut rest).is_some())
                && (is_unique || (self.skip_key)(&mut rest).is_some())
                && (rest.is_empty() || self.tag().is_some_and(|tag| tag == rest));
        is_own.then(|| &cursor[..cursor.len() - rest.len()])
    }

    /// Tells an index from others whose fields have the same types.
    fn tag(&self) -> Option<[u8; 4]> {
        let index = self.index.as_ref()?;
        let add = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(FNV_PRIME);
        let names = [&index.name].into_iter().chain(index.fields);
        let start = self.table.bytes().fold(FNV_OFFSET_BASIS, add);
        Some(names.fold(start, |hash, name| name.bytes().fold(add(hash, 0), add)).to_be_bytes())
    }
}
