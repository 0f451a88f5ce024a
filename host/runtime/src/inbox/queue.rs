//! The input queue of one Raft worker. It never blocks a sender.
//!
//! Requests and peer messages are bounded. Feedback, such as a completed write, is always accepted, because
//! there is never more of it than the worker asked for.

use super::{
    InboxError, RaftWorkerCall,
    wakeable_mutex::{WakeState, WakeableMutex},
};
use crate::counters::DurationHistogram;
use quorate_consensus::{GroupInput, Input};
use quorate_types::shares::SharedCapacity;
use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, MutexGuard},
    time::{Duration, Instant},
};

/// The maximum number of Raft messages in a queue. Raft resends any that are dropped.
const MESSAGES_MAX: usize = 16 * 1024;

/// How a sleeping Raft worker is notified of new input.
#[derive(Clone, Copy)]
pub(super) enum Wakeup {
    /// The sender may run the step itself. It must hold no lock that the Raft worker needs.
    Inline,
    /// The Raft thread is woken.
    Thread,
    /// The input waits for the next step.
    None,
}

#[derive(Default)]
struct QueueState {
    inputs: Vec<Input>,
    calls: Vec<RaftWorkerCall>,
    requests: usize,
    /// The number of requests that each tenant has added since the queue became half full.
    shares: SharedCapacity,
    keep_alives: usize,
    /// When the oldest queued request arrived.
    first_request_at: Option<Instant>,
    messages: usize,
    messages_bytes: usize,
    stopped: bool,
}

type Guard<'a> = MutexGuard<'a, WakeState<QueueState>>;

pub(crate) struct RaftWorkerQueue {
    state: WakeableMutex<QueueState>,
    messages_bytes_max: usize,
    /// Records how long the first request of each step was queued.
    queue_delay: Option<Arc<DurationHistogram>>,
}

impl RaftWorkerQueue {
    pub(super) fn new(messages_bytes_max: usize, queue_delay: Option<Arc<DurationHistogram>>) -> Self {
        Self { state: WakeableMutex::default(), messages_bytes_max, queue_delay }
    }

    pub(super) fn push_request(
        &self,
        tenant: &str,
        input: Input,
        requests_max: usize,
    ) -> Result<(), InboxError> {
        let (count, half) = (request_count(&input), requests_max / 2);
        let mut state = self.lock_if_running()?;
        if state.requests >= requests_max && !state.shares.is_below_fair_share(tenant, half) {
            return Err(InboxError::Full);
        }
        state.requests += count;
        // Per-tenant accounting starts only when the queue is more than half full.
        if state.requests > half {
            state.shares.acquire(tenant, count);
        }
        self.admit(state, input);
        Ok(())
    }

    pub(super) fn push_keep_alive(&self, input: Input, keep_alives_max: usize) -> Result<(), InboxError> {
        let mut state = self.lock_if_running()?;
        if state.keep_alives >= keep_alives_max {
            return Err(InboxError::Full);
        }
        state.keep_alives += 1;
        self.admit(state, input);
        Ok(())
    }

    fn lock_if_running(&self) -> Result<Guard<'_>, InboxError> {
        let state = self.state.lock();
        if state.stopped { Err(InboxError::Stopped) } else { Ok(state) }
    }

    fn admit(&self, mut state: Guard<'_>, input: Input) {
        if self.queue_delay.is_some() {
            state.first_request_at.get_or_insert_with(Instant::now);
        }
        state.inputs.push(input);
        self.wake(state, Wakeup::Inline);
    }

    fn wake(&self, state: Guard<'_>, wakeup: Wakeup) {
        match wakeup {
            Wakeup::Inline => self.state.wake_or_run_inline(state),
            Wakeup::Thread => self.state.wake(state),
            Wakeup::None => {}
        }
    }

    /// Queues peer messages, and returns the number dropped.
    pub(super) fn push_messages(&self, messages: Vec<Input>, wakeup: Wakeup) -> usize {
        let Ok(mut state) = self.lock_if_running() else { return messages.len() };
        let mut dropped = 0;
        for message in messages {
            let bytes = state.messages_bytes.saturating_add(entry_bytes(&message));
            if state.messages >= MESSAGES_MAX || (state.messages > 0 && bytes > self.messages_bytes_max) {
                dropped += 1;
            } else {
                state.messages += 1;
                state.messages_bytes = bytes;
                state.inputs.push(message);
            }
        }
        self.wake(state, wakeup);
        dropped
    }

    pub(super) fn push_feedback(&self, inputs: impl IntoIterator<Item = Input>, wakeup: Wakeup) {
        let Ok(mut state) = self.lock_if_running() else { return };
        state.inputs.extend(inputs);
        self.wake(state, wakeup);
    }

    /// Queues `call`. The Raft worker handles it after all inputs that were queued before it.
    pub(super) fn push_call(&self, call: RaftWorkerCall) {
        let Ok(mut state) = self.lock_if_running() else { return };
        state.calls.push(call);
        self.state.wake(state);
    }

    pub(super) fn weight(&self, tenant: &str) -> u32 {
        self.state.lock().shares.weight(tenant)
    }

    pub(super) fn set_weights(&self, weights: BTreeMap<String, u32>) {
        self.state.lock().shares.set_weights(weights);
    }

    pub(super) fn count(&self) -> usize {
        let state = self.state.lock();
        state.requests + state.keep_alives + state.messages
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state.lock().stopped
    }

    pub(super) fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        self.state.wake(state);
    }

    /// Sets the function with which a sender runs a step inline while the Raft thread sleeps.
    pub(crate) fn set_inline_step(&self, inline_step: impl Fn() -> bool + Send + Sync + 'static) {
        self.state.set_inline_step(inline_step);
    }

    /// Ends the current or the next [`wait`](Self::wait).
    pub(crate) fn wake_thread(&self) {
        self.state.wake(self.state.lock());
    }

    /// Blocks the Raft thread until it is woken or `timeout` expires.
    pub(crate) fn wait(&self, timeout: Duration) {
        self.state.wait(timeout);
    }

    /// Replaces `inputs` and `calls` with the queue's content. Returns false if the queue is stopped and was empty.
    pub(crate) fn drain_into(&self, inputs: &mut Vec<Input>, calls: &mut Vec<RaftWorkerCall>) -> bool {
        inputs.clear();
        let mut state = self.state.lock();
        // The thread of a stopped queue never sleeps again.
        state.has_new_work = state.stopped;
        mem::swap(inputs, &mut state.inputs);
        *calls = mem::take(&mut state.calls);
        state.requests = 0;
        state.shares.clear();
        state.keep_alives = 0;
        state.messages = 0;
        state.messages_bytes = 0;
        let (first_request_at, stopped) = (state.first_request_at.take(), state.stopped);
        drop(state);
        if let Some(queue_delay) = &self.queue_delay {
            queue_delay.record_since(first_request_at);
        }
        !(stopped && inputs.is_empty() && calls.is_empty())
    }
}

fn request_count(input: &Input) -> usize {
    match input {
        Input::Group { event: GroupInput::Commands { commands, .. }, .. } => commands.len(),
        _ => 1,
    }
}

/// Returns the total size of the entries in a message, which dominates its size.
fn entry_bytes(input: &Input) -> usize {
    match input {
        Input::Message(message) => message.entries.iter().map(|entry| entry.data.len()).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests;
