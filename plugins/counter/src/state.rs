//! Defines the counter's state and its snapshot format.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io::{self, Read, Write};

/// The number of leader changes that are retained. Older ones are dropped.
pub(crate) const LEADERS_MAX: usize = 100;

/// The version of the snapshot format, which follows the magic bytes `QCNT`.
const FORMAT_VERSION: u32 = 1;
const MAGIC: [u8; 4] = *b"QCNT";

/// The start of a leader's term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderChange {
    pub(crate) term: u64,
    /// The index of the log entry that recorded the change.
    pub(crate) index: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) value: u64,
    leaders: VecDeque<LeaderChange>,
}

impl State {
    /// Records a leader change. A term has one leader, so a repeated term is ignored.
    pub(crate) fn record_leader(&mut self, leader: LeaderChange) {
        if self.leaders.iter().any(|recorded| recorded.term == leader.term) {
            return;
        }
        if self.leaders.len() == LEADERS_MAX {
            self.leaders.pop_front();
        }
        self.leaders.push_back(leader);
    }

    /// Formats the leader changes one per line, oldest first.
    pub(crate) fn leaders_text(&self) -> String {
        let mut text = String::new();
        for LeaderChange { term, index } in &self.leaders {
            let separator = if text.is_empty() { "" } else { "\n" };
            // Writing to a string cannot fail.
            let _ = write!(text, "{separator}term {term} at index {index}");
        }
        text
    }

    pub(crate) fn write(&self, writer: &mut impl Write) -> io::Result<()> {
        writer.write_all(&MAGIC)?;
        writer.write_all(&FORMAT_VERSION.to_le_bytes())?;
        writer.write_all(&self.value.to_le_bytes())?;
        for LeaderChange { term, index } in &self.leaders {
            writer.write_all(&term.to_le_bytes())?;
            writer.write_all(&index.to_le_bytes())?;
        }
        Ok(())
    }

    pub(crate) fn read(reader: &mut impl Read) -> io::Result<Self> {
        let invalid = |problem: &str| io::Error::new(io::ErrorKind::InvalidData, problem.to_owned());
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        let (magic, rest) =
            bytes.split_first_chunk().ok_or_else(|| invalid("the counter snapshot is too short"))?;
        let (format, rest) =
            rest.split_first_chunk().ok_or_else(|| invalid("the counter snapshot is too short"))?;
        let (value, mut rest) =
            rest.split_first_chunk().ok_or_else(|| invalid("the counter snapshot is too short"))?;
        if *magic != MAGIC {
            return Err(invalid("not a counter snapshot"));
        }
        let format = u32::from_le_bytes(*format);
        if format != FORMAT_VERSION {
            return Err(invalid(&format!(
                "the counter snapshot has format {format}; this version reads {FORMAT_VERSION}"
            )));
        }
        let mut state = Self { value: u64::from_le_bytes(*value), leaders: VecDeque::new() };
        while let Some((term, tail)) = rest.split_first_chunk() {
            let (index, tail) = tail.split_first_chunk().ok_or_else(|| invalid("truncated leader change"))?;
            state.leaders.push_back(LeaderChange {
                term: u64::from_le_bytes(*term),
                index: u64::from_le_bytes(*index),
            });
            rest = tail;
        }
        if rest.is_empty() { Ok(state) } else { Err(invalid("trailing bytes after the last leader change")) }
    }
}
