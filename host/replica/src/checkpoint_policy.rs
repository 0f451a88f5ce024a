//! Decides when a checkpoint, a snapshot or a flush of the state to disk is due.

use crate::CommittedEntry;
use quorate_proto::entry::EntryBody;

/// `entries_max` and `commands_max` are multiplied by the size of the retained events and idempotency keys
/// divided by this value, because every snapshot rewrites that data.
const RETAINED_BYTES_PER_SCALE_STEP: u64 = 2 << 20;
/// Snapshots are deferred during a resharding (a split or merge of key ranges), unless it has moved no data
/// for this long.
const RESHARDING_IDLE_MS: u64 = 10_000;

/// Decides when a leader proposes a checkpoint (memory machine) or a node takes a snapshot (store machine):
/// as soon as any counter has reached its threshold since the last one. This affects only cost, so the policy
/// is not replicated.
///
/// A snapshot's cost depends on the size of the state, not on how much has changed. A large state is
/// therefore saved less often: the thresholds are scaled up until the log since the last snapshot amounts to
/// a fraction of that snapshot's size, by a factor of at most [`scale_max`](Self::scale_max).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointPolicy {
    /// The threshold for the number of log entries.
    pub entries_max: u64,
    /// The threshold for the number of commands, which a memory machine replays whenever its instance is
    /// rebuilt.
    pub commands_max: u64,
    /// The threshold for the total size of the commands, in bytes.
    pub bytes_max: u64,
    /// The thresholds above are scaled up until `bytes_max` reaches this percentage of the last snapshot's
    /// size.
    pub bytes_percent_of_state: u64,
    /// The largest factor by which the thresholds are scaled. It bounds the log, and the replay after a
    /// restart.
    pub scale_max: u64,
    /// The threshold for commands replayed because of traps. After each trap, a memory machine is rebuilt
    /// from its checkpoint.
    pub repeated_commands_max: u64,
    /// The minimum number of entries for a time-triggered snapshot. Fewer are not worth a snapshot.
    pub timed_entries_min: u64,
}

impl Default for CheckpointPolicy {
    fn default() -> Self {
        Self {
            entries_max: 10_000,
            commands_max: 100_000,
            bytes_max: 64 << 20,
            bytes_percent_of_state: 50,
            scale_max: 16,
            repeated_commands_max: 100_000,
            timed_entries_min: 100,
        }
    }
}

/// The log growth since the last checkpoint, snapshot or measurement of the state's size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogGrowth {
    pub(crate) entries: u64,
    pub(crate) commands: u64,
    pub(crate) bytes: u64,
    pub(crate) repeated_commands: u64,
    /// The part of `entries` (and below, of `bytes`) whose changes have been synced to disk.
    pub(crate) synced_entries: u64,
    pub(crate) synced_bytes: u64,
    /// Whether a split or merge of key ranges has ended, so that the last known size of the state is
    /// outdated.
    pub(crate) is_resized: bool,
    /// The log time at which data was last moved to or from another key range, or `None` if no split or merge
    /// is in progress.
    pub(crate) last_slice_ms: Option<u64>,
}

impl LogGrowth {
    pub(crate) fn add(&mut self, entry: &CommittedEntry) {
        self.entries += 1;
        if let EntryBody::Commands { commands, .. } = &entry.body {
            commands.iter().for_each(|command| self.add_command(command.size()));
        } else if let EntryBody::Order { order, .. } = &entry.body
            && let Some(part) = order.slice_part()
        {
            self.add_command(part.data.len());
        }
    }

    pub(crate) fn is_resharding(&self, time_ms: u64) -> bool {
        self.last_slice_ms.is_some_and(|last_ms| time_ms.saturating_sub(last_ms) < RESHARDING_IDLE_MS)
    }

    fn add_command(&mut self, bytes: usize) {
        self.commands += 1;
        self.bytes = self.bytes.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

impl CheckpointPolicy {
    /// Returns whether a checkpoint or snapshot is due. `state_bytes` returns the size of the last snapshot,
    /// and is called only if it can affect the result.
    pub(crate) fn is_due(
        &self,
        growth: &LogGrowth,
        retained_bytes: u64,
        state_bytes: impl FnOnce() -> u64,
    ) -> bool {
        // Require at least one entry, so that a threshold of zero does not trigger empty checkpoints.
        growth.entries > 0
            && (growth.is_resized
                || growth.repeated_commands >= self.repeated_commands_max
                || (self.exceeds_thresholds(growth, 1, retained_bytes)
                    && self.exceeds_thresholds(growth, self.scale_for_state(state_bytes()), retained_bytes)))
    }

    /// Returns the policy for a group with `stored_bytes` of events and idempotency keys on disk. They can be so
    /// large that the threshold for entries must grow beyond `scale_max`. That for bytes still bounds the log.
    pub(crate) fn for_rows_on_disk(self, stored_bytes: u64) -> Self {
        let scale = stored_bytes / RETAINED_BYTES_PER_SCALE_STEP / self.scale_max.max(1);
        Self { entries_max: self.entries_max.saturating_mul(scale.max(1)), ..self }
    }

    fn exceeds_thresholds(&self, growth: &LogGrowth, scale: u64, retained_bytes: u64) -> bool {
        // Without this scaling, rewriting the retained events would cost more than running small commands.
        let counts_scale = (retained_bytes / RETAINED_BYTES_PER_SCALE_STEP).min(self.scale_max).max(scale);
        growth.entries >= self.entries_max.saturating_mul(counts_scale)
            || growth.commands >= self.commands_max.saturating_mul(counts_scale)
            || growth.bytes >= self.bytes_max.saturating_mul(scale)
    }

    /// Returns the factor by which the thresholds are scaled for a state of this size.
    fn scale_for_state(&self, state_bytes: u64) -> u64 {
        let bytes = u128::from(state_bytes) * u128::from(self.bytes_percent_of_state) / 100;
        let scale = bytes / u128::from(self.bytes_max.max(1));
        u64::try_from(scale).unwrap_or(u64::MAX).clamp(1, self.scale_max.max(1))
    }

    /// Returns whether the state is due to be flushed to disk. The cost of that does not depend on the
    /// state's size, so the thresholds are not scaled.
    pub(crate) fn is_sync_due(&self, growth: &LogGrowth) -> bool {
        let entries = growth.entries.saturating_sub(growth.synced_entries);
        let bytes = growth.bytes.saturating_sub(growth.synced_bytes);
        entries > 0 && (entries >= self.entries_max || bytes >= self.bytes_max)
    }

    pub(crate) fn is_due_by_time(&self, growth: &LogGrowth) -> bool {
        growth.entries >= self.timed_entries_min.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: CheckpointPolicy = CheckpointPolicy {
        entries_max: 100,
        commands_max: 1_000,
        bytes_max: 10_000,
        bytes_percent_of_state: 50,
        scale_max: 4,
        repeated_commands_max: 50,
        timed_entries_min: 1,
    };

    fn is_due(growth: LogGrowth, state_bytes: u64) -> bool {
        POLICY.is_due(&LogGrowth { entries: growth.entries.max(1), ..growth }, 0, || state_bytes)
    }

    #[test]
    fn retained_events_raise_count_thresholds_but_not_byte_threshold() {
        let is_due = |entries, bytes, steps: u64| {
            POLICY.is_due(
                &LogGrowth { entries, bytes, ..LogGrowth::default() },
                steps * RETAINED_BYTES_PER_SCALE_STEP,
                || 0,
            )
        };
        assert!(!is_due(299, 0, 3) && is_due(300, 0, 3));
        assert!(is_due(400, 0, 100), "at most `stretch_max` times");
        assert!(is_due(1, 10_000, 3));
    }

    #[test]
    fn rows_on_disk_raise_the_entry_threshold_without_a_cap() {
        let bytes = 100 * RETAINED_BYTES_PER_SCALE_STEP;
        let policy = POLICY.for_rows_on_disk(bytes);
        let is_due = |entries| policy.is_due(&LogGrowth { entries, ..LogGrowth::default() }, bytes, || 0);
        assert!(!is_due(9_999) && is_due(10_000));
        assert_eq!(POLICY.for_rows_on_disk(0), POLICY);
    }

    /// Returns the effective thresholds for bytes, entries and commands, for a state of this size.
    fn thresholds(state_bytes: u64) -> [Option<u64>; 3] {
        let first =
            |growth: fn(u64) -> LogGrowth| (1..=100_000).find(|count| is_due(growth(*count), state_bytes));
        [
            first(|bytes| LogGrowth { bytes, ..LogGrowth::default() }),
            first(|entries| LogGrowth { entries, ..LogGrowth::default() }),
            first(|commands| LogGrowth { commands, ..LogGrowth::default() }),
        ]
    }

    #[test]
    fn small_state_uses_unscaled_thresholds() {
        for state_bytes in [0, 10_000, 39_999] {
            assert_eq!(thresholds(state_bytes), [Some(10_000), Some(100), Some(1_000)], "{state_bytes}");
        }
    }

    #[test]
    fn thresholds_scale_with_state_size() {
        assert_eq!(thresholds(60_000), [Some(30_000), Some(300), Some(3_000)]);
    }

    #[test]
    fn threshold_scaling_is_capped() {
        for state_bytes in [80_000, 1_000_000, u64::MAX] {
            assert_eq!(thresholds(state_bytes), [Some(40_000), Some(400), Some(4_000)], "{state_bytes}");
        }
    }

    #[test]
    fn threshold_for_replayed_commands_does_not_scale_with_state_size() {
        assert!(is_due(LogGrowth { repeated_commands: 50, ..LogGrowth::default() }, u64::MAX));
    }

    #[test]
    fn checkpoint_is_never_due_without_entries() {
        let zero_thresholds = CheckpointPolicy { entries_max: 0, commands_max: 0, bytes_max: 0, ..POLICY };
        assert!(!zero_thresholds.is_due(&LogGrowth::default(), 0, || 0));
        assert!(zero_thresholds.is_due(&LogGrowth { entries: 1, ..LogGrowth::default() }, 0, || 0));
    }
}
