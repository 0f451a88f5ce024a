//! Tracks the commands that a leader has committed and not yet applied.
//!
//! If apply is slower than the log, a queue forms. A queue in front of apply would consist of small entries,
//! each with its own cost on every replica. The leader queues in front of the log instead, where commands can
//! share an entry.

use std::collections::VecDeque;

#[derive(Default)]
pub(crate) struct ApplyBacklog {
    /// The index and the number of requests of each entry.
    entries: VecDeque<(u64, usize)>,
    commands: usize,
}

impl ApplyBacklog {
    /// Records an entry that was dispatched to apply.
    pub(super) fn push(&mut self, index: u64, commands: usize) {
        self.entries.push_back((index, commands));
        self.commands += commands;
    }

    /// Removes the entries up to and including `index`.
    pub(super) fn on_applied(&mut self, index: u64) {
        while let Some((_, commands)) = self.entries.pop_front_if(|(entry, _)| *entry <= index) {
            self.commands -= commands;
        }
    }

    pub(super) fn commands(&self) -> usize {
        self.commands
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.entries.shrink_to_fit();
    }
}
