//! Making an instance of a memory machine again: its base loaded, and the entries behind it applied.

use super::{
    Admission, ApplyInstance, EntryTasks, Execution, Skipped, Task, apply_instance::LogCalls, execute,
};
use crate::{
    CommittedEntry, Overlay, ReplicaFault, ReplicaStart,
    digest::ReplayDigest,
    ports::{AppliedPoint, Call, CallFailure, HostFault, Outcome, PendingTimers},
    range::{RangeChange, SliceCall, state_in_entry},
    snapshot_source::open_state,
    tail,
};
use quorate_types::{Position, RangeState};
use std::sync::Arc;

/// The most bytes of entries read from the log at once.
pub(crate) const PAGE_BYTES_MAX: u64 = 4 << 20;

/// Where an instance of a memory machine begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Base {
    /// Everything up to here is in it.
    pub(crate) index: u64,
    /// Whether it is loaded from the snapshot there; else the group began there, with nothing.
    pub(crate) has_snapshot: bool,
    /// The timers that are set as of there.
    pub(crate) timers: PendingTimers,
    pub(crate) range: Option<Arc<RangeState>>,
}

impl Base {
    /// The snapshot at this point.
    pub(crate) fn of_snapshot(point: &AppliedPoint) -> Self {
        Self {
            index: point.index,
            has_snapshot: true,
            timers: point.timers.clone(),
            range: point.range.clone(),
        }
    }
}

/// Makes a fresh instance that has loaded its base and done nothing else.
pub(crate) fn load_base(
    start: &ReplicaStart,
    base: &Base,
) -> Result<Result<ApplyInstance, CallFailure>, ReplicaFault> {
    let mut instance = ApplyInstance::start(start, base.range.as_ref())?;
    if !base.has_snapshot {
        return Ok(Ok(instance));
    }
    let (header, source) = open_state(start, base.index)?;
    if let Some(tail) = &header.tail {
        return tail::load(start, instance, &header, tail, source);
    }
    let loaded = instance.load(header.point.position(), source);
    let loaded = loaded.map_err(ReplicaFault::while_doing("loading a snapshot"))?;
    Ok(loaded.map(|()| instance))
}

/// A command trapped that had not trapped the first time.
#[derive(Debug)]
pub(crate) struct UnexpectedTrap;

/// Applies entries once more, but for what is skipped.
pub(crate) struct Replay<'a> {
    pub(crate) start: &'a ReplicaStart,
    pub(crate) instance: &'a mut dyn LogCalls,
    /// The timers that are set where the instance stands.
    pub(crate) timers: &'a mut PendingTimers,
    pub(crate) skipped: &'a Skipped,
    pub(crate) observe: &'a mut dyn FnMut(Position, &Call),
}

impl Replay<'_> {
    /// Applies the entries from `first` to `last`, as the log has them.
    pub(crate) fn entries(
        &mut self,
        first: u64,
        last: u64,
    ) -> Result<Result<(), UnexpectedTrap>, ReplicaFault> {
        let mut next = first;
        while next <= last {
            let page = self.start.history.entries(next, last, PAGE_BYTES_MAX);
            let page = page.map_err(ReplicaFault::while_doing("reading the log"))?;
            if page.is_empty() {
                return Err(missing(next));
            }
            for entry in &page {
                if entry.index != next {
                    return Err(missing(next));
                }
                if let Err(trap) = self.entry(entry, None)? {
                    return Ok(Err(trap));
                }
                next += 1;
            }
        }
        Ok(Ok(()))
    }

    /// Makes the calls of one entry, those before the one at `end` if it is given.
    pub(crate) fn entry(
        &mut self,
        entry: &CommittedEntry,
        end: Option<u32>,
    ) -> Result<Result<(), UnexpectedTrap>, ReplicaFault> {
        if let Some(change) = self.skipped.range_change(entry.index) {
            return self.range_change(entry, change);
        }
        let tasks = EntryTasks::of(entry, self.timers);
        let mut repeated = RepeatedEntry {
            start: self.start,
            instance: self.instance,
            skipped: self.skipped,
            observe: self.observe,
            end: end.unwrap_or(u32::MAX),
            has_trapped: false,
        };
        execute(&tasks, self.timers, &mut repeated)?;
        Ok(if repeated.has_trapped { Err(UnexpectedTrap) } else { Ok(()) })
    }

    /// Repeats a range order. A call that fails, or that cuts at another border, counts as a trap.
    fn range_change(
        &mut self,
        entry: &CommittedEntry,
        change: &RangeChange,
    ) -> Result<Result<(), UnexpectedTrap>, ReplicaFault> {
        let in_entry = state_in_entry(entry).map(|state| SliceCall::Adopt { state });
        if let Some((call, reply)) = &change.call {
            let call = in_entry.as_ref().unwrap_or(call);
            if matches!(call, SliceCall::Adopt { .. }) {
                self.instance.set_range(&change.range);
            }
            let position = Position { index: entry.index, ordinal: 0, time_ms: change.time_ms };
            // The call has passed the limit on timers before.
            let performed =
                call.perform(self.start, u64::MAX, self.instance, position, Overlay::empty(), self.timers);
            let (output, _) =
                performed.map_err(ReplicaFault::while_doing("replaying the move of a slice"))?;
            if output.call.outcome != Outcome::Reply(reply.clone()) {
                return Ok(Err(UnexpectedTrap));
            }
            self.timers.change(&output.call.timers, position.time_ms, &self.start.limits);
            (self.observe)(position, &output.call);
        }
        self.instance.set_range(&change.range);
        Ok(Ok(()))
    }
}

/// An entry that is applied once more.
struct RepeatedEntry<'a> {
    start: &'a ReplicaStart,
    instance: &'a mut dyn LogCalls,
    skipped: &'a Skipped,
    observe: &'a mut dyn FnMut(Position, &Call),
    end: u32,
    has_trapped: bool,
}

impl Execution for RepeatedEntry<'_> {
    fn admit(&mut self, _task: &Task, position: Position) -> Admission {
        let is_over = self.has_trapped || position.ordinal >= self.end || self.skipped.has_ended(position);
        if is_over { Admission::End } else { Admission::Call }
    }

    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &mut PendingTimers,
    ) -> Result<(), ReplicaFault> {
        if matches!(task, Task::Host(_)) || self.skipped.has(position) {
            // A timer is skipped only because it trapped, and later entries must find its retry.
            task.finish(self.start, timers, position.time_ms, true);
            return Ok(());
        }
        let called = task.perform(self.start, self.instance, position, Overlay::empty(), timers);
        let (call, _) = called.map_err(ReplicaFault::while_doing("replaying a command"))?;
        if matches!(call.outcome, Outcome::Trapped(_)) {
            self.has_trapped = true;
            return Ok(());
        }
        task.finish(self.start, timers, position.time_ms, false);
        timers.change(&call.timers, position.time_ms, &self.start.limits);
        (self.observe)(position, &call);
        Ok(())
    }
}

/// Makes an instance with everything from its base up to `last`, but for what is skipped. What it does must
/// be what was `done` before.
pub(crate) fn rebuild(
    start: &ReplicaStart,
    base: &Base,
    skipped: &Skipped,
    done: &ReplayDigest,
    last: u64,
) -> Result<ApplyInstance, ReplicaFault> {
    let diverged = || ReplicaFault::Diverged { base: base.index, index: last };
    // The base loaded before, so that it does not now is a divergence.
    let mut instance = load_base(start, base)?.map_err(|_| diverged())?;
    let mut again = ReplayDigest::default();
    let mut replay = Replay {
        start,
        instance: &mut instance,
        timers: &mut base.timers.clone(),
        skipped,
        observe: &mut |position, call| again.add(position, call),
    };
    let replayed = replay.entries(base.index + 1, last)?;
    if replayed.is_err() || again != *done {
        return Err(diverged());
    }
    Ok(instance)
}

pub(crate) fn missing(index: u64) -> ReplicaFault {
    let fault = HostFault::because(format!("applied entry {index} is missing from the log"));
    ReplicaFault::Host { doing: "reading the log", fault }
}
