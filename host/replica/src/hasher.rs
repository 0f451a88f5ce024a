//! A buffered SHA-256 hasher for many small inputs.

use crate::ports::StateDigest;
// Every state change is hashed. Unlike the library that is used elsewhere, `ring` has optimized code for
// processors without SHA instructions.
use ring::digest::{Context, SHA256};

/// The buffer size. Inputs are buffered because each call into the library costs as much as hashing dozens of
/// bytes.
const BUFFER_BYTES_MAX: usize = 4 << 10;
/// The initial buffer capacity, enough for an entry with one small command.
const INITIAL_BUFFER_BYTES: usize = 512;

#[derive(Clone)]
pub(crate) struct Hasher {
    context: Context,
    buffer: Vec<u8>,
}

impl Hasher {
    pub(crate) fn new() -> Self {
        Self { context: Context::new(&SHA256), buffer: Vec::with_capacity(INITIAL_BUFFER_BYTES) }
    }

    #[inline]
    pub(crate) fn update(&mut self, chunk: &[u8]) {
        if self.buffer.len() + chunk.len() <= BUFFER_BYTES_MAX {
            self.buffer.extend_from_slice(chunk);
        } else {
            self.flush_and_hash(chunk);
        }
    }

    fn flush_and_hash(&mut self, chunk: &[u8]) {
        self.context.update(&self.buffer);
        self.buffer.clear();
        self.context.update(chunk);
    }

    pub(crate) fn finish(mut self) -> StateDigest {
        self.context.update(&self.buffer);
        StateDigest(self.context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_does_not_depend_on_chunk_size() {
        let whole: Vec<u8> = (0..=250).cycle().take(3 * BUFFER_BYTES_MAX).collect();
        for size in [1, 7, BUFFER_BYTES_MAX, BUFFER_BYTES_MAX + 1] {
            let mut hasher = Hasher::new();
            whole.chunks(size).for_each(|chunk| hasher.update(chunk));
            assert_eq!(hasher.finish().0, ring::digest::digest(&SHA256, &whole).as_ref(), "{size}");
        }
    }
}
