//! Defines the parts of a hostile case, and short constructors so that a case fits on a few lines.

use bytes::Bytes;
use quorate_guests::Guest;
use quorate_machine::PluginRefusal;
use quorate_replica::ports::{GroupLimits, LifecycleEvent, TrapKind};

/// A hostile component and its expected behavior.
pub struct Case {
    /// Describes what the component attempts. Unique in the corpus.
    pub name: &'static str,
    /// The bytes to upload, which need not be a valid component.
    pub component: Vec<u8>,
    pub expectation: Expectation,
}

/// The expected result of uploading and running a component.
pub enum Expectation {
    /// The component is refused at upload.
    Refused {
        /// Returns whether a refusal is the expected variant.
        is_expected: fn(&PluginRefusal) -> bool,
        /// Text that the refusal's message must contain.
        message_contains: &'static str,
    },
    /// The component is accepted, and each step has its expected result.
    Contained {
        /// The limits of the group that runs the component.
        limits: Box<GroupLimits>,
        /// The steps to run, in order.
        steps: Vec<Step>,
    },
}

/// An action on a group, with its expected result.
pub enum Step {
    /// Applies one log entry with these commands.
    Entry(Vec<(Bytes, Expected)>),
    /// Applies an entry that fires the due timers. Holds the expected result of each timer.
    Timers(Vec<Expected>),
    /// Runs a query.
    Query(Bytes, Expected),
    /// Calls a lifecycle callback, and expects it to propose this number of commands, or to trap in this way.
    Callback(LifecycleEvent, Result<usize, TrapKind>),
    /// Takes a checkpoint. If it must fail, `Err` holds text that the failure's reason must contain.
    Checkpoint(Result<(), &'static str>),
    /// Starts a background checkpoint, and applies an entry with these commands before the plugin instance
    /// that loaded the checkpoint replaces the running one. If the checkpoint must fail, `Err` holds text
    /// that the failure's reason must contain.
    BackgroundCheckpoint(Vec<(Bytes, Expected)>, Result<(), &'static str>),
    /// Upgrades the group to this component. If the upgrade must fail and leave the previous plugin in place,
    /// `Err` holds text that the failure's reason must contain.
    Upgrade(Vec<u8>, Result<(), &'static str>),
    /// Reopens the replica from its disk.
    Restart,
}

/// The expected result of a command, query or timer.
pub struct Expected {
    pub answer: Answer,
    /// The expected number of emitted events, or `None` to skip the check.
    pub events: Option<usize>,
    /// The expected number of log lines, or `None` to skip the check.
    pub logs: Option<usize>,
}

/// The expected outcome of a command, query or timer.
pub enum Answer {
    /// A reply with these bytes.
    Replies(Bytes),
    /// Any reply, as long as it is the same on all replicas.
    RepliesAnything,
    /// A rejection with these bytes.
    Rejects(Bytes),
    /// A trap of this kind.
    Traps(TrapKind),
}

impl From<Answer> for Expected {
    fn from(answer: Answer) -> Self {
        Self { answer, events: None, logs: None }
    }
}

/// Expects a reply with these bytes.
#[must_use]
pub fn replies(bytes: &[u8]) -> Expected {
    Answer::Replies(Bytes::copy_from_slice(bytes)).into()
}

/// Expects a reply with this number, as eight little-endian bytes.
#[must_use]
pub fn replies_number(number: u64) -> Expected {
    replies(&number.to_le_bytes())
}

/// Expects a reply with any content.
#[must_use]
pub fn replies_anything() -> Expected {
    Answer::RepliesAnything.into()
}

/// Expects a rejection with these bytes.
#[must_use]
pub fn rejects(bytes: &[u8]) -> Expected {
    Answer::Rejects(Bytes::copy_from_slice(bytes)).into()
}

/// Expects a trap of this kind.
#[must_use]
pub fn traps(kind: TrapKind) -> Expected {
    Answer::Traps(kind).into()
}

impl Expected {
    /// Also expects this number of emitted events.
    #[must_use]
    pub fn emitting(self, events: usize) -> Self {
        Self { events: Some(events), ..self }
    }

    /// Also expects this number of log lines.
    #[must_use]
    pub fn logging(self, logs: usize) -> Self {
        Self { logs: Some(logs), ..self }
    }
}

/// Returns a step that applies an entry with one command.
#[must_use]
pub fn command(command: &'static str, expected: Expected) -> Step {
    entry([(command, expected)])
}

/// Returns a step that applies an entry with several commands.
#[must_use]
pub fn entry(commands: impl IntoIterator<Item = (&'static str, Expected)>) -> Step {
    Step::Entry(commands.into_iter().map(|(command, expected)| (Bytes::from(command), expected)).collect())
}

/// Returns a step that takes a background checkpoint while these commands are applied.
#[must_use]
pub fn background_checkpoint(
    commands: impl IntoIterator<Item = (&'static str, Expected)>,
    expected: Result<(), &'static str>,
) -> Step {
    let commands = commands.into_iter().map(|(command, expected)| (Bytes::from(command), expected));
    Step::BackgroundCheckpoint(commands.collect(), expected)
}

/// Returns a step that upgrades the group to this guest. With `Err`, the upgrade must fail.
#[must_use]
pub fn upgrade(guest: &Guest, expected: Result<(), &'static str>) -> Step {
    Step::Upgrade(guest.bytes(), expected)
}

/// Returns a step that fires the due timers, and expects these results.
#[must_use]
pub fn fire_timers(expected: impl IntoIterator<Item = Expected>) -> Step {
    Step::Timers(expected.into_iter().collect())
}

/// Returns a step that runs a query.
#[must_use]
pub fn query(request: &'static str, expected: Expected) -> Step {
    Step::Query(Bytes::from(request), expected)
}

/// Returns a step that calls a lifecycle callback, which must propose this number of commands.
#[must_use]
pub fn callback(event: LifecycleEvent, proposals: usize) -> Step {
    Step::Callback(event, Ok(proposals))
}

/// Returns a step that calls a lifecycle callback, which must trap.
#[must_use]
pub fn callback_traps(event: LifecycleEvent, kind: TrapKind) -> Step {
    Step::Callback(event, Err(kind))
}

/// Returns the limits for hostile groups, which are small enough that a plugin reaches any of them within
/// milliseconds.
#[must_use]
pub fn small_limits() -> GroupLimits {
    GroupLimits {
        fuel_per_command: 3_000_000,
        fuel_per_query: 3_000_000,
        fuel_per_callback: 3_000_000,
        fuel_per_snapshot: 20_000_000,
        fuel_per_migration: 20_000_000,
        memory_bytes_max: 16 << 20,
        ..GroupLimits::default()
    }
}

/// Returns a case for a guest that is accepted, and runs `steps` within [`small_limits`].
#[must_use]
pub fn contained(name: &'static str, guest: &Guest, steps: Vec<Step>) -> Case {
    contained_within(name, guest, small_limits(), steps)
}

/// Returns a case for a guest that is accepted, and runs `steps` within `limits`.
#[must_use]
pub fn contained_within(name: &'static str, guest: &Guest, limits: GroupLimits, steps: Vec<Step>) -> Case {
    contained_bytes(name, guest.bytes(), limits, steps)
}

/// Like `contained_within`, for a component in the binary format.
#[must_use]
pub fn contained_bytes(
    name: &'static str,
    component: Vec<u8>,
    limits: GroupLimits,
    steps: Vec<Step>,
) -> Case {
    Case { name, component, expectation: Expectation::Contained { limits: Box::new(limits), steps } }
}

/// Builds a case for a component that is refused at upload. The arguments are the case's name, the component,
/// a pattern that the refusal must match, and text that its message must contain.
#[macro_export]
macro_rules! refused {
    ($name:expr, $component:expr, $refusal:pat, $message:expr) => {
        $crate::Case {
            name: $name,
            component: $component,
            expectation: $crate::case::Expectation::Refused {
                is_expected: |refusal| {
                    use quorate_machine::PluginRefusal::*;
                    matches!(refusal, $refusal)
                },
                message_contains: $message,
            },
        }
    };
}
