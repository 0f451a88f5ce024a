//! Queries Linux for the pages of a private mapping that may differ from its backing.
//!
//! A page is *private* if it is present or swapped out, and does not belong to a file. That covers every
//! modified page, including one that the kernel is migrating, which counts as swapped out, or has merged with
//! the zero page. The kernel's flags for dirty and written pages are not used.

use memmap2::MmapMut;
use std::{
    fs::File,
    hint::black_box,
    io,
    os::{fd::AsRawFd, unix::fs::FileExt},
};

const PATH: &str = "/proc/self/pagemap";

// The flag bits of an entry in `/proc/self/pagemap`.
const PRESENT: u64 = 1 << 63;
const SWAPPED: u64 = 1 << 62;
const FILE: u64 = 1 << 61;

/// The page table of this process.
#[derive(Debug)]
pub struct PageMap {
    file: File,
    page_bytes: usize,
    /// Whether to use `PAGEMAP_SCAN` of Linux 6.7, instead of reading an entry for every page.
    uses_scan: bool,
}

impl PageMap {
    /// Selects the fastest permitted method that passes a self-test.
    ///
    /// # Errors
    /// If no method works.
    pub fn open(may_scan: bool) -> io::Result<Self> {
        let mut map =
            Self { file: File::open(PATH)?, page_bytes: rustix::param::page_size(), uses_scan: may_scan };
        if map.self_test().is_err() {
            map.uses_scan = false;
            map.self_test()?;
        }
        Ok(map)
    }

    /// Checks that a modified page is found and reverted. Emulators and sandboxes may offer the interfaces
    /// without implementing them.
    fn self_test(&self) -> io::Result<()> {
        let mut memory = MmapMut::map_anon(2 * self.page_bytes)?;
        memory[self.page_bytes] = 1;
        let is_found = self.private_pages(black_box(&memory))?.contains(&self.page_bytes);
        revert_to_backing(&mut memory)?;
        if is_found && memory[self.page_bytes] == 0 {
            Ok(())
        } else {
            Err(io::Error::other("a modified page was not found or not reverted"))
        }
    }

    /// The size of a page: 4 KiB on x86-64, and 4, 16 or 64 KiB on ARM64.
    #[must_use]
    pub fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    /// Returns the offsets of the private pages in ascending order. `memory` must consist of whole pages.
    ///
    /// # Errors
    /// If the kernel refuses the query.
    pub fn private_pages(&self, memory: &[u8]) -> io::Result<Vec<usize>> {
        if self.uses_scan { self.scan(memory) } else { self.read(memory) }
    }

    fn read(&self, memory: &[u8]) -> io::Result<Vec<usize>> {
        let mut entries = vec![[0; size_of::<u64>()]; memory.len() / self.page_bytes];
        let position = memory.as_ptr().addr() / self.page_bytes * size_of::<u64>();
        self.file.read_exact_at(entries.as_flattened_mut(), position as u64)?;
        let entries = entries.into_iter().map(u64::from_ne_bytes).enumerate();
        let private = entries.filter(|(_, entry)| entry & (PRESENT | SWAPPED) != 0 && entry & FILE == 0);
        Ok(private.map(|(page, _)| page * self.page_bytes).collect())
    }

    #[allow(unsafe_code)]
    fn scan(&self, memory: &[u8]) -> io::Result<Vec<usize>> {
        use scan::{Arguments, Region};
        let base = memory.as_ptr().addr() as u64;
        let (mut start, end) = (base, base + memory.len() as u64);
        let offset = |address: u64| usize::try_from(address - base).map_err(io::Error::other);
        let (mut offsets, mut regions) = (Vec::new(), [Region::default(); scan::REGIONS_MAX]);
        while start < end {
            let mut arguments = Arguments {
                size: size_of::<Arguments>() as u64,
                start,
                end,
                vec: regions.as_mut_ptr().expose_provenance() as u64,
                vec_len: regions.len() as u64,
                category_inverted: scan::FILE,
                category_mask: scan::FILE,
                category_anyof_mask: scan::PRESENT | scan::SWAPPED,
                ..Arguments::default()
            };
            // SAFETY: the structures have the kernel's layout. It writes only to `arguments` and to `vec_len` regions.
            let count = unsafe { libc::ioctl(self.file.as_raw_fd(), scan::REQUEST as _, &raw mut arguments) };
            let count = usize::try_from(count).map_err(|_| io::Error::last_os_error())?;
            for region in &regions[..count] {
                offsets.extend((offset(region.start)?..offset(region.end)?).step_by(self.page_bytes));
            }
            if arguments.walk_end <= start {
                return Err(io::Error::other("the page scan made no progress"));
            }
            start = arguments.walk_end;
        }
        Ok(offsets)
    }
}

/// The definitions of `PAGEMAP_SCAN` in `linux/fs.h`.
mod scan {
    /// `_IOWR('f', 16, struct pm_scan_arg)`
    pub(super) const REQUEST: u32 = 0xc060_6610;
    pub(super) const FILE: u64 = 1 << 2;
    pub(super) const PRESENT: u64 = 1 << 3;
    pub(super) const SWAPPED: u64 = 1 << 4;
    /// The maximum number of regions that one call returns.
    pub(super) const REGIONS_MAX: usize = 128;

    #[derive(Default)]
    #[repr(C)]
    pub(super) struct Arguments {
        pub(super) size: u64,
        pub(super) flags: u64,
        pub(super) start: u64,
        pub(super) end: u64,
        pub(super) walk_end: u64,
        pub(super) vec: u64,
        pub(super) vec_len: u64,
        pub(super) max_pages: u64,
        pub(super) category_inverted: u64,
        pub(super) category_mask: u64,
        pub(super) category_anyof_mask: u64,
        pub(super) return_mask: u64,
    }

    #[derive(Clone, Copy, Default)]
    #[repr(C)]
    pub(super) struct Region {
        pub(super) start: u64,
        pub(super) end: u64,
        pub(super) categories: u64,
    }
}

/// Frees whole pages of a private mapping, which then read as its backing.
///
/// # Errors
/// If the start is not aligned to a page.
///
/// # Panics
/// If the length is not a multiple of the page size.
#[allow(unsafe_code)]
pub fn revert_to_backing(pages: &mut [u8]) -> io::Result<()> {
    assert!(pages.len().is_multiple_of(rustix::param::page_size()), "the kernel would round the length up");
    // SAFETY: the pages stay mapped, and only their content changes, which the exclusive borrow permits. The kernel
    // refuses an unaligned start.
    match unsafe { libc::madvise(pages.as_mut_ptr().cast(), pages.len(), libc::MADV_DONTNEED) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use memmap2::MmapOptions;
    use quorate_skip::report_skipped;

    const PAGES: usize = 1_000;

    /// Returns a private mapping of a file filled with ones, in which every page was read and every third
    /// page was modified, and the offsets of the modified pages.
    #[allow(unsafe_code)]
    fn partly_modified(page_bytes: usize) -> (MmapMut, Vec<usize>) {
        let file = tempfile::tempfile().expect("a temporary file");
        file.write_all_at(&vec![1; PAGES * page_bytes], 0).expect("there is space");
        // SAFETY: the file has no name, so nothing else changes it.
        let mut memory = unsafe { MmapOptions::new().map_copy(&file) }.expect("it can be mapped");
        assert!(memory.iter().step_by(page_bytes).all(|byte| *byte == 1));
        let modified: Vec<usize> = (0..memory.len()).step_by(3 * page_bytes).collect();
        modified.iter().for_each(|offset| memory[*offset] = 2);
        (memory, modified)
    }

    #[test]
    fn pagemap_scan_and_pagemap_read_both_find_exactly_the_modified_pages() {
        for may_scan in [false, true] {
            let map = PageMap::open(may_scan).expect("Linux has a page map");
            if may_scan && !map.uses_scan {
                return report_skipped("the page scan", "it needs Linux 6.7");
            }
            let (mut memory, modified) = partly_modified(map.page_bytes);
            assert!(modified.len() > 2 * scan::REGIONS_MAX, "the scan must resume");
            assert_eq!(map.private_pages(&memory).expect("the page map is readable"), modified);
            revert_to_backing(&mut memory).expect("the pages can be reverted");
            assert_eq!(
                (memory[0], map.private_pages(&memory).expect("the page map is readable")),
                (1, Vec::new())
            );
        }
    }

    #[test]
    #[allow(unsafe_code)]
    fn pagemap_scan_and_pagemap_read_both_find_swapped_out_pages() {
        for may_scan in [false, true] {
            let map = PageMap::open(may_scan).expect("Linux has a page map");
            let (mut memory, modified) = partly_modified(map.page_bytes);
            // SAFETY: the advice does not change the content of the mapping.
            unsafe { libc::madvise(memory.as_mut_ptr().cast(), memory.len(), libc::MADV_PAGEOUT) };
            let mut entry = [0; size_of::<u64>()];
            let position = memory.as_ptr().addr() / map.page_bytes * entry.len();
            map.file.read_exact_at(&mut entry, position as u64).expect("the page map is readable");
            if u64::from_ne_bytes(entry) & SWAPPED == 0 {
                return report_skipped("swapped pages", "this machine does not swap");
            }
            assert_eq!(map.private_pages(&memory).expect("the page map is readable"), modified);
        }
    }
}
