//! Executes the tasks of a log entry. One loop serves both the first execution, on either kind of machine,
//! and the replay that rebuilds a memory machine.
//!
//! A task's ordinal follows from the order in which [`execute`] visits it. Ordinals are stored in digests,
//! sessions and snapshots, so they must be the same on every replica and in every release.

mod apply_instance;
mod executor;
mod messages;
mod output;
mod replay;
mod skipped;
mod tables;
mod task;
#[cfg(test)]
mod tests;

pub(crate) use apply_instance::{ApplyInstance, LogCalls};
pub(crate) use executor::{EntryExecutor, EntryMachine};
pub use messages::CLIENT_FILL_PERCENT_MAX;
pub(crate) use replay::{PAGE_BYTES_MAX, Replay, ReplayBase, load_base, missing_entry_fault, rebuild};
pub(crate) use skipped::SkippedCalls;
pub(crate) use tables::EntryTables;
pub(crate) use task::{EntryTasks, Task, check_call};

use crate::{ReplicaFault, ports::PendingTimers};
use quorate_types::Position;

/// The decision on a task, made before the plugin is called.
enum Admission {
    /// Call the plugin.
    Call,
    /// The host has answered the task without calling the plugin. The task still consumes an ordinal (a
    /// sequence number within the entry).
    Answered,
    /// The task is refused, and consumes no ordinal (a sequence number within the entry).
    Refused,
    /// Skip this task and all later tasks of the entry.
    End,
}

/// One execution of an entry: either the first or a replay.
trait Execution {
    /// Decides how to handle a task. `position` is the log position that the task gets unless it is refused
    /// or skipped.
    fn admit(&mut self, task: &Task, position: Position) -> Result<Admission, ReplicaFault>;

    /// Calls the plugin for an admitted task.
    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &mut PendingTimers,
    ) -> Result<(), ReplicaFault>;
}

/// Executes the tasks of an entry in order, and assigns their ordinals.
fn execute(
    entry: &EntryTasks,
    timers: &mut PendingTimers,
    execution: &mut impl Execution,
) -> Result<(), ReplicaFault> {
    let EntryTasks { index, time_ms, tasks } = entry;
    let mut ordinal = 0;
    for task in tasks {
        let position = Position { index: *index, ordinal, time_ms: *time_ms };
        match execution.admit(task, position)? {
            Admission::Call => {
                // A timer that an earlier call has canceled or rescheduled does not fire, and consumes no
                // ordinal.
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
