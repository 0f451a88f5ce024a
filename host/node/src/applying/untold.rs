//! What was applied, and the shard was not told of at once.
//!
//! The shard hands over no more than so many bytes before it hears that some of them are applied. As long as
//! it is far from that and entries are small, nothing waits for the news, and to wake a thread for it costs
//! about as much as a small entry.

use super::ApplyEffect;
use quorate_consensus::{CommittedEntry, EntryBody, GroupInput, LARGE_ENTRY_COMMANDS, RequestId};

/// What a command counts beside its bytes.
const COMMAND_FRAME_BYTES: usize = 32;

pub(super) struct Untold {
    bytes: usize,
    bytes_max: usize,
    /// Whether further commands may wait for the news.
    is_awaited: bool,
}

impl Untold {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes: 0, bytes_max, is_awaited: false }
    }

    /// These entries are to be applied.
    pub(super) fn add(&mut self, entries: &[(CommittedEntry, Vec<RequestId>)]) {
        for (entry, requests) in entries {
            self.is_awaited |= requests.len() >= LARGE_ENTRY_COMMANDS;
            if let EntryBody::Commands { commands, .. } = &entry.body {
                self.bytes +=
                    commands.iter().map(|command| COMMAND_FRAME_BYTES + command.size()).sum::<usize>();
            }
        }
    }

    /// All entries up to this one are applied.
    pub(super) fn tell<W>(&mut self, index: u64) -> ApplyEffect<W> {
        let news = GroupInput::Applied { index };
        if self.bytes < self.bytes_max && !self.is_awaited {
            return ApplyEffect::TellAside(news);
        }
        (self.bytes, self.is_awaited) = (0, false);
        ApplyEffect::Tell(news)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::Command;

    fn entry(bytes: usize) -> (CommittedEntry, Vec<RequestId>) {
        let body = EntryBody::Commands { time_ms: 0, commands: vec![Command::new(vec![0; bytes])] };
        (CommittedEntry { index: 1, term: 1, body }, Vec::new())
    }

    #[test]
    fn the_shard_is_told_at_once_when_much_was_applied_and_else_aside() {
        let mut untold = Untold::new(1_000);
        let is_told = [100, 400, 500, 10].map(|bytes| {
            untold.add(&[entry(bytes)]);
            matches!(untold.tell::<()>(1), ApplyEffect::Tell(GroupInput::Applied { index: 1 }))
        });
        assert_eq!(is_told, [false, false, true, false]);
    }

    #[test]
    fn the_shard_is_told_at_once_of_an_entry_with_many_callers() {
        let mut untold = Untold::new(usize::MAX);
        let is_told = [LARGE_ENTRY_COMMANDS - 1, LARGE_ENTRY_COMMANDS, 0].map(|callers| {
            untold.add(&[(entry(1).0, vec![RequestId(1); callers])]);
            matches!(untold.tell::<()>(1), ApplyEffect::Tell(_))
        });
        assert_eq!(is_told, [false, true, false]);
    }
}
