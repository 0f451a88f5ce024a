//! Stores a local copy of the entries since a memory machine's last checkpoint.
//!
//! The machine reads these entries again after every trap, for queries and for background checkpoints. They
//! may not fit in memory, and downloading them each time would be slow.

use quorate_replica::{
    CommittedEntry, EntryBody,
    ports::{History, HostFault},
};
use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// An entry's term, and the offset and length of its body.
type Slot = [[u8; 8]; 3];
const SLOT_BYTES: u64 = size_of::<Slot>() as u64;

pub(super) struct Spool {
    slots: File,
    bodies: File,
    extent: Mutex<Extent>,
}

struct Extent {
    /// The index before the first entry.
    after: u64,
    entries: u64,
    body_bytes: u64,
}

impl Spool {
    /// Creates a spool for the entries after index `after`.
    pub(super) fn new(directory: &Path, after: u64) -> io::Result<Self> {
        let (slots, bodies) = (tempfile::tempfile_in(directory)?, tempfile::tempfile_in(directory)?);
        Ok(Self { slots, bodies, extent: Mutex::new(Extent { after, entries: 0, body_bytes: 0 }) })
    }

    /// Appends the next entry.
    pub(super) fn push(&self, entry: &CommittedEntry) -> io::Result<()> {
        let (mut extent, body) = (self.extent(), entry.body.encode());
        let slot: Slot = [entry.term, extent.body_bytes, body.len() as u64].map(u64::to_le_bytes);
        self.bodies.write_all_at(&body, extent.body_bytes)?;
        self.slots.write_all_at(slot.as_flattened(), extent.entries * SLOT_BYTES)?;
        extent.entries += 1;
        extent.body_bytes += body.len() as u64;
        Ok(())
    }

    /// Discards all entries, and reuses their space for the entries after index `after`.
    pub(super) fn reset(&self, after: u64) {
        *self.extent() = Extent { after, entries: 0, body_bytes: 0 };
    }

    fn extent(&self) -> MutexGuard<'_, Extent> {
        self.extent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl History for Spool {
    fn entries(&self, first: u64, last: u64, bytes_max: u64) -> Result<Vec<CommittedEntry>, HostFault> {
        let extent = self.extent();
        if first <= extent.after || last > extent.after + extent.entries {
            return Err(HostFault::from_message(format!(
                "entries {first} to {last} are not in the scratch log"
            )));
        }
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for index in first..=last {
            let mut slot = Slot::default();
            self.slots.read_exact_at(slot.as_flattened_mut(), (index - extent.after - 1) * SLOT_BYTES)?;
            let [term, offset, length] = slot.map(u64::from_le_bytes);
            bytes += length + size_of::<CommittedEntry>() as u64;
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            let mut body = vec![0; usize::try_from(length).map_err(io::Error::other)?];
            self.bodies.read_exact_at(&mut body, offset)?;
            let body = EntryBody::decode(&body.into()).map_err(io::Error::other)?;
            entries.push(CommittedEntry { index, term, body });
        }
        Ok(entries)
    }

    fn compacted_index(&self) -> Result<u64, HostFault> {
        Ok(self.extent().after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn spooled_entries_are_read_in_size_limited_pages_and_discarded_on_reset() {
        let entry = |index| CommittedEntry {
            index,
            term: 2,
            body: EntryBody::commands(index, [Bytes::from(vec![7; 1_000])]),
        };
        let directory = tempfile::tempdir().unwrap();
        let spool = Spool::new(directory.path(), 10).unwrap();
        (11..=15).for_each(|index| spool.push(&entry(index)).unwrap());
        assert_eq!(spool.entries(12, 15, 2_500).unwrap(), [entry(12), entry(13)]);
        assert_eq!(spool.entries(15, 15, 1).unwrap(), [entry(15)]);

        spool.reset(16);
        spool.push(&entry(17)).unwrap();
        assert_eq!(spool.entries(17, 17, u64::MAX).unwrap(), [entry(17)]);
        assert!(spool.entries(16, 17, u64::MAX).is_err() && spool.entries(17, 18, u64::MAX).is_err());
    }
}
