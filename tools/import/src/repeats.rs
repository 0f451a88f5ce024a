//! Finds rows of the input that conflict with each other.
//!
//! In a real import, the plugin finds them. A dry run stores nothing, so there the plugin sees only the conflicts
//! within one command.

use crate::{Problem, Target, target::Checked};
use quorate_schema::{Index, Shape};
use quorate_values::Time;
use serde_json::Value;
use std::{
    collections::HashMap,
    hash::{BuildHasher, Hash, RandomState},
};

/// Wide enough that no two of 10¹⁵ rows are likely to share one.
type Fingerprint = [u64; 2];

pub(crate) struct Repeats<'a> {
    target: &'a Target,
    replace: bool,
    hasher: RandomState,
    /// Each key with the line and a hash of its row, and each entry of a unique index with those of its key.
    seen: HashMap<Fingerprint, (u64, u64)>,
}

impl<'a> Repeats<'a> {
    pub(crate) fn new(target: &'a Target, replace: bool) -> Self {
        Self { target, replace, hasher: RandomState::new(), seen: HashMap::new() }
    }

    pub(crate) fn check(&mut self, line: u64, row: &Checked) -> Result<(), Problem> {
        let parts = row.key.as_array().map_or(std::slice::from_ref(&row.key), Vec::as_slice);
        let key = self.fingerprint(("", &row.routing_key, Vec::from_iter(parts.iter().map(text))));
        let mut claims = Vec::new();
        if !self.replace {
            claims.push((key, self.hasher.hash_one((&row.value, &row.words)), None));
        }
        for index in self.target.table.indexes.iter().filter(|index| index.unique) {
            let entry = self.indexed_values(index, &row.value);
            claims.extend(entry.map(|values| {
                (self.fingerprint((&*index.name, &row.routing_key, values)), key[0], Some(index))
            }));
        }
        for (fingerprint, owner, index) in &claims {
            if let Some((earlier, _)) = self.seen.get(fingerprint).filter(|(_, other)| other != owner) {
                return Err(match index {
                    None => {
                        Problem::new("key", format!("line {earlier} has the same key, and another value"))
                    }
                    Some(index) => Problem::new(
                        indexed_path(index),
                        format!("line {earlier} has the same values in the unique index {}", index.name),
                    ),
                });
            }
        }
        for (fingerprint, owner, _) in claims {
            self.seen.entry(fingerprint).or_insert((line, owner));
        }
        Ok(())
    }

    fn fingerprint(&self, value: impl Hash) -> Fingerprint {
        [0, 1].map(|half| self.hasher.hash_one((half, &value)))
    }

    /// Returns the values as the plugin would store them, or `None` if the row has no entry.
    fn indexed_values(&self, index: &Index, row: &Value) -> Option<Vec<String>> {
        let record = self.target.description.record(&self.target.table.row);
        let stored = |name: &str| {
            let field = record.and_then(|record| record.field(name));
            let value = row.get(name).or_else(|| field?.default.as_ref()).filter(|value| !value.is_null())?;
            let is_time = field.is_some_and(|field| field.ty.shape == Shape::Time);
            let time = value.as_str().filter(|_| is_time).and_then(|text| text.parse::<Time>().ok());
            Some(time.map_or_else(|| text(value), |time| time.to_string()))
        };
        index.fields.iter().map(|field| stored(&field.name)).collect()
    }
}

/// Returns a path such as `value.show, seat`.
pub(crate) fn indexed_path(index: &Index) -> String {
    let names: Vec<_> = index.fields.iter().map(|field| field.name.as_str()).collect();
    format!("value.{}", names.join(", "))
}

/// Gives a 64-bit integer the same text as a number and as a string.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
