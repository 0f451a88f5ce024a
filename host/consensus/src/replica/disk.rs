//! Tracks a replica's log writes in flight, and holds back the messages that depend on them.

use crate::HardState;
use raft::eraftpb::Message;
use std::{collections::VecDeque, mem};

/// A write that has been issued and is not yet durable.
struct Outstanding {
    number: u64,
    /// The number of the last raft-rs `Ready` that depends on neither this write nor a later one.
    ready_before: u64,
    /// The first index that the write appends or removes, or `u64::MAX` if it leaves the log unchanged.
    first: u64,
    /// The commit index in the write's hard state.
    commit: u64,
}

#[derive(Default)]
pub(crate) struct Disk {
    /// The writes that have been issued and are not yet durable, oldest first.
    outstanding: VecDeque<Outstanding>,
    /// The sequence number of the last issued write.
    last: u64,
    /// The number of the last raft-rs `Ready`.
    last_ready: u64,
    /// The commit index that is on disk.
    commit: u64,
    /// The sequence number of the write that carries the latest term and vote.
    vote_number: u64,
    written: HardState,
    held: Vec<(u64, Message)>,
    /// The sequence number of the oldest pending write at the last tick, and the ticks for which it has been
    /// the oldest.
    oldest: (u64, usize),
}

impl Disk {
    /// `commit` is the commit index established when the replica was opened, which may exceed that in
    /// `last_hard_state`.
    pub(crate) fn new(written: HardState, commit: u64) -> Self {
        Self { written, commit, ..Self::default() }
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.outstanding.shrink_to_fit();
        self.held.shrink_to_fit();
    }

    /// Whether there are no pending writes and no held messages.
    pub(crate) fn is_empty(&self) -> bool {
        self.outstanding.is_empty() && self.held.is_empty()
    }

    /// Ages the oldest pending write by `elapsed` ticks.
    pub(crate) fn tick(&mut self, passed: usize) {
        let (number, ticks) = self.oldest;
        self.oldest = match self.outstanding.front() {
            Some(write) if write.number == number => (number, ticks.saturating_add(passed)),
            Some(write) => (write.number, 0),
            None => (0, 0),
        };
    }

    /// Returns the ticks for which a write has been pending without any write completing.
    pub(crate) fn unwritten_ticks(&self) -> usize {
        self.oldest.1
    }

    /// Registers the write for a `Ready`. Returns its sequence number, and the hard state if that has
    /// changed. `first` is the first index that the write changes, or `None` if the log is unchanged.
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

    /// Registers a write of the hard state that raft-rs did not request. Returns its sequence number and the
    /// state.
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

    /// Asserts that the term and the commit index never decrease, and that the vote never changes within a
    /// term. Otherwise this replica could help elect two leaders in one term.
    fn check(&self, next: HardState) {
        let last = self.written;
        let is_next = next.term > last.term
            || (next.term == last.term && (last.vote.is_none() || next.vote == last.vote));
        assert!(
            is_next && next.commit >= last.commit,
            "invalid hard state transition from {last:?} to {next:?}"
        );
    }

    /// Records a new `Ready`. Returns its number if no write is pending, in which case it already counts as
    /// persisted.
    pub(crate) fn made(&mut self, number: u64) -> Option<u64> {
        self.last_ready = number;
        self.outstanding.is_empty().then_some(number)
    }

    /// Completes all writes up to `sequence`. Returns the number of the last `Ready` that now counts as
    /// persisted.
    pub(crate) fn persisted(&mut self, number: u64) -> u64 {
        while let Some(write) = self.outstanding.pop_front_if(|write| write.number <= number) {
            self.commit = write.commit;
        }
        self.outstanding.front().map_or(self.last_ready, |write| write.ready_before)
    }

    /// The commit index on disk, which is all that the replica would know after a crash.
    pub(crate) fn commit(&self) -> u64 {
        self.commit
    }

    /// Returns the sequence number up to which all writes are durable.
    fn persisted_up_to(&self) -> u64 {
        self.outstanding.front().map_or(self.last, |write| write.number - 1)
    }

    /// Holds a message until all writes issued so far are durable.
    pub(crate) fn hold(&mut self, message: Message) {
        self.held.push((self.outstanding.back().map_or(0, |write| write.number), message));
    }

    /// Holds a leader's message until its term and vote are durable, since a leader that forgot its term
    /// could lead in it twice. The entries need not be durable: they are written in parallel with
    /// replication.
    pub(crate) fn hold_for_vote(&mut self, message: Message) {
        self.held.push((self.vote_number, message));
    }

    /// Whether the log is durable up to `index`.
    pub(crate) fn keeps_log(&self, index: u64) -> bool {
        self.outstanding.iter().all(|write| index < write.first)
    }

    /// Whether the term and the vote of `state` are durable.
    pub(crate) fn keeps_vote(&self, state: HardState) -> bool {
        (state.term, state.vote) == (self.written.term, self.written.vote)
            && self.vote_number <= self.persisted_up_to()
    }

    /// Removes and returns the held messages whose writes are durable, in their original order.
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
