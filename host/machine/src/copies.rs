//! Copies of the keys, values and events that a plugin hands over.
//!
//! All of them are held until their entry is applied. Small ones share blocks of memory, which spares the allocator
//! thousands of pieces an entry. So whoever keeps one for longer copies it again, or else keeps its whole block.

use bytes::{Bytes, BytesMut};
use std::cell::RefCell;

const BLOCK_BYTES: usize = 8 << 10;
/// A larger copy has memory of its own, so that little of a block stays unused.
const SHARING_BYTES_MAX: usize = BLOCK_BYTES / 8;

/// What is left of the last block. In a cell, since the plugin's memory is borrowed from the same store.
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
        assert_eq!(copied[1].as_ptr_range().end, copied[2].as_ptr(), "small ones follow each other");
    }
}
