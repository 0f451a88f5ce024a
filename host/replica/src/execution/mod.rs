//! How an entry is executed: one walk over its tasks, the first time on either kind of machine, and whenever
//! a memory machine is made again.
//!
//! The ordinal of a task follows from the order in which [`execute`] looks at it. It is in digests, sessions
//! and snapshots, so it must come out the same on every replica, in every release.

mod apply_instance;
mod executor;
mod output;
mod replay;
mod skipped;
mod tables;
mod task;
#[cfg(test)]
mod tests;

pub(crate) use apply_instance::{ApplyInstance, LogCalls};
pub(crate) use executor::{EntryExecutor, EntryMachine};
pub(crate) use replay::{Base, PAGE_BYTES_MAX, Replay, load_base, missing, rebuild};
pub(crate) use skipped::Skipped;
pub(crate) use tables::{EntryTables, refuse_events};
pub(crate) use task::{EntryTasks, Task, check_call};

use crate::{ReplicaFault, ports::PendingTimers};
use quorate_types::Position;

/// What is known of a task before the machine is asked.
enum Admission {
    /// The machine is to be asked.
    Call,
    /// The task has an ordinal, and its answer without the machine.
    Answered,
    /// The task is refused, and has no ordinal.
    Refused,
    /// Neither this task nor any behind it is done.
    End,
}

/// An execution of one entry: the first one, or one that repeats it.
trait Execution {
    /// Looks at a task, which has this position if it has an ordinal at all.
    fn admit(&mut self, task: &Task, position: Position) -> Admission;

    /// Asks the machine.
    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &mut PendingTimers,
    ) -> Result<(), ReplicaFault>;
}

/// Executes the tasks of an entry, one after the other.
fn execute(
    entry: &EntryTasks,
    timers: &mut PendingTimers,
    execution: &mut impl Execution,
) -> Result<(), ReplicaFault> {
    let EntryTasks { index, time_ms, tasks } = entry;
    let mut ordinal = 0;
    for task in tasks {
        let position = Position { index: *index, ordinal, time_ms: *time_ms };
        match execution.admit(task, position) {
            Admission::Call => {
                // A timer that a call before it has cancelled or set anew does not fire, and has no ordinal.
                if !task.begin(timers, *time_ms) {
                    continue;
                }
                execution.call(task, position, timers)?;
            }
            Admission::Answered => {}
            Admission::Refused => continue,
            Admission::End => break,
        }
        ordinal += 1;
    }
    Ok(())
}
