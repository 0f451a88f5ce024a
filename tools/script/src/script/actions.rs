//! Defines the steps from which simulations are built.

use super::Response;
use crate::{MessagePattern, PluginPath, checks::list, data::DisplayBytes, typed::Json};
use bytes::Bytes;
use serde::Deserialize;
use std::fmt;

/// In a call's arguments, a table with this key stands for an earlier result: its name, and then a JSON pointer.
pub(crate) const RESULT_KEY: &str = "$result";
/// A table with this key stands for `null`, which TOML lacks.
pub(crate) const NULL_KEY: &str = "$null";

/// A step that does only what a cluster could do at that point, and otherwise nothing. A list of actions therefore
/// stays valid when some are removed, or when the plugin is fixed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Calls typed methods. Consecutive commands for one range share an entry.
    Call(Vec<TypedCall>),
    /// Advances the oldest message that matches and can have this fate, after skipping `skip` such messages.
    Message { fate: Fate, pattern: MessagePattern, skip: usize, response: Option<Box<Response>> },
    /// Advances the clock by this many milliseconds, and fires timers as they become due.
    Run(u64),
    /// Advances the clock by this many milliseconds, and fires no timer.
    Stall(u64),
    /// Runs the due timers of only the range that owns this key.
    Fire(Bytes),
    /// Moves this key, and the rest of its range above it, to a new range.
    Split(Bytes),
    /// Merges the range that owns this key with a neighbor.
    Merge(Bytes),
    /// Upgrades the group. `None` is the plugin under test.
    Upgrade(Option<PluginPath>),
    /// Checks the invariants that must always hold.
    Check,
    /// Finishes the work that is due within this many milliseconds, and checks all invariants.
    Settle(u64),
}

/// What happens next to a pending message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The receiver runs it, and the sender does not learn the outcome yet.
    Receive,
    /// The receiver runs it unless it already has, and the sender logs the outcome.
    Complete,
    /// It arrives while the receiver's outbox is full.
    Refuse,
    /// The sender logs `unknown`.
    Abandon,
}

impl Fate {
    /// Returns the step's key in a script.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Receive => "receive",
            Self::Complete => "complete",
            Self::Refuse => "refuse",
            Self::Abandon => "abandon",
        }
    }
}

/// A command or query of a typed plugin.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct TypedCall {
    pub(crate) method: String,
    pub(crate) args: Option<Json>,
    /// The name by which later calls refer to the result.
    #[serde(rename = "as")]
    pub(crate) name: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected { method = NAME, args = {...}, as = NAME }, or a list of these")]
pub(super) enum Calls {
    Batch(Vec<TypedCall>),
    One(TypedCall),
}

impl From<Calls> for Vec<TypedCall> {
    fn from(calls: Calls) -> Self {
        match calls {
            Calls::Batch(calls) => calls,
            Calls::One(call) => vec![call],
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(calls) => write!(formatter, "call {}", list(calls.iter().map(|call| &call.method))),
            Self::Message { fate, pattern, .. } => write!(formatter, "{} {pattern}", fate.name()),
            Self::Run(milliseconds) => write!(formatter, "run for {milliseconds} ms"),
            Self::Stall(milliseconds) => write!(formatter, "stall for {milliseconds} ms"),
            Self::Fire(key) => write!(formatter, "fire at {}", DisplayBytes(key)),
            Self::Split(key) => write!(formatter, "split at {}", DisplayBytes(key)),
            Self::Merge(key) => write!(formatter, "merge at {}", DisplayBytes(key)),
            Self::Upgrade(_) => formatter.write_str("upgrade"),
            Self::Check => formatter.write_str("check"),
            Self::Settle(_) => formatter.write_str("settle"),
        }
    }
}
