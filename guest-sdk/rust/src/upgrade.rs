//! Defines the traits through which a machine migrates the state of other plugin versions.

use crate::{MemoryMachine, SnapshotReader, Store, StoreMachine};
use std::io;

/// A store machine that can migrate the state of other plugin versions. Export it with
/// `export_store_machine!(Machine, upgrade)`.
pub trait StoreUpgrade: StoreMachine {
    /// The version of the state. A machine without this trait has version 0.
    const STATE_VERSION: u32;

    /// Converts the store from state version `from` to [`STATE_VERSION`](Self::STATE_VERSION). Called only if
    /// the two differ. Runs once on every replica, at the log position where the group switches to this
    /// plugin, and must be deterministic.
    ///
    /// # Errors
    /// Return an error to abort the upgrade. The group keeps its previous plugin version and state.
    fn migrate(&self, store: &mut Store, from: u32) -> Result<(), String>;
}

/// A memory machine that can migrate the state of other plugin versions. Export it with
/// `export_memory_machine!(Machine, upgrade)`.
pub trait MemoryUpgrade: MemoryMachine {
    /// The version of the state. A machine without this trait has version 0.
    const STATE_VERSION: u32;

    /// Reads a snapshot of state version `from`, which differs from [`STATE_VERSION`](Self::STATE_VERSION).
    /// Runs once on every replica, at the log position where the group switches to this plugin, and must be
    /// deterministic. Later snapshots are read by [`load`](MemoryMachine::load).
    ///
    /// # Errors
    /// Return an error to abort the upgrade. The group keeps its previous plugin version and state.
    fn migrate(snapshot: &mut SnapshotReader, from: u32) -> io::Result<Self>;
}
