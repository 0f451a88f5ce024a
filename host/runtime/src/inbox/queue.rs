//! The input queue of one Raft worker. It never blocks a sender.
//!
//! Requests and peer messages are bounded. Feedback, such as a completed write, is always accepted, because
//! there is never more of it than the worker asked for.

use super::{
    InboxError, ShardCall,
    awaited::{Awaited, Locked},
};
use crate::counters::DurationHistogram;
use quorate_consensus::{GroupInput, Input};
use quorate_types::shares::SharedRoom;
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
struct Waiting {
    inputs: Vec<Input>,
    calls: Vec<ShardCall>,
    requests: usize,
    /// The number of requests that each tenant has added since the queue became half full.
    shares: SharedRoom,
    keep_alives: usize,
    /// When the oldest queued request arrived.
    requested: Option<Instant>,
    messages: usize,
    messages_bytes: usize,
    stopped: bool,
}

type Guard<'a> = MutexGuard<'a, Locked<Waiting>>;

pub(crate) struct ShardQueue {
    waiting: Awaited<Waiting>,
    messages_bytes_max: usize,
    /// Records how long the first request of each step was queued.
    waits: Option<Arc<DurationHistogram>>,
}

impl ShardQueue {
    pub(super) fn new(messages_bytes_max: usize, waits: Option<Arc<DurationHistogram>>) -> Self {
        Self { waiting: Awaited::default(), messages_bytes_max, waits }
    }

    pub(super) fn request(&self, tenant: &str, input: Input, requests_max: usize) -> Result<(), InboxError> {
        let (count, half) = (requests_in(&input), requests_max / 2);
        let mut waiting = self.open()?;
        if waiting.requests >= requests_max && !waiting.shares.is_below_its_part(tenant, half) {
            return Err(InboxError::Full);
        }
        waiting.requests += count;
        // Per-tenant accounting starts only when the queue is more than half full.
        if waiting.requests > half {
            waiting.shares.take(tenant, count);
        }
        self.admit(waiting, input);
        Ok(())
    }

    pub(super) fn keep_alive(&self, input: Input, keep_alives_max: usize) -> Result<(), InboxError> {
        let mut waiting = self.open()?;
        if waiting.keep_alives >= keep_alives_max {
            return Err(InboxError::Full);
        }
        waiting.keep_alives += 1;
        self.admit(waiting, input);
        Ok(())
    }

    fn open(&self) -> Result<Guard<'_>, InboxError> {
        let waiting = self.waiting.lock();
        if waiting.stopped { Err(InboxError::Stopped) } else { Ok(waiting) }
    }

    fn admit(&self, mut waiting: Guard<'_>, input: Input) {
        if self.waits.is_some() {
            waiting.requested.get_or_insert_with(Instant::now);
        }
        waiting.inputs.push(input);
        self.wake(waiting, Wakeup::Inline);
    }

    fn wake(&self, waiting: Guard<'_>, wakeup: Wakeup) {
        match wakeup {
            Wakeup::Inline => self.waiting.wake_or_drive(waiting),
            Wakeup::Thread => self.waiting.wake(waiting),
            Wakeup::None => {}
        }
    }

    /// Queues peer messages, and returns the number dropped.
    pub(super) fn messages(&self, messages: Vec<Input>, wakeup: Wakeup) -> usize {
        let Ok(mut waiting) = self.open() else { return messages.len() };
        let mut dropped = 0;
        for message in messages {
            let bytes = waiting.messages_bytes.saturating_add(entry_bytes(&message));
            if waiting.messages >= MESSAGES_MAX || (waiting.messages > 0 && bytes > self.messages_bytes_max) {
                dropped += 1;
            } else {
                waiting.messages += 1;
                waiting.messages_bytes = bytes;
                waiting.inputs.push(message);
            }
        }
        self.wake(waiting, wakeup);
        dropped
    }

    pub(super) fn feedback(&self, inputs: impl IntoIterator<Item = Input>, wakeup: Wakeup) {
        let Ok(mut waiting) = self.open() else { return };
        waiting.inputs.extend(inputs);
        self.wake(waiting, wakeup);
    }

    /// Queues `call`. The Raft worker handles it after all inputs that were queued before it.
    pub(super) fn call(&self, call: ShardCall) {
        let Ok(mut waiting) = self.open() else { return };
        waiting.calls.push(call);
        self.waiting.wake(waiting);
    }

    pub(super) fn weight(&self, tenant: &str) -> u32 {
        self.waiting.lock().shares.weight(tenant)
    }

    pub(super) fn set_weights(&self, weights: BTreeMap<String, u32>) {
        self.waiting.lock().shares.set_weights(weights);
    }

    pub(super) fn count(&self) -> usize {
        let waiting = self.waiting.lock();
        waiting.requests + waiting.keep_alives + waiting.messages
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.waiting.lock().stopped
    }

    pub(super) fn stop(&self) {
        let mut waiting = self.waiting.lock();
        waiting.stopped = true;
        self.waiting.wake(waiting);
    }

    /// Sets the function with which a sender runs a step inline while the Raft thread sleeps.
    pub(crate) fn when_asleep(&self, drive: impl Fn() -> bool + Send + Sync + 'static) {
        self.waiting.drive_by(drive);
    }

    /// Ends the current or the next [`wait`](Self::wait).
    pub(crate) fn wake_thread(&self) {
        self.waiting.wake(self.waiting.lock());
    }

    /// Blocks the Raft thread until it is woken or `timeout` expires.
    pub(crate) fn wait(&self, timeout: Duration) {
        self.waiting.wait(timeout);
    }

    /// Replaces `inputs` and `calls` with the queue's content. Returns false if the queue is stopped and was empty.
    pub(crate) fn take(&self, inputs: &mut Vec<Input>, calls: &mut Vec<ShardCall>) -> bool {
        inputs.clear();
        let mut waiting = self.waiting.lock();
        // The thread of a stopped queue never sleeps again.
        waiting.has_news = waiting.stopped;
        mem::swap(inputs, &mut waiting.inputs);
        *calls = mem::take(&mut waiting.calls);
        waiting.requests = 0;
        waiting.shares.clear();
        waiting.keep_alives = 0;
        waiting.messages = 0;
        waiting.messages_bytes = 0;
        let (requested, stopped) = (waiting.requested.take(), waiting.stopped);
        drop(waiting);
        if let Some(waits) = &self.waits {
            waits.record_since(requested);
        }
        !(stopped && inputs.is_empty() && calls.is_empty())
    }
}

fn requests_in(input: &Input) -> usize {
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
