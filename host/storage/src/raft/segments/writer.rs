//! Appends synced writes to the newest log segment, with direct I/O.

use super::{
    SEGMENT_BYTES, Segment, WRITE_HEADER_BYTES,
    sectors::{self, BLOCK_BYTES, SectorBuffer},
};
use crate::{
    StorageError,
    disk::{open_direct, sync, sync_data, write_direct},
    raft::{
        records::{entry_header, entry_record_bytes},
        updates::Updates,
    },
    record::seal,
};
use prost::Message;
use quorate_proto::storage::v1::SegmentWrite;
use std::{fs::File, sync::Arc};

/// Syncing a file that has grown also waits for its metadata. A small write that extends the file therefore
/// appends this many zeros, which later writes overwrite.
const PREALLOCATION_BYTES: usize = 512 << 10;
/// Larger writes do not preallocate, because writing their bytes twice costs more than it saves.
const SMALL_WRITE_BYTES_MAX: usize = 32 << 10;
/// The size limit of a write. Offsets within a segment must fit into 32 bits.
const WRITE_BYTES_MAX: usize = 2 << 30;

pub(in crate::raft) struct SegmentWriter {
    segment: Arc<Segment>,
    file: File,
    /// The file offset of the next write.
    offset: u64,
    /// The length of the file.
    length: u64,
    sectors: SectorBuffer,
}

impl SegmentWriter {
    /// Starts a segment, possibly in a file reused from an earlier one.
    pub(in crate::raft) fn begin(segment: Arc<Segment>) -> Result<Self, StorageError> {
        let open = || {
            let file = open_direct(&segment.path)?;
            if file.metadata()?.len() > 2 * SEGMENT_BYTES {
                file.set_len(SEGMENT_BYTES)?;
            }
            Ok((file.metadata()?.len(), file))
        };
        let (length, file) = open().map_err(StorageError::io("open", &segment.path))?;
        Ok(Self { segment, file, offset: 0, length, sectors: SectorBuffer::default() })
    }

    /// Reopens a segment after its last complete write, and syncs it, because the previous process may not
    /// have. The rest is truncated, because the sectors of a torn write could be mistaken for those of the
    /// next one.
    pub(in crate::raft) fn resume(segment: Arc<Segment>, offset: u64) -> Result<Self, StorageError> {
        let open = || {
            let file = open_direct(&segment.path)?;
            file.set_len(offset)?;
            sync(&file).map(|()| file)
        };
        let file = open().map_err(StorageError::io("resume writing to", &segment.path))?;
        Ok(Self { segment, file, offset, length: offset, sectors: SectorBuffer::default() })
    }

    pub(in crate::raft) fn segment(&self) -> &Arc<Segment> {
        &self.segment
    }

    pub(in crate::raft) fn is_full(&self) -> bool {
        self.offset >= SEGMENT_BYTES
    }

    /// Seals the segment by writing its end marker.
    pub(in crate::raft) fn seal(&mut self) -> Result<(), StorageError> {
        let write = SegmentWrite { is_last: true, ..SegmentWrite::default() };
        self.write(&Updates { write, ..Updates::default() }).map(|_| ())
    }

    /// Writes and syncs the updates. Returns the offset of the first entry's record, which the other entries
    /// follow.
    pub(in crate::raft) fn write(&mut self, updates: &Updates<'_>) -> Result<u32, StorageError> {
        let key = self.segment.key(self.offset);
        let changes = seal(&key, &[&updates.write.encode_to_vec()]);
        let before_entries = WRITE_HEADER_BYTES + changes.len();
        let content =
            before_entries + updates.entries().map(|(_, entry)| entry_record_bytes(entry)).sum::<usize>();
        if content > WRITE_BYTES_MAX {
            let (bytes, bytes_max) = (content as u64, WRITE_BYTES_MAX as u64);
            return Err(StorageError::TooLarge { subject: "a write to the log", bytes, bytes_max });
        }
        let bytes = sectors::sector_bytes_for(content).next_multiple_of(BLOCK_BYTES);
        let end = self.offset + bytes as u64;
        let should_preallocate = end < SEGMENT_BYTES && bytes <= SMALL_WRITE_BYTES_MAX;
        let zeros = if end > self.length && should_preallocate { PREALLOCATION_BYTES } else { 0 };

        self.sectors.begin(self.segment.number, bytes + zeros);
        self.sectors
            .put(&seal(&key, &[&to_u32(content).to_le_bytes(), &to_u32(changes.len()).to_le_bytes()]));
        self.sectors.put(&changes);
        for (group, entry) in updates.entries() {
            self.sectors.put(&entry_header(group, entry));
            self.sectors.put(&entry.data);
        }
        let written = self.sectors.finish(|blocks| write_direct(&self.file, blocks, self.offset));
        written
            .and_then(|()| sync_data(&self.file))
            .map_err(StorageError::io("write", &self.segment.path))?;

        let start = usize::try_from(self.offset).expect("a segment is only a few MiB before its last write");
        (self.offset, self.length) = (end, self.length.max(end + zeros as u64));
        Ok(to_u32(sectors::content_before(start) + before_entries))
    }
}

fn to_u32(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("the size of a write is limited")
}
