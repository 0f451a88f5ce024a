//! The destination of the lines that a plugin logs outside of commands, queries and callbacks.

use super::{LogLine, Trap};

/// Receives the lines that a plugin logs while a replica saves, loads or migrates its state. Other calls
/// return their lines in their result.
pub trait LogSink: Send + Sync {
    /// Receives the lines of one call, which ran at the log index `index`.
    fn write(&self, index: u64, lines: &[LogLine]);

    /// Receives what [`Instance::take_trap`](super::Instance::take_trap) returned. By default, it is discarded.
    fn write_trap(&self, _index: u64, _call: &str, _trap: &Trap) {}
}

/// Discards all lines. Used for temporary replicas that only test a plugin, and for repeated work whose lines
/// were logged the first time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoLogSink;

impl LogSink for NoLogSink {
    fn write(&self, _index: u64, _lines: &[LogLine]) {}
}
