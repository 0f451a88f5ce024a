//! The destination of the lines that a plugin logs outside of commands, queries and callbacks.

use super::LogLine;

/// Receives the lines that a plugin logs while a replica saves, loads or migrates its state. Other calls
/// return their lines in their result.
pub trait LogSink: Send + Sync {
    /// Receives the lines of one call, which ran at the log index `index`.
    fn write(&self, index: u64, lines: &[LogLine]);
}

/// Discards all lines. Used for temporary replicas that only test a plugin, and for repeated work whose lines
/// were logged the first time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoLogSink;

impl LogSink for NoLogSink {
    fn write(&self, _index: u64, _lines: &[LogLine]) {}
}
