//! A buffered SHA-256 hasher for many small inputs.

use crate::ports::StateDigest;
// Every state change is hashed. Unlike the library that is used elsewhere, `ring` has optimized code for
// processors without SHA instructions.
use ring::digest::{Context, SHA256};

/// The buffer size. Inputs are buffered because each call into the library costs as much as hashing dozens of
/// bytes.
const GATHERED_BYTES_MAX: usize = 4 << 10;
/// The initial buffer capacity, enough for an entry with one small command.
const GATHERED_BYTES_AT_FIRST: usize = 512;

#[derive(Clone)]
pub(crate) struct Hasher {
    context: Context,
    gathered: Vec<u8>,
}

impl Hasher {
    pub(crate) fn new() -> Self {
        Self { context: Context::new(&SHA256), gathered: Vec::with_capacity(GATHERED_BYTES_AT_FIRST) }
    }

    #[inline]
    pub(crate) fn update(&mut self, piece: &[u8]) {
        if self.gathered.len() + piece.len() <= GATHERED_BYTES_MAX {
            self.gathered.extend_from_slice(piece);
        } else {
            self.hash_with(piece);
        }
    }

    fn hash_with(&mut self, piece: &[u8]) {
        self.context.update(&self.gathered);
        self.gathered.clear();
        self.context.update(piece);
    }

    pub(crate) fn finish(mut self) -> StateDigest {
        self.context.update(&self.gathered);
        StateDigest(self.context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_any_size_have_the_digest_of_the_whole() {
        let whole: Vec<u8> = (0..=250).cycle().take(3 * GATHERED_BYTES_MAX).collect();
        for size in [1, 7, GATHERED_BYTES_MAX, GATHERED_BYTES_MAX + 1] {
            let mut hasher = Hasher::new();
            whole.chunks(size).for_each(|piece| hasher.update(piece));
            assert_eq!(hasher.finish().0, ring::digest::digest(&SHA256, &whole).as_ref(), "{size}");
        }
    }
}
