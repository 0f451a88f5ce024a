//! Allocates the copies of the keys, values and events that a plugin passes to the host.
//!
//! The copies live until their entry is applied. Small copies share blocks of memory, which saves thousands
//! of allocations per entry. Code that retains one for longer must copy it again, or it pins the whole block.

use bytes::{Bytes, BytesMut};
use std::cell::RefCell;

const BLOCK_BYTES: usize = 8 << 10;
/// Larger copies are allocated separately, which limits the unused space in a block.
const SHARING_BYTES_MAX: usize = BLOCK_BYTES / 8;

/// A bump allocator that holds the free remainder of the current block. Uses a `RefCell` because the plugin's
/// memory is borrowed from the same wasmtime store.
#[derive(Default)]
pub(crate) struct Copies(RefCell<BytesMut>);

impl Copies {
    pub(crate) fn of(&self, bytes: &[u8]) -> Bytes {
        if bytes.len() > SHARING_BYTES_MAX {
            return Bytes::copy_from_slice(bytes);
        }
        let mut rest = self.0.borrow_mut();
        if rest.capacity() < bytes.len() {
            *rest = BytesMut::with_capacity(BLOCK_BYTES);
        }
        rest.extend_from_slice(bytes);
        rest.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_stay_what_they_were_whatever_is_copied_behind_them() {
        let copies = Copies::default();
        let lengths = (0..=2 * SHARING_BYTES_MAX).step_by(7);
        let originals: Vec<_> =
            (0..=u8::MAX).cycle().zip(lengths).map(|(byte, length)| vec![byte; length]).collect();
        let copied: Vec<_> = originals.iter().map(|original| copies.of(original)).collect();
        assert_eq!(copied, originals);
        assert_eq!(copied[1].as_ptr_range().end, copied[2].as_ptr(), "small copies should be adjacent");
    }
}
