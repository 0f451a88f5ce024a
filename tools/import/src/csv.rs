//! Reads CSV as spreadsheets and databases save it.

use crate::{
    InputError, Options, Problem,
    cells::Cells,
    columns::{self, Columns},
    input::{Sink, utf8},
    records::{CLOSE_QUOTE, Record, Records},
};
use quorate_schema::naming::{printable, quoted};
use std::io::BufRead;

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The number of rows in which the header is sought, because a title may precede it.
const HEADER_ROWS_MAX: usize = 10;
const ESCAPED: &str = "has a backslash that may be a database's escape or NULL; export CSV with commas, or quote the cell to keep it as it is";

pub(crate) fn read(
    input: impl BufRead,
    sample: &[u8],
    mut cells: Cells<'_>,
    options: &Options,
    sink: &mut Sink<'_>,
) -> Result<(), InputError> {
    let Header { line: header_line, separator, names: header, quotes_all } = find_header(sample, options)?;
    cells.is_comma_separated = separator == b',';
    // Some programs put a space after each separator.
    let is_padded = header.len() > 1 && header[1..].iter().all(|name| name.starts_with(' '));
    let written: Vec<_> = header.iter().map(|name| name.trim()).collect();
    let names = with_unnamed(&written, options);
    let columns = check_header(&names, &cells, options).map_err(|problem| {
        let cause = format!(
            "the header in line {header_line} does not fit the table: {} {}",
            problem.field, problem.message
        );
        InputError::new(cause, format!("the table has {}", cells.describe_table()))
    })?;
    let named = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
    let name = |index: usize| match names.get(index) {
        Some(name) if !name.is_empty() => printable(name),
        _ => format!("column {}", index + 1),
    };
    let parts = |record: &[&[u8]], quoted: &[usize]| {
        let has_no_name = |index: &usize| names.get(*index).is_none_or(|name| name.is_empty());
        if let Some(index) = (0..record.len()).filter(has_no_name).find(|index| !is_blank(record[*index])) {
            return Err(Problem::new(
                name(index),
                "has no name in the header; quote a cell that contains the separator",
            ));
        }
        if record.len() < named {
            return Err(Problem::new("", format!("has {} of the header's {named} cells", record.len())));
        }
        columns.parts(|column| {
            let (text, is_quoted) = (record[column.index], quoted.binary_search(&column.index).is_ok());
            let text = utf8(text).map_err(str::to_owned);
            text.and_then(|text| match text.strip_prefix(' ').filter(|_| is_padded && column.index > 0) {
                Some(text) if text.starts_with('"') => Err("has a space before its opening quote".to_owned()),
                _ if !is_quoted && is_escaped(text, separator) => Err(ESCAPED.to_owned()),
                // PostgreSQL writes empty text like this, and NULL without quotes.
                _ if is_quoted && text.is_empty() && !quotes_all && column.takes_empty_text() => {
                    Ok(Some(r#""""#.to_owned()))
                }
                unpadded => cells.json(unpadded.unwrap_or(text), column),
            })
            .map_err(|message| Problem::new(name(column.index), message))
        })
    };
    let (mut records, keys) = (Records::new(input, separator), columns::key_names(options));
    while let Some(Record { line, cells: record, quoted, has_stray_quote }) = records.next()? {
        let filled = record.iter().filter(|cell| !is_blank(cell)).count();
        if line < header_line && filled >= named {
            let cause = format!(
                "line {line} looks like a row, but the key's column is first named in line {header_line}"
            );
            return Err(InputError::new(cause, "check --key-column, or remove the lines above the header"));
        }
        if line <= header_line || filled == 0 || repeats_header(&record, &written[..named], &keys, line)? {
            continue;
        }
        if let Some(index) =
            (0..named.min(record.len())).find(|at| names[*at].is_empty() && !is_blank(record[*at]))
        {
            let cause = format!("{} has no name in the header, but a value in line {line}", name(index));
            return Err(InputError::new(cause, format!("pass '{}' to --skip or --key-column", name(index))));
        }
        let stray = || {
            Problem::new(
                "",
                format!("has text after a closing quote, and may include later lines; {CLOSE_QUOTE}"),
            )
        };
        if sink(line, if has_stray_quote { Err(stray()) } else { parts(&record, quoted) }).is_break() {
            break;
        }
    }
    Ok(())
}

/// Whether a cell looks like the text format of PostgreSQL or MySQL, in which a backslash would have to be decoded.
fn is_escaped(cell: &str, separator: u8) -> bool {
    let has_only_escapes = || {
        cell.replace(r"\\", "")
            .split('\\')
            .skip(1)
            .all(|rest| rest.starts_with(['n', 'r', 't', 'b', 'f', 'v']))
    };
    cell == r"\N" || separator == b'\t' && cell.contains('\\') && has_only_escapes()
}

fn is_blank(cell: &[u8]) -> bool {
    cell.trim_ascii().is_empty()
}

/// Concatenated files repeat the header. Fails if its columns differ, because the later rows would be misread.
fn repeats_header(record: &[&[u8]], header: &[&str], keys: &[&str], line: u64) -> Result<bool, InputError> {
    let is_named = |cell: &[u8], name: &str| {
        str::from_utf8(cell).is_ok_and(|cell| columns::letters(cell).eq(columns::letters(name)))
    };
    let has = |name: &str| record.iter().any(|cell| !is_blank(cell) && is_named(cell, name));
    if !keys.iter().all(|key| has(key)) {
        return Ok(false);
    }
    let known = header.iter().filter(|name| has(name)).count();
    if known < 2 || 2 * known <= header.len() {
        return Ok(false);
    }
    let (cells, rest) = record.split_at(header.len().min(record.len()));
    let is_same =
        cells.len() == header.len() && cells.iter().zip(header).all(|(cell, name)| is_named(cell, name));
    if is_same && rest.iter().all(|cell| is_blank(cell)) {
        return Ok(true);
    }
    let cause = format!("line {line} is a header with other columns than the first, or in another order");
    Err(InputError::new(cause, "import each of the concatenated files on its own"))
}

/// Names an unnamed column `column N` if an option does. pandas and R write their row labels in such a column.
fn with_unnamed<'a>(header: &[&'a str], options: &'a Options) -> Vec<&'a str> {
    let mut names = header.to_vec();
    for name in options.skipped.iter().chain(&options.key_columns).chain(&options.routing_column) {
        let index =
            name.strip_prefix("column ").and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
        if let Some(unnamed) = index.and_then(|index| names.get_mut(index)).filter(|name| name.is_empty()) {
            *unnamed = name;
        }
    }
    names
}

fn check_header(names: &[&str], cells: &Cells<'_>, options: &Options) -> Result<Columns, Problem> {
    for name in options.skipped.iter().chain(&options.routing_column) {
        columns::find(names, name)?
            .ok_or_else(|| Problem::new(printable(name), "is not one of its columns"))?;
    }
    Columns::new(names, cells.target, options, false)
}

struct Header {
    line: u64,
    separator: u8,
    names: Vec<String>,
    /// Whether the file has quotes where it needs none, so that they mean nothing.
    quotes_all: bool,
}

/// Finds the first row that names the key's columns, and the separator with which it does.
fn find_header(sample: &[u8], options: &Options) -> Result<Header, InputError> {
    let wanted = columns::key_names(options);
    let with_separator = |separator| {
        let mut records = Records::new(sample, separator);
        for _ in 0..HEADER_ROWS_MAX {
            let Record { line, cells: record, quoted, .. } = records.next().ok()??;
            let names: Vec<_> =
                record.iter().map(|cell| String::from_utf8_lossy(cell).into_owned()).collect();
            let trimmed: Vec<_> = names.iter().map(|name| name.trim()).collect();
            let trimmed = with_unnamed(&trimmed, options);
            if wanted.iter().all(|name| !matches!(columns::find(&trimmed, name), Ok(None))) {
                let quotes_all =
                    (0..names.len()).all(|index| names[index].is_empty() || quoted.contains(&index));
                return Some(Header { line, separator, names, quotes_all });
            }
        }
        None
    };
    let headers = SEPARATORS.into_iter().filter_map(with_separator);
    headers.min_by_key(|header| (header.line, usize::MAX - header.names.len())).ok_or_else(|| {
        let first = String::from_utf8_lossy(sample.trim_ascii_start());
        let first: String =
            first.chars().take_while(|character| !"\r\n".contains(*character)).take(200).collect();
        InputError::new(
            format!(
                "no header has the key's column {}; the first line is {}",
                printable(&wanted.join(", ")),
                quoted(&first)
            ),
            "name the key's columns with --key-column, and separate cells with commas, semicolons, tabs or |",
        )
    })
}
