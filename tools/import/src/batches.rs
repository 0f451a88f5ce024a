//! Packs rows into commands that stay within the group's limits, and counts their verdicts.
//!
//! Each range has a queue with at most one command in flight, so the rows of a key arrive in the order of their lines.
//! A command is routed by its first row. If a split has moved other rows, they return to the front of the queue, and
//! the next command follows them.

use crate::{BadRow, Options, Row, Target, protocol::Verdict, target::Kind};
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};

/// Commands of other clients wait while one of an import runs, so it stays small whatever the limits.
const FUEL_MAX: u64 = 50_000_000;
const BYTES_MAX: u64 = 512 << 10;
const ROWS_MAX: usize = 4096;
/// A command aims for this fraction of the fuel limit, because rows differ in cost.
const FUEL_DIVISOR: u64 = 4;
/// The factor by which a command may be larger than the last.
const GROWTH: u64 = 4;
/// The number of bad rows that a [`Tally`] lists.
const LISTED_ROWS_MAX: usize = 100;

/// The limits of the group.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub fuel_per_command: u64,
    pub command_bytes_max: u64,
    pub events_per_command_max: u64,
}

/// The number of rows by their verdict.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    pub added: u64,
    pub replaced: u64,
    /// The rows that the table already had.
    pub unchanged: u64,
    pub bad: u64,
    /// The first bad rows, by line.
    pub bad_rows: Vec<BadRow>,
}

/// One command.
#[derive(Debug)]
pub struct Batch {
    pub routing_key: Vec<u8>,
    pub command: Vec<u8>,
    range: String,
    rows: Vec<Row>,
}

/// The plugin's answer to a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub enum Answer<'a> {
    Reply(&'a [u8]),
    Rejection(&'a [u8]),
    Trapped(&'a str),
}

/// Why an import cannot continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The plugin does not accept imports.
    Rejected { cause: String },
    /// The plugin trapped on a single row.
    Trapped { line: u64, message: String },
}

pub struct Batches<'a> {
    target: &'a Target,
    options: &'a Options,
    queues: BTreeMap<String, VecDeque<Row>>,
    fuel_goal: u64,
    /// The space that a command has for rows.
    room_bytes: u64,
    rows_max: usize,
    /// The size of the next command's rows. It always has at least one.
    next_bytes: u64,
    pub tally: Tally,
}

impl<'a> Batches<'a> {
    #[must_use]
    pub fn new(target: &'a Target, options: &'a Options, limits: Limits) -> Self {
        // Each pair of `kv` emits an event.
        let events_max =
            usize::try_from(limits.events_per_command_max).ok().filter(|_| target.kind == Kind::Pairs);
        Self {
            target,
            options,
            queues: BTreeMap::new(),
            fuel_goal: (limits.fuel_per_command / FUEL_DIVISOR).min(FUEL_MAX),
            room_bytes: limits.command_bytes_max.saturating_sub(target.command(options, &[]).len() as u64),
            rows_max: events_max.unwrap_or(ROWS_MAX).clamp(1, ROWS_MAX),
            next_bytes: 0,
            tally: Tally::default(),
        }
    }

    /// Queues a row for the range that probably owns it.
    pub fn push(&mut self, range: &str, row: Row) {
        if row.bytes() > self.room_bytes {
            let message = format!("has {} bytes; raise the group's limit command_bytes_max", row.bytes());
            self.tally.refuse(BadRow { line: row.line, field: String::new(), message });
        } else if let Some(queue) = self.queues.get_mut(range) {
            queue.push_back(row);
        } else {
            self.queues.insert(range.to_owned(), [row].into());
        }
    }

    /// Returns a command for each of up to `ranges_max` ranges. Settle all of them before the next call.
    pub fn take(&mut self, ranges_max: usize) -> Vec<Batch> {
        self.queues.retain(|_, queue| !queue.is_empty());
        let batch = |(range, queue): (&String, &mut VecDeque<Row>)| {
            let mut bytes = 0;
            let fitting = queue.iter().take(self.rows_max).take_while(|row| {
                bytes += row.bytes();
                bytes <= self.next_bytes
            });
            let count = fitting.count().max(1);
            let rows: Vec<_> = queue.drain(..count).collect();
            let command = self.target.command(self.options, &rows);
            Batch { routing_key: rows[0].routing_key.clone(), command, range: range.clone(), rows }
        };
        self.queues.iter_mut().take(ranges_max).map(batch).collect()
    }

    /// Records the answer to a command, and the fuel that it used.
    ///
    /// # Errors
    /// Fails if the plugin refuses the command as a whole, or traps on a single row.
    pub fn settle(&mut self, batch: Batch, answer: Answer<'_>, fuel: u64) -> Result<(), Stop> {
        let (bytes, is_rejection) = match answer {
            Answer::Reply(bytes) => (bytes, false),
            Answer::Rejection(bytes) => (bytes, true),
            Answer::Trapped(message) if batch.rows.len() == 1 => {
                return Err(Stop::Trapped { line: batch.rows[0].line, message: message.to_owned() });
            }
            Answer::Trapped(_) => {
                // Starting again with one row avoids a series of traps, which could freeze the group.
                (self.next_bytes, self.rows_max) = (0, self.rows_max.min(batch.rows.len() / 2));
                self.requeue(batch.range, batch.rows);
                return Ok(());
            }
        };
        // The first row routed the command, so a plugin that disowns it would make the import loop.
        let is_complete =
            |all: &Vec<_>| all.len() == batch.rows.len() && !matches!(all[0], Verdict::Elsewhere);
        let verdicts = self.target.verdicts(bytes, is_rejection).filter(is_complete);
        let verdicts =
            verdicts.ok_or_else(|| Stop::Rejected { cause: self.target.rejection_cause(bytes) })?;
        let (mut done_bytes, mut moved) = (0, Vec::new());
        for (row, verdict) in batch.rows.into_iter().zip(verdicts) {
            let bytes = row.bytes();
            match verdict {
                Verdict::Added => self.tally.added += 1,
                Verdict::Replaced => self.tally.replaced += 1,
                Verdict::Unchanged => self.tally.unchanged += 1,
                Verdict::Refused(problem) => self.tally.refuse(problem.in_columns(self.options).at(row.line)),
                Verdict::Elsewhere => {
                    moved.push(row);
                    continue;
                }
            }
            done_bytes += bytes;
        }
        self.requeue(batch.range, moved);
        let affordable_bytes = done_bytes * self.fuel_goal / fuel.max(1);
        let grown_bytes = GROWTH * done_bytes.max(self.next_bytes);
        self.next_bytes = affordable_bytes.min(grown_bytes).min(self.room_bytes).min(BYTES_MAX);
        Ok(())
    }

    fn requeue(&mut self, range: String, rows: Vec<Row>) {
        let queue = self.queues.entry(range).or_default();
        rows.into_iter().rev().for_each(|row| queue.push_front(row));
    }
}

impl Row {
    /// Returns the space that the row takes in a command.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.encoded.len() as u64
    }
}

impl Tally {
    pub fn refuse(&mut self, row: BadRow) {
        self.bad += 1;
        self.bad_rows.insert(self.bad_rows.partition_point(|listed| listed.line <= row.line), row);
        self.bad_rows.truncate(LISTED_ROWS_MAX);
    }

    /// Returns the number of rows that are not bad.
    #[must_use]
    pub fn good(&self) -> u64 {
        self.added + self.replaced + self.unchanged
    }
}
