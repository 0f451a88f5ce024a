//! Splits CSV into records.
//!
//! Unlike the crate `csv`, this bounds their size, notices misplaced quotes, and numbers lines with any line ending.

use crate::{InputError, RECORD_BYTES_MAX};
use csv_core::{ReadRecordResult, Reader, ReaderBuilder};
use std::io::BufRead;

const COLUMNS_MAX: usize = 16_384;
pub(crate) const CLOSE_QUOTE: &str = "close each quote, and write a quote within a cell as two quotes";

pub(crate) struct Records<R> {
    input: R,
    parser: Reader,
    scanner: Scanner,
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

pub(crate) struct Record<'a> {
    /// Its first line.
    pub(crate) line: u64,
    pub(crate) cells: Vec<&'a [u8]>,
    /// The indexes of the cells that were in quotes, in order.
    pub(crate) quoted: &'a [usize],
    /// Whether text follows a closing quote. That quote may really open a cell of a later line.
    pub(crate) has_stray_quote: bool,
}

impl<R: BufRead> Records<R> {
    pub(crate) fn new(input: R, separator: u8) -> Self {
        let parser = ReaderBuilder::new().delimiter(separator).build();
        Self {
            input,
            parser,
            scanner: Scanner { separator, ..Scanner::default() },
            bytes: vec![0; 1024],
            ends: vec![0; COLUMNS_MAX],
        }
    }

    pub(crate) fn next(&mut self) -> Result<Option<Record<'_>>, InputError> {
        loop {
            match self.input.fill_buf()?.first() {
                None => return Ok(None),
                Some(&end @ (b'\r' | b'\n')) => self.scanner.scan(&[end]),
                Some(_) => break,
            }
            self.input.consume(1);
        }
        self.scanner.cell = 0;
        self.scanner.quoted.clear();
        let (line, mut length, mut count) = (self.scanner.lines_ended + 1, 0, 0);
        loop {
            let buffer = self.input.fill_buf()?;
            let is_at_end = buffer.is_empty();
            // A line ending completes the last record, unless it falls within a quote.
            let text = if is_at_end { b"\n" } else { buffer };
            let (result, read, written, ended) =
                self.parser.read_record(text, &mut self.bytes[length..], &mut self.ends[count..]);
            self.scanner.scan(&text[..read]);
            self.input.consume(if is_at_end { 0 } else { read });
            (length, count) = (length + written, count + ended);
            let (problem, remedy) = match result {
                ReadRecordResult::Record | ReadRecordResult::End => break,
                ReadRecordResult::InputEmpty if !is_at_end => continue,
                ReadRecordResult::OutputFull if length < RECORD_BYTES_MAX => {
                    self.bytes.resize(2 * self.bytes.len(), 0);
                    continue;
                }
                ReadRecordResult::InputEmpty => ("a quote that is never closed".to_owned(), CLOSE_QUOTE),
                ReadRecordResult::OutputFull => (format!("more than {RECORD_BYTES_MAX} bytes"), CLOSE_QUOTE),
                ReadRecordResult::OutputEndsFull => {
                    (format!("more than {COLUMNS_MAX} cells"), "put each row on its own line")
                }
            };
            return Err(InputError::new(format!("the row in line {line} has {problem}"), remedy));
        }
        let starts = [0].into_iter().chain(self.ends.iter().copied());
        let cells = starts.zip(&self.ends[..count]).map(|(start, end)| &self.bytes[start..*end]).collect();
        let has_stray_quote = std::mem::take(&mut self.scanner.has_stray_quote);
        Ok(Some(Record { line, cells, quoted: &self.scanner.quoted, has_stray_quote }))
    }
}

/// Follows the text that the parser has consumed.
#[derive(Default)]
struct Scanner {
    separator: u8,
    previous: u8,
    place: Place,
    lines_ended: u64,
    /// The index of the current cell in its record.
    cell: usize,
    quoted: Vec<usize>,
    has_stray_quote: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Place {
    #[default]
    CellStart,
    Unquoted,
    Quoted,
    AfterQuote,
}

impl Scanner {
    fn scan(&mut self, text: &[u8]) {
        for &byte in text {
            self.lines_ended += u64::from(byte == b'\r' || byte == b'\n' && self.previous != b'\r');
            self.previous = byte;
            self.place = match (self.place, byte) {
                (Place::Quoted, b'"') => Place::AfterQuote,
                (Place::Quoted, _) | (Place::AfterQuote, b'"') => Place::Quoted,
                (Place::CellStart, b'"') => {
                    self.quoted.push(self.cell);
                    Place::Quoted
                }
                _ if [self.separator, b'\r', b'\n'].contains(&byte) => {
                    self.cell += 1;
                    Place::CellStart
                }
                (place, _) => {
                    self.has_stray_quote |= place == Place::AfterQuote;
                    Place::Unquoted
                }
            };
        }
    }
}
