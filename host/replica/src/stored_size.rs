//! Counts the bytes that a replica stores. Quotas, range sizes, placement and monitoring all use this count.
//!
//! The count starts from a *measurement*, which is a snapshot or a scan of the whole state. Each entry of a store
//! machine then adds the pairs that it stored, and subtracts those that it replaced or deleted. For example, a timer
//! that replaces a value of 10 bytes with one of 100 adds 90.
//!
//! Finding the pair that a write replaces costs as much as a small command, unless the plugin has just read it. Without a
//! storage quota, a busy replica therefore looks up only a sample of its small writes. It assumes that the others are
//! insertions or overwrites like the last sampled one, and adds them to the *unverified* bytes, which bound the unseen
//! growth until the next measurement. The host cannot see inside a memory machine, so all its changes since its last
//! checkpoint are unverified.
//!
//! The count is not replicated. The leader puts the decisions that follow from it into the log.

use crate::{
    host_keys::is_host_key,
    ports::{AppliedPoint, HostFault, KeyRange, ScanRange, StateSize, StateStore, StoreChanges, StoreView},
    tables::Tables,
};
use quorate_types::MachineKind;
use std::collections::VecDeque;

/// The two lengths that precede a pair's key and value in a snapshot.
pub(crate) const PAIR_FRAME_BYTES: usize = 8;
/// A count is inaccurate once its unverified bytes exceed `1 / DRIFT_DIVISOR` of it.
const DRIFT_DIVISOR: u64 = 8;
/// A larger state is not scanned merely because of a restart.
const RESTARTED_BYTES_MAX: u64 = 256 << 20;
/// The credit that a lookup costs. A write earns its size plus `WRITE_CREDIT`, so large pairs are always looked up.
const LOOKUP_COST: u64 = 64 << 10;
const WRITE_CREDIT: u64 = 256;
/// The credit for each millisecond of log time. It pays for 100 lookups a second.
const CREDIT_PER_MS: u64 = LOOKUP_COST / 10;
const CREDIT_MAX: u64 = 1_024 * LOOKUP_COST;
/// Bounds the work of counting the key ranges that one entry deletes.
const SCANNED_BYTES_MAX: u64 = 4 << 20;
const SCANNED_PAIRS_MAX: usize = 16_384;
/// The number of unfinished measurements that are remembered. Failed ones never finish.
const PENDING_MEASUREMENTS_MAX: usize = 8;

/// For which of its small writes a store machine looks up the replaced pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lookups {
    All,
    /// 100 a second, and a sample of the rest.
    #[default]
    Moderate,
    /// Only a sample. The moderate lookups of a hundred busy groups would cost a fifth of their throughput.
    Sample,
}

/// The size of a replica's state after its last applied entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredSize {
    /// The plugin's own state, which a split or a merge moves.
    pub plugin_bytes: u64,
    /// The retained events, idempotency keys, messages and cached replies.
    pub table_bytes: u64,
    /// The size of the changes whose effect on `plugin_bytes` is unknown or only estimated.
    pub unverified_bytes: u64,
    /// The last known size of a memory machine's linear memory, or 0.
    pub memory_bytes: u64,
    /// Whether `plugin_bytes` follows each entry, as it does for a store machine.
    pub follows_entries: bool,
    /// Whether only a new measurement can bound the error, as after a restart or a split.
    pub is_outdated: bool,
    /// The index of the last measurement, or 0 if the count has been outdated since a restart.
    pub measured_index: u64,
}

impl StoredSize {
    /// The bytes that count against the tenant's quota.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        self.plugin_bytes.saturating_add(self.table_bytes)
    }

    /// Whether a measurement could change the count.
    #[must_use]
    pub fn is_estimate(&self) -> bool {
        self.is_outdated || self.unverified_bytes > 0
    }

    /// Returns the likely size of the plugin's state in a memory machine's next checkpoint, unless it overwrites data.
    #[must_use]
    pub fn projected_bytes(&self) -> u64 {
        self.plugin_bytes.saturating_add(self.unverified_bytes)
    }

    /// Returns the linear memory that calls may have filled since the last measurement, without allocating more.
    #[must_use]
    pub fn changed_memory_bytes(&self) -> u64 {
        if self.is_estimate() { self.memory_bytes } else { 0 }
    }

    /// Whether the count is good enough to split a range in half.
    #[must_use]
    pub fn is_accurate(&self) -> bool {
        !self.is_outdated && self.unverified_bytes <= self.plugin_bytes / DRIFT_DIVISOR
    }

    /// Whether the count lacks the last entries before a restart, but is so large that they hardly change it.
    #[must_use]
    pub fn is_large_after_restart(&self) -> bool {
        self.measured_index == 0 && self.plugin_bytes > RESTARTED_BYTES_MAX
    }

    /// Returns the size for reports, in which the changes of a memory machine stand in for its first checkpoint.
    #[must_use]
    pub fn for_display(self) -> Self {
        let is_unknown = !self.follows_entries && self.plugin_bytes == 0;
        Self { plugin_bytes: if is_unknown { self.unverified_bytes } else { self.plugin_bytes }, ..self }
    }
}

/// The sums of all changes since the replica was opened.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    growth_bytes: i64,
    unverified_bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct SizeCounter {
    follows_entries: bool,
    sums: Sums,
    /// The last measurement's index, its size of the plugin's state, and the sums at that index.
    measured: (u64, u64, Sums),
    /// The sums at the start of each unfinished measurement, by ascending index.
    pending: VecDeque<(u64, Sums)>,
    /// The count is outdated until the state is measured at this index or later.
    outdated_index: u64,
    credit: u64,
    credited_until_ms: u64,
    pub(crate) lookups: Lookups,
    /// Whether the last write that was looked up replaced a pair.
    was_overwrite: bool,
    /// The last known size of a memory machine's linear memory.
    memory_bytes: Option<u64>,
}

fn pair_bytes(key: &[u8], value: &[u8]) -> u64 {
    (PAIR_FRAME_BYTES + key.len() + value.len()) as u64
}

fn table_bytes(tables: &Tables) -> u64 {
    tables.retained_bytes() + tables.sessions.reply_bytes()
}

impl SizeCounter {
    /// Starts from the last known size of the state at `point`, which may be that of an earlier index.
    pub(crate) fn new(kind: MachineKind, point: &AppliedPoint, known: StateSize) -> Self {
        let tables = table_bytes(&point.tables);
        let is_current = known.index == point.index && (known.table_bytes.is_some() || tables == 0);
        let bytes = known.bytes.saturating_sub(known.table_bytes.unwrap_or(tables));
        Self {
            follows_entries: kind == MachineKind::Store,
            measured: (if is_current { known.index } else { 0 }, bytes, Sums::default()),
            outdated_index: point.index,
            credit: CREDIT_MAX,
            ..Self::default()
        }
    }

    pub(crate) fn size(&self, tables: &Tables) -> StoredSize {
        let (measured_index, bytes, then) = self.measured;
        StoredSize {
            plugin_bytes: bytes.saturating_add_signed(self.sums.growth_bytes - then.growth_bytes),
            table_bytes: table_bytes(tables),
            unverified_bytes: self.sums.unverified_bytes - then.unverified_bytes,
            memory_bytes: self.memory_bytes.unwrap_or(0),
            follows_entries: self.follows_entries,
            is_outdated: measured_index < self.outdated_index,
            measured_index,
        }
    }

    /// Records that a measurement has captured the state at `index`, the last applied entry.
    pub(crate) fn begin_measurement(&mut self, index: u64) {
        if self.pending.len() == PENDING_MEASUREMENTS_MAX {
            self.pending.pop_front();
        }
        self.pending.push_back((index, self.sums));
    }

    /// Replaces the count up to the measurement's index, unless a newer measurement has overtaken it.
    pub(crate) fn finish_measurement(&mut self, size: StateSize) {
        if let Some(&(index, sums)) = self.pending.iter().find(|(index, _)| *index == size.index) {
            self.measured = (index, size.bytes.saturating_sub(size.table_bytes.unwrap_or(0)), sums);
            self.pending.retain(|(pending, _)| *pending > index);
        }
    }

    pub(crate) fn mark_outdated(&mut self, index: u64) {
        self.outdated_index = index;
    }

    pub(crate) fn add(&mut self, stored_bytes: u64, freed_bytes: u64) {
        self.sums.growth_bytes += stored_bytes.cast_signed() - freed_bytes.cast_signed();
    }

    /// Counts an entry of a memory machine. A small command can allocate any amount, so its linear memory counts too.
    pub(crate) fn count_calls(&mut self, input_bytes: u64, memory_bytes: Option<u64>) {
        let growth =
            memory_bytes.zip(self.memory_bytes).map_or(0, |(now, before)| now.saturating_sub(before));
        self.memory_bytes = memory_bytes.or(self.memory_bytes);
        if input_bytes > 0 {
            self.sums.unverified_bytes += input_bytes.max(growth);
        }
    }

    /// Counts the changes of the entry at `point`, which `state` does not have yet.
    pub(crate) fn count_changes(
        &mut self,
        state: &dyn StateStore,
        changes: &StoreChanges,
        point: &AppliedPoint,
    ) -> Result<(), HostFault> {
        let elapsed_ms = point.time_ms.saturating_sub(self.credited_until_ms);
        self.credited_until_ms = point.time_ms;
        if self.lookups == Lookups::Sample {
            self.credit = self.credit.min(LOOKUP_COST);
        } else {
            self.earn(elapsed_ms.saturating_mul(CREDIT_PER_MS));
        }
        // The tables count their own rows.
        let is_plugin_key = |key: &[u8]| !(is_host_key(key) && point.tables.is_on_disk());
        let removed = &changes.removed_ranges;
        if !removed.is_empty() {
            let ranges = removed.iter().filter(|range| is_plugin_key(&range.start));
            self.count_ranges(state.writer_view()?.as_ref(), ranges, point.index)?;
        }
        let mut view = None;
        for (key, value) in changes.keys.iter().filter(|(key, _)| is_plugin_key(key)) {
            let stored = value.as_ref().map_or(0, |value| pair_bytes(key, value));
            self.earn(stored + WRITE_CREDIT);
            let preceding = removed[..removed.partition_point(|range| range.start <= key)].last();
            let freed = if preceding.is_some_and(|range| range.contains(key)) {
                0
            } else if let Some((_, old)) = changes.known_sizes.iter().find(|(known, _)| known == key) {
                old.map_or(0, |bytes| pair_bytes(key, &[]) + bytes as u64)
            } else if self.lookups == Lookups::All || value.is_none() || self.spend() {
                let view = match &view {
                    Some(view) => view,
                    None => &*view.insert(state.writer_view()?),
                };
                let old = view.get(key)?;
                if value.is_some() {
                    self.was_overwrite = old.is_some();
                }
                old.map_or(0, |old| pair_bytes(key, &old))
            } else {
                self.sums.unverified_bytes += stored;
                if self.was_overwrite { stored } else { 0 }
            };
            self.add(stored, freed);
        }
        Ok(())
    }

    fn count_ranges<'a>(
        &mut self,
        view: &dyn StoreView,
        ranges: impl Iterator<Item = &'a KeyRange>,
        index: u64,
    ) -> Result<(), HostFault> {
        let (mut pairs, mut bytes) = (0, 0);
        for range in ranges {
            let mut keys = range.clone();
            // Only an empty page marks the end, because a page also ends before a pair that does not fit.
            loop {
                if pairs >= SCANNED_PAIRS_MAX || bytes >= SCANNED_BYTES_MAX {
                    self.mark_outdated(index);
                    break;
                }
                let (limit, bytes_max) = (SCANNED_PAIRS_MAX - pairs, SCANNED_BYTES_MAX - bytes);
                let mut next = Vec::new();
                view.visit_uncached(
                    &ScanRange { keys: keys.clone(), limit, bytes_max, reverse: false },
                    &mut |key, value| {
                        (pairs, bytes) = (pairs + 1, bytes + pair_bytes(key, value));
                        key.clone_into(&mut next);
                        next.push(0);
                    },
                )?;
                if next.is_empty() {
                    break;
                }
                keys.start = next.into();
            }
        }
        self.add(0, bytes);
        Ok(())
    }

    fn earn(&mut self, credit: u64) {
        self.credit = self.credit.saturating_add(credit).min(CREDIT_MAX);
    }

    fn spend(&mut self) -> bool {
        self.credit.checked_sub(LOOKUP_COST).inspect(|left| self.credit = *left).is_some()
    }
}

#[cfg(test)]
mod tests;
