//! Finds the data that a migration destroys although the new version has a place for it.
//!
//! Each table of the old version is compared with its successor, which is the table of the same name. If there is none, it
//! is any added table with as many rows, because the migration has probably renamed it. The migrated rows are read first.
//! The stored ones are read only if the successor is empty, or has [a field without values](super::erased_fields).

use super::{
    erased_fields::ErasedFields,
    row_check::{RowProblem, RowProblemKind},
};
use crate::{Description, Table};
use serde_json::Value;

/// The number of pairs of a removed and an added table that are compared.
const RENAMES_MAX: usize = 64;
/// The number of further erased fields that a problem names.
const LISTED_FIELDS_MAX: usize = 20;

/// The comparison of a table with a possible successor.
pub(super) struct Succession<'a> {
    pub(super) old: &'a Table,
    pub(super) new: &'a Table,
    fields: ErasedFields<'a>,
    migrated_rows: u64,
    stored_rows: u64,
    first_stored_row: String,
}

impl<'a> Succession<'a> {
    pub(super) fn all(old: &'a Description, new: &'a Description) -> Vec<Self> {
        let find = |version: &'a Description, table: &Table| {
            version.tables.iter().find(|other| other.name == table.name)
        };
        let kept = old.tables.iter().filter_map(|table| Some((table, find(new, table)?)));
        let added: Vec<_> = new.tables.iter().filter(|table| find(old, table).is_none()).collect();
        let removed = old.tables.iter().filter(|table| find(new, table).is_none());
        let renamed = removed.flat_map(|from| added.iter().map(move |to| (from, *to)));
        let succession = |(from, to)| Self {
            old: from,
            new: to,
            fields: ErasedFields::new((old, from), (new, to)),
            migrated_rows: 0,
            stored_rows: 0,
            first_stored_row: String::new(),
        };
        kept.chain(renamed.take(RENAMES_MAX)).map(succession).collect()
    }

    pub(super) fn visit_migrated(&mut self, row: &Value) {
        self.migrated_rows += 1;
        self.fields.visit_migrated(row);
    }

    /// Whether the migrated rows leave room for a loss.
    pub(super) fn needs_stored_rows(&self) -> bool {
        if self.migrated_rows == 0 { self.old.name == self.new.name } else { !self.fields.is_empty() }
    }

    pub(super) fn visit_stored(&mut self, row: &Value, name: impl Fn() -> String) {
        if self.stored_rows == 0 {
            self.first_stored_row = name();
        }
        self.stored_rows += 1;
        self.fields.visit_stored(row, name);
    }

    pub(super) fn loss(self) -> Option<RowProblem> {
        let (kind, table, is_kept) =
            (RowProblemKind::ErasedField, self.old.name.clone(), self.old.name == self.new.name);
        if self.stored_rows == 0 || (!is_kept && self.stored_rows != self.migrated_rows) {
            return None;
        }
        if self.migrated_rows == 0 {
            let message = "is deleted by the migration, like all rows of the table in its range".to_owned();
            let (rows, row) = (self.stored_rows, self.first_stored_row);
            return Some(RowProblem { kind, table, rows, row, path: String::new(), message });
        }
        let mut fields = self.fields.finish().into_iter();
        let (erased, count) = (fields.next()?, fields.len());
        let mut others: Vec<_> =
            fields.take(LISTED_FIELDS_MAX).map(|other| format!("row{}", other.path())).collect();
        others.extend((count > others.len()).then(|| format!("{} more", count - LISTED_FIELDS_MAX)));
        let others = if count == 0 { String::new() } else { format!(", nor {}", others.join(", ")) };
        let message = format!(
            "has a value, but no migrated row of {} in its range has one{others}; does the migration's old type lack it?",
            self.new.name
        );
        let path = format!("row{}", erased.path());
        Some(RowProblem { kind, table, rows: erased.rows, row: erased.first_row, path, message })
    }
}
