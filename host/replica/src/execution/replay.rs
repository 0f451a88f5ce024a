//! Rebuilds an instance of a memory machine by loading its base state (a snapshot, or the initial state) and
//! replaying the entries after it.

use super::{
    Admission, ApplyInstance, EntryTasks, Execution, SkippedCalls, Task, apply_instance::LogCalls, execute,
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

/// The maximum size of one batch of entries read from the log, in bytes.
pub(crate) const PAGE_BYTES_MAX: u64 = 4 << 20;

/// The state from which a memory machine's instance starts: a snapshot, or the group's empty initial state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplayBase {
    /// The last log index that the base includes.
    pub(crate) index: u64,
    /// Whether the base is the snapshot at `index`. Otherwise it is the group's empty initial state.
    pub(crate) has_snapshot: bool,
    /// The timers that are pending at `index`.
    pub(crate) timers: PendingTimers,
    pub(crate) range: Option<Arc<RangeState>>,
}

impl ReplayBase {
    /// Returns a `ReplayBase` that starts the replay from the snapshot at `point`.
    pub(crate) fn from_snapshot(point: &AppliedPoint) -> Self {
        Self {
            index: point.index,
            has_snapshot: true,
            timers: point.timers.clone(),
            range: point.range.clone(),
        }
    }
}

/// Starts a fresh instance, and loads the snapshot of `base` into it, if there is one.
pub(crate) fn load_base(
    start: &ReplicaStart,
    base: &ReplayBase,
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
    let loaded = loaded.map_err(ReplicaFault::context("loading a snapshot"))?;
    Ok(loaded.map(|()| instance))
}

/// The error for a command that trapped during a replay, although it had not trapped originally.
#[derive(Debug)]
pub(crate) struct UnexpectedTrap;

/// Replays entries on an instance, leaving out the calls in `skipped`.
pub(crate) struct Replay<'a> {
    pub(crate) start: &'a ReplicaStart,
    pub(crate) instance: &'a mut dyn LogCalls,
    /// The timers that are pending at the instance's current position.
    pub(crate) timers: &'a mut PendingTimers,
    pub(crate) skipped: &'a SkippedCalls,
    pub(crate) on_call: &'a mut dyn FnMut(Position, &Call),
}

impl Replay<'_> {
    /// Reads the entries from `first` to `last`, inclusive, from the log and replays them.
    pub(crate) fn replay_entries(
        &mut self,
        first: u64,
        last: u64,
    ) -> Result<Result<(), UnexpectedTrap>, ReplicaFault> {
        let mut next = first;
        while next <= last {
            let page = self.start.history.entries(next, last, PAGE_BYTES_MAX);
            let page = page.map_err(ReplicaFault::context("reading the log"))?;
            if page.is_empty() {
                return Err(missing_entry_fault(next));
            }
            for entry in &page {
                if entry.index != next {
                    return Err(missing_entry_fault(next));
                }
                if let Err(trap) = self.replay_entry(entry, None)? {
                    return Ok(Err(trap));
                }
                next += 1;
            }
        }
        Ok(Ok(()))
    }

    /// Replays the calls of one entry. If `end` is given, stops before the call with that ordinal.
    pub(crate) fn replay_entry(
        &mut self,
        entry: &CommittedEntry,
        end: Option<u32>,
    ) -> Result<Result<(), UnexpectedTrap>, ReplicaFault> {
        if let Some(change) = self.skipped.range_change(entry.index) {
            return self.replay_range_change(entry, change);
        }
        let tasks = EntryTasks::new(entry, self.timers);
        let mut entry_replay = EntryReplay {
            start: self.start,
            instance: self.instance,
            skipped: self.skipped,
            on_call: self.on_call,
            end_ordinal: end.unwrap_or(u32::MAX),
            has_trapped: false,
        };
        execute(&tasks, self.timers, &mut entry_replay)?;
        Ok(if entry_replay.has_trapped { Err(UnexpectedTrap) } else { Ok(()) })
    }

    /// Replays a resharding entry (`RangeOrder`). A plugin call that fails, or that returns a different
    /// boundary between the key ranges than it did originally, counts as a trap.
    fn replay_range_change(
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
            // The limit on timers is disabled, because the call satisfied it when it first ran.
            let performed =
                call.perform(self.start, None, self.instance, position, Overlay::empty(), self.timers);
            let (output, _) = performed.map_err(ReplicaFault::context("replaying the move of a slice"))?;
            if output.call.outcome != Outcome::Reply(reply.clone()) {
                return Ok(Err(UnexpectedTrap));
            }
            self.timers.apply_changes(&output.call.timers, position.time_ms, &self.start.limits);
            (self.on_call)(position, &output.call);
        }
        self.instance.set_range(&change.range);
        Ok(Ok(()))
    }
}

/// The replay of a single entry.
struct EntryReplay<'a> {
    start: &'a ReplicaStart,
    instance: &'a mut dyn LogCalls,
    skipped: &'a SkippedCalls,
    on_call: &'a mut dyn FnMut(Position, &Call),
    end_ordinal: u32,
    has_trapped: bool,
}

impl Execution for EntryReplay<'_> {
    fn admit(&mut self, _task: &Task, position: Position) -> Result<Admission, ReplicaFault> {
        let is_finished =
            self.has_trapped || position.ordinal >= self.end_ordinal || self.skipped.is_past_end(position);
        Ok(if is_finished { Admission::End } else { Admission::Call })
    }

    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &mut PendingTimers,
    ) -> Result<(), ReplicaFault> {
        if matches!(task, Task::Host(_)) || self.skipped.contains(position) {
            // A skipped timer always trapped when it first fired. Schedule its retry again, because later
            // entries depend on it.
            task.finish(self.start, timers, position.time_ms, true);
            return Ok(());
        }
        let called = task.perform(self.start, self.instance, position, Overlay::empty(), timers);
        let (call, _) = called.map_err(ReplicaFault::context("replaying a command"))?;
        if matches!(call.outcome, Outcome::Trapped(_)) {
            self.has_trapped = true;
            return Ok(());
        }
        task.finish(self.start, timers, position.time_ms, false);
        timers.apply_changes(&call.timers, position.time_ms, &self.start.limits);
        (self.on_call)(position, &call);
        Ok(())
    }
}

/// Builds an instance by loading the base and replaying the log up to `last`, leaving out the calls in
/// `skipped`. The replay must reproduce the digest `expected`, or else the replica has diverged.
pub(crate) fn rebuild(
    start: &ReplicaStart,
    base: &ReplayBase,
    skipped: &SkippedCalls,
    expected: &ReplayDigest,
    last: u64,
) -> Result<ApplyInstance, ReplicaFault> {
    let diverged = || ReplicaFault::Diverged { base: base.index, index: last };
    // This base state has been loaded successfully before, so a failure now means that the replica has
    // diverged.
    let mut instance = load_base(start, base)?.map_err(|_| diverged())?;
    let mut actual = ReplayDigest::default();
    let mut replay = Replay {
        start,
        instance: &mut instance,
        timers: &mut base.timers.clone(),
        skipped,
        on_call: &mut |position, call| actual.add(position, call),
    };
    let replayed = replay.replay_entries(base.index + 1, last)?;
    if replayed.is_err() || actual != *expected {
        return Err(diverged());
    }
    Ok(instance)
}

pub(crate) fn missing_entry_fault(index: u64) -> ReplicaFault {
    let fault = HostFault::from_message(format!("applied entry {index} is missing from the log"));
    ReplicaFault::Host { operation: "reading the log", fault }
}
