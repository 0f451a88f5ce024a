//! RocksDB's format of write-ahead files and manifests: blocks of 32 KiB, in which records lie in pieces.

use crate::{StorageError, disk::names};
use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

const BLOCK_BYTES: usize = 32 << 10;
/// The least that a disk writes, or does not write, as a whole.
pub(crate) const SECTOR_BYTES: u64 = 512;
/// The header of a piece: four bytes of checksum, two of length, one of kind.
pub(crate) const HEADER_BYTES: usize = 7;
/// The kinds of pieces: a whole record, or one of the parts of a long one.
pub(crate) const FULL: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;
/// A record of a write-ahead file begins with the number of its first change, and how many changes it has.
const BATCH_HEADER_BYTES: usize = 12;

/// The write-ahead files of a database, the oldest first.
pub(crate) fn log_files(database: &Path) -> Result<Vec<PathBuf>, StorageError> {
    let number = |name: &String| name.strip_suffix(".log")?.parse::<u64>().ok();
    let mut logs: Vec<_> =
        names(database)?.into_iter().filter_map(|name| Some((number(&name)?, database.join(name)))).collect();
    logs.sort();
    Ok(logs.into_iter().map(|(_, path)| path).collect())
}

/// The records of a file, as far as they are whole.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LogFile {
    /// The number of the first change in a write-ahead file.
    pub(crate) first: Option<u64>,
    /// The number that the change behind the last one before the damage had, or will have.
    pub(crate) next: Option<u64>,
    /// The first record that is not whole.
    pub(crate) broken: Option<BrokenRecord>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BrokenRecord {
    pub(crate) offset: u64,
    /// How many bytes follow from there on, but for zeros at the end of the file.
    pub(crate) bytes: u64,
    /// Whether a whole record stands behind it.
    pub(crate) is_followed: bool,
    /// Whether the file ends before it does, or has nothing but sectors of zeros from within it on.
    pub(crate) is_cut_short: bool,
}

impl LogFile {
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let mut file = File::open(path)?;
        let filled = bytes_before_zeros(&file)?;
        let written = filled.next_multiple_of(SECTOR_BYTES).min(file.metadata()?.len());
        let mut reader = Reader { filled, written, ..Reader::default() };
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        loop {
            block.clear();
            (&mut file).take(BLOCK_BYTES as u64).read_to_end(&mut block)?;
            reader.take_block(&block);
            if block.len() < BLOCK_BYTES {
                return Ok(reader.finish());
            }
        }
    }
}

/// The length of a file without the zeros at its end.
fn bytes_before_zeros(file: &File) -> io::Result<u64> {
    let (mut end, mut block) = (file.metadata()?.len(), vec![0; BLOCK_BYTES]);
    while end > 0 {
        block.truncate(usize::try_from(end).unwrap_or(usize::MAX));
        end -= block.len() as u64;
        file.read_exact_at(&mut block, end)?;
        if let Some(last) = block.iter().rposition(|byte| *byte != 0) {
            return Ok(end + last as u64 + 1);
        }
    }
    Ok(0)
}

/// A piece that is what was written.
struct Piece<'a> {
    kind: u8,
    content: &'a [u8],
}

impl<'a> Piece<'a> {
    /// Reads the piece with which these bytes begin, if there is one.
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[a, b, c, d, low, high, kind], rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        let content = rest.get(..usize::from(u16::from_le_bytes([low, high])))?;
        let is_whole = kind != 0 && checksum(kind, content) == u32::from_le_bytes([a, b, c, d]);
        is_whole.then_some(Self { kind, content })
    }

    fn bytes(&self) -> usize {
        HEADER_BYTES + self.content.len()
    }
}

/// The checksum of a piece, as it is stored.
fn checksum(kind: u8, content: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[kind]), content).rotate_right(15).wrapping_add(0xa282_ead8)
}

/// A record of which pieces were read, but not the last.
struct OpenRecord {
    offset: u64,
    /// The first bytes of its content.
    header: Vec<u8>,
}

impl OpenRecord {
    fn add(&mut self, content: &[u8]) {
        let missing = BATCH_HEADER_BYTES.saturating_sub(self.header.len());
        self.header.extend_from_slice(&content[..missing.min(content.len())]);
    }
}

#[derive(Default)]
struct Reader {
    /// The offset of the block in the file.
    offset: u64,
    /// The length of the file without the zeros at its end, and without the sectors that have nothing else.
    filled: u64,
    written: u64,
    open: Option<OpenRecord>,
    file: LogFile,
}

impl Reader {
    fn take_block(&mut self, block: &[u8]) {
        let is_last = block.len() < BLOCK_BYTES;
        let mut at = 0;
        // What is too short for a header is filled up, but not at the end of the file.
        while block.len() - at >= HEADER_BYTES || (is_last && at < block.len()) {
            let rest = &block[at..];
            let offset = self.offset + at as u64;
            if let Some(piece) = Piece::read(rest) {
                self.take_piece(offset, &piece);
                at += piece.bytes();
            } else {
                let written = usize::try_from(self.written.saturating_sub(offset)).unwrap_or(usize::MAX);
                let ends_here = is_last || written < rest.len();
                self.meet_broken(offset, ends_here && ends_early(&rest[..written.min(rest.len())]));
                at = next_record(block, at);
            }
        }
        self.offset += block.len() as u64;
    }

    fn take_piece(&mut self, offset: u64, piece: &Piece<'_>) {
        match piece.kind {
            FULL | FIRST => {
                if let Some(open) = self.open.take() {
                    self.meet_broken(open.offset, false);
                }
                let mut record = OpenRecord { offset, header: Vec::new() };
                record.add(piece.content);
                if piece.kind == FULL {
                    self.take_record(&record);
                } else {
                    self.open = Some(record);
                }
            }
            MIDDLE | LAST => {
                let Some(mut record) = self.open.take() else { return self.meet_broken(offset, false) };
                record.add(piece.content);
                if piece.kind == LAST {
                    self.take_record(&record);
                } else {
                    self.open = Some(record);
                }
            }
            // Other pieces tell of the file itself.
            _ => {}
        }
    }

    fn take_record(&mut self, record: &OpenRecord) {
        if let Some(broken) = &mut self.file.broken {
            broken.is_followed = true;
            return;
        }
        if let Some((number, rest)) = record.header.split_first_chunk()
            && let Some((changes, _)) = rest.split_first_chunk()
        {
            let number = u64::from_le_bytes(*number);
            self.file.first.get_or_insert(number);
            self.file.next = Some(number.saturating_add(u32::from_le_bytes(*changes).into()));
        }
    }

    /// Notes a record that is not whole. Pieces of it that come later are no records of their own.
    fn meet_broken(&mut self, offset: u64, is_cut_short: bool) {
        let offset = self.open.take().map_or(offset, |open| open.offset);
        let bytes = self.filled.saturating_sub(offset);
        self.file.broken.get_or_insert(BrokenRecord { offset, bytes, is_followed: false, is_cut_short });
    }

    fn finish(mut self) -> LogFile {
        if let Some(offset) = self.open.as_ref().map(|open| open.offset) {
            self.meet_broken(offset, true);
        }
        self.file
    }
}

/// Whether a piece that is not whole has fewer bytes than it should. If what is there has the right checksum,
/// with however many of the zeros at its end, only the length is wrong.
fn ends_early(bytes: &[u8]) -> bool {
    let Some((&[a, b, c, d, low, high, kind], content)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return true;
    };
    let zeros = content.iter().rev().take_while(|byte| **byte == 0).count();
    let has_checksum =
        |zeros| checksum(kind, &content[..content.len() - zeros]) == u32::from_le_bytes([a, b, c, d]);
    content.len() < usize::from(u16::from_le_bytes([low, high])) && !(0..=zeros).any(has_checksum)
}

/// Finds where the next record begins behind a piece that is not whole.
fn next_record(block: &[u8], broken: usize) -> usize {
    let begins = |at: &usize| {
        // Checksums take time, and most bytes are no kind of a piece.
        matches!(block.get(at + 6), Some(&(FULL | FIRST))) && Piece::read(&block[*at..]).is_some()
    };
    // Most often the length is right, and where it leads is looked at first: in the content of the piece
    // could be records that somebody stored.
    let length =
        block.get(broken + 4..broken + 6).map_or(0, |length| u16::from_le_bytes([length[0], length[1]]));
    let end = broken + HEADER_BYTES + usize::from(length);
    if length > 0 && (end == block.len() || begins(&end)) {
        return end;
    }
    (broken + 1..block.len()).find(begins).unwrap_or(block.len())
}
