//! Converts the text of a cell to JSON, by the type of its column.

use crate::{
    InputError, Options, Target,
    columns::{Column, Empty, present},
    numbers::Marks,
};
use jiff::{
    civil::{DateTime, date},
    fmt::{strtime, temporal::Pieces},
    tz::{AmbiguousOffset, Offset, TimeZone},
};
use quorate_schema::{
    Shape, Type, json,
    naming::{printable, quoted},
};
use quorate_values::Time;
use std::cell::OnceCell;

/// The number of a cell's characters that a message quotes.
const QUOTED_CHARS_MAX: usize = 64;
/// The length of the list of an enum's values in a message.
const LISTED_CHARS_MAX: usize = 200;
const NO_CENTURY: &str = "whose year has no century; write four digits, or use %y in --time-format if all years are from 1969 to 2068";

pub(crate) struct Cells<'a> {
    pub(crate) target: &'a Target,
    options: &'a Options,
    time_zone: Option<TimeZone>,
    pub(crate) is_comma_separated: bool,
    /// The first decimal mark in the file, with which all others must agree.
    first_mark: OnceCell<char>,
}

impl<'a> Cells<'a> {
    pub(crate) fn new(target: &'a Target, options: &'a Options) -> Result<Self, InputError> {
        let find = |name: &str| {
            let cause = format!("{} is not a known time zone", quoted(name));
            TimeZone::get(name)
                .map_err(|_| InputError::new(cause, "pass a name such as UTC or Europe/Berlin"))
        };
        let time_zone = options.time_zone.as_deref().map(find).transpose()?;
        Ok(Self { target, options, time_zone, is_comma_separated: true, first_mark: OnceCell::new() })
    }

    pub(crate) fn describe_table(&self) -> String {
        let Target { description, table, .. } = self.target;
        let row = description.record(&table.row).map_or_else(
            || format!("one value of type {}", description.type_name(&table.row)),
            |record| {
                let names: Vec<_> = record.fields.iter().map(|field| printable(&field.name)).collect();
                format!("the fields {}", names.join(", "))
            },
        );
        format!("a key of type {}, and {row}", description.type_name(&table.key))
    }

    /// Returns `None` for an absent field. An error continues a sentence whose subject is the column.
    pub(crate) fn json(&self, cell: &str, column: &Column) -> Result<Option<String>, String> {
        let is_empty = if present(&column.ty).shape == Shape::Text { cell } else { cell.trim() }.is_empty();
        // Nobody would find a row whose key has a space that a spreadsheet does not show.
        if column.empty == Empty::Refused && column.ty.shape == Shape::Text && cell != cell.trim() {
            return Err("starts or ends with a space; remove it, or use JSON Lines if it is part of the key"
                .to_owned());
        }
        if !is_empty {
            return self.convert(cell, present(&column.ty)).map(Some).map_err(|problem| {
                format!("is {}, {problem}", quoted(&cell.chars().take(QUOTED_CHARS_MAX).collect::<String>()))
            });
        }
        match (column.empty, &column.ty.shape) {
            (Empty::Absent, _) => Ok(None),
            (Empty::Value, Shape::Nullable(_) | Shape::Null | Shape::Any) => Ok(Some("null".to_owned())),
            (Empty::Value, Shape::Text | Shape::Bytes) => Ok(Some(quoted(""))),
            _ => Err("is empty".to_owned()),
        }
    }

    fn convert(&self, cell: &str, ty: &Type) -> Result<String, String> {
        let marks = Marks { decimal: self.options.decimal_mark, is_comma_separated: self.is_comma_separated };
        let text = cell.trim();
        if matches!(ty.shape, Shape::Decimal | Shape::Float)
            && let Ok(Some(mark)) = marks.decimal_mark(text)
            && marks.exact(text).is_ok()
            && *self.first_mark.get_or_init(|| mark) != mark
        {
            return Err("but an earlier line has another decimal mark, and may have been misread; pass --decimal-mark".into());
        }
        Ok(match &ty.shape {
            Shape::Text => quoted(cell),
            Shape::Bytes => quoted(text),
            Shape::Enum(id) => {
                let values = &self.target.description[*id].values;
                let lowercase = text.to_lowercase();
                let mut similar = values.iter().filter(|value| value.to_lowercase() == lowercase);
                let exact = values.iter().find(|value| *value == cell);
                quoted(exact.or_else(|| similar.next().filter(|_| similar.next().is_none())).ok_or_else(
                    || format!("which is none of {:.LISTED_CHARS_MAX$}", printable(&values.join(", "))),
                )?)
            }
            Shape::Boolean => match text.to_lowercase().as_str() {
                "true" | "t" | "yes" | "y" | "1" => "true".to_owned(),
                "false" | "f" | "no" | "n" | "0" => "false".to_owned(),
                _ => return Err("which is neither true nor false".to_owned()),
            },
            Shape::Integer => marks.integer(text)?,
            Shape::Int64 | Shape::Uint64 => quoted(&marks.integer(text)?),
            Shape::Decimal => quoted(&marks.exact(text)?),
            Shape::Float => marks.float(text)?,
            Shape::Time => quoted(&self.time(text)?.to_string()),
            Shape::List(_) if text.starts_with('{') => {
                return Err("which is not a JSON array; in PostgreSQL, convert it with to_json".to_owned());
            }
            _ => json::compact(text.as_bytes()).map_err(|_| {
                format!("but a cell of type {} must be JSON", self.target.description.type_name(ty))
            })?,
        })
    }

    fn time(&self, text: &str) -> Result<Time, String> {
        let (local, offset) = self.civil_time(text)?;
        let offset = match (offset, &self.time_zone) {
            (Some(offset), _) => offset,
            (None, None) => {
                return Err("which has no offset; pass --time-zone, such as UTC or Europe/Berlin".into());
            }
            (None, Some(zone)) => match zone.to_ambiguous_timestamp(local).offset() {
                AmbiguousOffset::Unambiguous { offset } => offset,
                _ => {
                    return Err(
                        "which the time zone skips or repeats when its clocks change; add the offset".into(),
                    );
                }
            },
        };
        // jiff's timestamps end before 9999-12-31, which databases use for "forever".
        let since_epoch = local.duration_since(date(1970, 1, 1).into()) - offset.duration_since(Offset::UTC);
        let ms = i64::try_from(since_epoch.as_nanos().div_euclid(1_000_000)).ok();
        ms.and_then(Time::from_unix_ms).ok_or_else(|| "which is outside the years 0001 to 9999".to_owned())
    }

    fn civil_time(&self, text: &str) -> Result<(DateTime, Option<Offset>), String> {
        let format = self.options.time_format.as_ref();
        if format.is_some_and(|format| format.contains("%H:%m")) {
            return Err("but --time-format has the month %m in place of the minute %M".to_owned());
        }
        if let Some(parsed) = format.and_then(|format| strtime::parse(format, text).ok()) {
            if parsed.year().is_some_and(|year| year < 1000) {
                return Err(NO_CENTURY.to_owned());
            }
            return match (parsed.to_timestamp(), parsed.to_datetime()) {
                (Ok(instant), _) => Ok((Offset::UTC.to_datetime(instant), Some(Offset::UTC))),
                (_, Ok(local)) => Ok((local, parsed.offset())),
                (_, Err(error)) => Err(format!("which --time-format does not make a time: {error}")),
            };
        }
        let iso = text.strip_suffix(" UTC").map_or_else(|| text.to_owned(), |time| format!("{time}Z"));
        // SQL Server puts a space before the offset.
        let iso = iso.replacen(" +", "+", 1).replacen(" -", "-", 1);
        // A zone in brackets does not replace the offset.
        let pieces = Pieces::parse(&iso)
            .ok()
            .filter(|pieces| pieces.offset().is_some() || pieces.time_zone_annotation().is_none());
        let problem = match format {
            _ if !text.contains(|character| ('1'..='9').contains(&character)) => {
                "which is no time; replace it, or leave the cell empty"
            }
            Some(_) => "which does not match --time-format",
            None => {
                "which is not a time in ISO 8601, so the order of its parts is unknown; \
                pass --time-format, such as '%d.%m.%Y %H:%M'"
            }
        };
        let pieces = pieces.ok_or(problem)?;
        Ok((pieces.date().to_datetime(pieces.time().unwrap_or_default()), pieces.to_numeric_offset()))
    }
}
