//! Stores the data of slices that are moving between ranges. Each part is a row that is written once, so a
//! slice in flight adds no cost to other log entries.

use super::{RowKind, TableRows, damaged};
use crate::ports::HostFault;
use bytes::Bytes;
use quorate_proto::entry::SLICE_PART_BYTES_MAX;
use std::sync::Arc;

/// The data of one slice, in parts that each fit into a log entry. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SliceData(Option<Arc<Vec<Bytes>>>);

fn row_key(kind: RowKind, number: usize) -> Bytes {
    kind.key(&(number as u64).to_be_bytes())
}

impl SliceData {
    fn parts(&self) -> &[Bytes] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    /// Returns the data from `offset` to the end of the part that contains it. The result is empty at the end
    /// of the data.
    pub(super) fn part_at(&self, mut offset: usize) -> Bytes {
        for part in self.parts() {
            if offset < part.len() {
                return part.slice(offset..);
            }
            offset -= part.len();
        }
        Bytes::new()
    }

    /// Returns all data, followed by `last`. Copies only if several parts must be concatenated.
    pub(crate) fn joined_with(&self, last: &Bytes) -> Bytes {
        match self.parts() {
            [] => last.clone(),
            [only] if last.is_empty() => only.clone(),
            parts => parts.iter().chain([last]).map(Bytes::as_ref).collect::<Vec<_>>().concat().into(),
        }
    }

    pub(crate) fn append(&mut self, kind: RowKind, data: &Bytes, rows: &mut TableRows) {
        for part in data.chunks(SLICE_PART_BYTES_MAX).map(|part| data.slice_ref(part)) {
            rows.set((row_key(kind, self.parts().len()), part.clone()));
            self.push(part);
        }
    }

    pub(crate) fn clear(&mut self, kind: RowKind, rows: &mut TableRows) {
        self.rows(kind).for_each(|(key, _)| rows.remove(key));
        self.0 = None;
    }

    fn push(&mut self, part: Bytes) {
        Arc::make_mut(self.0.get_or_insert_default()).push(part);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn rows(&self, kind: RowKind) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.parts().iter().enumerate().map(move |(number, part)| (row_key(kind, number), part.clone()))
    }

    pub(super) fn load_row(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), HostFault> {
        if suffix != (self.parts().len() as u64).to_be_bytes() {
            return Err(damaged("a part of a slice is missing"));
        }
        self.push(Bytes::copy_from_slice(value));
        Ok(())
    }
}
