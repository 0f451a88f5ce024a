//! Simulates client reads. As on a real server, the node retries each read until the client's deadline.

use crate::{
    cluster::Simulation,
    events::Event,
    node::{ApplyInput, Caller},
    planted::Bug,
};
use quorate_consensus::{Input, Request, RequestId};
use quorate_node::requests::{Consistency, ReadAttemptFailure, ReadStep, Unanswered};
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// The longest time that a client waits for a read.
const READ_MS_MAX: u64 = 3_000;
/// The largest staleness that a client allows in a bounded-staleness read.
const STALENESS_MS_MAX: u64 = 1_000;

/// A client's read that has not been answered yet.
#[derive(Debug)]
struct ClientRead {
    node: NodeId,
    life: u64,
    group: GroupId,
    consistency: Consistency,
    /// The client's deadline, on the node's monotonic clock.
    until: Duration,
    /// Increases with every attempt and backoff, so that the timers of earlier ones are ignored.
    turn: u32,
    attempt: Attempt,
}

/// The state of a read's current attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    /// The read waits for its retry delay to pass.
    Paused,
    /// The read waits for Raft's read index. Holds the request ID and the node's time of the request.
    Asked(RequestId, Duration),
    /// The read index is known, and the read waits for the replica.
    Confirmed,
}

/// Tracks pending reads, and when each index was observed by a completed operation. The latter gives the
/// oldest state that a bounded-staleness read may return.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    waiting: BTreeMap<RequestId, ClientRead>,
    finished: BTreeMap<GroupId, Vec<(Duration, u64)>>,
}

impl Reads {
    /// Records that completed operations have observed all entries up to `index` by the time `now`.
    pub(super) fn note_finished(&mut self, group: GroupId, now: Duration, index: u64) {
        self.finished.entry(group).or_default().push((now, index));
    }

    fn finished_by(&self, group: GroupId, moment: Duration) -> u64 {
        let noted = self.finished.get(&group).map_or(&[][..], Vec::as_slice);
        let before = noted.partition_point(|(noted, _)| *noted <= moment);
        noted[..before].last().map_or(0, |(_, index)| *index)
    }

    /// Forgets the observed indexes of a group that is being recovered, because the recovery may lose those
    /// entries.
    pub(crate) fn end_era(&mut self, group: GroupId) {
        self.finished.remove(&group);
    }
}

impl Simulation {
    /// Starts a client's read of a random counter at `node`.
    pub(crate) fn ask(&mut self, node: NodeId, group: GroupId) {
        let (key, read) = (self.key(group), self.number());
        let consistency = self.draw_consistency();
        let (now, finished) = (self.now, self.checks.finished(group));
        self.reads.note_finished(group, now, finished);
        if let Consistency::Bounded { max_staleness } = consistency {
            let oldest = now.saturating_sub(self.node(node).clock.true_time(max_staleness));
            let floor = self.reads.finished_by(group, oldest);
            self.history.ask_stale(read, (group, key), node, floor);
        } else {
            self.history.ask(read, (group, key), node, None, bytes::Bytes::new(), finished);
        }
        if self.reads_early(node, group, read) {
            return;
        }
        let waits = Duration::from_millis(self.random.clients.between(READ_MS_MAX / 6, READ_MS_MAX));
        let (until, life) = (self.clocks(node).monotonic + waits, self.node(node).life);
        let attempt = Attempt::Paused;
        let read_of = ClientRead { node, life, group, consistency, until, turn: 0, attempt };
        self.reads.waiting.insert(read, read_of);
        self.attempt_read(read);
    }

    fn draw_consistency(&mut self) -> Consistency {
        let random = &mut self.random.clients;
        match random.below(100) {
            0..40 => Consistency::Lease,
            40..55 => {
                let max_staleness = Duration::from_millis(random.between(1, STALENESS_MS_MAX));
                Consistency::Bounded { max_staleness }
            }
            _ => Consistency::Linearizable,
        }
    }

    /// For `Bug::ReadBeforeFirstCommit`: a new leader answers from its current state. Returns whether the bug
    /// took effect.
    fn reads_early(&mut self, node: NodeId, group: GroupId, read: RequestId) -> bool {
        let bug = self.settings.bug == Some(Bug::ReadBeforeFirstCommit);
        let early = bug && self.local(node, group).is_some_and(|local| local.leads() && !local.established);
        if early {
            self.read_state(node, group, read, 0);
        }
        early
    }

    /// Queries the plugin once the replica has applied `index`.
    fn read_state(&mut self, node: NodeId, group: GroupId, read: RequestId, index: u64) {
        let who = Caller::Client(read);
        self.work(node, group, ApplyInput::Read { index, waiter: who, runs_query: true });
    }

    fn attempt_read(&mut self, read: RequestId) {
        let Some(&ClientRead { node, group, consistency, until, .. }) = self.reads.waiting.get(&read) else {
            return;
        };
        let now = self.clocks(node).monotonic;
        let Some(local) = self.local(node, group) else {
            // A node without a replica refuses the read immediately.
            self.reads.waiting.remove(&read);
            return self.history.refused(read);
        };
        let (freshness, applied) = (local.freshness, local.applied().index);
        let mode = consistency.read_mode(|staleness| freshness.is_within(staleness, now, applied));
        let attempt = match mode {
            Some(mode) => {
                let request = self.request_for(node, Some(read));
                self.tell(node, [Input::request(group, request, Request::Read(mode))]);
                Attempt::Asked(request, now)
            }
            None => {
                self.coverage.reads_unconfirmed += 1;
                self.read_state(node, group, read, 0);
                Attempt::Confirmed
            }
        };
        let patience = self.plan.reads().attempt_timeout(until.saturating_sub(now));
        self.turn_read(read, attempt, patience);
    }

    /// Sets the state of a read's attempt, and arms its timer to fire `after` this time on the node's clock.
    fn turn_read(&mut self, read: RequestId, attempt: Attempt, after: Duration) {
        let Some(waiting) = self.reads.waiting.get_mut(&read) else { return };
        waiting.turn += 1;
        waiting.attempt = attempt;
        let (node, turn) = (waiting.node, waiting.turn);
        // The delay is never zero, because the node's clock is rounded and might not advance.
        let after = self.node(node).clock.true_time(after) + Duration::from_micros(1);
        self.push(after, Event::ReadDue { node, read, turn });
    }

    /// Handles the expiry of a read's attempt timeout or retry delay.
    pub(crate) fn read_due(&mut self, read: RequestId, turn: u32) {
        let Some(waiting) = self.reads.waiting.get(&read).filter(|waiting| waiting.turn == turn) else {
            return;
        };
        let (node, life, attempt) = (waiting.node, waiting.life, waiting.attempt);
        if self.history.asked(read).is_none() || self.node(node).life != life {
            // The read has been answered, or its node has crashed.
            self.reads.waiting.remove(&read);
        } else if attempt == Attempt::Paused {
            self.attempt_read(read);
        } else {
            self.read_came(read, ReadAttemptFailure::NoResponse { is_confirmed: attempt == Attempt::Confirmed });
        }
    }

    /// Handles a read index request that Raft did not fulfill.
    pub(crate) fn read_refused(&mut self, read: RequestId, request: RequestId, unanswered: Unanswered) {
        let attempt = self.reads.waiting.get(&read).map(|waiting| waiting.attempt);
        // Only the latest attempt counts.
        if matches!(attempt, Some(Attempt::Asked(last, _)) if last == request) {
            self.read_came(read, ReadAttemptFailure::Unanswered(unanswered));
        }
    }

    /// Waits, retries or fails a read after an unsuccessful attempt, as the retry policy decides.
    fn read_came(&mut self, read: RequestId, came: ReadAttemptFailure) {
        let Some(&ClientRead { node, until, attempt, .. }) = self.reads.waiting.get(&read) else { return };
        let remaining = until.saturating_sub(self.clocks(node).monotonic);
        match self.plan.reads().next_step(remaining, came) {
            ReadStep::Wait => self.turn_read(read, attempt, remaining),
            ReadStep::Retry(pause) => {
                self.coverage.reads_again += 1;
                self.turn_read(read, Attempt::Paused, pause);
            }
            ReadStep::Fail(_) => {
                self.reads.waiting.remove(&read);
                self.history.refused(read);
            }
        }
    }

    /// Handles Raft's read index, which the replica must apply before it answers the read.
    pub(crate) fn read_confirmed(&mut self, read: RequestId, request: RequestId, index: u64) {
        let Some(waiting) = self.reads.waiting.get_mut(&read) else { return };
        let (node, group, consistency) = (waiting.node, waiting.group, waiting.consistency);
        let Attempt::Asked(last, asked) = waiting.attempt else { return };
        if last != request {
            return;
        }
        waiting.attempt = Attempt::Confirmed;
        if let Some(local) = self.local(node, group).filter(|_| consistency != Consistency::Lease) {
            local.freshness.confirm(asked, index);
        }
        self.read_state(node, group, read, index);
    }
}
