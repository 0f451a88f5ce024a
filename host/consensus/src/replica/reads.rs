//! Batches linearizable reads into ReadIndex rounds, and retries rounds whose response is lost.

use crate::{Effect, Refusal, RequestId, replica::proposals::refuse};
use bytes::Bytes;
use quorate_types::GroupId;
use raft::eraftpb::Message;
use std::{collections::VecDeque, mem};

/// The maximum number of ReadIndex rounds in flight. Further reads wait and share a later round.
const ROUNDS_MAX: usize = 4;
/// The maximum number of forwarded reads that a leader holds until it can confirm them.
const FORWARDED_MAX: usize = 256;

/// One ReadIndex request, shared by all the reads that were waiting when it began.
struct ReadRound {
    number: u64,
    requests: Vec<RequestId>,
    /// This replica's commit index when the round began.
    committed: u64,
    ticks: usize,
}

#[derive(Default)]
pub(crate) struct Reads {
    /// Distinguishes this incarnation of the replica from others whose responses may still be in flight.
    nonce: u64,
    next_round: u64,
    waiting: Vec<RequestId>,
    rounds: VecDeque<ReadRound>,
    forwarded: Vec<Message>,
    ticks_without_leader: usize,
}

impl Reads {
    pub(crate) fn new(nonce: u64) -> Self {
        Self { nonce, ..Self::default() }
    }

    fn count(&self) -> usize {
        self.waiting.len() + self.rounds.iter().map(|round| round.requests.len()).sum::<usize>()
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.waiting.shrink_to_fit();
        self.rounds.shrink_to_fit();
        self.forwarded.shrink_to_fit();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count() == 0 && self.forwarded.is_empty()
    }

    pub(crate) fn push(&mut self, request: RequestId, waiting_reads_max: usize) -> Result<(), Refusal> {
        if self.count() >= waiting_reads_max {
            return Err(Refusal::TooManyReads { waiting_reads_max });
        }
        self.waiting.push(request);
        Ok(())
    }

    /// Holds a read that a follower forwarded and that cannot be confirmed yet.
    pub(crate) fn hold(&mut self, message: Message) {
        if self.forwarded.len() < FORWARDED_MAX {
            self.forwarded.push(message);
        }
    }

    pub(crate) fn take_held(&mut self) -> Vec<Message> {
        mem::take(&mut self.forwarded)
    }

    /// Starts a round if reads are waiting, and returns the context for its ReadIndex request.
    pub(crate) fn begin_round(&mut self, committed: u64) -> Option<Vec<u8>> {
        if self.waiting.is_empty() || self.rounds.len() >= ROUNDS_MAX {
            return None;
        }
        let (number, requests) = (self.next_round, mem::take(&mut self.waiting));
        self.next_round += 1;
        self.rounds.push_back(ReadRound { number, requests, committed, ticks: 0 });
        Some([self.nonce.to_be_bytes(), number.to_be_bytes()].concat())
    }

    /// Completes the round that `context` identifies, and all earlier rounds, for which its read index is
    /// also valid.
    pub(crate) fn on_read_index(
        &mut self,
        group: GroupId,
        context: &Bytes,
        index: u64,
        effects: &mut Vec<Effect>,
    ) {
        let Some((nonce, number)) = context.split_first_chunk::<8>() else { return };
        let Ok(number) = number.try_into().map(u64::from_be_bytes) else { return };
        if u64::from_be_bytes(*nonce) != self.nonce || !self.rounds.iter().any(|round| round.number == number)
        {
            return;
        }
        while let Some(round) = self.rounds.pop_front_if(|round| round.number <= number) {
            // A read must see all entries committed before it began, because they may have been acknowledged
            // to a client.
            let committed_before = round.committed;
            assert!(
                index >= committed_before,
                "a read is answered at entry {index}, but entry {committed_before} was committed before it \
                 began"
            );
            let requests = round.requests.into_iter();
            effects.extend(requests.map(|request| Effect::ReadReady { group, request, index }));
        }
    }

    /// Requeues all rounds in flight, because their responses will not arrive.
    pub(crate) fn retry_all(&mut self) {
        let in_flight = self.rounds.drain(..).flat_map(|round| round.requests);
        self.waiting = in_flight.chain(mem::take(&mut self.waiting)).collect();
        self.forwarded.clear();
    }

    /// Retries rounds that have timed out, and refuses the waiting reads if the group has had no leader for
    /// two election timeouts.
    pub(crate) fn tick(
        &mut self,
        group: GroupId,
        has_leader: bool,
        election_ticks: usize,
        effects: &mut Vec<Effect>,
    ) {
        for round in &mut self.rounds {
            round.ticks += 1;
        }
        // A live leader responds in far less than half an election timeout.
        while let Some(round) = self.rounds.pop_front_if(|round| round.ticks > election_ticks.div_ceil(2)) {
            self.waiting.extend(round.requests);
        }
        self.ticks_without_leader = if has_leader { 0 } else { self.ticks_without_leader + 1 };
        if self.ticks_without_leader > 2 * election_ticks {
            let cause = "it has no leader";
            refuse(group, mem::take(&mut self.waiting), &Refusal::Unavailable { cause }, effects);
        }
    }

    pub(crate) fn close(&mut self, group: GroupId, effects: &mut Vec<Effect>) {
        self.retry_all();
        refuse(group, mem::take(&mut self.waiting), &Refusal::Closed { appended: false }, effects);
    }
}
