//! Tracks a replica's log writes in flight, and holds back the messages that depend on them.

use crate::HardState;
use raft::eraftpb::Message;
use std::{collections::VecDeque, mem};

/// A write that has been issued and is not yet durable.
struct PendingWrite {
    sequence: u64,
    /// The number of the last raft-rs `Ready` that depends on neither this write nor a later one.
    ready_before: u64,
    /// The first index that the write appends or removes, or `u64::MAX` if it leaves the log unchanged.
    first_index: u64,
    /// The commit index in the write's hard state.
    commit: u64,
}

#[derive(Default)]
pub(crate) struct DiskState {
    /// The writes that have been issued and are not yet durable, oldest first.
    pending: VecDeque<PendingWrite>,
    /// The sequence number of the last issued write.
    last_sequence: u64,
    /// The number of the last raft-rs `Ready`.
    last_ready: u64,
    /// The commit index that is on disk.
    commit: u64,
    /// The sequence number of the write that carries the latest term and vote.
    vote_sequence: u64,
    last_hard_state: HardState,
    held_messages: Vec<(u64, Message)>,
    /// The sequence number of the oldest pending write at the last tick, and the ticks for which it has been
    /// the oldest.
    oldest_pending: (u64, usize),
}

impl DiskState {
    /// `commit` is the commit index established when the replica was opened, which may exceed that in
    /// `last_hard_state`.
    pub(crate) fn new(last_hard_state: HardState, commit: u64) -> Self {
        Self { last_hard_state, commit, ..Self::default() }
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.pending.shrink_to_fit();
        self.held_messages.shrink_to_fit();
    }

    /// Whether there are no pending writes and no messages waiting for a write to become durable.
    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.held_messages.is_empty()
    }

    /// Ages the oldest pending write by `elapsed` ticks.
    pub(crate) fn tick(&mut self, elapsed: usize) {
        let (sequence, ticks) = self.oldest_pending;
        self.oldest_pending = match self.pending.front() {
            Some(write) if write.sequence == sequence => (sequence, ticks.saturating_add(elapsed)),
            Some(write) => (write.sequence, 0),
            None => (0, 0),
        };
    }

    /// Returns the ticks for which a write has been pending without any write completing.
    pub(crate) fn wait_ticks(&self) -> usize {
        self.oldest_pending.1
    }

    /// Registers the write for a `Ready`. Returns its sequence number, and the hard state if that has
    /// changed. `first` is the first index that the write changes, or `None` if the log is unchanged.
    pub(crate) fn start_write(
        &mut self,
        ready: u64,
        first: Option<u64>,
        state: HardState,
    ) -> (u64, Option<HardState>) {
        self.assert_valid_transition(state);
        let sequence = self.push_write(ready - 1, first, state);
        if (state.term, state.vote) != (self.last_hard_state.term, self.last_hard_state.vote) {
            self.vote_sequence = sequence;
        }
        let is_new = state != self.last_hard_state;
        self.last_hard_state = state;
        (sequence, is_new.then_some(state))
    }

    /// Registers a write of the hard state that raft-rs did not request. Returns its sequence number and the
    /// state.
    pub(crate) fn start_hard_state_write(&mut self, state: HardState) -> (u64, HardState) {
        self.assert_valid_transition(state);
        self.last_hard_state = state;
        (self.push_write(self.last_ready, None, state), state)
    }

    fn push_write(&mut self, ready_before: u64, first: Option<u64>, state: HardState) -> u64 {
        self.last_sequence += 1;
        let (sequence, first_index) = (self.last_sequence, first.unwrap_or(u64::MAX));
        self.pending.push_back(PendingWrite { sequence, ready_before, first_index, commit: state.commit });
        sequence
    }

    /// Asserts that the term and the commit index never decrease, and that the vote never changes within a
    /// term. Otherwise this replica could help elect two leaders in one term.
    fn assert_valid_transition(&self, next: HardState) {
        let last = self.last_hard_state;
        let is_valid = next.term > last.term
            || (next.term == last.term && (last.vote.is_none() || next.vote == last.vote));
        assert!(
            is_valid && next.commit >= last.commit,
            "invalid hard state transition from {last:?} to {next:?}"
        );
    }

    /// Records a new `Ready`. Returns its number if no write is pending, in which case it already counts as
    /// persisted.
    pub(crate) fn record_ready(&mut self, number: u64) -> Option<u64> {
        self.last_ready = number;
        self.pending.is_empty().then_some(number)
    }

    /// Completes all writes up to `sequence`. Returns the number of the last `Ready` that now counts as
    /// persisted.
    pub(crate) fn on_persisted(&mut self, sequence: u64) -> u64 {
        while let Some(write) = self.pending.pop_front_if(|write| write.sequence <= sequence) {
            self.commit = write.commit;
        }
        self.pending.front().map_or(self.last_ready, |write| write.ready_before)
    }

    /// The commit index on disk, which is all that the replica would know after a crash.
    pub(crate) fn commit(&self) -> u64 {
        self.commit
    }

    /// Returns the sequence number up to which all writes are durable.
    fn durable_sequence(&self) -> u64 {
        self.pending.front().map_or(self.last_sequence, |write| write.sequence - 1)
    }

    /// Holds a message until all writes issued so far are durable.
    pub(crate) fn hold(&mut self, message: Message) {
        self.held_messages.push((self.pending.back().map_or(0, |write| write.sequence), message));
    }

    /// Holds a leader's message until its term and vote are durable, since a leader that forgot its term
    /// could lead in it twice. The entries need not be durable: they are written in parallel with
    /// replication.
    pub(crate) fn hold_for_vote(&mut self, message: Message) {
        self.held_messages.push((self.vote_sequence, message));
    }

    /// Whether the log is durable up to `index`.
    pub(crate) fn is_log_durable(&self, index: u64) -> bool {
        self.pending.iter().all(|write| index < write.first_index)
    }

    /// Whether the term and the vote of `state` are durable.
    pub(crate) fn is_vote_durable(&self, state: HardState) -> bool {
        (state.term, state.vote) == (self.last_hard_state.term, self.last_hard_state.vote)
            && self.vote_sequence <= self.durable_sequence()
    }

    /// Removes and returns the held messages whose writes are durable, in their original order.
    pub(crate) fn take_sendable(&mut self) -> Vec<Message> {
        if self.held_messages.is_empty() {
            return Vec::new();
        }
        let persisted = self.durable_sequence();
        let (ready, held_messages) =
            mem::take(&mut self.held_messages).into_iter().partition(|(sequence, _)| *sequence <= persisted);
        self.held_messages = held_messages;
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
    fn term_vote_and_commit_never_regress() {
        let state = |term, vote, commit| HardState { term, vote: Some(ReplicaId(vote)), commit };
        let is_written =
            |next| catch_unwind(|| DiskState::new(state(5, 1, 9), 9).start_write(1, None, next)).is_ok();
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
    fn entry_is_durable_once_no_pending_write_changes_it() {
        let mut disk = DiskState::default();
        disk.start_write(1, Some(5), HardState::default());
        disk.start_write(2, None, HardState::default());
        disk.start_write(3, Some(6), HardState::default());
        assert_eq!([4, 5, 6].map(|index| disk.is_log_durable(index)), [true, false, false]);
        disk.on_persisted(2);
        assert_eq!([4, 5, 6].map(|index| disk.is_log_durable(index)), [true, true, false]);
        disk.on_persisted(3);
        assert!(disk.is_log_durable(6));
    }
}
