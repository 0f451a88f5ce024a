//! Decodes the input, and recognizes its format.

use crate::{
    BadRow, InputError, Options, Problem, Row, Target, cells::Cells, columns::Parts, csv, json_lines,
    repeats::Repeats,
};
use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use quorate_schema::naming::quoted;
use std::{
    io::{BufReader, Read},
    ops::ControlFlow,
};

/// The length of the prefix that must reveal the format, and contain the header of CSV.
const SAMPLE_BYTES: usize = 64 << 10;

/// Receives the line and the parts of each row.
pub(crate) type Sink<'a> = dyn FnMut(u64, Result<Parts, Problem>) -> ControlFlow<()> + 'a;

/// Passes each row of `input` to `each`, until that breaks. Only a dry run uses memory that grows with the input.
///
/// # Errors
/// Fails if the input cannot be read, or if its form or header does not fit the table and the options.
pub fn read(
    input: impl Read,
    target: &Target,
    options: &Options,
    mut each: impl FnMut(Result<Row, BadRow>) -> ControlFlow<()>,
) -> Result<(), InputError> {
    target.check_options(options)?;
    let cells = Cells::new(target, options)?;
    let encoding = options.encoding.as_deref().map(encoding).transpose()?.filter(|found| *found != UTF_8);
    let mut text = DecodeReaderBytesBuilder::new()
        .encoding(encoding)
        .bom_override(true)
        .strip_bom(true)
        .utf8_passthru(true)
        .build(input);
    let mut sample = Vec::new();
    text.by_ref().take(SAMPLE_BYTES as u64).read_to_end(&mut sample)?;
    refuse_binary(&sample)?;
    let text = BufReader::with_capacity(SAMPLE_BYTES, sample.as_slice().chain(text));

    let mut repeats = options.dry_run.then(|| Repeats::new(target, options.replace));
    let mut sink = |line, parts: Result<Parts, Problem>| {
        let row = parts.and_then(|parts| {
            // The decoder substitutes this character for bytes that the encoding lacks.
            if let Some(encoding) = encoding.filter(|_| parts.contains(char::REPLACEMENT_CHARACTER)) {
                return Err(Problem::new("", format!("is not {}; check --encoding", encoding.name())));
            }
            let checked = target.check(&parts, options).and_then(|checked| {
                repeats.as_mut().map_or(Ok(()), |repeats| repeats.check(line, &checked))?;
                Ok(checked)
            });
            let checked = checked.map_err(|problem| problem.in_columns(options))?;
            let encoded = target.encode(&parts, &checked);
            Ok(Row { line, routing_key: checked.routing_key, encoded })
        });
        each(row.map_err(|problem| problem.at(line)))
    };
    match sample.trim_ascii_start().first() {
        None => Ok(()),
        Some(b'{' | b'[') => json_lines::read(text, target, options, &mut sink),
        Some(_) => csv::read(text, &sample, cells, options, &mut sink),
    }
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str, &'static str> {
    str::from_utf8(bytes)
        .map_err(|_| "is not UTF-8; save the file as UTF-8, or pass --encoding, such as windows-1252")
}

fn encoding(label: &str) -> Result<&'static Encoding, InputError> {
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        let cause = format!("{} is not a known encoding", quoted(label));
        InputError::new(cause, "pass a label such as windows-1252, gbk, shift_jis or utf-16le")
    })
}

fn refuse_binary(sample: &[u8]) -> Result<(), InputError> {
    let (cause, remedy) = match sample {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            ("it is a workbook or a zip file", "save the sheet as CSV")
        }
        [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            ("it is compressed", "decompress it into a pipe, and pass - as the file")
        }
        [0, ..] | [_, 0, ..] => {
            ("it is binary, or UTF-16 without a byte order mark", "save it as UTF-8, or pass --encoding")
        }
        _ => return Ok(()),
    };
    Err(InputError::new(cause, remedy))
}
