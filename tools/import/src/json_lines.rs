//! Reads JSON Lines: what `quorate table export` writes, or one flat object for each row.

use crate::{
    InputError, Options, Problem, RECORD_BYTES_MAX, Target,
    columns::{Columns, Parts, is_named},
    input::{Sink, utf8},
};
use quorate_schema::naming::quoted;
use quorate_types::BYTE_ORDER_MARK;
use serde::de::IgnoredAny;
use serde_json::Deserializer;
use std::io::{BufRead, Read};

const EXPORTED_MEMBERS: [&str; 5] = ["routing_key", "key", "value", "expires_ms", "error"];
const ONE_PER_LINE: &str = "put one object on each line, with LF or CRLF line endings";

pub(crate) fn read(
    mut input: impl BufRead,
    target: &Target,
    options: &Options,
    sink: &mut Sink<'_>,
) -> Result<(), InputError> {
    if options.decimal_mark.is_some() || options.time_zone.is_some() || options.time_format.is_some() {
        let remedy = "omit --decimal-mark, --time-zone and --time-format, which apply to CSV";
        return Err(InputError::new("it is JSON", remedy));
    }
    let mut lines = Lines { target, options, last: None, unmatched: unmatched_skips(target, options) };
    let (mut bytes, mut is_first) = (Vec::new(), true);
    for number in 1.. {
        bytes.clear();
        if input.by_ref().take(RECORD_BYTES_MAX as u64).read_until(b'\n', &mut bytes)? == 0 {
            break;
        }
        // Concatenated files have a byte order mark on later lines too.
        let line = bytes.strip_prefix(BYTE_ORDER_MARK.as_bytes()).unwrap_or(&bytes).trim_ascii();
        if line.is_empty() {
            continue;
        }
        if std::mem::take(&mut is_first) {
            check_first_line(line)?;
        }
        if bytes.len() == RECORD_BYTES_MAX {
            return Err(InputError::new(
                format!("line {number} has {RECORD_BYTES_MAX} bytes or more"),
                ONE_PER_LINE,
            ));
        }
        let parts =
            utf8(line).map_err(|message| Problem::new("", message)).and_then(|line| lines.parts(line));
        if sink(number, parts).is_break() {
            return Ok(());
        }
    }
    lines.unmatched.first().filter(|_| !is_first).map_or(Ok(()), |name| {
        let cause = format!("neither the table nor any line has the field {} of --skip", quoted(name));
        Err(InputError::new(cause, "correct --skip; if the rows above were stored, also pass --replace"))
    })
}

/// Returns the names in `--skip` that are not fields of the table, and are therefore mistakes unless a line has them.
fn unmatched_skips<'a>(target: &Target, options: &'a Options) -> Vec<&'a str> {
    let fields = target.description.record(&target.table.row).map_or_default(|record| &record.fields[..]);
    let mut skipped = Vec::from_iter(options.skipped.iter().map(String::as_str));
    skipped.retain(|name| !fields.iter().any(|field| is_named(&field.name, name)));
    skipped
}

fn check_first_line(line: &[u8]) -> Result<(), InputError> {
    match line {
        [b'[', ..] => {
            Err(InputError::new("it is a JSON array", "convert it to JSON Lines with `jq -c '.[]'`"))
        }
        [b'{'] => Err(InputError::new("its objects span several lines", "convert it with `jq -c .`")),
        _ if line.contains(&b'\r') => Err(InputError::new("its lines end with CR only", ONE_PER_LINE)),
        _ => Ok(()),
    }
}

struct Lines<'a> {
    target: &'a Target,
    options: &'a Options,
    /// The names of the last line's members, which most lines repeat.
    last: Option<(Vec<String>, Columns)>,
    /// The names in `--skip` that nothing has matched so far.
    unmatched: Vec<&'a str>,
}

impl Lines<'_> {
    fn parts(&mut self, line: &str) -> Result<Parts, Problem> {
        let (names, values) =
            members(line).ok_or_else(|| match serde_json::from_str::<IgnoredAny>(line) {
                Ok(_) => Problem::new("", "is not a JSON object"),
                Err(error) => Problem::new("", format!("is not valid JSON at column {}", error.column())),
            })?;
        self.unmatched.retain(|skipped| !names.iter().any(|name| is_named(name, skipped)));
        let (_, columns) = match self.last.take() {
            Some(last) if last.0 == names => self.last.insert(last),
            _ => {
                let columns = self.columns(&names, &values)?;
                self.last.insert((names, columns))
            }
        };
        let mut parts = columns.parts(|column| Ok(Some(values[column.index].to_owned())))?;
        if columns.is_whole()
            && !self.options.skipped.is_empty()
            && let Some((names, values)) = members(&parts.value)
        {
            self.unmatched.retain(|skipped| !names.iter().any(|name| is_named(name, skipped)));
            let is_skipped = |name| self.options.skipped.iter().any(|skipped| is_named(name, skipped));
            let kept = names.iter().zip(values).filter(|(name, _)| !is_skipped(name));
            let kept: Vec<_> = kept.map(|(name, json)| format!("{}:{json}", quoted(name))).collect();
            parts.value = format!("{{{}}}", kept.join(","));
        }
        Ok(parts)
    }

    fn columns(&self, names: &[String], values: &[&str]) -> Result<Columns, Problem> {
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let record = self.target.description.record(&self.target.table.row);
        let is_field = |name: &str| {
            record.is_some_and(|record| record.fields.iter().any(|field| is_named(name, &field.name)))
        };
        // An export has the whole record in `value`.
        let is_flat = |(name, json): (&&str, &&str)| {
            is_field(name)
                && (!EXPORTED_MEMBERS.contains(name) || (*name == "value" && !json.starts_with('{')))
        };
        let is_export = self.options.key_columns.is_empty()
            && names.contains(&"value")
            && !names.iter().zip(values).any(is_flat);
        if is_export && let Some(index) = names.iter().position(|name| *name == "error") {
            let error = serde_json::from_str::<String>(values[index]).unwrap_or_default();
            return Err(Problem::new(
                "error",
                format!("the export could not decode this row: {}", quoted(&error)),
            ));
        }
        if names.contains(&"") {
            return Err(Problem::new("", "has a member without a name"));
        }
        Columns::new(&names, self.target, self.options, is_export)
    }
}

/// Splits a JSON object into the names of its members, and the text of their values.
fn members(json: &str) -> Option<(Vec<String>, Vec<&str>)> {
    let (mut names, mut values) = (Vec::new(), Vec::new());
    let mut rest = json.strip_prefix('{')?.trim_ascii_start();
    while rest != "}" {
        if !names.is_empty() {
            rest = rest.strip_prefix(',')?;
        }
        let mut name = Deserializer::from_str(rest).into_iter::<String>();
        names.push(name.next()?.ok()?);
        rest = rest[name.byte_offset()..].trim_ascii_start().strip_prefix(':')?.trim_ascii_start();
        let mut value = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        value.next()?.ok()?;
        values.push(&rest[..value.byte_offset()]);
        rest = rest[value.byte_offset()..].trim_ascii_start();
    }
    Some((names, values))
}
