//! Decides which commands a group still accepts once its tenant has reached its storage or memory quota.

/// The bytes by which a command may grow the store for each pair that it writes: enough to add a timestamp, a
/// number or a name to an existing value.
const GROWTH_PER_PAIR_MAX: i64 = 64;
/// The reserve for all such growth is `1 / RESERVE_DIVISOR` of the state's size, but at least
/// `RESERVE_BYTES_MIN`.
const RESERVE_PART: i64 = 4;
const RESERVE_BYTES_MIN: i64 = 1 << 20;

/// The state of a full group, which accepts only commands that do not grow it. Like all of [`AppliedPoint`],
/// it is replicated.
///
/// Draining a queue takes commands that first record who has claimed a message. Small updates that add no
/// pairs are therefore accepted too, until a reserve is used up.
///
/// [`AppliedPoint`]: super::AppliedPoint
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full {
    /// The size of the state when the group became full, as the leader measured it. For a memory machine, the
    /// size of its linear memory before the first call since then, and 0 until that call.
    pub bytes: u64,
    /// An upper bound on the state's growth since the group became full, in bytes. Negative if it has shrunk.
    pub grown: i64,
}

/// A command's net effect on the size of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreGrowth {
    /// The change in the number of pairs.
    pub pairs: i64,
    /// The change in the total size of the pairs, in bytes.
    pub bytes: i64,
    /// The number of pairs that were written.
    pub written: i64,
}

impl Full {
    /// Creates the state of a group that has just become full, at a size of `bytes`.
    #[must_use]
    pub fn of(bytes: u64) -> Self {
        Self { bytes, grown: 0 }
    }

    /// Returns whether the reserve is used up. Commands then cannot grow the state at all, and timers stay
    /// pending.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        let part = i64::try_from(self.bytes).unwrap_or(i64::MAX) / RESERVE_PART;
        self.grown >= part.max(RESERVE_BYTES_MIN)
    }

    /// Returns whether a call's changes may be kept, and if so accounts for them. A timer's changes are
    /// always kept.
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

    /// Returns whether to keep a call that changed a memory machine's linear memory from `before` to `after`
    /// bytes.
    ///
    /// The host cannot see inside the heap, so a command may use any memory that the machine has, or had when
    /// the group became full. Timers may also use the reserve.
    pub(crate) fn takes_memory(&mut self, before: u64, after: u64, is_timer: bool) -> bool {
        if self.bytes == 0 {
            self.bytes = before;
        }
        let is_taken = is_timer || after <= before.max(self.bytes);
        let kept = if is_taken { after } else { before };
        self.grown = kept.cast_signed().saturating_sub(self.bytes.cast_signed());
        is_taken
    }

    /// Returns the size of the state after the latest call, in bytes.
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
        assert!(!full.takes(&growth(0, 129, 2), false), "the growth exceeds the allowance per pair");
        assert!(full.takes(&growth(3, 500, 3), true), "a timer's changes are always accepted");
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
