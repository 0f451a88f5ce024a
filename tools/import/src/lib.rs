//! Reads the rows of a table from CSV or JSON Lines, and packs them into commands for its plugin.
//!
//! [`read`] checks each row against the [`Target`], and encodes it. [`Batches`] packs the rows of each range into
//! commands, and interprets the plugin's verdict on each row. For example, the first line below becomes the second,
//! and the plugin answers with the third:
//!
//! ```text
//! {"routing_key":"berlin","key":7,"value":{"paid":true}}
//! {"method":"$import","args":{"table":"orders","replace":false,"dryRun":false,"rows":[["berlin",7,{"paid":true}]]}}
//! ["added"]
//! ```
//!
//! The plugin writes only the rows that it does not have. An import therefore keeps no record of its progress, and
//! can be repeated after any failure. This crate uses no network and no clock.

mod batches;
mod cells;
mod columns;
mod csv;
mod input;
mod json_lines;
mod numbers;
mod protocol;
mod records;
mod repeats;
mod target;
#[cfg(test)]
mod tests;

pub use batches::{Answer, Batch, Batches, Limits, Stop, Tally};
pub use input::read;
pub use protocol::is_command;
pub use target::Target;

use serde::Serialize;
use std::{fmt, io};

/// The maximum size of a row in the input. No node accepts a larger command.
const RECORD_BYTES_MAX: usize = 16 << 20;

/// The options of `quorate table import`.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The columns of a row's key. If there are none, the column is `key`.
    pub key_columns: Vec<String>,
    /// The column of the routing key, which is `routing_key` by default.
    pub routing_column: Option<String>,
    /// The routing key of all rows.
    pub routing_key: Option<Vec<u8>>,
    /// The columns and fields to leave out.
    pub skipped: Vec<String>,
    /// The label of the input's encoding, unless it is UTF-8 or has a byte order mark.
    pub encoding: Option<String>,
    pub decimal_mark: Option<char>,
    /// The time zone of times without an offset.
    pub time_zone: Option<String>,
    /// The `strftime` format of times that are not in ISO 8601.
    pub time_format: Option<String>,
    pub replace: bool,
    pub dry_run: bool,
}

/// A row that fits its table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub line: u64,
    /// The key that selects the row's range.
    pub routing_key: Vec<u8>,
    /// The row's part of a command.
    encoded: Vec<u8>,
}

/// A row that cannot be imported. Its text is safe to print to a terminal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BadRow {
    pub line: u64,
    /// The column, or a path such as `seats[2].row`. Empty if the problem concerns the whole row.
    pub field: String,
    pub message: String,
}

impl fmt::Display for BadRow {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.field.is_empty() { "" } else { ", " };
        write!(formatter, "line {}{separator}{}: {}", self.line, self.field, self.message)
    }
}

/// A [`BadRow`] without its line.
#[derive(Clone, Debug)]
struct Problem {
    field: String,
    message: String,
}

impl Problem {
    fn new(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { field: field.into(), message: message.into() }
    }

    fn at(self, line: u64) -> BadRow {
        BadRow { line, field: self.field, message: self.message }
    }
}

/// Why the input, or the rest of it, cannot be read. Its text is safe to print to a terminal.
#[derive(Debug, thiserror::Error)]
pub enum InputError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The input does not fit the table or the options.
    #[error("{cause}; {remedy}")]
    Invalid { cause: String, remedy: String },
}

impl InputError {
    fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::Invalid { cause: cause.into(), remedy: remedy.into() }
    }
}
