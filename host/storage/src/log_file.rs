//! Scans RocksDB's write-ahead log (WAL) and manifest files for damage. Both consist of 32 KiB blocks, in
//! which each record is stored as one or more fragments.

use crate::{StorageError, disk::list_names};
use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

const BLOCK_BYTES: usize = 32 << 10;
/// The smallest unit that a disk writes atomically.
pub(crate) const SECTOR_BYTES: u64 = 512;
/// The size of a fragment's header: a 4-byte checksum, a 2-byte length and a 1-byte kind.
pub(crate) const HEADER_BYTES: usize = 7;
/// The fragment kinds: a complete record, or the first, a middle or the last part of a long one.
pub(crate) const FULL: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;
/// A WAL record starts with the sequence number of its first update (8 bytes) and the number of its updates
/// (4 bytes).
const BATCH_HEADER_BYTES: usize = 12;

/// Lists the WAL files of a database, oldest first.
pub(crate) fn log_files(database: &Path) -> Result<Vec<PathBuf>, StorageError> {
    let number = |name: &String| name.strip_suffix(".log")?.parse::<u64>().ok();
    let mut logs: Vec<_> = list_names(database)?
        .into_iter()
        .filter_map(|name| Some((number(&name)?, database.join(name))))
        .collect();
    logs.sort();
    Ok(logs.into_iter().map(|(_, path)| path).collect())
}

/// The result of scanning a WAL or manifest file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LogFile {
    /// The sequence number of the first update in a WAL file.
    pub(crate) first_sequence: Option<u64>,
    /// The sequence number that follows the last intact update before any damage.
    pub(crate) next_sequence: Option<u64>,
    /// The first record that is incomplete or corrupt.
    pub(crate) broken: Option<BrokenRecord>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BrokenRecord {
    pub(crate) offset: u64,
    /// The number of bytes from `offset` to the end of the file, excluding trailing zeros.
    pub(crate) bytes: u64,
    /// Whether an intact record follows this one.
    pub(crate) has_intact_successor: bool,
    /// Whether the file ends within this record, or has only zeroed sectors from within the record onward.
    pub(crate) is_truncated: bool,
}

impl LogFile {
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let mut file = File::open(path)?;
        let nonzero_bytes = length_without_trailing_zeros(&file)?;
        let written_bytes = nonzero_bytes.next_multiple_of(SECTOR_BYTES).min(file.metadata()?.len());
        let mut scanner = Scanner { nonzero_bytes, written_bytes, ..Scanner::default() };
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        loop {
            block.clear();
            (&mut file).take(BLOCK_BYTES as u64).read_to_end(&mut block)?;
            scanner.scan_block(&block);
            if block.len() < BLOCK_BYTES {
                return Ok(scanner.finish());
            }
        }
    }
}

/// Returns the length of a file without its trailing zeros.
fn length_without_trailing_zeros(file: &File) -> io::Result<u64> {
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

/// A record fragment with a valid checksum.
struct Fragment<'a> {
    kind: u8,
    content: &'a [u8],
}

impl<'a> Fragment<'a> {
    /// Parses the fragment at the start of `bytes`. Returns `None` if it is incomplete or corrupt.
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[a, b, c, d, low, high, kind], rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        let content = rest.get(..usize::from(u16::from_le_bytes([low, high])))?;
        let is_intact = kind != 0 && checksum(kind, content) == u32::from_le_bytes([a, b, c, d]);
        is_intact.then_some(Self { kind, content })
    }

    fn bytes(&self) -> usize {
        HEADER_BYTES + self.content.len()
    }
}

/// Computes a fragment's masked CRC-32C, as RocksDB stores it.
fn checksum(kind: u8, content: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[kind]), content).rotate_right(15).wrapping_add(0xa282_ead8)
}

/// A record whose last fragment has not been read yet.
struct PartialRecord {
    offset: u64,
    /// The first bytes of the record, up to the size of a batch header.
    header: Vec<u8>,
}

impl PartialRecord {
    fn add(&mut self, content: &[u8]) {
        let missing = BATCH_HEADER_BYTES.saturating_sub(self.header.len());
        self.header.extend_from_slice(&content[..missing.min(content.len())]);
    }
}

#[derive(Default)]
struct Scanner {
    /// The file offset of the current block.
    offset: u64,
    /// The length of the file without trailing zeros. `written_bytes` is this length rounded up to a sector,
    /// at most to the end of the file.
    nonzero_bytes: u64,
    written_bytes: u64,
    partial: Option<PartialRecord>,
    file: LogFile,
}

impl Scanner {
    fn scan_block(&mut self, block: &[u8]) {
        let is_last = block.len() < BLOCK_BYTES;
        let mut position = 0;
        // A block remainder that is too short for a header is padding, except at the end of the file.
        while block.len() - position >= HEADER_BYTES || (is_last && position < block.len()) {
            let rest = &block[position..];
            let offset = self.offset + position as u64;
            if let Some(fragment) = Fragment::read(rest) {
                self.on_fragment(offset, &fragment);
                position += fragment.bytes();
            } else {
                let written_bytes =
                    usize::try_from(self.written_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
                let ends_here = is_last || written_bytes < rest.len();
                self.on_broken_record(
                    offset,
                    ends_here && is_truncated_fragment(&rest[..written_bytes.min(rest.len())]),
                );
                position = next_record(block, position);
            }
        }
        self.offset += block.len() as u64;
    }

    fn on_fragment(&mut self, offset: u64, fragment: &Fragment<'_>) {
        match fragment.kind {
            FULL | FIRST => {
                if let Some(partial) = self.partial.take() {
                    self.on_broken_record(partial.offset, false);
                }
                let mut record = PartialRecord { offset, header: Vec::new() };
                record.add(fragment.content);
                if fragment.kind == FULL {
                    self.on_record(&record);
                } else {
                    self.partial = Some(record);
                }
            }
            MIDDLE | LAST => {
                let Some(mut record) = self.partial.take() else {
                    return self.on_broken_record(offset, false);
                };
                record.add(fragment.content);
                if fragment.kind == LAST {
                    self.on_record(&record);
                } else {
                    self.partial = Some(record);
                }
            }
            // Other fragment kinds hold metadata about the file.
            _ => {}
        }
    }

    fn on_record(&mut self, record: &PartialRecord) {
        if let Some(broken) = &mut self.file.broken {
            broken.has_intact_successor = true;
            return;
        }
        if let Some((sequence, rest)) = record.header.split_first_chunk()
            && let Some((count, _)) = rest.split_first_chunk()
        {
            let sequence = u64::from_le_bytes(*sequence);
            self.file.first_sequence.get_or_insert(sequence);
            self.file.next_sequence = Some(sequence.saturating_add(u32::from_le_bytes(*count).into()));
        }
    }

    /// Records the first broken record. Its later fragments do not count as separate records.
    fn on_broken_record(&mut self, offset: u64, is_truncated: bool) {
        let offset = self.partial.take().map_or(offset, |partial| partial.offset);
        let bytes = self.nonzero_bytes.saturating_sub(offset);
        self.file.broken.get_or_insert(BrokenRecord {
            offset,
            bytes,
            has_intact_successor: false,
            is_truncated,
        });
    }

    fn finish(mut self) -> LogFile {
        if let Some(offset) = self.partial.as_ref().map(|partial| partial.offset) {
            self.on_broken_record(offset, true);
        }
        self.file
    }
}

/// Whether an invalid fragment is truncated, meaning shorter than its length field says. It does not count as
/// truncated if the available bytes match the checksum after dropping zero or more trailing zeros: then only
/// the length field is corrupt.
fn is_truncated_fragment(bytes: &[u8]) -> bool {
    let Some((&[a, b, c, d, low, high, kind], content)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return true;
    };
    let zeros = content.iter().rev().take_while(|byte| **byte == 0).count();
    let has_checksum =
        |zeros| checksum(kind, &content[..content.len() - zeros]) == u32::from_le_bytes([a, b, c, d]);
    content.len() < usize::from(u16::from_le_bytes([low, high])) && !(0..=zeros).any(has_checksum)
}

/// Returns the offset of the next record in the block after the invalid fragment at `broken`.
fn next_record(block: &[u8], broken: usize) -> usize {
    let starts_record = |position: &usize| {
        // Check the kind first, because checksums are slow and most bytes are not a valid kind.
        matches!(block.get(position + 6), Some(&(FULL | FIRST)))
            && Fragment::read(&block[*position..]).is_some()
    };
    // Try the fragment's length first. It is usually intact, and a search could match record-like user data
    // inside the fragment.
    let length =
        block.get(broken + 4..broken + 6).map_or(0, |length| u16::from_le_bytes([length[0], length[1]]));
    let end = broken + HEADER_BYTES + usize::from(length);
    if length > 0 && (end == block.len() || starts_record(&end)) {
        return end;
    }
    (broken + 1..block.len()).find(starts_record).unwrap_or(block.len())
}
