//! Keeps a replica's most recent plugin log lines and traps, in bounded memory.

use quorate_replica::ports::LogLevel;
use std::collections::{HashSet, VecDeque};

/// Longer messages are truncated.
const MESSAGE_BYTES_MAX: usize = 1024;
const LINES_BYTES_MAX: usize = 16 * 1024;
/// Traps have their own budget, so that log lines cannot displace them.
const TRAPS_BYTES_MAX: usize = 8 * 1024;

/// A plugin's log line, or a trap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecord {
    /// The node's time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The index of the entry that was being applied, or of the state that was being read.
    pub index: u64,
    /// `None` for a trap.
    pub level: Option<LogLevel>,
    /// The text, truncated to 1,024 bytes.
    pub message: String,
}

impl LogRecord {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.message.len()
    }
}

#[derive(Debug, Default)]
struct Ring {
    records: VecDeque<LogRecord>,
    bytes: usize,
}

impl Ring {
    /// Returns the position of the oldest record whose message occurs again.
    fn first_repeated(&self) -> Option<usize> {
        let mut later = HashSet::new();
        let repeated =
            self.records.iter().enumerate().rev().filter(|(_, record)| !later.insert(&record.message));
        repeated.map(|(position, _)| position).min()
    }
}

#[derive(Debug, Default)]
pub(super) struct RecentLog {
    lines: Ring,
    traps: Ring,
}

impl RecentLog {
    pub(super) fn push(&mut self, time_ms: u64, index: u64, level: Option<LogLevel>, message: &str) {
        let (ring, bytes_max) = match level {
            Some(_) => (&mut self.lines, LINES_BYTES_MAX),
            None => (&mut self.traps, TRAPS_BYTES_MAX),
        };
        let message = message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)].to_owned();
        let record = LogRecord { time_ms, index, level, message };
        ring.bytes += record.bytes();
        ring.records.push_back(record);
        while ring.bytes > bytes_max {
            // The retries of one call would otherwise displace all other traps.
            let repeated = if level.is_none() { ring.first_repeated() } else { None };
            ring.bytes -= ring.records.remove(repeated.unwrap_or(0)).map_or(0, |evicted| evicted.bytes());
        }
    }

    /// The lines and then the traps, each oldest first.
    pub(super) fn records(&self) -> Vec<LogRecord> {
        self.lines.records.iter().chain(&self.traps.records).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_of_a_trap_evict_each_other() {
        let mut log = RecentLog::default();
        log.push(0, 0, None, "the cause");
        (1..=100).for_each(|index| log.push(0, index, None, &"x".repeat(900)));
        log.push(0, 101, None, &"y".repeat(900));
        let indexes: Vec<_> = log.records().iter().map(|record| record.index).collect();
        assert_eq!(indexes, [0].into_iter().chain(94..=101).collect::<Vec<_>>());
    }

    #[test]
    fn flood_of_log_lines_is_bounded_and_evicts_no_trap_record() {
        let mut log = RecentLog::default();
        log.push(0, 0, None, "unreachable");
        (1..=100).for_each(|index| log.push(0, index, Some(LogLevel::Info), &"€".repeat(500)));
        let records = log.records();
        let indexes: Vec<_> = records.iter().map(|record| record.index).collect();
        assert_eq!(indexes, (86..=100).chain([0]).collect::<Vec<_>>());
        assert_eq!(records[0].message, "€".repeat(341));
    }
}
