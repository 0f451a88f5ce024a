//! Decides which new instances get a baseline, the saved initial state that rewinding restores.
//!
//! A baseline costs about as much as a new instance. That is wasted on a plugin whose instances are always
//! discarded, for example because each call grows the memory. Capturing a baseline therefore costs credits,
//! which are earned mostly by reusing instances.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// The credits that capturing a baseline costs. Each new instance earns one credit, so at least one in this
/// many gets a baseline.
const CAPTURE_CREDITS: u32 = 64;
const REUSE_CREDITS: u32 = CAPTURE_CREDITS / 2;
const CREDITS_MAX: u32 = 16 * CAPTURE_CREDITS;

/// The credits of one plugin. Concurrent updates may be lost, which affects only speed.
pub(crate) struct CaptureBudget(AtomicU32);

impl CaptureBudget {
    pub(super) fn new() -> Self {
        Self(AtomicU32::new(CREDITS_MAX))
    }

    /// Records a new instance, and returns whether to capture its baseline.
    pub(crate) fn try_capture(&self) -> bool {
        let credits = self.0.load(Relaxed) + 1;
        let remaining = credits.checked_sub(CAPTURE_CREDITS);
        self.0.store(remaining.unwrap_or(credits), Relaxed);
        remaining.is_some()
    }

    pub(crate) fn record_reuse(&self) {
        self.0.store(CREDITS_MAX.min(self.0.load(Relaxed) + REUSE_CREDITS), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initial_state_of_new_instances_is_saved_less_often_until_instances_are_reused() {
        let budget = CaptureBudget::new();
        let captures = |starts| (0..starts).filter(|_| budget.try_capture()).count();
        assert_eq!(captures(16), 16);
        assert_eq!(captures(640), 10);
        (0..8).for_each(|_| budget.record_reuse());
        assert_eq!(captures(8), 4);
    }
}
