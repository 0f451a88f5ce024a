//! A seeded random number generator, which makes data loss reproducible.

#[derive(Debug)]
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the next number of the `SplitMix64` sequence.
    pub(crate) fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..=max`.
    pub(crate) fn up_to(&mut self, max: usize) -> usize {
        let range_size = u64::try_from(max).unwrap_or(u64::MAX).saturating_add(1);
        usize::try_from(self.next_u64() % range_size).unwrap_or(max)
    }

    /// Returns true with a probability of `1 / times`.
    pub(crate) fn one_in(&mut self, times: usize) -> bool {
        self.up_to(times - 1) == 0
    }
}
