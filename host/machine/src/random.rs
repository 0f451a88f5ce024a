//! Generates the deterministic random numbers of `host.random`.

use quorate_types::{GroupId, Position};
use sha2::{Digest, Sha256};

/// The domain separator of the seed, so that no other use of SHA-256 over the same bytes yields the same
/// value.
const DOMAIN: &[u8] = b"quorate:machine/host#random@1";

/// The random numbers that `host.random` returns during one call. They are the same on every replica, and not
/// secret.
///
/// The seed is the first eight bytes, little-endian, of the SHA-256 of [`DOMAIN`], the group ID, the index
/// and the ordinal (all little-endian, 8, 8 and 4 bytes). The stream is SplitMix64 from that seed (Steele,
/// Lea and Flood, "Fast splittable pseudorandom number generators", 2014).
#[derive(Clone, Debug)]
pub(crate) struct RandomStream(u64);

impl RandomStream {
    pub(crate) fn new(group: GroupId, position: Position) -> Self {
        let digest: [u8; 32] = Sha256::new()
            .chain_update(DOMAIN)
            .chain_update(group.0.to_le_bytes())
            .chain_update(position.index.to_le_bytes())
            .chain_update(position.ordinal.to_le_bytes())
            .finalize()
            .into();
        let [a, b, c, d, e, f, g, h, ..] = digest;
        Self(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generator_matches_splitmix64_reference() {
        // The reference values for seed 1234567.
        let mut stream = RandomStream(1_234_567);
        let values: Vec<u64> = (0..3).map(|_| stream.next()).collect();
        assert_eq!(values, [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]);
    }

    #[test]
    fn random_stream_depends_on_group_id_log_index_and_command_position_in_entry() {
        let first = |group, index, ordinal, time_ms| {
            RandomStream::new(GroupId(group), Position { index, ordinal, time_ms }).next()
        };
        let streams = [first(1, 2, 3, 0), first(2, 2, 3, 0), first(1, 3, 3, 0), first(1, 2, 4, 0)];
        for (offset, stream) in streams.iter().enumerate() {
            assert!(!streams[..offset].contains(stream), "{streams:?}");
        }
        assert_eq!(first(1, 2, 3, 4), first(1, 2, 3, 5), "the time must not affect the stream");
    }
}
