//! Allocates the copies of the keys, values and events that a plugin passes to the host.
//!
//! The copies live until their entry is applied. Small copies share blocks of memory, which saves thousands
//! of allocations per entry. Code that retains one for longer must copy it again, or it pins the whole block.

use bytes::{Bytes, BytesMut};
use std::cell::RefCell;

const BLOCK_BYTES: usize = 8 << 10;
/// Larger copies are allocated separately, which limits the unused space in a block.
const SHARED_COPY_BYTES_MAX: usize = BLOCK_BYTES / 8;

/// A bump allocator that holds the free remainder of the current block. Uses a `RefCell` because the plugin's
/// memory is borrowed from the same wasmtime store.
#[derive(Default)]
pub(crate) struct ByteArena(RefCell<BytesMut>);

impl ByteArena {
    pub(crate) fn copy(&self, bytes: &[u8]) -> Bytes {
        if bytes.len() > SHARED_COPY_BYTES_MAX {
            return Bytes::copy_from_slice(bytes);
        }
        let mut block = self.0.borrow_mut();
        if block.capacity() < bytes.len() {
            *block = BytesMut::with_capacity(BLOCK_BYTES);
        }
        block.extend_from_slice(bytes);
        block.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_copies_leave_earlier_ones_intact() {
        let arena = ByteArena::default();
        let lengths = (0..=2 * SHARED_COPY_BYTES_MAX).step_by(7);
        let originals: Vec<_> =
            (0..=u8::MAX).cycle().zip(lengths).map(|(byte, length)| vec![byte; length]).collect();
        let copied: Vec<_> = originals.iter().map(|original| arena.copy(original)).collect();
        assert_eq!(copied, originals);
        assert_eq!(copied[1].as_ptr_range().end, copied[2].as_ptr(), "small copies should be adjacent");
    }
}
