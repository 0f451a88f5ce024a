//! Finds a field that both versions declare, and that a migration has nevertheless erased from all of a table's rows
//! in one range.
//!
//! This happens if the migration reads the rows with an old type that omits an optional field. The migrated rows are
//! then valid, so only a comparison with the stored ones shows the loss.

use crate::{Description, Field, Table};
use serde_json::Value;

/// The fields of one table that no migrated row has had so far.
pub(super) struct ErasedFields<'a>(Vec<Erased<'a>>);

pub(super) struct Erased<'a> {
    pub(super) field: &'a Field,
    /// The number of rows that had it before the migration.
    pub(super) rows: u64,
    /// The name of the first of them.
    pub(super) first_row: String,
}

impl<'a> ErasedFields<'a> {
    pub(super) fn new(old: (&Description, &Table), new: (&'a Description, &Table)) -> Option<Self> {
        let (old, new) = (old.0.record(&old.1.row)?, new.0.record(&new.1.row)?);
        let fields = new
            .fields
            .iter()
            .filter(|field| (field.optional || field.default.is_some()) && old.field(&field.name).is_some());
        Some(Self(fields.map(|field| Erased { field, rows: 0, first_row: String::new() }).collect()))
    }

    /// `stored` returns the row as it is before the migration, and `name` names it.
    pub(super) fn visit<E>(
        &mut self,
        migrated: &Value,
        stored: impl FnOnce() -> Result<Option<Vec<u8>>, E>,
        name: impl Fn() -> String,
    ) -> Result<(), E> {
        self.0.retain(|erased| !has_value(migrated, erased.field));
        if self.0.is_empty() {
            return Ok(());
        }
        let stored = serde_json::from_slice(&stored()?.unwrap_or_default()).unwrap_or_default();
        for erased in self.0.iter_mut().filter(|erased| has_value(&stored, erased.field)) {
            if erased.rows == 0 {
                erased.first_row = name();
            }
            erased.rows += 1;
        }
        Ok(())
    }

    pub(super) fn first(self) -> Option<Erased<'a>> {
        self.0.into_iter().find(|erased| erased.rows > 0)
    }
}

fn has_value(row: &Value, field: &Field) -> bool {
    row.get(&field.name).is_some_and(|value| !value.is_null() && Some(value) != field.default.as_ref())
}
