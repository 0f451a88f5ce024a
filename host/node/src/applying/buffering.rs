//! Decides when a store machine's commits are buffered in memory: while its group is busy.

use super::{ApplyEffect, ApplyInput, Wake, effect::Effects};
use quorate_types::MachineKind;
use std::{mem, time::Duration};

/// How long commits stay buffered. If the node is killed meanwhile, it applies their entries again after the
/// restart.
const BUFFER_DURATION: Duration = Duration::from_secs(1);
/// A group is busy if its entries arrive less than this apart. A slower group would buffer too few commits to
/// justify a timer.
const BUSY_ENTRY_GAP_MAX: Duration = Duration::from_secs(1);

/// Tracks whether one replica's commits are being buffered.
pub(super) struct Buffering {
    /// `false` for a memory machine, and once the replica is closing.
    is_allowed: bool,
    is_active: bool,
    /// When entries last arrived, by the monotonic clock.
    last_entries: Option<Duration>,
}

impl Buffering {
    pub(super) fn new(kind: MachineKind) -> Self {
        Self { is_allowed: kind == MachineKind::Store, is_active: false, last_entries: None }
    }

    /// Starts or ends buffering before the applier handles this input.
    pub(super) fn observe<W>(&mut self, now: Duration, input: &ApplyInput<W>, effects: &mut Effects<W>) {
        match input {
            ApplyInput::Entries(_) if self.is_allowed => {
                let gap = self.last_entries.replace(now).map(|last| now.saturating_sub(last));
                if !self.is_active && gap.is_some_and(|gap| gap < BUSY_ENTRY_GAP_MAX) {
                    self.is_active = true;
                    effects.push(ApplyEffect::BufferWrites);
                    effects.push(ApplyEffect::WakeAfter { wake: Wake::FlushWrites, after: BUFFER_DURATION });
                }
            }
            ApplyInput::Woken(Wake::FlushWrites) => self.flush(effects),
            ApplyInput::ShutDown | ApplyInput::Close => {
                self.is_allowed = false;
                self.flush(effects);
            }
            _ => {}
        }
    }

    fn flush<W>(&mut self, effects: &mut Effects<W>) {
        if mem::take(&mut self.is_active) {
            effects.push(ApplyEffect::FlushWrites);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effects(buffering: &mut Buffering, ms: u64, input: &ApplyInput<()>) -> Effects<()> {
        let mut effects = Vec::new();
        buffering.observe(Duration::from_millis(ms), input, &mut effects);
        effects
    }

    fn starts(buffering: &mut Buffering, ms: u64) -> bool {
        let effects = effects(buffering, ms, &ApplyInput::Entries(Vec::new()));
        matches!(
            effects[..],
            [ApplyEffect::BufferWrites, ApplyEffect::WakeAfter { wake: Wake::FlushWrites, .. }]
        )
    }

    fn flushes(buffering: &mut Buffering, input: &ApplyInput<()>) -> bool {
        matches!(effects(buffering, 0, input)[..], [ApplyEffect::FlushWrites])
    }

    #[test]
    fn commits_are_buffered_only_for_a_busy_group_with_on_disk_state() {
        let store = &mut Buffering::new(MachineKind::Store);
        assert_eq!([0, 5_000, 5_010, 5_020].map(|ms| starts(store, ms)), [false, false, true, false]);
        assert!(flushes(store, &ApplyInput::Woken(Wake::FlushWrites)));
        assert!(starts(store, 5_030), "the group is still busy");
        assert!(flushes(store, &ApplyInput::Woken(Wake::FlushWrites)));
        assert!(!starts(store, 9_000));
        let memory = &mut Buffering::new(MachineKind::Memory);
        assert_eq!([0, 1].map(|ms| starts(memory, ms)), [false, false]);
    }

    #[test]
    fn a_closing_replica_flushes_and_never_buffers_again() {
        for input in [ApplyInput::ShutDown, ApplyInput::Close] {
            let store = &mut Buffering::new(MachineKind::Store);
            assert_eq!([0, 1].map(|ms| starts(store, ms)), [false, true]);
            assert!(flushes(store, &input));
            assert_eq!([2, 3].map(|ms| starts(store, ms)), [false, false]);
        }
    }
}
