//! Runs test scripts against a plugin in a single-replica group. A script lists the requests and callbacks to
//! deliver, and their expected results.
//!
//! A [`Script`] is a TOML file of cases. [`run`] runs each case on a fresh replica, whose log, store and
//! snapshots are in memory. After each case, it restarts the replica and checks that replay reaches the same
//! state. Runs are deterministic. The group's initial entry has index 1, so a script's first entry has
//! index 2. Log time starts at [`INITIAL_TIME_MS`], and advances by one millisecond with each entry of
//! commands.
//!
//! A script can declare several groups that exchange messages. They run in [`ScriptGroups`]. A [`simulation`]
//! generates scripts from seeds.

mod checks;
mod data;
mod failure;
mod groups;
mod replica;
mod resharding;
mod runner;
mod scenario;
mod script;
pub mod simulation;
mod step_log;
#[cfg(test)]
mod tests;
mod typed;

pub use data::BytesLiteral;
pub use failure::{CaseFailure, ScriptError};
pub use groups::{
    GroupSetup, Message, MessageError, MessagePattern, ReshardingError, ScriptGroups, ScriptRanges,
};
pub use replica::{INITIAL_TIME_MS, ScriptReplica};
pub use resharding::run_resharding;
pub use runner::{PluginUnderTest, Summary, run, run_and_log};
pub use scenario::{Violation, ViolationKind};
pub use script::{Action, Case, DeclaredGroup, Expected, PluginPath, PreviousState, Script, Step};
pub use step_log::StepLog;
pub use typed::{MethodCall, same_json};
