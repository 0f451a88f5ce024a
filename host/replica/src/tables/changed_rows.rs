//! The changes of one entry to the rows of the tables that are in memory.

use super::RowKind;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The rows that one entry sets or removes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableRows(BTreeMap<Bytes, RowChange>);

/// The change of one row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowChange {
    /// `None` removes the row.
    pub value: Option<Bytes>,
    /// Whether the row is known not to have existed before. A store need not write such a row if it is soon removed.
    pub is_new: bool,
}

impl TableRows {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the changed rows in key order. A removed row has the value `None`.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, Option<&Bytes>)> {
        self.changes().map(|(key, change)| (key, change.value.as_ref()))
    }

    /// Like [`iter`](Self::iter), but also tells which rows are new.
    pub fn changes(&self) -> impl Iterator<Item = (&Bytes, &RowChange)> {
        self.0.iter()
    }

    /// Whether the row holds the outcome or the events of a call.
    pub(crate) fn is_output(key: &[u8]) -> bool {
        match RowKind::split(key) {
            Some((kind, _)) => {
                matches!(kind, RowKind::EventPage | RowKind::IdempotencyKey | RowKind::RoutedKey)
            }
            None => Self::is_reply(key),
        }
    }

    /// Whether the row holds data of a slice.
    pub(crate) fn is_slice(key: &[u8]) -> bool {
        matches!(RowKind::split(key), Some((RowKind::OutgoingPart | RowKind::IncomingPart, _)))
    }

    /// Sets a row that its table does not have at the moment.
    pub fn add(&mut self, (key, value): (Bytes, Bytes)) {
        self.0.entry(key).or_insert(RowChange { value: None, is_new: true }).value = Some(value);
    }

    pub(super) fn set(&mut self, (key, value): (Bytes, Bytes)) {
        self.0.entry(key).or_default().value = Some(value);
    }

    pub(super) fn remove(&mut self, key: Bytes) {
        self.0.entry(key).or_default().value = None;
    }
}

impl FromIterator<(Bytes, Option<Bytes>)> for TableRows {
    fn from_iter<I: IntoIterator<Item = (Bytes, Option<Bytes>)>>(rows: I) -> Self {
        Self(rows.into_iter().map(|(key, value)| (key, RowChange { value, is_new: false })).collect())
    }
}
