//! Saves and restores the initial content of the linear memory pages that an instance modifies.
//!
//! A linear memory is a private mapping whose *backing* is the plugin's data, followed by zeros. The
//! invariant is that the initial content of every page is either saved here or equal to the backing. Pages
//! are saved when they are first found modified, so the cost depends on the working set and not on the size
//! of the memory.

use memmap2::MmapMut;
use quorate_os::{PageMap, revert_to_backing};
use std::ops::Range;
use wasmtime::{Result, ensure};

pub(super) struct SavedPages {
    /// Holds each saved page at its original offset. Unlike heap memory, a mapping is sparse and is returned
    /// to the system immediately.
    content: MmapMut,
    /// The offsets of the saved pages, in ascending order.
    offsets: Vec<usize>,
    page_bytes: usize,
}

impl SavedPages {
    /// Saves the current content of `memory` as its initial content. Fails if that means saving more than
    /// `bytes_max`.
    pub(super) fn capture(memory: &[u8], page_map: &PageMap, bytes_max: usize) -> Result<Self> {
        let mut saved = Self::empty(memory, page_map.page_bytes())?;
        let offsets = saved.unsaved_private_pages(memory, page_map, bytes_max)?;
        saved.save(memory, &offsets);
        Ok(saved)
    }

    fn empty(memory: &[u8], page_bytes: usize) -> Result<Self> {
        Ok(Self { content: MmapMut::map_anon(memory.len())?, offsets: Vec::new(), page_bytes })
    }

    pub(super) fn bytes(&self) -> usize {
        self.offsets.len() * self.page_bytes
    }

    /// Reverts and saves the pages that were modified for the first time. Returns their size, at most `bytes_max`.
    pub(super) fn extend(
        &mut self,
        memory: &mut [u8],
        page_map: &PageMap,
        bytes_max: usize,
    ) -> Result<usize> {
        let offsets = self.unsaved_private_pages(memory, page_map, bytes_max)?;
        for run in offsets.chunk_by(|offset, next| offset + self.page_bytes == *next) {
            revert_to_backing(&mut memory[run[0]..][..run.len() * self.page_bytes])?;
        }
        self.save(memory, &offsets);
        Ok(offsets.len() * self.page_bytes)
    }

    /// Reverts all of `memory`, and drops the saved pages that equal the backing.
    pub(super) fn trim(&mut self, memory: &mut [u8]) -> Result<()> {
        revert_to_backing(memory)?;
        let differs = |&offset: &usize| memory[self.page(offset)] != self.content[self.page(offset)];
        let needed: Vec<usize> = self.offsets.iter().copied().filter(differs).collect();
        let mut trimmed = Self::empty(memory, self.page_bytes)?;
        trimmed.save(&self.content, &needed);
        *self = trimmed;
        // The comparison has mapped zero pages, which would count as private.
        Ok(revert_to_backing(memory)?)
    }

    /// Copies the saved pages back. After [`Self::extend`] or [`Self::trim`], this yields the initial memory.
    pub(super) fn restore(&self, memory: &mut [u8]) {
        for &offset in &self.offsets {
            copy_if_different(&self.content[self.page(offset)], &mut memory[self.page(offset)]);
        }
    }

    fn unsaved_private_pages(
        &self,
        memory: &[u8],
        page_map: &PageMap,
        bytes_max: usize,
    ) -> Result<Vec<usize>> {
        let mut offsets = page_map.private_pages(memory)?;
        offsets.retain(|offset| self.offsets.binary_search(offset).is_err());
        ensure!(offsets.len() * self.page_bytes <= bytes_max, "it has modified too much memory");
        Ok(offsets)
    }

    fn save(&mut self, source: &[u8], offsets: &[usize]) {
        for &offset in offsets {
            let page = self.page(offset);
            self.content[page.clone()].copy_from_slice(&source[page]);
        }
        self.offsets.extend(offsets);
        self.offsets.sort_unstable();
    }

    fn page(&self, offset: usize) -> Range<usize> {
        offset..offset + self.page_bytes
    }
}

/// Writes only if the pages differ: comparing is cheaper than writing, and leaves a shared page shared.
fn copy_if_different(source: &[u8], target: &mut [u8]) {
    if source != target {
        target.copy_from_slice(source);
    }
}
