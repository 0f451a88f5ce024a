//! Finds the rows that steps have written or deleted.

use super::{Scenario, description_of, tables::RangeStore};
use bytes::Bytes;
use quorate_replica::ReplicaFault;
use quorate_schema::browse::SCHEDULED;
use quorate_types::{Bounds, RangeState};
use serde_json::Value;
use std::{collections::BTreeMap, sync::Arc};

type Pairs = BTreeMap<Bytes, Bytes>;

/// A row of a typed plugin, or one of its scheduled calls.
pub(crate) struct ChangedRow {
    pub(crate) group: usize,
    pub(crate) table: String,
    /// An object with `routing_key`, `key` and `value`, which is the last one if the row is deleted.
    pub(crate) row: Value,
    pub(crate) is_deleted: bool,
}

impl ChangedRow {
    /// Whether it is the scheduled call with which an SDK defers the outcome of a message.
    pub(crate) fn is_callback(&self) -> bool {
        self.table == SCHEDULED && self.row["value"].get("outcome").is_some()
    }
}

/// The stores as they were last seen, by group. Comparing bytes first saves decoding the rows that are unchanged.
#[derive(Default)]
pub(crate) struct SeenStores(BTreeMap<usize, Pairs>);

impl Scenario<'_> {
    /// Returns the rows that differ from `seen`, and updates it. A row that only moved to another range is unchanged.
    pub(crate) fn changed_rows(&mut self, seen: &mut SeenStores) -> Result<Vec<ChangedRow>, ReplicaFault> {
        let mut changes = Vec::new();
        for group in 0..self.script.groups.len() {
            let shared = self.layout(group)?;
            let Some((layout, description)) = (*shared).as_ref().zip(description_of(&shared)) else {
                continue;
            };
            let mut current = Pairs::new();
            self.groups.group(group).ranges().iter().for_each(|range| current.append(&mut range.pairs()));
            let mut deleted = seen.0.insert(group, current.clone()).unwrap_or_default();
            current.retain(|key, value| deleted.remove(key).is_none_or(|old| old != *value));
            let partitioning = self.groups.setup(group).partitioning;
            let range = partitioning.map(|partitioning| RangeState::new(partitioning, Bounds::all()));
            let range = Arc::new(range.unwrap_or_default());
            for (pairs, is_deleted) in [(current, false), (deleted, true)] {
                if pairs.is_empty() {
                    continue;
                }
                let store = RangeStore { pairs, range: range.clone() };
                for table in description.tables.iter().map(|table| table.name.as_str()).chain([SCHEDULED]) {
                    // Only an invariant that reads a table fails if it cannot be decoded.
                    let rows = store.rows(layout, table).unwrap_or_default().into_iter();
                    changes.extend(rows.map(|row| ChangedRow {
                        group,
                        table: table.into(),
                        row,
                        is_deleted,
                    }));
                }
            }
        }
        Ok(changes)
    }
}
