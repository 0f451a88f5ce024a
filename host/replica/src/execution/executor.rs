//! The first execution of an entry, which determines the outcome of each command.

use super::{
    Admission, EntryTables, EntryTasks, Execution, Task, execute, output::EntryOutput, tables::tables_fault,
};
use crate::{
    ReplicaFault, ReplicaStart,
    ports::{AppliedPoint, Call, Outcome, PendingTimers, Poison},
    tables::Tables,
};
use quorate_types::{Caller, Position};

/// The part of executing an entry that differs between store machines and memory machines.
pub(crate) trait EntryMachine {
    /// Calls the plugin, and keeps its changes if it replied. Returns the result, and the number of store
    /// bytes that changed. `check_output` replaces a result that the host's tables cannot take, and that call is
    /// rolled back.
    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &PendingTimers,
        check_output: impl Fn(Call) -> Call,
    ) -> Result<(Call, u64), ReplicaFault>;

    /// Records that the command at `position` was answered without calling the plugin.
    fn skip(&mut self, position: Position);

    /// Records that the plugin is not called for the rest of the entry, starting at `position`.
    fn skip_from(&mut self, position: Position);

    /// Returns whether the timers that are due at `position` must stay pending instead of firing.
    fn holds_timers(&mut self, _position: Position) -> Result<bool, ReplicaFault> {
        Ok(false)
    }
}

/// Executes an entry for the first time, as opposed to replaying it. Deduplicates session commands, freezes
/// the group after too many traps, and limits the entry's output.
pub(crate) struct EntryExecutor<'a, M> {
    start: &'a ReplicaStart,
    machine: &'a mut M,
    tables: &'a mut Tables,
    poison: &'a mut Poison,
    entry_tables: &'a mut EntryTables,
    output: EntryOutput,
    calls: Vec<Call>,
}

impl<'a, M: EntryMachine> EntryExecutor<'a, M> {
    /// Executes an entry's tasks and updates `point`, the replica's metadata as of this entry. Returns the
    /// results in order.
    pub(crate) fn run(
        start: &'a ReplicaStart,
        tasks: &EntryTasks,
        point: &'a mut AppliedPoint,
        entry_tables: &'a mut EntryTables,
        machine: &'a mut M,
    ) -> Result<Vec<Call>, ReplicaFault> {
        let AppliedPoint { timers, poison, tables, .. } = point;
        entry_tables.prefetch(tables, &tasks.tasks).map_err(tables_fault)?;
        let (output, calls) = (EntryOutput::new(&start.limits), Vec::with_capacity(tasks.len()));
        let mut executor = Self { start, machine, tables, poison, entry_tables, output, calls };
        execute(tasks, timers, &mut executor)?;
        Ok(executor.calls)
    }

    /// Returns the result that all remaining commands get, if the group is frozen after too many traps or the
    /// entry's output limit is reached.
    fn refusal(&self) -> Option<Call> {
        if self.poison.is_frozen() {
            Some(Call::from_outcome(Outcome::Frozen))
        } else {
            self.output.is_full().then(|| self.output.refusal())
        }
    }
}

impl<M: EntryMachine> Execution for EntryExecutor<'_, M> {
    fn admit(&mut self, task: &Task, position: Position) -> Result<Admission, ReplicaFault> {
        // The host's tables, such as sessions, are checked first, so that a duplicate gets its cached result
        // even if the group now refuses new commands.
        let answer = self.entry_tables.answer(self.tables, &self.start.limits, task, position);
        if let Some(result) = answer.map_err(tables_fault)? {
            // Host tasks need not be recorded as skipped, because a replay always skips them.
            if !matches!(task, Task::Host(_)) {
                self.machine.skip(position);
            }
            self.calls.push(result);
            return Ok(Admission::Answered);
        }
        let is_timer_held = matches!(task, Task::Timer(_))
            && (self.machine.holds_timers(position)? || self.entry_tables.holds_timers(self.tables));
        let refusal = match self.refusal() {
            Some(refusal) => refusal,
            None if is_timer_held => Call::from_outcome(Outcome::Full),
            None => return Ok(Admission::Call),
        };
        self.machine.skip_from(position);
        Ok(match task {
            // The remaining timers stay pending, and the leader proposes another timer entry.
            Task::Timer(_) => Admission::End,
            Task::Command(..)
            | Task::SessionCommand(..)
            | Task::Keyed(_)
            | Task::Message(_)
            | Task::Host(_) => {
                self.calls.push(refusal);
                Admission::Refused
            }
        })
    }

    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &mut PendingTimers,
    ) -> Result<(), ReplicaFault> {
        let (call, changed_bytes) = match task.oversized_trap(self.start) {
            Some(trapped) => {
                self.machine.skip(position);
                (trapped, 0)
            }
            None => self.machine.call(task, position, timers, |call| {
                self.entry_tables.check_output(self.tables, &self.start.limits, task, call)
            })?,
        };
        // The client must receive the same log position for the command as its session caches for retries.
        assert_eq!(
            u32::try_from(self.calls.len()),
            Ok(position.ordinal),
            "a call's ordinal must equal the index of its result"
        );
        let has_trapped = matches!(call.outcome, Outcome::Trapped(_));
        task.finish(self.start, timers, position.time_ms, has_trapped);
        timers.apply_changes(&call.timers, position.time_ms, &self.start.limits);
        self.output.add(&call, changed_bytes);
        // An end user must not be able to freeze the group for everyone.
        let is_user_trap = has_trapped && task.caller().is_some_and(Caller::is_user);
        // A failed answer is repeated indefinitely, so counting it would always freeze the group.
        if !task.is_answer() && !is_user_trap {
            self.poison.record_outcome(position.index, &call.outcome);
        }
        self.entry_tables.record(self.tables, self.start, task, position, &call).map_err(tables_fault)?;
        self.calls.push(call.with_method(self.start.plugin.as_ref(), task.command()));
        Ok(())
    }
}
