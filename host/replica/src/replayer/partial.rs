//! Queries the states between the commands of one entry, which a replica never exposes.

use super::{CallInput, ReplayFault, ReplayedCall, ReplayedEntry, is_same_outcome};
use crate::{
    Overlay, ReadPoint, ReplicaFault, bounds,
    execution::{self, Replay, Task},
    ports::{GroupLimits, HostFault, Instance, Outcome, PendingTimers, ScanRange, StoreView},
};
use bytes::Bytes;
use quorate_types::Position;
use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A change in the answer to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerChange {
    /// The call that changed the answer. `None` if the entry itself did, either as an upgrade or by advancing
    /// the log time and index.
    pub cause: Option<ReplayedCall>,
    /// The previous answer.
    pub before: Outcome,
    /// The new answer.
    pub after: Outcome,
}

/// Attributes a changed answer to individual calls, by executing them again on a copy and querying after each.
///
/// `entry` must be the last one applied, and `point` must have been taken directly before it. `before` and `after` are
/// the answers on either side of the entry. Returns up to `changes_max` changes, and at least one if those differ.
///
/// # Errors
/// Fails if the host fails.
pub fn answer_changes(
    point: &ReadPoint,
    entry: &ReplayedEntry,
    request: &Bytes,
    (before, after): (&Outcome, &Outcome),
    changes_max: usize,
) -> Result<Vec<AnswerChange>, ReplayFault> {
    let mut partial = PartialEntry::new(point, entry);
    let (mut changes, mut previous) = (Vec::new(), before.clone());
    for count in 0..=entry.calls.len() {
        let answer =
            if count == entry.calls.len() { after.clone() } else { partial.query(count, request)? };
        if !is_same_outcome(&previous, &answer) {
            let cause = entry.calls[..count].last().cloned();
            changes.push(AnswerChange {
                cause,
                before: mem::replace(&mut previous, answer.clone()),
                after: answer,
            });
            if changes.len() >= changes_max {
                break;
            }
        }
    }
    Ok(changes)
}

/// A copy of the machine that has executed the first calls of an entry.
struct PartialEntry<'a> {
    point: &'a ReadPoint,
    entry: &'a ReplayedEntry,
    instance: Option<Box<dyn Instance>>,
    store: Arc<OverlayView>,
    executed: usize,
}

impl<'a> PartialEntry<'a> {
    fn new(point: &'a ReadPoint, entry: &'a ReplayedEntry) -> Self {
        // A paged scan continues at a bound that can be longer than any key.
        let limits = GroupLimits { key_bytes_max: u64::MAX, ..point.start.limits.clone() };
        let store = Arc::new(OverlayView(Mutex::new(Overlay::new(point.view.clone(), &limits))));
        Self { point, entry, instance: None, store, executed: 0 }
    }

    /// Runs the query on the state after the entry's first `count` calls. `count` must not decrease between
    /// invocations.
    fn query(&mut self, count: usize, request: &Bytes) -> Result<Outcome, ReplicaFault> {
        for call in &self.entry.calls[self.executed..count] {
            self.execute(call)?;
        }
        self.executed = count;
        let (start, is_memory) = (&self.point.start, self.point.memory.is_some());
        let mut instance = if is_memory {
            self.take_instance()?
        } else {
            start.start_instance(self.point.applied.range.as_ref())?
        };
        let call = instance.query(self.position(u32::MAX), request, self.store.clone());
        let call = call.map_err(ReplicaFault::context("answering a query"))?;
        match call.outcome {
            _ if !is_memory => {}
            // A trap discards the instance and its state, so the calls must be executed again.
            Outcome::Trapped(_) => self.executed = 0,
            _ => self.instance = Some(instance),
        }
        Ok(bounds::enforce(call, &start.limits, start.limits.fuel_per_query).outcome)
    }

    /// Repeats a call if it reached the plugin and was not rolled back.
    fn execute(&mut self, recorded: &ReplayedCall) -> Result<(), ReplicaFault> {
        let task = match &recorded.input {
            CallInput::Command(command) => command.bytes().map(|_| Task::from_command(command)),
            CallInput::Timer(id) => Some(Task::Timer(*id)),
        };
        let Some(task) = task.filter(|_| recorded.call.duplicate_of.is_none()) else { return Ok(()) };
        let is_store = self.point.memory.is_none();
        match recorded.call.outcome {
            Outcome::Reply(_) | Outcome::Rejection(_) => {
                let position = self.position(recorded.ordinal);
                // Like a replica, a store machine retries a trap on a fresh instance.
                let has_returned =
                    self.perform(&task, position)? || (is_store && self.perform(&task, position)?);
                if !has_returned {
                    return Err(self.diverged());
                }
            }
            Outcome::Trapped(_) if is_store => self.instance = None,
            _ => {}
        }
        Ok(())
    }

    /// Executes one command or timer. Returns `false` if the call trapped.
    fn perform(&mut self, task: &Task<'_>, position: Position) -> Result<bool, ReplicaFault> {
        let mut instance = self.take_instance()?;
        let overlay = mem::replace(&mut *self.store.lock(), Overlay::empty());
        // Pending timers are only needed to check the timer limit, which the recorded call has already
        // passed.
        let performed =
            task.perform(&self.point.start, &mut instance, position, overlay, &PendingTimers::default());
        let (call, mut overlay) = performed.map_err(ReplicaFault::context("repeating a command"))?;
        if matches!(call.outcome, Outcome::Reply(_)) {
            overlay.commit_command();
        } else {
            overlay.roll_back_command();
        }
        *self.store.lock() = overlay;
        self.instance = (!matches!(call.outcome, Outcome::Trapped(_))).then_some(instance);
        Ok(self.instance.is_some())
    }

    /// Takes the current instance, or builds one with the state before the entry.
    fn take_instance(&mut self) -> Result<Box<dyn Instance>, ReplicaFault> {
        if let Some(instance) = self.instance.take() {
            return Ok(instance);
        }
        let start = &self.point.start;
        let Some(memory) = &self.point.memory else {
            return start.start_instance(self.point.applied.range.as_ref());
        };
        let mut instance = execution::load_base(start, &memory.base)?.map_err(|_| self.diverged())?;
        let mut replay = Replay {
            start,
            instance: &mut instance,
            timers: &mut memory.base.timers.clone(),
            skipped: &memory.skipped,
            on_call: &mut |_, _| {},
        };
        replay
            .replay_entries(memory.base.index + 1, self.point.applied.index)?
            .map_err(|_| self.diverged())?;
        Ok(instance.into_observer())
    }

    fn position(&self, ordinal: u32) -> Position {
        Position { index: self.entry.entry.index, ordinal, time_ms: self.entry.time_ms }
    }

    fn diverged(&self) -> ReplicaFault {
        ReplicaFault::Diverged { base: self.point.applied.index, index: self.entry.entry.index }
    }
}

/// A store view that exposes an overlay's uncommitted changes to a query.
struct OverlayView(Mutex<Overlay>);

impl OverlayView {
    fn lock(&self) -> MutexGuard<'_, Overlay> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StoreView for OverlayView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        self.lock().get(key).map_err(|error| HostFault::new("reading the store", error))
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        self.lock().scan(range).map_err(|error| HostFault::new("scanning the store", error))
    }
}
