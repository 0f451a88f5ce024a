//! Decides which commands a group still accepts once its tenant has reached its storage or memory quota.

/// The bytes by which a command may grow the store for each pair that it writes: enough to add a timestamp, a
/// number or a name to an existing value.
const GROWTH_PER_PAIR_MAX: i64 = 64;
/// Once a group's tenant is at its quota, small updates may still grow the state by a reserve:
/// `1 / RESERVE_DIVISOR` of its size, but at least `RESERVE_BYTES_MIN`.
const RESERVE_DIVISOR: i64 = 4;
const RESERVE_BYTES_MIN: i64 = 1 << 20;
/// After the reserve is used up, a command may still retain this many bytes for each pair that it deletes, and for
/// each byte that it frees, which can appear in its outcome and in an event.
const RETAINED_PER_DELETED_PAIR_BYTES: u64 = 4 << 10;
const RETAINED_PER_FREED_BYTE: u64 = 2;

/// Upgrades that add at most this much get a second reserve, so that a plugin which used up the first can be corrected.
const UPGRADE_BYTES_MAX: i64 = 4 << 10;
/// Clients' commands can send messages only while the outbox of a full group is smaller than this.
const OUTBOX_BYTES_MAX: u64 = 256 << 10;

/// Once the sessions of a full group cache this much, their commands can have only small outcomes.
const CACHED_BYTES_MAX: u64 = 1 << 20;
const SMALL_OUTCOME_BYTES_MAX: usize = 256;

/// The state of a full group: one whose tenant has reached its quota, and which accepts only commands that do
/// not grow it. Like all of [`AppliedPoint`], it is replicated.
///
/// Freeing space can require small writes first: to drain a queue, a command records who has claimed a
/// message. Small updates that add no pairs are therefore accepted too, until a reserve is used up.
///
/// The host cannot see inside a memory machine, and at first only keeps its linear memory from growing. But loading a
/// checkpoint leaves free memory: a plugin that loads 1 MB into a heap of 3 MB can grow to 3 MB, and then to 9 MB. Once
/// a checkpoint has *outgrown* the reserve, the host therefore saves the state after each call to learn its size.
///
/// [`AppliedPoint`]: super::AppliedPoint
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaFull {
    /// The size of the state when the tenant reached its quota, as the leader measured it. For a memory
    /// machine, this is 0 until the next call, and is then set to the size of the linear memory before that
    /// call.
    pub bytes: u64,
    /// An upper bound on the state's growth since the group became full, in bytes. Negative if it has shrunk.
    pub growth_bytes: i64,
    /// Whether the rules of level 18 apply: outcomes of messages may use the reserve, while clients' new messages,
    /// cached replies, migrations and the checkpoints of memory machines are limited.
    pub covers_messages: bool,
    /// The size of a memory machine's saved state when the tenant reached its quota, as the leader estimated it.
    pub saved_bytes: u64,
    /// Set by a memory machine's first call after a checkpoint that exceeds `saved_bytes` by the reserve, and cleared by
    /// the first after one that does not.
    pub outgrown: Option<Outgrown>,
}

/// The size of a memory machine's saved state, while the host measures it after each call. Like a store machine, it
/// has a reserve for timers and small updates, through which it may free space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outgrown {
    /// The growth since the first measurement, in bytes.
    pub growth_bytes: i64,
    /// The size at the last successful measurement, unless a slice has moved since.
    pub latest_bytes: Option<u64>,
    /// Whether that size still holds. It does not after an upgrade or a resharding, or if the plugin fails to save.
    pub is_current: bool,
}

impl Outgrown {
    /// Records a measurement, which is `None` if the plugin has failed to save its state.
    pub(crate) fn record(&mut self, bytes: Option<u64>) {
        self.growth_bytes = self.growth_bytes.saturating_add(self.growth_to(bytes).unwrap_or(0));
        (self.latest_bytes, self.is_current) = (bytes.or(self.latest_bytes), bytes.is_some());
    }

    fn growth_to(&self, bytes: Option<u64>) -> Option<i64> {
        Some(bytes?.wrapping_sub(self.latest_bytes?).cast_signed())
    }

    /// Returns whether to keep a call that leaves a state of `bytes`, and if so accounts for it. Small updates leave
    /// half of the reserve to the timers.
    ///
    /// A state that cannot be saved must be able to shrink step by step. Its linear memory bounds it meanwhile, and the
    /// next successful measurement charges its growth, unless a slice moves first.
    pub(crate) fn admit(&mut self, bytes: Option<u64>, uses_reserve: bool) -> bool {
        let growth_max = if self.growth_bytes < RESERVE_BYTES_MIN / 2 { GROWTH_PER_PAIR_MAX } else { 0 };
        let is_admitted = uses_reserve
            || !self.is_current
            || self.growth_to(bytes).is_some_and(|growth| growth <= growth_max);
        if is_admitted {
            self.record(bytes);
        }
        is_admitted
    }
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

impl StoreGrowth {
    /// The bytes that a command may retain in return for what it has removed.
    fn retained_bytes_max(&self) -> u64 {
        let freed = |change: i64| change.min(0).unsigned_abs();
        freed(self.pairs)
            .saturating_mul(RETAINED_PER_DELETED_PAIR_BYTES)
            .saturating_add(freed(self.bytes).saturating_mul(RETAINED_PER_FREED_BYTE))
    }
}

impl QuotaFull {
    /// Creates the state of a group that has just become full, at a size of `bytes`.
    #[must_use]
    pub fn new(bytes: u64) -> Self {
        Self { bytes, growth_bytes: 0, covers_messages: false, saved_bytes: 0, outgrown: None }
    }

    /// Returns the state of a memory machine whose size is taken again at its next call.
    pub(crate) fn unmeasured(self) -> Self {
        let outgrown = self.outgrown.map(|outgrown| Outgrown { is_current: false, ..outgrown });
        Self { bytes: 0, growth_bytes: 0, outgrown, ..self }
    }

    /// Returns the state of a memory machine after a slice has moved, which is neither growth nor free space.
    pub(crate) fn resharded(mut self, adopted_bytes: u64, released_bytes: u64) -> Self {
        // A plugin may encode a slice and its saved state differently. That is close enough for the estimate
        // `saved_bytes`, but measurements start afresh.
        if self.covers_messages {
            self.saved_bytes = self.saved_bytes.saturating_add(adopted_bytes).saturating_sub(released_bytes);
        }
        if let Some(outgrown) = self.outgrown.as_mut().filter(|_| adopted_bytes != released_bytes) {
            outgrown.latest_bytes = None;
        }
        self.unmeasured()
    }

    /// Whether the group has used less than `1 / divisor` of its reserve.
    fn has_reserve(&self, divisor: i64) -> bool {
        // Without a current size, the leader proposes due timers, whose entry measures the state before they fire.
        match self.outgrown.filter(|outgrown| outgrown.is_current) {
            Some(outgrown) => outgrown.growth_bytes < RESERVE_BYTES_MIN / divisor,
            None => self.growth_bytes < self.reserve_bytes() / divisor,
        }
    }

    fn reserve_bytes(&self) -> i64 {
        (i64::try_from(self.bytes).unwrap_or(i64::MAX) / RESERVE_DIVISOR).max(RESERVE_BYTES_MIN)
    }

    /// Whether the outcome of a message may grow the group by `bytes`, after subtracting the message. Outcomes leave
    /// half of the reserve to the timers that process and delete them.
    pub(crate) fn admits_outcome(&self, bytes: i64) -> bool {
        self.covers_messages && (bytes <= 0 || self.has_reserve(2))
    }

    /// Whether a client's command may add messages to an outbox of this size.
    pub(crate) fn admits_messages(&self, outbox_bytes: u64) -> bool {
        !self.covers_messages || outbox_bytes < OUTBOX_BYTES_MAX
    }

    /// Whether sessions that cache `cached_bytes` may add an outcome of this size. A deletion may report what it removed.
    pub(crate) fn admits_cached(
        &self,
        growth: &StoreGrowth,
        cached_bytes: u64,
        outcome_bytes: usize,
    ) -> bool {
        !self.covers_messages
            || cached_bytes < CACHED_BYTES_MAX
            || outcome_bytes.saturating_sub(SMALL_OUTCOME_BYTES_MAX) as u64 <= growth.retained_bytes_max()
    }

    /// Returns whether `bytes` exceed a quota of `max` together with its reserve.
    #[must_use]
    pub fn exceeds_reserve(bytes: u64, max: u64) -> bool {
        bytes.saturating_sub(max) >= Self::new(max).reserve_bytes().unsigned_abs()
    }

    /// Returns whether a migration that grows the store by `bytes` fits into the reserve, and if so accounts for it.
    pub(crate) fn admit_migration(&mut self, bytes: i64) -> bool {
        let growth_bytes = self.growth_bytes.saturating_add(bytes);
        let reserves = if bytes <= UPGRADE_BYTES_MAX { 2 } else { 1 };
        let is_admitted = bytes <= 0 || growth_bytes <= reserves * self.reserve_bytes();
        if is_admitted {
            self.growth_bytes = growth_bytes;
        }
        is_admitted
    }

    /// Returns whether the reserve for growth beyond the quota is used up. Commands then cannot grow the
    /// state at all, and timers stay pending.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        !self.has_reserve(1)
    }

    /// Returns whether a call's changes may be kept, and if so accounts for them. A call that `uses_reserve`,
    /// such as a timer, is always kept.
    pub(crate) fn admit(&mut self, growth: &StoreGrowth, uses_reserve: bool) -> bool {
        let adds_no_pairs = growth.pairs <= 0;
        let is_small_update =
            growth.bytes <= GROWTH_PER_PAIR_MAX.saturating_mul(growth.written) && !self.is_exhausted();
        let is_admitted = uses_reserve || adds_no_pairs && (growth.bytes <= 0 || is_small_update);
        if is_admitted {
            self.growth_bytes = self.growth_bytes.saturating_add(growth.bytes);
        }
        is_admitted
    }

    /// Returns whether a command with this effect on the store may add an outcome or events of `bytes` on disk. A
    /// full tenant must be able to delete data, so even without a reserve, a command may report what it has removed.
    pub(crate) fn admits_retained(&self, growth: &StoreGrowth, bytes: usize) -> bool {
        !self.is_exhausted() || bytes as u64 <= growth.retained_bytes_max()
    }

    /// Accounts for a change in the size of the messages, and of the events and idempotency keys on disk.
    pub(crate) fn add_retained(&mut self, bytes_before: u64, bytes_after: u64) {
        self.growth_bytes =
            self.growth_bytes.saturating_add(bytes_after.wrapping_sub(bytes_before).cast_signed());
    }

    /// Whether a memory machine's checkpoint of this size has outgrown the reserve.
    pub(crate) fn is_outgrown_by(&self, checkpoint_bytes: u64) -> bool {
        self.covers_messages && Self::exceeds_reserve(checkpoint_bytes, self.saved_bytes)
    }

    /// Whether a migration may change a memory machine's saved state from `before` to `after` bytes.
    pub(crate) fn admits_memory_migration(&self, before: u64, after: u64) -> bool {
        after.saturating_sub(before) <= UPGRADE_BYTES_MAX.unsigned_abs() || !self.is_outgrown_by(after)
    }

    /// Returns whether to keep a call that changed a memory machine's linear memory from `before` to `after`
    /// bytes.
    ///
    /// The host cannot see inside the heap, so a command may use any memory that the machine has, or had when
    /// the tenant reached its quota. A call that `uses_reserve`, such as a timer, may use more.
    pub(crate) fn admit_memory(&mut self, before: u64, after: u64, uses_reserve: bool) -> bool {
        if self.bytes == 0 {
            self.bytes = before;
        } else if self.covers_messages {
            // The memory that a checkpoint needs for loading must not use up the reserve, which would stop the timers.
            self.bytes += before.saturating_sub(self.current_bytes().max(self.bytes));
        }
        let is_admitted = uses_reserve || after <= before.max(self.bytes);
        let resulting_bytes = if is_admitted { after } else { before };
        self.growth_bytes = resulting_bytes.cast_signed().saturating_sub(self.bytes.cast_signed());
        is_admitted
    }

    /// Returns the size of the state after the latest call, in bytes.
    #[must_use]
    pub fn current_bytes(&self) -> u64 {
        self.bytes.saturating_add_signed(self.growth_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth(pairs: i64, bytes: i64, written: i64) -> StoreGrowth {
        StoreGrowth { pairs, bytes, written }
    }

    #[test]
    fn small_upgrades_of_an_exhausted_group_are_bounded() {
        let mut full = QuotaFull { growth_bytes: RESERVE_BYTES_MIN, ..QuotaFull::new(0) };
        assert_eq!((0..1_000).filter(|_| full.admit_migration(UPGRADE_BYTES_MAX)).count(), 256);
        assert!(full.admit_migration(0));
    }

    #[test]
    fn memory_for_loading_a_checkpoint_neither_uses_nor_renews_the_reserve() {
        for (covers_messages, growth_mib) in [(true, 1), (false, 22)] {
            let mut full = QuotaFull { covers_messages, ..QuotaFull::new(0) };
            assert!(
                full.admit_memory(8 << 20, 9 << 20, true) && full.admit_memory(30 << 20, 30 << 20, false)
            );
            assert_eq!((full.growth_bytes, full.current_bytes()), (growth_mib << 20, 30 << 20));
        }
    }

    #[test]
    fn outgrown_machine_leaves_half_of_its_reserve_to_timers() {
        let mut outgrown = Outgrown { growth_bytes: 0, latest_bytes: Some(100), is_current: true };
        let full = |outgrown| QuotaFull { outgrown: Some(outgrown), ..QuotaFull::new(0) };
        assert!(!outgrown.admit(Some(165), false) && !outgrown.admit(None, false));
        while outgrown.admit(outgrown.latest_bytes.map(|bytes| bytes + 64), false) {}
        assert_eq!((outgrown.growth_bytes, full(outgrown).is_exhausted()), (512 << 10, false));
        assert!(outgrown.admit(Some(100 + (1 << 20)), true) && full(outgrown).is_exhausted());
        for (freed_bytes, is_exhausted) in [(0, true), (1, false)] {
            let upgraded = full(outgrown).unmeasured();
            assert!(!upgraded.is_exhausted(), "the entry of a timer measures the state");
            let mut measured = upgraded.outgrown.unwrap();
            measured.record(Some(100 + (1 << 20) - freed_bytes));
            assert_eq!(full(measured).is_exhausted(), is_exhausted);
        }
        assert!(outgrown.admit(Some(99 + (1 << 20)), false) && !full(outgrown).is_exhausted());
    }

    #[test]
    fn size_of_a_slice_is_not_compared_with_that_of_the_saved_state() {
        let outgrown = Outgrown { growth_bytes: 7, latest_bytes: Some(1_000), is_current: true };
        let full = QuotaFull { outgrown: Some(outgrown), ..QuotaFull::new(0) };
        for (adopted_bytes, released_bytes, saved_bytes) in [(0, 700, 500), (700, 0, 1_500)] {
            let mut outgrown = full.resharded(adopted_bytes, released_bytes).outgrown.unwrap();
            outgrown.record(Some(saved_bytes));
            assert_eq!(outgrown.growth_bytes, 7);
        }
    }

    #[test]
    fn state_that_cannot_be_saved_is_bounded_by_its_memory() {
        let mut outgrown = Outgrown { growth_bytes: 0, latest_bytes: Some(100), is_current: true };
        assert!(outgrown.admit(None, true) && outgrown.admit(None, false));
        let full = |growth_bytes| QuotaFull { growth_bytes, outgrown: Some(outgrown), ..QuotaFull::new(0) };
        assert_eq!([0, RESERVE_BYTES_MIN].map(|growth| full(growth).is_exhausted()), [false, true]);
        assert!(outgrown.admit(Some(1_000), false));
        assert_eq!(outgrown.growth_bytes, 900);
    }

    #[test]
    fn full_group_refuses_new_pairs_but_accepts_updates_and_deletes() {
        let mut full = QuotaFull::new(100);
        assert!(!full.admit(&growth(1, 10, 1), false) && !full.admit(&growth(1, -10, 2), false));
        assert!(full.admit(&growth(0, 8, 1), false) && full.admit(&growth(-1, 60, 1), false));
        assert!(!full.admit(&growth(0, 129, 2), false), "the growth exceeds the allowance per pair");
        assert!(full.admit(&growth(3, 500, 3), true), "a timer's changes are always accepted");
        assert_eq!(full.growth_bytes, 568);
        assert!(full.admit(&growth(-2, -600, 0), false));
        assert_eq!(full.growth_bytes, -32);
    }

    #[test]
    fn full_group_refuses_all_growth_once_its_growth_allowance_is_used() {
        let mut full = QuotaFull::new(8 << 20);
        assert!(full.admit(&growth(1, 2 << 20, 1), true));
        assert!(full.is_exhausted());
        assert!(!full.admit(&growth(0, 1, 1), false) && full.admit(&growth(0, 0, 1), false));
        assert!(full.admit(&growth(0, -1, 1), false) && !full.is_exhausted());
    }
}
