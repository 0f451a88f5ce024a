//! Reads input files and standard input, either whole or with one command per line, as for `submit --lines`.

use super::failure::Failure;
use bytes::Bytes;
use indicatif::{ProgressBar, ProgressStyle};
use quorate_proto::reason;
use quorate_types::{BYTE_ORDER_MARK, has_utf_16_bom};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};
use tokio::sync::mpsc;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

/// The maximum length of a line. No node accepts a larger message.
pub const LINE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum size of a component file.
pub const COMPONENT_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The maximum number of lines that are read ahead of the sender.
const READ_AHEAD_LINES_MAX: usize = 256;
/// The length of the prefix that is examined to detect a file's encoding.
const SAMPLE_BYTES: usize = 4_096;

/// A line that holds a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The line number, starting at 1. Skipped lines are counted.
    pub number: u64,
    /// The line without its line ending, or `None` if it is too long.
    pub command: Option<Bytes>,
}

const BOM_BYTES: &[u8] = BYTE_ORDER_MARK.as_bytes();

/// Reads the commands of a file, one per line. Blank lines are skipped. A trailing carriage return and a
/// leading byte-order mark, which concatenated files have on later lines too, are not part of a command.
struct LineReader<R> {
    reader: R,
    number: u64,
    bytes_max: usize,
    has_warned: bool,
}

impl<R: BufRead> LineReader<R> {
    fn new(reader: R, bytes_max: usize) -> Self {
        Self { reader, number: 0, bytes_max, has_warned: false }
    }

    fn next(&mut self) -> io::Result<Option<Line>> {
        if self.number == 0 && is_utf_16(self.reader.fill_buf()?) {
            return Err(invalid_data("the input is UTF-16; save it as UTF-8"));
        }
        loop {
            let mut line = Vec::new();
            let overhead = 2 + BOM_BYTES.len();
            let limit = u64::try_from(self.bytes_max.saturating_add(overhead)).unwrap_or(u64::MAX);
            if self.reader.by_ref().take(limit).read_until(b'\n', &mut line)? == 0 {
                return Ok(None);
            }
            self.number += 1;
            if self.number == 1 && has_only_carriage_returns(&line) {
                return Err(invalid_data("its lines end with CR only; save it with LF or CRLF line endings"));
            }
            if line.starts_with(BOM_BYTES) {
                line.drain(..BOM_BYTES.len());
            }
            if line.last() == Some(&b'\n') {
                line.pop();
            } else if line.len() > self.bytes_max {
                self.skip_line()?;
            }
            if line.last() == Some(&b'\r') {
                line.pop();
            }
            if line.len() <= self.bytes_max && line.iter().all(|byte| b" \t".contains(byte)) {
                if !line.is_empty() && !std::mem::replace(&mut self.has_warned, true) {
                    tracing::warn!(target: crate::LOG_TARGET, "line {} has only spaces or tabs; such lines are skipped", self.number);
                }
                continue;
            }
            let command = (line.len() <= self.bytes_max).then(|| Bytes::from(line));
            return Ok(Some(Line { number: self.number, command }));
        }
    }

    fn skip_line(&mut self) -> io::Result<()> {
        loop {
            let buffer = self.reader.fill_buf()?;
            if buffer.is_empty() {
                return Ok(());
            }
            if let Some(newline) = buffer.iter().position(|&byte| byte == b'\n') {
                self.reader.consume(newline + 1);
                return Ok(());
            }
            let length = buffer.len();
            self.reader.consume(length);
        }
    }
}

fn invalid_data(cause: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, cause)
}

/// Whether the first bytes of a file look like UTF-16 text. NUL bytes alone are not sufficient evidence,
/// because commands may be binary.
pub fn is_utf_16(start: &[u8]) -> bool {
    let sample = &start[..start.len().min(SAMPLE_BYTES)];
    if has_utf_16_bom(sample) {
        return sample.contains(&0);
    }
    [u16::from_le_bytes, u16::from_be_bytes].into_iter().any(|decode| {
        let units: Vec<u16> = sample.as_chunks().0.iter().map(|pair| decode(*pair)).collect();
        let latin: Vec<u8> = units.iter().filter_map(|unit| u8::try_from(*unit).ok()).collect();
        let is_text = latin.iter().all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace());
        let has_wide_newlines = latin.contains(&b'\n') || !sample.contains(&b'\n');
        let is_latin = latin.len() * 2 > units.len() || units.iter().take(3).all(|unit| *unit < 0x80);
        latin.len() >= 2 && is_text && has_wide_newlines && is_latin && sample.len().is_multiple_of(2)
    })
}

/// Whether the first line is really a whole text file with CR line endings.
fn has_only_carriage_returns(line: &[u8]) -> bool {
    !line.ends_with(b"\n") && str::from_utf8(line).is_ok_and(|text| text.trim_end().contains('\r'))
}

/// A stream of lines that a dedicated thread reads, so that a slow file or interactive input blocks no async
/// task.
pub struct LineSource {
    /// The lines, followed by an error if reading failed.
    pub lines: mpsc::Receiver<Result<Line, Failure>>,
    pub progress: Progress,
}

/// A file or standard input that is read as a stream.
pub struct Input {
    pub reader: Box<dyn Read + Send>,
    pub progress: Progress,
}

/// How much of an [`Input`] has been read.
#[derive(Default)]
pub struct Progress {
    bytes_read: Arc<AtomicU64>,
    /// The size of the input, if it is known.
    bytes_total: Option<u64>,
}

impl Progress {
    pub fn bytes_read(&self) -> u64 {
        self.bytes_read.load(Ordering::Relaxed)
    }

    /// Creates a progress bar, which is hidden if standard error is not a terminal.
    pub fn bar(&self) -> ProgressBar {
        let (bar, template) = match self.bytes_total {
            Some(total) => (ProgressBar::new(total), "{bar:30} {percent:>3}%  {msg}  {elapsed}"),
            None => (ProgressBar::new_spinner(), "{spinner} {msg}  {elapsed}"),
        };
        bar.with_style(ProgressStyle::with_template(template).expect("the templates are constants"))
    }
}

impl Input {
    /// Opens a file, or standard input for `-`.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let failed = |error: io::Error| read_failure(path, &error);
        let (reader, bytes_total): (Box<dyn Read + Send>, Option<u64>) = if is_stdin(path) {
            (Box::new(claim_stdin()?), None)
        } else {
            let file = File::open(path).map_err(failed)?;
            let metadata = file.metadata().map_err(failed)?;
            if metadata.is_dir() {
                return Err(failed(io::ErrorKind::IsADirectory.into()));
            }
            // A pipe has no size.
            (Box::new(file), metadata.is_file().then_some(metadata.len()))
        };
        let progress = Progress { bytes_total, ..Progress::default() };
        Ok(Self {
            reader: Box::new(CountingReader { reader, bytes_read: progress.bytes_read.clone() }),
            progress,
        })
    }
}

struct CountingReader<R> {
    reader: R,
    bytes_read: Arc<AtomicU64>,
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.bytes_read.fetch_add(u64::try_from(count).unwrap_or(0), Ordering::Relaxed);
        Ok(count)
    }
}

/// Starts reading the lines of a file, or of standard input for `-`.
///
/// # Errors
/// Fails if the file cannot be opened.
pub fn open(path: &Path) -> Result<LineSource, Failure> {
    let (Input { reader, progress }, path) = (Input::open(path)?, path.to_owned());
    let (sender, lines) = mpsc::channel(READ_AHEAD_LINES_MAX);
    std::thread::spawn(move || {
        let mut reader = LineReader::new(BufReader::with_capacity(256 * 1024, reader), LINE_BYTES_MAX);
        loop {
            let line = match reader.next() {
                Ok(Some(line)) => Ok(line),
                Ok(None) => return,
                Err(error) => Err(read_failure(&path, &error)),
            };
            let is_last = line.is_err();
            if sender.blocking_send(line).is_err() || is_last {
                return;
            }
        }
    });
    Ok(LineSource { lines, progress })
}

/// Whether a path means standard input.
#[must_use]
pub(crate) fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// Claims standard input, and fails if another argument already has: a second reader would mistake it for an
/// empty file.
fn claim_stdin() -> Result<io::Stdin, Failure> {
    static CLAIMED: AtomicBool = AtomicBool::new(false);
    if CLAIMED.swap(true, Ordering::Relaxed) {
        return Err(Failure::usage("two arguments read standard input")
            .remedy("use `-` for only one of them, and a file for the other"));
    }
    Ok(io::stdin())
}

/// Returns the name of an input for use in messages.
pub fn input_name(path: &Path) -> String {
    if is_stdin(path) { "standard input".to_owned() } else { path.display().to_string() }
}

/// Reads all bytes of a file, or of standard input for `-`.
///
/// # Errors
/// Fails if the input cannot be read, or is larger than `bytes_max`.
pub fn read_whole(path: &Path, bytes_max: usize) -> Result<Bytes, Failure> {
    let name = input_name(path);
    let mut bytes = Vec::new();
    let limit = u64::try_from(bytes_max).unwrap_or(u64::MAX).saturating_add(1);
    let read = if is_stdin(path) {
        claim_stdin()?.lock().take(limit).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes))
    };
    read.map_err(|error| read_failure(path, &error))?;
    if bytes.len() > bytes_max {
        return Err(Failure::new(
            reason::FILE_FAILED,
            format!("{name} has more than {bytes_max} bytes, the maximum that any node accepts"),
        ));
    }
    Ok(bytes.into())
}

/// Reads the text of a file, or of standard input for `-`, and strips a leading byte-order mark.
///
/// # Errors
/// Fails like [`read_whole`], and also if the input is not UTF-8.
pub fn read_text(path: &Path, bytes_max: usize) -> Result<String, Failure> {
    let bytes = read_whole(path, bytes_max)?;
    let bytes = bytes.strip_prefix(BOM_BYTES).unwrap_or(&bytes);
    let cause = match str::from_utf8(bytes) {
        _ if is_utf_16(bytes) => "the input is UTF-16".to_owned(),
        Ok(text) => return Ok(text.to_owned()),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(reason::INVALID_ARGUMENT, format!("failed to read {}: {cause}", input_name(path)))
        .remedy("save it as UTF-8"))
}

/// Reads the commands of a file, or of standard input for `-`, one per line.
///
/// # Errors
/// Fails if the input cannot be read or is too large.
pub fn read_commands(path: &Path) -> Result<Vec<Bytes>, Failure> {
    let bytes = read_whole(path, LINE_BYTES_MAX)?;
    let mut lines = LineReader::new(bytes.as_ref(), LINE_BYTES_MAX);
    let mut commands = Vec::new();
    while let Some(line) = lines.next().map_err(|error| read_failure(path, &error))? {
        commands.extend(line.command);
    }
    Ok(commands)
}

pub fn read_failure(path: &Path, error: &io::Error) -> Failure {
    let name = input_name(path);
    let remedy = match error.kind() {
        io::ErrorKind::InvalidData => "put one command on each line",
        _ => "check the path and its permissions",
    };
    Failure::new(reason::FILE_FAILED, format!("failed to read {name}: {error}")).remedy(remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn lines(text: &[u8], bytes_max: usize) -> Vec<(u64, Option<String>)> {
        // A two-byte buffer makes lines span several reads.
        let mut lines = LineReader::new(BufReader::with_capacity(2, text), bytes_max);
        let mut all = Vec::new();
        while let Some(line) = lines.next().expect("reading from memory succeeds") {
            let text = line.command.map(|bytes| String::from_utf8(bytes.to_vec()).expect("text"));
            all.push((line.number, text));
        }
        all
    }

    fn command_at(number: u64, text: &str) -> (u64, Option<String>) {
        (number, Some(text.to_owned()))
    }

    #[test]
    fn each_line_is_a_command_without_its_newline() {
        assert_eq!(lines(b"a b\nc\n", 100), [command_at(1, "a b"), command_at(2, "c")]);
        assert_eq!(lines(b"a\nno newline", 100), [command_at(1, "a"), command_at(2, "no newline")]);
        assert_eq!(lines(b"", 100), []);
    }

    #[test]
    fn blank_lines_are_skipped_but_counted() {
        assert_eq!(lines(b"\na\n\r\n\nb\r\n", 100), [command_at(2, "a"), command_at(5, "b")]);
        assert_eq!(lines(b" \na\rb\n", 100), [command_at(2, "a\rb")]);
        assert_eq!(lines(b" a \n \t\r\n", 100), [command_at(1, " a ")]);
    }

    #[test]
    fn line_endings_and_byte_order_marks_are_ignored() {
        let clean = [command_at(1, "put a 1"), command_at(2, "put b 2")];
        for text in ["put a 1\nput b 2", "put a 1\r\nput b 2\r\n", "\u{feff}put a 1\nput b 2\r"] {
            assert_eq!(lines(text.as_bytes(), 100), clean, "{text:?}");
        }
        assert_eq!(lines("\u{feff}\r\na".as_bytes(), 100), [command_at(2, "a")]);
        assert_eq!(lines("\u{feff}1234\r\n12345".as_bytes(), 4), [command_at(1, "1234"), (2, None)]);
        let wide: Vec<u8> = "\u{feff}put a 1\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let error = LineReader::new(wide.as_slice(), 100).next().expect_err("UTF-16 is refused");
        assert!(error.to_string().contains("save it as UTF-8"), "{error}");
        let mut bytes = LineReader::new(&b"\xff\xfe1\n"[..], 100);
        let line = bytes.next().expect("binary data is accepted").expect("a line");
        assert_eq!(line.command.as_deref(), Some(&b"\xff\xfe1"[..]));
    }

    #[test]
    fn misencoded_files_are_refused_before_the_first_command() {
        let first = |bytes: &[u8]| LineReader::new(bytes, 100).next().map_err(|error| error.to_string());
        for text in ["put a 1\r\nput b 2", "\nput a 1", "a\n", "put 订单订单订单订单订单\n", "订单 add 1\n"]
        {
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                let wide: Vec<u8> = text.encode_utf16().flat_map(order).collect();
                assert!(first(&wide).expect_err(text).contains("UTF-16"));
            }
        }
        assert!(first(b"put a 1\rput b 2\r").expect_err("two lines").contains("CR only"));
        for binary in [&b"put\0key\0value"[..], b"a\0b\0c\0", b"\x01\0\x02\0\x03\0", b"a\0\0\0"] {
            let line = first(&[binary, b"\n"].concat()).expect("not text").expect("a line");
            assert_eq!(line.command.as_deref(), Some(binary));
        }
        assert_eq!(lines("\u{feff}a\n\u{feff}b\n".as_bytes(), 100), [command_at(1, "a"), command_at(2, "b")]);
    }

    #[test]
    fn overlong_line_is_reported_and_reading_continues() {
        assert_eq!(lines(b"1234\n12345\n123\n", 4), [command_at(1, "1234"), (2, None), command_at(3, "123")]);
        assert_eq!(lines(b"1234567890\r\nx", 4), [(1, None), command_at(2, "x")]);
        assert_eq!(lines(b"1234\r\n12345", 4), [command_at(1, "1234"), (2, None)]);
    }

    #[tokio::test]
    async fn file_is_read_completely_and_bytes_are_counted() {
        let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
        file.write_all(b"a\n\nb\n").expect("the file is written");
        let mut source = open(file.path()).expect("the file exists");
        assert_eq!(source.progress.bytes_total, Some(5));
        let mut numbers = Vec::new();
        while let Some(line) = source.lines.recv().await {
            numbers.push(line.expect("the line is read").number);
        }
        assert_eq!(numbers, [1, 3]);
        assert_eq!(source.progress.bytes_read(), 5);
    }

    #[test]
    fn read_error_names_the_file() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        for path in [directory.path().join("missing"), directory.path().to_owned()] {
            let failure = open(&path).err().expect("the path is not a readable file");
            assert_eq!(failure.reason, reason::FILE_FAILED);
            assert!(failure.message.contains(&*path.to_string_lossy()), "{}", failure.message);
            assert_eq!(
                read_whole(&path, 10).expect_err("the path is not a readable file").reason,
                reason::FILE_FAILED
            );
        }
        let file = directory.path().join("file");
        std::fs::write(&file, b"12345").expect("the file is written");
        assert_eq!(read_whole(&file, 5).expect("the file is within the limit"), "12345");
        assert!(read_whole(&file, 4).is_err());
    }
}
