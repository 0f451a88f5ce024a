//! Derives deterministic pseudorandom numbers from a seed.

/// 2^64 divided by the golden ratio.
pub(crate) const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// Hashes `parts` into a pseudorandom number, with the SplitMix64 finalizer.
///
/// This is a pure function and not a generator, so a replica's random values depend only on its own state,
/// and never on how many values other replicas of the Raft worker have drawn.
pub(crate) fn mix(parts: &[u64]) -> u64 {
    parts.iter().fold(GOLDEN, |state, &part| {
        let mut mixed = (state ^ part).wrapping_add(GOLDEN);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}
