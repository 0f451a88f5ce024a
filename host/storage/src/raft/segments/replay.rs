//! Replays a segment at startup, and distinguishes a torn final write from corruption.
//!
//! Each write is synced before the next one starts. Only the last write can therefore be torn, and it was
//! never acknowledged.

use super::{
    Segment, WRITE_HEADER_BYTES,
    sectors::{self, BLOCK_BYTES, SECTOR_BYTES},
};
use crate::{StorageError, disk::read_from_disk, raft::updates::each_update, record::unseal};
use prost::Message;
use quorate_proto::storage::v1::{SegmentWrite, replica_update::Update};
use std::{io::ErrorKind, ops::Range};

/// The state in which replay found the end of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) enum SegmentEnd {
    /// The segment has an end marker, so the next segment exists.
    Sealed,
    /// The segment is still open, and its next write starts at `offset`.
    Open { offset: u64 },
}

/// A complete write that was read from a segment.
struct ParsedWrite {
    write: SegmentWrite,
    /// The offset of the first entry's record.
    entries_offset: u32,
    bytes: usize,
}

/// Calls `on_write` with each complete write of a segment, and the offset of its first entry's record.
///
/// # Errors
/// If the file is missing or corrupt. A torn last write is skipped, and entry records are not validated here.
pub(in crate::raft) fn replay(
    segment: &Segment,
    mut on_write: impl FnMut(&SegmentWrite, u32),
) -> Result<SegmentEnd, StorageError> {
    let path = &segment.path;
    let file = read_from_disk(path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => StorageError::Missing { path: path.clone() },
        _ => StorageError::io("read", path)(error),
    })?;
    let damaged = |offset: usize, detail: &str| segment.damaged(format!("byte {offset}: {detail}"));
    let mut offset = 0;
    while let Some(parsed) = parse_write(segment, &file, offset).map_err(|detail| damaged(offset, &detail))? {
        if parsed.write.is_last {
            return Ok(SegmentEnd::Sealed);
        }
        on_write(&parsed.write, parsed.entries_offset);
        offset += parsed.bytes;
    }
    let mut blocks = file.get(offset..).unwrap_or_default().chunks(BLOCK_BYTES);
    let starts_write = |block: &[u8]| sectors::begins_write(block, segment.number);
    let has_torn_write = blocks.next().is_some_and(starts_write);
    if blocks.any(starts_write) {
        return Err(damaged(offset, "sectors of a write are missing, and another write follows it"));
    }
    if has_torn_write {
        tracing::warn!(path = %path.display(), offset, "skipped an incomplete write");
    }
    Ok(SegmentEnd::Open { offset: offset as u64 })
}

/// Parses the write that starts at `offset`. Returns `None` if any of its sectors was never written.
fn parse_write(segment: &Segment, file: &[u8], offset: usize) -> Result<Option<ParsedWrite>, String> {
    let is_written = |bytes: usize| {
        let sectors = file.get(offset..offset + bytes).map(|sectors| sectors.chunks(SECTOR_BYTES));
        sectors
            .is_some_and(|mut sectors| !sectors.any(|sector| sectors::is_unwritten(sector, segment.number)))
    };
    let (start, key) = (sectors::content_before(offset), segment.key(offset as u64));
    let content = |part: Range<usize>| {
        let span = sectors::span(&(start + part.start..start + part.end));
        sectors::strip_stamps(file.get(span.clone()).unwrap_or_default().to_vec(), span.start)
    };
    if !is_written(SECTOR_BYTES) {
        return Ok(None);
    }
    let header = content(0..WRITE_HEADER_BYTES);
    let (&[total, changes], []) = unseal(&key, &header)?.as_chunks() else {
        return Err("a write header has an invalid length".to_owned());
    };
    let bytes = sectors::sector_bytes_for(u32::from_le_bytes(total) as usize);
    if !is_written(bytes) {
        return Ok(None);
    }
    let before_entries = WRITE_HEADER_BYTES + u32::from_le_bytes(changes) as usize;
    let write = SegmentWrite::decode(unseal(&key, &content(WRITE_HEADER_BYTES..before_entries))?)
        .map_err(|error| format!("a write cannot be read: {error}"))?;
    check_bounds(&write, before_entries, u32::from_le_bytes(total))?;
    let entries_offset = u32::try_from(start + before_entries).map_err(|_| "the file is too long")?;
    Ok(Some(ParsedWrite { write, entries_offset, bytes: bytes.next_multiple_of(BLOCK_BYTES) }))
}

/// Checks that the lengths declared in a write are consistent, which checksums do not prove. This matters
/// because replay advances by `content_bytes`, and readers allocate buffers according to the entries'
/// lengths.
fn check_bounds(write: &SegmentWrite, before_entries: usize, content_bytes: u32) -> Result<(), String> {
    let mut declared = before_entries as u64;
    for (_, update) in each_update(write) {
        let Update::Appended(entries) = update else { continue };
        if entries.first.checked_add(entries.record_bytes.len() as u64).is_none() {
            return Err(format!("the entries from index {} exceed the largest index", entries.first));
        }
        declared += entries.record_bytes.iter().copied().map(u64::from).sum::<u64>();
    }
    if declared > u64::from(content_bytes) {
        return Err(format!("a write of {content_bytes} bytes declares {declared} bytes of records"));
    }
    Ok(())
}
