//! Assembles a plugin from its chunks, and verifies its size and digest.

use crate::UploadRefusal;
use bytes::Bytes;
use quorate_types::PluginDigest;

/// Buffers a plugin's incoming chunks. Never accepts more than the announced size, or than the size limit.
#[derive(Debug)]
pub(super) struct PluginBuffer {
    digest: PluginDigest,
    total_bytes: usize,
    bytes: Vec<u8>,
}

impl PluginBuffer {
    pub(super) fn new(digest: &[u8], total_bytes: u64, bytes_max: usize) -> Result<Self, UploadRefusal> {
        let digest =
            PluginDigest::try_from(digest).map_err(|error| UploadRefusal::Protocol(error.to_string()))?;
        match usize::try_from(total_bytes) {
            // Allocate only as chunks arrive, so that an announcement alone consumes no memory.
            Ok(total_bytes) if total_bytes <= bytes_max => {
                Ok(Self { digest, total_bytes, bytes: Vec::new() })
            }
            _ => Err(UploadRefusal::TooLarge(format!("{total_bytes} bytes, and the limit is {bytes_max}"))),
        }
    }

    pub(super) fn digest(&self) -> PluginDigest {
        self.digest
    }

    pub(super) fn add(&mut self, chunk: &Bytes) -> Result<(), UploadRefusal> {
        if chunk.len() > self.total_bytes - self.bytes.len() {
            return Err(UploadRefusal::Damaged(format!(
                "more than the announced {} bytes",
                self.total_bytes
            )));
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    /// Returns the bytes if their size and digest match the announcement. Hashing a large plugin is slow.
    pub(super) fn verify(self) -> Result<Bytes, UploadRefusal> {
        if self.bytes.len() != self.total_bytes {
            let (have, total) = (self.bytes.len(), self.total_bytes);
            return Err(UploadRefusal::Damaged(format!("{have} of the announced {total} bytes")));
        }
        let actual = PluginDigest::of(&self.bytes);
        if actual != self.digest {
            let expected = self.digest;
            return Err(UploadRefusal::Damaged(format!("its SHA-256 is {actual}, not {expected}")));
        }
        Ok(self.bytes.into())
    }

    /// Runs [`Self::verify`] on the blocking pool, to keep the network threads responsive.
    pub(super) async fn verify_async(self) -> Result<Bytes, UploadRefusal> {
        match crate::spawn_blocking_on(&tokio::runtime::Handle::current(), move || self.verify()).await {
            Ok(verified) => verified,
            Err(error) => Err(UploadRefusal::Storage(format!("the verification thread failed: {error}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLUGIN: &[u8] = b"\0asm and so on";

    fn assemble(total_bytes: u64, chunks: &[&'static [u8]]) -> Result<Bytes, UploadRefusal> {
        let mut buffer = PluginBuffer::new(PluginDigest::of(PLUGIN).as_bytes(), total_bytes, 100)?;
        for chunk in chunks {
            buffer.add(&Bytes::from_static(chunk))?;
        }
        buffer.verify()
    }

    #[test]
    fn chunks_are_reassembled() {
        assert_eq!(assemble(14, &[b"\0asm ", b"", b"and so on"]), Ok(Bytes::from_static(PLUGIN)));
    }

    #[test]
    fn wrong_size_or_digest_is_refused() {
        assert!(matches!(assemble(14, &[b"\0asm "]), Err(UploadRefusal::Damaged(_))));
        assert!(matches!(assemble(14, &[PLUGIN, b"!"]), Err(UploadRefusal::Damaged(_))));
        assert!(matches!(assemble(14, &[b"\0asm AND SO ON"]), Err(UploadRefusal::Damaged(_))));
    }

    #[test]
    fn plugin_with_declared_size_over_the_limit_is_refused_before_any_chunk() {
        assert!(matches!(assemble(101, &[]), Err(UploadRefusal::TooLarge(_))));
        assert!(matches!(assemble(u64::MAX, &[]), Err(UploadRefusal::TooLarge(_))));
    }

    #[test]
    fn digest_of_wrong_length_is_refused() {
        assert!(matches!(PluginBuffer::new(&[7; 31], 1, 100), Err(UploadRefusal::Protocol(_))));
    }
}
