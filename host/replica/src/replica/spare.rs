//! The instance of a store machine's next entry, made before that comes.
//!
//! It is as fresh as any other, so nothing that a plugin or another replica can see depends on it.

use super::{Machine, Replica, ReplicaStart};
use crate::execution::ApplyInstance;
use std::{mem, sync::Arc};

/// What a replica holds between two entries.
#[derive(Default)]
pub(super) enum Spare {
    #[default]
    None,
    /// With what it was started. After an upgrade it is of no use.
    Fresh(Arc<ReplicaStart>, ApplyInstance),
    /// One that was made ahead and has served. It is only there to be dropped when nobody waits for that.
    Used { _instance: ApplyInstance },
}

impl Spare {
    /// The instance if it is fresh, and of this start. Any other goes: there may be no room for a second one.
    pub(super) fn take_fresh(&mut self, start: &Arc<ReplicaStart>) -> Option<ApplyInstance> {
        match mem::take(self) {
            Self::Fresh(of, instance) if Arc::ptr_eq(&of, start) => Some(instance),
            Self::None | Self::Fresh(..) | Self::Used { .. } => None,
        }
    }
}

impl Replica {
    /// Makes the instance for the next entry of a store machine now, if the node has room to spare. The replica
    /// then holds one until a further entry has come behind that, or until [`release_spare`](Self::release_spare).
    pub fn make_spare(&mut self) {
        let start = &self.start;
        let is_wanted = matches!(self.machine, Machine::Store(_)) && self.stopped.is_none();
        // Whatever fails here fails again with the entry, which knows what to do about it.
        let make =
            || (is_wanted && start.plugin.has_room_to_spare()).then(|| ApplyInstance::start(start).ok())?;
        if let Some(instance) = self.spare.take_fresh(start).or_else(make) {
            self.spare = Spare::Fresh(start.clone(), instance);
        }
    }

    /// Lets go of what [`make_spare`](Self::make_spare) has made.
    pub fn release_spare(&mut self) {
        self.spare = Spare::None;
    }
}
