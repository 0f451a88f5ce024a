//! A bump allocator for instances that live for one log entry.
//!
//! Growing a linear memory costs the host several times as much as creating the instance, and the standard
//! allocator grows it at the first allocation. So allocations come first from an arena in the module's
//! initial memory, and from the standard allocator only if they do not fit. Freeing the most recent
//! allocation reclaims its space immediately, and the arena resets when none of it is in use, so a long-lived
//! machine also gets its scratch space from the arena.

#![allow(unsafe_code)] // `GlobalAlloc` requires unsafe code.

use std::{
    alloc::{GlobalAlloc, Layout},
    cell::{Cell, UnsafeCell},
    ptr,
};

/// The size of the arena, which is enough for most commands. The host overwrites the whole arena after each
/// entry of a store machine, whether it was used or not. Together with a plugin's constants, it fills about
/// one memory page.
#[cfg(target_arch = "wasm32")]
const ARENA_BYTES: usize = 48 * 1024;

/// The arena's alignment. Allocations that need more use the fallback allocator.
const ALIGN_MAX: usize = 16;

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: ArenaFirst<std::alloc::System, ARENA_BYTES> = ArenaFirst::new(std::alloc::System);

#[repr(C, align(16))]
struct Memory<const BYTES: usize>(UnsafeCell<[u8; BYTES]>);

/// A bump arena, with a fallback allocator for allocations that do not fit.
struct ArenaFirst<Fallback, const BYTES: usize> {
    memory: Memory<BYTES>,
    /// The offset at which the free space begins.
    next: Cell<usize>,
    /// The number of live allocations in the arena.
    live_count: Cell<usize>,
    fallback: Fallback,
}

// SAFETY: `Cell` and `UnsafeCell` are not thread-safe, but only one thread accesses them: a plugin has no
// threads (the host refuses shared memories), and the tests use each arena only on the thread that created
// it.
unsafe impl<Fallback: Sync, const BYTES: usize> Sync for ArenaFirst<Fallback, BYTES> {}

impl<Fallback, const BYTES: usize> ArenaFirst<Fallback, BYTES> {
    const fn new(fallback: Fallback) -> Self {
        let memory = Memory(UnsafeCell::new([0; BYTES]));
        Self { memory, next: Cell::new(0), live_count: Cell::new(0), fallback }
    }

    fn base(&self) -> *mut u8 {
        self.memory.0.get().cast()
    }

    /// Returns the offset of `pointer` in the arena, or `None` if it points elsewhere.
    fn offset(&self, pointer: *mut u8) -> Option<usize> {
        (pointer as usize).checked_sub(self.base() as usize).filter(|offset| *offset < BYTES)
    }

    /// Allocates from the arena's free space. Returns `None` if the arena cannot satisfy `layout`.
    fn bump(&self, layout: Layout) -> Option<*mut u8> {
        if layout.align() > ALIGN_MAX || layout.size() == 0 {
            return None;
        }
        let start = self.next.get().next_multiple_of(layout.align());
        let end = start.checked_add(layout.size()).filter(|end| *end <= BYTES)?;
        self.next.set(end);
        self.live_count.set(self.live_count.get() + 1);
        // SAFETY: `start` is less than `end`, which is within the arena.
        Some(unsafe { self.base().add(start) })
    }

    fn release(&self, offset: usize, size: usize) {
        let live_count = self.live_count.get() - 1;
        self.live_count.set(live_count);
        if live_count == 0 {
            self.next.set(0);
        } else if offset + size == self.next.get() {
            self.next.set(offset);
        }
    }

    /// Resizes an allocation in place if it is the last in the arena and the new size fits. Returns whether
    /// it did.
    fn resize_last(&self, offset: usize, size: usize, new_size: usize) -> bool {
        let fits = offset + size == self.next.get() && new_size <= BYTES - offset;
        if fits {
            self.next.set(offset + new_size);
        }
        fits
    }
}

// SAFETY: a block from `bump` lies in the arena, is aligned, and overlaps no live allocation: `next` is past
// all of them, and moves back only over freed space. All other blocks belong to the fallback allocator, which
// receives only its own pointers.
unsafe impl<Fallback: GlobalAlloc, const BYTES: usize> GlobalAlloc for ArenaFirst<Fallback, BYTES> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match self.bump(layout) {
            Some(pointer) => pointer,
            // SAFETY: the caller upholds the contract of `alloc`.
            None => unsafe { self.fallback.alloc(layout) },
        }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        match self.offset(pointer) {
            Some(offset) => self.release(offset, layout.size()),
            // SAFETY: the pointer is outside the arena, so the fallback allocator returned it.
            None => unsafe { self.fallback.dealloc(pointer, layout) },
        }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        let Some(offset) = self.offset(pointer) else {
            // SAFETY: the pointer is outside the arena, so the fallback allocator returned it.
            return unsafe { self.fallback.realloc(pointer, layout, new_size) };
        };
        if self.resize_last(offset, layout.size(), new_size) {
            return pointer;
        }
        // SAFETY: the caller guarantees that the new size is nonzero and valid with this alignment.
        let new = unsafe { self.alloc(Layout::from_size_align_unchecked(new_size, layout.align())) };
        if !new.is_null() {
            // SAFETY: both blocks are at least as long as the copy, and they do not overlap because the old
            // block is still allocated.
            unsafe {
                ptr::copy_nonoverlapping(pointer, new, layout.size().min(new_size));
                self.dealloc(pointer, layout);
            }
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::alloc::System;

    type SmallArena = ArenaFirst<System, 1024>;

    /// An allocation that is filled with one byte value, so that overwrites can be detected.
    struct Block {
        pointer: *mut u8,
        layout: Layout,
        byte: u8,
    }

    impl Block {
        fn new(arena: &SmallArena, size: usize, align: usize, byte: u8) -> Self {
            let layout = Layout::from_size_align(size, align).unwrap();
            let pointer = unsafe { arena.alloc(layout) };
            assert_eq!(pointer as usize % align, 0);
            unsafe { pointer.write_bytes(byte, size) };
            Self { pointer, layout, byte }
        }

        fn check(&self) {
            let bytes = unsafe { std::slice::from_raw_parts(self.pointer, self.layout.size()) };
            assert!(bytes.iter().all(|byte| *byte == self.byte), "another allocation overwrote this block");
        }

        fn resize(&mut self, arena: &SmallArena, size: usize) {
            let pointer = unsafe { arena.realloc(self.pointer, self.layout, size) };
            let preserved = size.min(self.layout.size());
            self.pointer = pointer;
            self.layout = Layout::from_size_align(preserved, self.layout.align()).unwrap();
            self.check();
            self.layout = Layout::from_size_align(size, self.layout.align()).unwrap();
            unsafe { pointer.write_bytes(self.byte, size) };
        }

        fn free(self, arena: &SmallArena) {
            self.check();
            unsafe { arena.dealloc(self.pointer, self.layout) };
        }
    }

    #[test]
    fn live_allocations_never_overlap() {
        let arena = SmallArena::new(System);
        let mut blocks: Vec<Block> = Vec::new();
        let mut state = 7_u64;
        let mut random_below = |bound: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            usize::try_from(state >> 33).unwrap() % bound
        };
        for step in 0..50_000_usize {
            match random_below(5) {
                0 | 1 if blocks.len() < 40 => {
                    let (size, align) = (1 + random_below(120), 1 << random_below(6));
                    blocks.push(Block::new(&arena, size, align, u8::try_from(step % 251).unwrap()));
                }
                2 if !blocks.is_empty() => {
                    let index = random_below(blocks.len());
                    let size = 1 + random_below(200);
                    blocks[index].resize(&arena, size);
                }
                // Free the most recent allocation, as programs usually do.
                3 if !blocks.is_empty() => blocks.pop().unwrap().free(&arena),
                4 if !blocks.is_empty() => {
                    let index = random_below(blocks.len());
                    blocks.swap_remove(index).free(&arena);
                }
                _ => {}
            }
            blocks.iter().for_each(Block::check);
        }
        blocks.into_iter().for_each(|block| block.free(&arena));
        assert_eq!((arena.next.get(), arena.live_count.get()), (0, 0));
    }

    #[test]
    fn last_allocation_grows_in_place_and_is_reclaimed() {
        let arena = SmallArena::new(System);
        let first = Block::new(&arena, 100, 8, 1);
        let mut last = Block::new(&arena, 100, 8, 2);
        let begin = last.pointer;
        last.resize(&arena, 300);
        assert_eq!(last.pointer, begin, "the last allocation grows in place");
        last.free(&arena);
        assert_eq!(Block::new(&arena, 800, 8, 3).pointer, begin);
        first.free(&arena);
        assert_eq!(arena.live_count.get(), 1);
    }

    #[test]
    fn oversized_allocations_use_fallback() {
        let arena = SmallArena::new(System);
        for (size, align) in [(1025, 1), (8, 32)] {
            let block = Block::new(&arena, size, align, 9);
            assert_eq!(arena.offset(block.pointer), None);
            block.free(&arena);
        }
        let mut block = Block::new(&arena, 1000, 1, 4);
        block.resize(&arena, 5000);
        assert_eq!(
            (arena.offset(block.pointer), arena.live_count.get()),
            (None, 0),
            "the block moved out of the arena"
        );
        block.free(&arena);
    }
}
