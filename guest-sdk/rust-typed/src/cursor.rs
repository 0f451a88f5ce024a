//! Checks whether a cursor fits a table or an index.

use crate::{
    Key,
    index::{definition::IndexDefinition, field::FieldType},
};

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

    /// Returns whether a cursor is empty, or has exactly the parts of this source.
    pub(crate) fn accepts(&self, cursor: &[u8]) -> bool {
        let mut rest = cursor;
        let values: &[FieldType] = self.index.map_or(&[], |index| index.types);
        let is_unique = self.index.is_some_and(|index| index.is_unique);
        cursor.is_empty()
            || values.iter().all(|value| value.skip(&mut rest).is_some())
                && (is_unique || (self.skip_key)(&mut rest).is_some())
                && rest.is_empty()
    }
}
