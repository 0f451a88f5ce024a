//! A log sink that collects a plugin's log lines in memory.

use crate::ports::{LogLine, LogSink};
use std::{
    mem,
    sync::{Arc, Mutex, PoisonError},
};

/// Collects the lines that a plugin logs while its state is saved, loaded or migrated. Clones share the
/// lines.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog(Arc<Mutex<Vec<LogLine>>>);

impl MemoryLog {
    /// Removes and returns the lines collected since the last call.
    #[must_use]
    pub fn take(&self) -> Vec<LogLine> {
        mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl LogSink for MemoryLog {
    fn write(&self, _index: u64, lines: &[LogLine]) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(lines);
    }
}
