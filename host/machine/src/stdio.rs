//! Splits a plugin's standard output and standard error into log lines.

use crate::text;
use quorate_replica::ports::{GroupLimits, LogLevel, LogLine};

/// Buffers the incomplete last lines of standard output and standard error.
#[derive(Default)]
pub(crate) struct StdioBuffer {
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl StdioBuffer {
    /// Appends bytes to standard error if `level` is `Warn`, and otherwise to standard output. Adds completed
    /// lines to `logs`, up to the group's limit.
    pub(crate) fn write(
        &mut self,
        level: LogLevel,
        bytes: &[u8],
        limits: &GroupLimits,
        logs: &mut Vec<LogLine>,
    ) {
        let buffer = if level == LogLevel::Warn { &mut self.stderr } else { &mut self.stdout };
        let bytes_max = usize::try_from(limits.log_line_bytes_max).unwrap_or(usize::MAX);
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            let complete_line = chunk.strip_suffix(b"\n");
            // Longer lines are truncated anyway, so the excess is not buffered.
            let capacity = bytes_max.saturating_add(1).saturating_sub(buffer.len());
            let text = complete_line.unwrap_or(chunk);
            buffer.extend_from_slice(&text[..text.len().min(capacity)]);
            if complete_line.is_some() {
                push_line(level, buffer, limits, logs);
            }
        }
    }

    /// Flushes the incomplete lines at the end of a call.
    pub(crate) fn flush(&mut self, limits: &GroupLimits, logs: &mut Vec<LogLine>) {
        for (level, buffer) in [(LogLevel::Info, &mut self.stdout), (LogLevel::Warn, &mut self.stderr)] {
            if !buffer.is_empty() {
                push_line(level, buffer, limits, logs);
            }
        }
    }

    pub(crate) fn clear(&mut self) {
        self.stdout.clear();
        self.stderr.clear();
    }
}

fn push_line(level: LogLevel, line: &mut Vec<u8>, limits: &GroupLimits, logs: &mut Vec<LogLine>) {
    let count = u64::try_from(logs.len()).unwrap_or(u64::MAX);
    if count < limits.log_lines_per_command_max {
        let bytes_max = usize::try_from(limits.log_line_bytes_max).unwrap_or(usize::MAX);
        let message = text::log_line(String::from_utf8_lossy(line).trim_end_matches('\r'), bytes_max);
        logs.push(LogLine { level, message });
    }
    line.clear();
}
