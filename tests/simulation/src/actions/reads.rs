//! Simulates client reads. As on a real server, the node retries each read until the client's deadline.

use crate::{
    cluster::Simulation,
    events::Event,
    node::{ApplyInput, Waiter},
    planted::Bug,
};
use quorate_consensus::{Input, Request, RequestId};
use quorate_node::requests::{Consistency, ReadAttemptFailure, ReadStep, Unanswered};
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// The longest time that a client waits for a read.
const READ_TIMEOUT_MS_MAX: u64 = 3_000;
/// The largest staleness that a client allows in a bounded-staleness read.
const STALENESS_MS_MAX: u64 = 1_000;

/// A client's read that has not been answered yet.
#[derive(Debug)]
struct ClientRead {
    node: NodeId,
    incarnation: u64,
    group: GroupId,
    consistency: Consistency,
    /// The client's deadline, on the node's monotonic clock.
    deadline: Duration,
    /// Increases with every attempt and backoff, so that the timers of earlier ones are ignored.
    generation: u32,
    attempt: AttemptState,
}

/// The state of a read's current attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptState {
    /// The read waits for its retry delay to pass.
    BackingOff,
    /// The read waits for Raft's read index. Holds the request ID, and when the request was made on the
    /// node's clock.
    Requested(RequestId, Duration),
    /// The read index is known, and the read waits for the replica to apply it and answer.
    Confirmed,
}

/// Tracks pending reads, and when each index was observed by a completed operation. The latter gives the
/// oldest state that a bounded-staleness read may return.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    pending: BTreeMap<RequestId, ClientRead>,
    observed: BTreeMap<GroupId, Vec<(Duration, u64)>>,
}

impl Reads {
    /// Records that completed operations have observed all entries up to `index` by the time `now`.
    pub(super) fn record_observed(&mut self, group: GroupId, now: Duration, index: u64) {
        self.observed.entry(group).or_default().push((now, index));
    }

    fn observed_index_at(&self, group: GroupId, time: Duration) -> u64 {
        let recorded = self.observed.get(&group).map_or(&[][..], Vec::as_slice);
        let before = recorded.partition_point(|(recorded, _)| *recorded <= time);
        recorded[..before].last().map_or(0, |(_, index)| *index)
    }

    /// Forgets the observed indexes of a group that is being recovered, because the recovery may lose those
    /// entries.
    pub(crate) fn on_recovery(&mut self, group: GroupId) {
        self.observed.remove(&group);
    }
}

impl Simulation {
    /// Starts a client's read of a random counter at `node`.
    pub(crate) fn start_read(&mut self, node: NodeId, group: GroupId) {
        let (key, read) = (self.draw_key(group), self.next_request_id());
        let consistency = self.draw_consistency();
        let (now, observed_index) = (self.now, self.checks.observed_index(group));
        self.reads.record_observed(group, now, observed_index);
        if let Consistency::Bounded { max_staleness } = consistency {
            let oldest = now.saturating_sub(self.node(node).clock.true_time(max_staleness));
            let floor_index = self.reads.observed_index_at(group, oldest);
            self.history.invoke_stale_read(read, (group, key), node, floor_index);
        } else {
            self.history.invoke(read, (group, key), node, None, bytes::Bytes::new(), observed_index);
        }
        if self.read_before_first_commit(node, group, read) {
            return;
        }
        let timeout =
            Duration::from_millis(self.random.clients.between(READ_TIMEOUT_MS_MAX / 6, READ_TIMEOUT_MS_MAX));
        let (deadline, incarnation) = (self.clocks(node).monotonic + timeout, self.node(node).incarnation);
        let attempt = AttemptState::BackingOff;
        let client_read =
            ClientRead { node, incarnation, group, consistency, deadline, generation: 0, attempt };
        self.reads.pending.insert(read, client_read);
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
    fn read_before_first_commit(&mut self, node: NodeId, group: GroupId, read: RequestId) -> bool {
        let bug = self.settings.bug == Some(Bug::ReadBeforeFirstCommit);
        let early = bug
            && self
                .local_replica(node, group)
                .is_some_and(|local| local.is_leader() && !local.is_established);
        if early {
            self.read_state(node, group, read, 0);
        }
        early
    }

    /// Queries the plugin once the replica has applied `index`.
    fn read_state(&mut self, node: NodeId, group: GroupId, read: RequestId, index: u64) {
        let waiter = Waiter::Client(read);
        self.enqueue_apply(node, group, ApplyInput::Read { index, waiter, runs_query: true });
    }

    fn attempt_read(&mut self, read: RequestId) {
        let Some(&ClientRead { node, group, consistency, deadline, .. }) = self.reads.pending.get(&read)
        else {
            return;
        };
        let now = self.clocks(node).monotonic;
        let Some(local) = self.local_replica(node, group) else {
            // A node without a replica refuses the read immediately.
            self.reads.pending.remove(&read);
            return self.history.record_refused(read);
        };
        let (freshness, applied) = (local.freshness, local.applied().index);
        let mode = consistency.read_mode(|staleness| freshness.is_within(staleness, now, applied));
        let attempt = match mode {
            Some(mode) => {
                let request = self.register_request_for(node, Some(read));
                self.notify_raft(node, [Input::request(group, request, Request::Read(mode))]);
                AttemptState::Requested(request, now)
            }
            None => {
                self.coverage.reads_within_staleness += 1;
                self.read_state(node, group, read, 0);
                AttemptState::Confirmed
            }
        };
        let timeout = self.plan.read_retry_policy().attempt_timeout(deadline.saturating_sub(now));
        self.arm_read_timer(read, attempt, timeout);
    }

    /// Sets the state of a read's attempt, and arms its timer to fire once the duration `after` has passed on
    /// the node's clock.
    fn arm_read_timer(&mut self, read: RequestId, attempt: AttemptState, after: Duration) {
        let Some(pending) = self.reads.pending.get_mut(&read) else { return };
        pending.generation += 1;
        pending.attempt = attempt;
        let (node, generation) = (pending.node, pending.generation);
        // The delay is never zero, because the node's clock is rounded and might not advance.
        let after = self.node(node).clock.true_time(after) + Duration::from_micros(1);
        self.schedule(after, Event::ReadTimer { node, read, generation });
    }

    /// Handles the expiry of a read's attempt timeout or retry delay.
    pub(crate) fn on_read_timer(&mut self, read: RequestId, generation: u32) {
        let Some(pending) = self.reads.pending.get(&read).filter(|pending| pending.generation == generation)
        else {
            return;
        };
        let (node, incarnation, attempt) = (pending.node, pending.incarnation, pending.attempt);
        if self.history.pending(read).is_none() || self.node(node).incarnation != incarnation {
            // The read has been answered, or its node has crashed.
            self.reads.pending.remove(&read);
        } else if attempt == AttemptState::BackingOff {
            self.attempt_read(read);
        } else {
            self.on_read_attempt_failed(
                read,
                ReadAttemptFailure::NoResponse { is_confirmed: attempt == AttemptState::Confirmed },
            );
        }
    }

    /// Handles a read index request that Raft did not fulfill.
    pub(crate) fn on_read_refused(&mut self, read: RequestId, request: RequestId, unanswered: Unanswered) {
        let attempt = self.reads.pending.get(&read).map(|pending| pending.attempt);
        // Only the latest attempt counts.
        if matches!(attempt, Some(AttemptState::Requested(last, _)) if last == request) {
            self.on_read_attempt_failed(read, ReadAttemptFailure::Unanswered(unanswered));
        }
    }

    /// Waits, retries or fails a read after an unsuccessful attempt, as the retry policy decides.
    fn on_read_attempt_failed(&mut self, read: RequestId, failure: ReadAttemptFailure) {
        let Some(&ClientRead { node, deadline, attempt, .. }) = self.reads.pending.get(&read) else { return };
        let remaining = deadline.saturating_sub(self.clocks(node).monotonic);
        match self.plan.read_retry_policy().next_step(remaining, failure) {
            ReadStep::Wait => self.arm_read_timer(read, attempt, remaining),
            ReadStep::Retry(delay) => {
                self.coverage.reads_retried += 1;
                self.arm_read_timer(read, AttemptState::BackingOff, delay);
            }
            ReadStep::Fail(_) => {
                self.reads.pending.remove(&read);
                self.history.record_refused(read);
            }
        }
    }

    /// Handles Raft's read index, which the replica must apply before it answers the read.
    pub(crate) fn on_read_index(&mut self, read: RequestId, request: RequestId, index: u64) {
        let Some(pending) = self.reads.pending.get_mut(&read) else { return };
        let (node, group, consistency) = (pending.node, pending.group, pending.consistency);
        let AttemptState::Requested(last, requested_at) = pending.attempt else { return };
        if last != request {
            return;
        }
        pending.attempt = AttemptState::Confirmed;
        if let Some(local) = self.local_replica(node, group).filter(|_| consistency != Consistency::Lease) {
            local.freshness.confirm(requested_at, index);
        }
        self.read_state(node, group, read, index);
    }
}
