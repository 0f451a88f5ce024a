//! Detects timers that a limit or a quota stops, so that their plugin is not blamed.

use quorate_catalog::Group;
use quorate_replica::{TrappedTimer, ports::AppliedPoint};
use quorate_types::MachineKind;

/// The timer that starts a typed plugin's calls. It runs only the SDK's code.
const DISPATCHER_TIMER: u64 = 32;
/// The timers of a typed plugin: one for each call of a batch, the dispatcher, and one that builds indexes.
pub(super) const TYPED_TIMERS_MAX: u64 = DISPATCHER_TIMER + 2;

/// What stops a replica's timers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimerObstacles {
    /// Timers stay pending, because the group is full and has used up its reserve.
    pub are_held: bool,
    /// The dispatcher has trapped, and `timers_max` is too low for a batch.
    pub are_too_few: bool,
}

impl TimerObstacles {
    #[must_use]
    pub fn new(group: &Group, applied: &AppliedPoint, trapped: &[TrappedTimer]) -> Self {
        Self {
            are_held: !applied.timers.is_empty() && applied.full.is_some_and(|full| full.is_exhausted()),
            are_too_few: group.kind == MachineKind::Store
                && group.limits.timers_max < TYPED_TIMERS_MAX
                && trapped.iter().any(|timer| timer.id == DISPATCHER_TIMER),
        }
    }
}
