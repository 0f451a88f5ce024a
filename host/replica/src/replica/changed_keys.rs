//! Tracks the keys that entries change, while a replica has live queries.

use super::Replica;
use crate::ports::{Call, KeyRange, Outcome, StoreChanges};
use bytes::Bytes;
use quorate_types::MachineKind;
use std::mem;

/// The part of a plugin's state that may have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedKeys {
    /// Whether any query may have a new answer, whatever it has read.
    pub is_all: bool,
    /// The written and deleted keys. They may share a large buffer, so copy them before retaining them.
    pub keys: Vec<Bytes>,
    /// The deleted ranges.
    pub ranges: Vec<KeyRange>,
}

impl ChangedKeys {
    pub(super) fn add_entry(&mut self, kind: MachineKind, calls: &[Call], changes: &StoreChanges) {
        let ran_plugin = |call: &Call| call.fuel > 0 || matches!(call.outcome, Outcome::Reply(_));
        self.is_all |= kind == MachineKind::Memory && calls.iter().any(ran_plugin);
        self.keys.extend(changes.keys.keys().cloned());
        self.ranges.extend_from_slice(&changes.removed_ranges);
    }
}

impl Replica {
    /// Returns the changes since the previous call, if that asked to `keep_tracking` them.
    pub fn take_changes(&mut self, keep_tracking: bool) -> ChangedKeys {
        mem::replace(&mut self.changed, keep_tracking.then(Default::default)).unwrap_or_default()
    }

    pub(super) fn track_all_changed(&mut self) {
        if let Some(changed) = &mut self.changed {
            changed.is_all = true;
        }
    }
}
