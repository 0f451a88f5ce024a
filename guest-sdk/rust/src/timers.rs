//! Defines the traits through which a machine handles its timers.

use crate::{Context, MemoryMachine, Rejection, Store, StoreMachine};

/// A store machine that sets timers. Export it with `export_store_machine!(Machine, timers)`.
pub trait StoreTimers: StoreMachine {
    /// Called when a timer set with [`Context::set_timer`] is due. The timer is no longer pending. Like a
    /// command, this runs on every replica at the same log position, and must be deterministic.
    ///
    /// # Errors
    /// A rejection discards the writes. The timer does not fire again.
    fn fired(&self, context: &Context, store: &mut Store, id: u64) -> Result<(), Rejection>;
}

/// A memory machine that sets timers. Export it with `export_memory_machine!(Machine, timers)`.
pub trait MemoryTimers: MemoryMachine {
    /// Called when a timer set with [`Context::set_timer`] is due. The timer is no longer pending. Like a
    /// command, this runs on every replica at the same log position, and must be deterministic.
    ///
    /// # Errors
    /// A rejection must leave the state unchanged. The timer does not fire again.
    fn fired(&mut self, context: &Context, id: u64) -> Result<(), Rejection>;
}
