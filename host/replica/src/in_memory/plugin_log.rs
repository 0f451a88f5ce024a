//! Log sinks that collect a plugin's log lines and traps in memory.

use crate::ports::{CallFailure, LogLine, LogSink, Trap};
use std::{
    mem,
    sync::{Arc, Mutex, PoisonError},
};

/// Collects the lines that a plugin logs while its state is saved, loaded or migrated. Clones share the
/// lines.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog {
    lines: Arc<Mutex<Vec<LogLine>>>,
    pub(crate) last_trap: Arc<LastTrap>,
}

impl MemoryLog {
    /// Removes and returns the lines collected since the last call.
    #[must_use]
    pub fn take(&self) -> Vec<LogLine> {
        mem::take(&mut *self.lines.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Removes and returns the latest trap of a call other than a command, such as `save` or `migrate`.
    #[must_use]
    pub fn take_trap(&self) -> Option<Trap> {
        self.last_trap.take()
    }
}

impl LogSink for MemoryLog {
    fn write(&self, _index: u64, lines: &[LogLine]) {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(lines);
    }

    fn write_trap(&self, index: u64, call: &str, trap: &Trap) {
        self.last_trap.write_trap(index, call, trap);
    }
}

/// Keeps the latest trap, and discards all lines.
#[derive(Debug, Default)]
pub(crate) struct LastTrap(Mutex<Option<Trap>>);

impl LastTrap {
    pub(crate) fn take(&self) -> Option<Trap> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Replaces the failure of a migration in a copy with its trap, if it had one, which also names the limit.
    pub(crate) fn explain(&self, failure: String) -> String {
        self.take().map_or(failure, |trap| CallFailure::Trapped(trap).to_string())
    }
}

impl LogSink for LastTrap {
    fn write(&self, _index: u64, _lines: &[LogLine]) {}

    fn write_trap(&self, _index: u64, call: &str, trap: &Trap) {
        let named = Trap { kind: trap.kind, message: format!("in {call}: {}", trap.message) };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(named);
    }
}
