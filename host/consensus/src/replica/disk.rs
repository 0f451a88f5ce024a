//! What is on its way to disk, and what waits for it.

use crate::HardState;
use raft::eraftpb::Message;
use std::{collections::VecDeque, mem};

/// A write that is on its way.
struct Outstanding {
    number: u64,
    /// The last of raft's readies that needs no write from this one on.
    ready_before: u64,
    /// The first entry that the write puts into the log, or takes out of it.
    first: u64,
    /// How far the log is committed by its hard state.
    commit: u64,
}

#[derive(Default)]
pub(crate) struct Disk {
    /// The writes that are handed out and not yet persisted.
    outstanding: VecDeque<Outstanding>,
    /// The number of the last write.
    last: u64,
    /// The number that raft gave to the last ready.
    last_ready: u64,
    /// How far the log is committed by what is on disk.
    commit: u64,
    /// The number of the write that carries the latest term and vote.
    vote_number: u64,
    written: HardState,
    held: Vec<(u64, Message)>,
    /// The oldest write that was on its way at the last tick, and the ticks that it has been.
    oldest: (u64, usize),
}

impl Disk {
    /// `commit` is how far the log is found to be committed, which its hard state may not say.
    pub(crate) fn new(written: HardState, commit: u64) -> Self {
        Self { written, commit, ..Self::default() }
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.outstanding.shrink_to_fit();
        self.held.shrink_to_fit();
    }

    /// Whether nothing is on its way to disk, and nothing waits for that.
    pub(crate) fn is_empty(&self) -> bool {
        self.outstanding.is_empty() && self.held.is_empty()
    }

    /// So many ticks have passed.
    pub(crate) fn tick(&mut self, passed: usize) {
        let (number, ticks) = self.oldest;
        self.oldest = match self.outstanding.front() {
            Some(write) if write.number == number => (number, ticks.saturating_add(passed)),
            Some(write) => (write.number, 0),
            None => (0, 0),
        };
    }

    /// The ticks for which no write has been finished, though there was one.
    pub(crate) fn unwritten_ticks(&self) -> usize {
        self.oldest.1
    }

    /// The number of the write of this ready, with the hard state if it is another than the last written.
    /// `first` is the first entry that the write changes; none when the log stays as it is.
    pub(crate) fn write(
        &mut self,
        ready: u64,
        first: Option<u64>,
        state: HardState,
    ) -> (u64, Option<HardState>) {
        self.check(state);
        let number = self.begin(ready - 1, first, state);
        if (state.term, state.vote) != (self.written.term, self.written.vote) {
            self.vote_number = number;
        }
        let is_new = state != self.written;
        self.written = state;
        (number, is_new.then_some(state))
    }

    /// The hard state to write although raft does not ask for it, and the number to write it under.
    pub(crate) fn write_unasked(&mut self, state: HardState) -> (u64, HardState) {
        self.check(state);
        self.written = state;
        (self.begin(self.last_ready, None, state), state)
    }

    fn begin(&mut self, ready_before: u64, first: Option<u64>, state: HardState) -> u64 {
        self.last += 1;
        let (number, first) = (self.last, first.unwrap_or(u64::MAX));
        self.outstanding.push_back(Outstanding { number, ready_before, first, commit: state.commit });
        number
    }

    /// Asserts that neither term nor commit go back, and that a vote is given once a term: else this replica
    /// could help two leaders of one term into office.
    fn check(&self, next: HardState) {
        let last = self.written;
        let is_next = next.term > last.term
            || (next.term == last.term && (last.vote.is_none() || next.vote == last.vote));
        assert!(
            is_next && next.commit >= last.commit,
            "invalid hard state transition from {last:?} to {next:?}"
        );
    }

    /// raft made a ready. With nothing to wait for, all up to it count as persisted.
    pub(crate) fn made(&mut self, number: u64) -> Option<u64> {
        self.last_ready = number;
        self.outstanding.is_empty().then_some(number)
    }

    /// The host has written everything up to `number`. Gives the last ready that counts as persisted with
    /// that.
    pub(crate) fn persisted(&mut self, number: u64) -> u64 {
        while let Some(write) = self.outstanding.pop_front_if(|write| write.number <= number) {
            self.commit = write.commit;
        }
        self.outstanding.front().map_or(self.last_ready, |write| write.ready_before)
    }

    /// How far the log is committed by what is on disk. A replica that crashes knows no more.
    pub(crate) fn commit(&self) -> u64 {
        self.commit
    }

    /// The last write that is on disk with all before it.
    fn persisted_up_to(&self) -> u64 {
        self.outstanding.front().map_or(self.last, |write| write.number - 1)
    }

    /// Keeps this message until all that is handed out now is persisted.
    pub(crate) fn hold(&mut self, message: Message) {
        self.held.push((self.outstanding.back().map_or(0, |write| write.number), message));
    }

    /// Keeps this message of a leader until its own term and vote are persisted. Its entries need not be:
    /// they are written here while they are on their way to others. But a leader that forgets its term could
    /// lead in it twice.
    pub(crate) fn hold_for_vote(&mut self, message: Message) {
        self.held.push((self.vote_number, message));
    }

    /// Whether the log is on disk up to this entry.
    pub(crate) fn keeps_log(&self, index: u64) -> bool {
        self.outstanding.iter().all(|write| index < write.first)
    }

    /// Whether the term and the vote of this state are on disk.
    pub(crate) fn keeps_vote(&self, state: HardState) -> bool {
        (state.term, state.vote) == (self.written.term, self.written.vote)
            && self.vote_number <= self.persisted_up_to()
    }

    /// The messages that need wait no longer, in the order they were made.
    pub(crate) fn take_sendable(&mut self) -> Vec<Message> {
        if self.held.is_empty() {
            return Vec::new();
        }
        let persisted = self.persisted_up_to();
        let (ready, held) =
            mem::take(&mut self.held).into_iter().partition(|(number, _)| *number <= persisted);
        self.held = held;
        let ready: Vec<(u64, Message)> = ready;
        ready.into_iter().map(|(_, message)| message).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::ReplicaId;
    use std::panic::catch_unwind;

    #[test]
    fn neither_term_nor_vote_nor_commit_is_taken_back() {
        let state = |term, vote, commit| HardState { term, vote: Some(ReplicaId(vote)), commit };
        let is_written = |next| catch_unwind(|| Disk::new(state(5, 1, 9), 9).write(1, None, next)).is_ok();
        for next in [state(5, 1, 9), state(5, 1, 10), state(6, 2, 9)] {
            assert!(is_written(next), "{next:?}");
        }
        for next in
            [state(4, 1, 9), state(5, 2, 9), state(5, 1, 8), HardState { vote: None, ..state(5, 1, 9) }]
        {
            assert!(!is_written(next), "{next:?}");
        }
    }

    #[test]
    fn an_entry_is_on_disk_once_no_write_on_its_way_changes_it() {
        let mut disk = Disk::default();
        disk.write(1, Some(5), HardState::default());
        disk.write(2, None, HardState::default());
        disk.write(3, Some(6), HardState::default());
        assert_eq!([4, 5, 6].map(|index| disk.keeps_log(index)), [true, false, false]);
        disk.persisted(2);
        assert_eq!([4, 5, 6].map(|index| disk.keeps_log(index)), [true, true, false]);
        disk.persisted(3);
        assert!(disk.keeps_log(6));
    }
}
