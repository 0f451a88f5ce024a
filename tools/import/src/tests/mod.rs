//! Tests with the table `orders`, which has a field of every kind.

mod batches;
mod csv;
mod json_lines;

use crate::{InputError, Options, Row, Target, read};
use quorate_schema::Description;
use serde_json::{Value, json};
use std::ops::ControlFlow;

fn table(key: &Value, row: &Value, indexes: &Value, is_routed: bool) -> Target {
    let args = json!({"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]});
    let mut command = json!({"args": args, "result": {"type": "null"}});
    if is_routed {
        command["routingKey"] = "city".into();
    }
    let tables = json!({"orders": {"key": key, "row": row, "indexes": indexes}});
    let description =
        json!({"format": 1, "stateVersion": 0, "commands": {"order": command}, "tables": tables});
    Target::typed(Description::parse(description.to_string().as_bytes()).unwrap(), "orders", false).unwrap()
}

fn orders() -> Target {
    let properties = json!({
        "customerName": {"type": "string"},
        "total": {"type": "string", "format": "decimal"},
        "paid": {"type": "boolean"},
        "code": {"type": "string"},
        "status": {"type": "string", "enum": ["open", "closed"]},
        "count": {"type": "integer", "minimum": 0},
        "big": {"type": "string", "format": "int64"},
        "weight": {"type": "number"},
        "at": {"type": "string", "format": "date-time"},
        "tags": {"type": "object", "additionalProperties": {"type": "integer"}},
    });
    let row =
        json!({"type": "object", "properties": properties, "required": ["customerName", "total", "paid"]});
    let indexes = json!({"byCode": {"fields": [{"name": "code", "type": "string"}], "unique": true}});
    table(&json!({"type": "integer"}), &row, &indexes, true)
}

/// Returns the options for a file with the columns `id` and `city`.
fn flat() -> Options {
    Options { key_columns: vec!["id".into()], routing_column: Some("city".into()), ..Options::default() }
}

/// Returns each row's part of a command, or its problem.
fn try_rows(target: &Target, options: &Options, input: impl AsRef<[u8]>) -> Result<Vec<String>, InputError> {
    let mut rows = Vec::new();
    let text = |row: Row| String::from_utf8_lossy(&row.encoded[1..]).into_owned();
    read(input.as_ref(), target, options, |row| {
        rows.push(row.map_or_else(|bad| bad.to_string(), text));
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

fn rows(options: &Options, input: impl AsRef<[u8]>) -> Vec<String> {
    try_rows(&orders(), options, input).unwrap()
}

#[track_caller]
fn assert_refused(options: &Options, input: impl AsRef<[u8]>, expected: &str) {
    let error = try_rows(&orders(), options, input).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[track_caller]
fn assert_start(rows: &[String], expected: &[&str]) {
    let is_match = rows.iter().zip(expected).all(|(row, start)| row.starts_with(start));
    assert!(is_match && rows.len() == expected.len(), "{rows:#?}");
}

fn utf_16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}
