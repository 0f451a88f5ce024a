//! The content of a file, and the unsynced changes that a power failure can lose.

use crate::random::Random;
use std::{collections::BTreeMap, mem};

/// The unit of file system writeback.
const PAGE_BYTES: usize = 4096;
/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

#[derive(Debug, Default)]
pub(crate) struct Content {
    /// The current content, including unsynced writes.
    bytes: Vec<u8>,
    /// The synced content of each page that was written since the last sync, padded with zeros after the end
    /// of the file.
    synced_pages: BTreeMap<usize, Box<[u8; PAGE_BYTES]>>,
    synced_length: usize,
    /// The whole file as of the last sync, if it has been truncated since.
    before_truncation: Option<Vec<u8>>,
}

impl Content {
    pub(crate) fn length(&self) -> usize {
        self.bytes.len()
    }

    /// Returns up to `length` bytes, starting at `offset`.
    pub(crate) fn read(&self, offset: usize, length: usize) -> &[u8] {
        let rest = self.bytes.get(offset..).unwrap_or_default();
        &rest[..length.min(rest.len())]
    }

    pub(crate) fn write(&mut self, offset: usize, written: &[u8]) {
        if written.is_empty() {
            return;
        }
        let end = offset + written.len();
        for page in offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES) {
            let Self { bytes, synced_pages, .. } = self;
            synced_pages.entry(page).or_insert_with(|| copy_page(bytes, page));
        }
        if end > self.bytes.len() {
            self.bytes.resize(end, 0);
        }
        self.bytes[offset..end].copy_from_slice(written);
    }

    pub(crate) fn set_length(&mut self, length: usize) {
        if length < self.bytes.len() {
            if self.before_truncation.is_none() {
                self.before_truncation = Some(self.synced_bytes());
            }
            self.synced_pages.retain(|page, _| page * PAGE_BYTES < length);
            if let Some(page) = self.synced_pages.get_mut(&(length / PAGE_BYTES)) {
                page[length % PAGE_BYTES..].fill(0);
            }
            self.synced_length = self.synced_length.min(length);
        }
        self.bytes.resize(length, 0);
    }

    /// Makes the current content durable.
    pub(crate) fn sync(&mut self) {
        self.synced_pages.clear();
        self.synced_length = self.bytes.len();
        self.before_truncation = None;
    }

    /// Returns the content as of the last sync, without the part that has been truncated since.
    fn synced_bytes(&self) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        for (page, synced) in &self.synced_pages {
            restore_sectors(&mut bytes, *page, synced, u8::MAX);
        }
        bytes.resize(self.synced_length, 0);
        bytes
    }

    /// Reverts all unsynced changes, or a random subset if `random` is given. Returns the number of pages
    /// that lost data.
    pub(crate) fn lose_unsynced(&mut self, random: Option<&mut Random>) -> usize {
        let lost = match random {
            None => self.lose_all(),
            Some(random) => self.lose_some(random),
        };
        // The surviving content is now the durable content.
        self.sync();
        lost
    }

    fn lose_all(&mut self) -> usize {
        let lost = self.synced_pages.len();
        self.bytes = self.before_truncation.take().unwrap_or_else(|| self.synced_bytes());
        lost
    }

    fn lose_some(&mut self, random: &mut Random) -> usize {
        // Truncation is atomic.
        if self.before_truncation.is_some() && random.one_in(2) {
            return self.lose_all();
        }
        // The new length can survive without the data, which then reads as zeros, and vice versa.
        let (short, long) = (self.synced_length.min(self.bytes.len()), self.bytes.len());
        let length = match random.up_to(3) {
            0 => short,
            1 => short + random.up_to(long - short),
            _ => long,
        };
        let mut lost = 0;
        for (page, synced) in mem::take(&mut self.synced_pages) {
            // A bit mask of the sectors that did not reach the disk.
            let sectors = match random.up_to(4) {
                0 | 1 => 0,
                2 => u8::MAX,
                3 => u8::MAX << random.up_to(7),
                _ => random.next_u64().to_le_bytes()[0],
            };
            restore_sectors(&mut self.bytes, page, &synced, sectors);
            lost += usize::from(sectors != 0);
        }
        self.bytes.truncate(length);
        lost
    }
}

/// Returns a copy of a page of the file, padded with zeros.
fn copy_page(bytes: &[u8], page: usize) -> Box<[u8; PAGE_BYTES]> {
    let mut content = Box::new([0; PAGE_BYTES]);
    let available = bytes.get(page * PAGE_BYTES..).unwrap_or_default();
    let length = available.len().min(PAGE_BYTES);
    content[..length].copy_from_slice(&available[..length]);
    content
}

/// Copies the sectors that the bit mask `sectors` selects from `content` into a page of the file, without
/// extending the file.
fn restore_sectors(bytes: &mut [u8], page: usize, content: &[u8; PAGE_BYTES], sectors: u8) {
    let target = bytes.get_mut(page * PAGE_BYTES..).unwrap_or_default();
    for (sector, (to, from)) in target.chunks_mut(SECTOR_BYTES).zip(content.chunks(SECTOR_BYTES)).enumerate()
    {
        if (sectors >> sector) & 1 == 1 {
            to.copy_from_slice(&from[..to.len()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(bytes: &[u8]) -> Content {
        let mut content = Content::default();
        content.write(0, bytes);
        content.sync();
        content
    }

    #[test]
    fn synced_data_is_never_lost() {
        for seed in 0..200 {
            let mut file = content(&[1; 5000]);
            file.write(5000, &[2; 9000]);
            file.lose_unsynced(Some(&mut Random::new(seed)));
            assert!(file.length() >= 5000 && file.read(0, 5000) == [1; 5000], "seed {seed}");
            assert!(file.read(5000, 9000).iter().all(|byte| [0, 2].contains(byte)), "seed {seed}");
        }
    }

    #[test]
    fn unsynced_data_is_lost_in_varied_patterns() {
        let after_power_cut = |seed| {
            let mut file = content(&[1; 100]);
            file.write(100, &[2; 8092]);
            file.lose_unsynced(Some(&mut Random::new(seed)));
            file
        };
        let any = |predicate: fn(&Content) -> bool| (0..1000).any(|seed| predicate(&after_power_cut(seed)));
        assert!(any(|file| file.length() == 100), "no seed loses everything");
        assert!(any(|file| file.length() == 8192 && file.read(100, 8092) == [2; 8092]), "nothing");
        assert!(
            any(|file| file.length() == 8192 && file.read(100, 8092) == [0; 8092]),
            "no seed loses the data but keeps the length"
        );
        assert!(
            any(|file| file.read(4096, 512) == [2; 512] && file.read(1024, 512) == [0; 512]),
            "no seed leaves a hole"
        );
        assert!(any(|file| file.length() > 100 && file.length() < 8192), "no seed keeps a partial length");
    }

    #[test]
    fn unsynced_truncation_is_atomic() {
        let mut seen = [false; 2];
        for seed in 0..50 {
            let mut file = content(&[1; 5000]);
            file.write(10, &[2; 10]);
            file.set_length(15);
            file.set_length(20);
            file.lose_unsynced(Some(&mut Random::new(seed)));
            let is_long = file.length() == 5000;
            assert!(
                if is_long { file.read(0, 5000) == [1; 5000] } else { file.length() <= 20 },
                "seed {seed}"
            );
            seen[usize::from(is_long)] = true;
        }
        assert_eq!(seen, [true; 2]);
        let mut file = content(&[1; 5000]);
        file.set_length(0);
        file.write(0, &[3; 10]);
        file.lose_unsynced(None);
        assert_eq!(file.read(0, 6000), [1; 5000]);
    }
}
