//! What a group takes whose tenant has stored all that it may.

/// For each pair that it writes a command may leave the store so much larger: enough for a time, a number or a
/// name beside what was there.
const GROWTH_PER_PAIR_MAX: i64 = 64;
/// All of that together is bounded: by this part of the state, and for small ones by this.
const RESERVE_PART: i64 = 4;
const RESERVE_BYTES_MIN: i64 = 1 << 20;

/// A group that takes only what leaves it no fuller. Replicated state, as all of [`AppliedPoint`] is.
///
/// A queue is emptied by commands that first write who has a message: so what changes pairs without adding any
/// is taken as well, for as long as there is a reserve.
///
/// [`AppliedPoint`]: super::AppliedPoint
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full {
    /// The bytes of the state when it began, as the leader had measured them.
    /// For a memory machine: its linear memory before the first call since then, and 0 until that call.
    pub bytes: u64,
    /// How many more they are at most by now.
    pub grown: i64,
}

/// What a command makes of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreGrowth {
    /// How many more pairs there are.
    pub pairs: i64,
    /// How many more bytes they have.
    pub bytes: i64,
    /// How many pairs were written.
    pub written: i64,
}

impl Full {
    /// A group that is full from now on.
    #[must_use]
    pub fn of(bytes: u64) -> Self {
        Self { bytes, grown: 0 }
    }

    /// Whether the reserve is used up: then nothing grows any more, and timers wait.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        let part = i64::try_from(self.bytes).unwrap_or(i64::MAX) / RESERVE_PART;
        self.grown >= part.max(RESERVE_BYTES_MIN)
    }

    /// Whether what a call has changed is kept. What timers change always is.
    pub(crate) fn takes(&mut self, growth: &StoreGrowth, is_timer: bool) -> bool {
        let has_no_more_pairs = growth.pairs <= 0;
        let is_little =
            growth.bytes <= GROWTH_PER_PAIR_MAX.saturating_mul(growth.written) && !self.is_exhausted();
        let is_taken = is_timer || has_no_more_pairs && (growth.bytes <= 0 || is_little);
        if is_taken {
            self.grown = self.grown.saturating_add(growth.bytes);
        }
        is_taken
    }

    /// Whether to keep a call that took a memory machine's linear memory from `before` to `after` bytes.
    ///
    /// The host cannot see inside the heap, so a command may use any memory that the machine has, or had when the
    /// group became full. Timers may also use the reserve.
    pub(crate) fn takes_memory(&mut self, before: u64, after: u64, is_timer: bool) -> bool {
        if self.bytes == 0 {
            self.bytes = before;
        }
        let is_taken = is_timer || after <= before.max(self.bytes);
        let kept = if is_taken { after } else { before };
        self.grown = kept.cast_signed().saturating_sub(self.bytes.cast_signed());
        is_taken
    }

    /// The size of the state after the latest call, in bytes.
    #[must_use]
    pub fn current_bytes(&self) -> u64 {
        self.bytes.saturating_add_signed(self.grown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth(pairs: i64, bytes: i64, written: i64) -> StoreGrowth {
        StoreGrowth { pairs, bytes, written }
    }

    #[test]
    fn what_adds_pairs_is_refused_and_what_moves_or_removes_them_is_not() {
        let mut full = Full::of(100);
        assert!(!full.takes(&growth(1, 10, 1), false) && !full.takes(&growth(1, -10, 2), false));
        assert!(full.takes(&growth(0, 8, 1), false) && full.takes(&growth(-1, 60, 1), false));
        assert!(!full.takes(&growth(0, 129, 2), false), "it is more than a name");
        assert!(full.takes(&growth(3, 500, 3), true), "timers are never held back");
        assert_eq!(full.grown, 568);
        assert!(full.takes(&growth(-2, -600, 0), false));
        assert_eq!(full.grown, -32);
    }

    #[test]
    fn once_the_reserve_is_used_up_only_what_frees_is_taken() {
        let mut full = Full::of(8 << 20);
        assert!(full.takes(&growth(1, 2 << 20, 1), true));
        assert!(full.is_exhausted());
        assert!(!full.takes(&growth(0, 1, 1), false) && full.takes(&growth(0, 0, 1), false));
        assert!(full.takes(&growth(0, -1, 1), false) && !full.is_exhausted());
    }
}
