//! Decides when the leader of a store machine measures its state because its count of stored bytes is inaccurate.
//!
//! A busy group is measured by its snapshots anyway, so this waits until the estimate stops changing.

use super::{ApplyEffect, Wake, effect::Effects};
use crate::quotas::scan_interval;
use quorate_replica::StoredSize;
use std::time::Duration;

const DELAY_MIN: Duration = Duration::from_secs(2);
/// A larger state is not scanned merely because of a restart. The entries that its count lacks hardly change it.
const RESTARTED_BYTES_MAX: u64 = 256 << 20;

#[derive(Default)]
pub(super) struct Recounts {
    /// The unverified bytes when the pending wake-up was set.
    waiting_with: Option<u64>,
}

impl Recounts {
    pub(super) fn schedule<W>(&mut self, size: StoredSize, is_leader: bool, effects: &mut Effects<W>) {
        let is_too_large = size.measured_index == 0 && size.plugin_bytes > RESTARTED_BYTES_MAX;
        if is_leader
            && self.waiting_with.is_none()
            && size.follows_entries
            && !size.is_accurate()
            && !is_too_large
        {
            self.waiting_with = Some(size.unverified_bytes);
            effects.push(ApplyEffect::WakeAfter {
                wake: Wake::Recount,
                after: DELAY_MIN + scan_interval(size.plugin_bytes),
            });
        }
    }

    /// Handles the wake-up, and returns whether to measure now.
    pub(super) fn is_due<W>(&mut self, size: StoredSize, is_leader: bool, effects: &mut Effects<W>) -> bool {
        let is_quiet = self.waiting_with.take() == Some(size.unverified_bytes);
        let is_due = size.is_outdated || (is_quiet && !size.is_accurate());
        if !is_due {
            self.schedule(size, is_leader, effects);
        }
        is_due
    }
}
