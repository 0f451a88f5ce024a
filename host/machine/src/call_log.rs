//! Collects the log lines of a call, including those on the plugin's standard output and standard error.

use crate::text;
use quorate_replica::ports::{GroupLimits, LogLevel, LogLine};
use std::{collections::VecDeque, mem};

/// The number of dropped lines that are kept for the message of a trap.
const LAST_ERRORS_MAX: usize = 32;

#[derive(Default)]
pub(crate) struct CallLog {
    pub(crate) lines: Vec<LogLine>,
    /// The number of lines beyond the group's limit.
    pub(crate) dropped: u64,
    /// The dropped lines since the last one of another level, if they are warnings or errors. A panic is logged last.
    pub(crate) last_errors: VecDeque<LogLine>,
    /// The incomplete last line of standard output, and that of standard error.
    incomplete: [Vec<u8>; 2],
}

impl CallLog {
    pub(crate) fn push(&mut self, level: LogLevel, text: &str, limits: &GroupLimits) {
        let bytes_max = usize::try_from(limits.log_line_bytes_max).unwrap_or(usize::MAX);
        let line = || LogLine { level, message: text::log_line(text, bytes_max) };
        if u64::try_from(self.lines.len()).is_ok_and(|count| count < limits.log_lines_per_command_max) {
            return self.lines.push(line());
        }
        self.dropped += 1;
        if self.last_errors.back().is_some_and(|last| last.level != level) {
            self.last_errors.clear();
        }
        // A group without any log lines must not show them in traps either.
        if level >= LogLevel::Warn && !self.lines.is_empty() {
            if self.last_errors.len() == LAST_ERRORS_MAX {
                // JavaScript and Go log an error before its stack, and Python after it.
                self.last_errors.remove(LAST_ERRORS_MAX / 2);
            }
            self.last_errors.push_back(line());
        }
    }

    /// Appends bytes to standard error if `level` is `Warn`, and otherwise to standard output.
    pub(crate) fn print(&mut self, level: LogLevel, bytes: &[u8], limits: &GroupLimits) {
        let bytes_max = usize::try_from(limits.log_line_bytes_max).unwrap_or(usize::MAX);
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (buffer, complete_line) = (self.buffer(level), chunk.strip_suffix(b"\n"));
            // Longer lines are truncated anyway, so the excess is not buffered.
            let capacity = bytes_max.saturating_add(1).saturating_sub(buffer.len());
            let text = complete_line.unwrap_or(chunk);
            buffer.extend_from_slice(&text[..text.len().min(capacity)]);
            if complete_line.is_some() {
                self.end_line(level, limits);
            }
        }
    }

    /// Completes the last lines at the end of a call.
    pub(crate) fn flush(&mut self, limits: &GroupLimits) {
        for level in [LogLevel::Info, LogLevel::Warn] {
            if !self.buffer(level).is_empty() {
                self.end_line(level, limits);
            }
        }
    }

    pub(crate) fn clear(&mut self) {
        self.lines.clear();
        self.dropped = 0;
        self.last_errors.clear();
        self.incomplete.iter_mut().for_each(Vec::clear);
    }

    fn buffer(&mut self, level: LogLevel) -> &mut Vec<u8> {
        &mut self.incomplete[usize::from(level == LogLevel::Warn)]
    }

    fn end_line(&mut self, level: LogLevel, limits: &GroupLimits) {
        let line = mem::take(self.buffer(level));
        self.push(level, String::from_utf8_lossy(&line).trim_end_matches('\r'), limits);
    }
}
