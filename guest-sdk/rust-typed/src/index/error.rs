//! The rejections that indexes cause.

use crate::Rejections;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Why an index refused a write or a lookup, which then changed nothing.
///
/// To reject the call with `?`, give the plugin's rejections the variant `#[index] Index(IndexError)`. A plugin
/// without rejections of its own can use `#[plugin(rejections = IndexError)]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
#[expect(missing_docs, reason = "`table` and `index` are names, and need no description in every client")]
pub enum IndexError {
    /// Another row has the same values in a unique index.
    #[serde(rename = "DUPLICATE")]
    Duplicate { table: String, index: String },
    /// The row's indexed values are too long.
    #[serde(rename = "INDEX_KEY_TOO_LONG")]
    KeyTooLong { table: String, index: String },
    /// The index is not yet built. Retry later.
    #[serde(rename = "INDEX_BUILDING")]
    Building { table: String, index: String },
    /// A row that is older than the index is a duplicate, or its indexed values are too long.
    #[serde(rename = "INDEX_VIOLATED")]
    Violated {
        table: String,
        index: String,
        /// The row's key, as JSON.
        key: String,
    },
}

impl fmt::Display for IndexError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Duplicate { table, index } => {
                write!(
                    formatter,
                    "another row of table {table} has the same values in the unique index {index}"
                )
            }
            Self::KeyTooLong { table, index } => {
                write!(formatter, "the row's entry in the index {index} of table {table} would exceed 4 KiB")
            }
            Self::Building { table, index } => {
                write!(formatter, "the index {index} of table {table} is not yet built; retry later")
            }
            Self::Violated { table, index, key } => {
                write!(
                    formatter,
                    "the row {key} violates the index {index} of table {table}; change or delete it"
                )
            }
        }
    }
}

impl std::error::Error for IndexError {}

impl Rejections for IndexError {
    fn message(&self) -> String {
        self.to_string()
    }
}
