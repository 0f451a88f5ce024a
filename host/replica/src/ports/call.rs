//! The results of calls into a plugin: outcomes, traps, events, log lines and callbacks.

use super::{Plugin, SentMessage, TimerChanges};
use crate::tables::{RetentionAnswer, SessionAnswer};
use bytes::Bytes;
use quorate_proto::entry::Receipt;
use quorate_types::{Member, Position, RangeRefusal, ReplicaId};
use std::{fmt, sync::Arc};

/// The result of one call into a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub outcome: Outcome,
    /// The fuel that the call is charged. A trap is charged the whole budget.
    pub fuel: u64,
    /// For a trap: the fuel that the call had consumed. It depends on the engine, so it may only be reported.
    pub fuel_before_trap: Option<u64>,
    /// For a timer: the request of the scheduled call that it ran, if the engine can tell.
    pub scheduled_request: Option<Bytes>,
    /// The events that the call emitted. Empty unless the outcome is a reply.
    pub events: Vec<Event>,
    /// The routing key that the plugin specified for the call's events. If the command has a routing key of
    /// its own, that one is used instead.
    pub event_key: Option<Bytes>,
    /// The call's changes to the group's timers. Empty unless the outcome is a reply.
    pub timers: TimerChanges,
    /// The messages that the call sent. Empty unless the outcome is a reply.
    pub messages: Vec<SentMessage>,
    /// The lines that the call logged, whatever its outcome.
    pub logs: Vec<LogLine>,
    /// For a duplicate command that got its cached outcome without a call into the plugin: the position at
    /// which it was first applied.
    pub duplicate_of: Option<Position>,
}

impl Call {
    /// Creates a result with this outcome, no fuel consumption and no side effects.
    #[must_use]
    pub fn from_outcome(outcome: Outcome) -> Self {
        let (events, timers, logs) = (Vec::new(), TimerChanges::new(), Vec::new());
        Self {
            outcome,
            fuel: 0,
            fuel_before_trap: None,
            scheduled_request: None,
            events,
            event_key: None,
            timers,
            messages: Vec::new(),
            logs,
            duplicate_of: None,
        }
    }

    /// Returns the fuel to report to a client or an author. For a trap, it can be less than the charge.
    #[must_use]
    pub fn fuel_used(&self) -> u64 {
        self.fuel_before_trap.unwrap_or(self.fuel)
    }

    /// Begins a trap's message with the method of `request`, or of the scheduled call. Nothing replicated may depend on it.
    pub(crate) fn with_method(mut self, plugin: &dyn Plugin, request: Option<&Bytes>) -> Self {
        let scheduled = self.scheduled_request.take();
        if let Outcome::Trapped(trap) = &mut self.outcome
            && let Some(method) = request.or(scheduled.as_ref()).and_then(|request| plugin.method(request))
        {
            trap.message.insert_str(0, &format!("in method {method}: "));
        }
        self
    }
}

/// The outcome of a command, a timer firing or a query. It is the same on every replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The call succeeded, with this reply.
    Reply(Bytes),
    /// The plugin rejected the request. The state is unchanged.
    Rejection(Bytes),
    /// The plugin trapped. The state is as if the call had never run.
    Trapped(Trap),
    /// The plugin was not called, because the group is frozen after too many traps.
    Frozen,
    /// The plugin replied, but its changes were rolled back: the tenant has reached its quota, and the
    /// command would have grown the group's state.
    Full,
    /// The plugin was not called: the command was a session operation, or its session refused it.
    Session(SessionAnswer),
    /// The host's own answer: it changed an event consumer, or refused the command because of its events, its
    /// messages or its idempotency key.
    Retention(RetentionAnswer),
    /// The plugin was not called, because this range does not serve the routing key.
    Range(RangeRefusal),
    /// The host's own answer to a message command. The plugin's state is unchanged.
    Message(Receipt),
}

/// The abnormal end of a plugin call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trap {
    pub kind: TrapKind,
    /// A message for the plugin's author. It is not compared between replicas.
    pub message: String,
}

impl fmt::Display for Trap {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.kind, self.message)
    }
}

/// Returns the end of a trap's message, which tells how to raise the group's limit of this name.
#[must_use]
pub fn limit_remedy(limit: &str) -> String {
    format!("; raise it with `quorate group set GROUP --limit {limit}=VALUE`")
}

/// The cause of a trap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum TrapKind {
    /// The plugin exhausted its fuel budget.
    OutOfFuel,
    /// The plugin trapped after it was denied growing its memory or a table.
    OutOfMemory,
    /// The plugin exceeded the maximum call depth.
    StackOverflow,
    /// The plugin exceeded a limit of the group, such as the size of a reply, event, key or value, or the
    /// number of events.
    LimitExceeded,
    /// The plugin called a host function that is not allowed in this context, such as `store.put` in a query.
    NotAllowed,
    /// The plugin executed a trapping instruction: `unreachable` (a panic), a division by zero or an
    /// out-of-bounds access.
    Instruction,
    /// The command was not run, because earlier commands in its log entry reached the entry's output limit.
    EntryFull,
    /// The watchdog interrupted a query or a callback. For a command, an interrupt is a
    /// [`HostFault`](super::HostFault) instead.
    Watchdog,
}

impl TrapKind {
    /// Every kind, in the order of their codes.
    pub const ALL: [Self; 8] = [
        Self::OutOfFuel,
        Self::OutOfMemory,
        Self::StackOverflow,
        Self::LimitExceeded,
        Self::NotAllowed,
        Self::Instruction,
        Self::Watchdog,
        Self::EntryFull,
    ];

    /// Returns the stable name of this kind, as used in metric labels and JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OutOfFuel => "out_of_fuel",
            Self::OutOfMemory => "out_of_memory",
            Self::StackOverflow => "stack_overflow",
            Self::LimitExceeded => "limit_exceeded",
            Self::NotAllowed => "not_allowed",
            Self::Instruction => "instruction",
            Self::Watchdog => "watchdog",
            Self::EntryFull => "entry_full",
        }
    }

    /// Returns the stable code of this kind, as used in digests and on the wire.
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            Self::OutOfFuel => 1,
            Self::OutOfMemory => 2,
            Self::StackOverflow => 3,
            Self::LimitExceeded => 4,
            Self::NotAllowed => 5,
            Self::Instruction => 6,
            Self::Watchdog => 7,
            Self::EntryFull => 8,
        }
    }

    /// Returns the kind with this code, or `None` if the code is unknown.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }

    /// Returns whether the trap may depend on the instance's earlier calls, in which case the call is retried
    /// on a fresh instance.
    #[must_use]
    pub fn depends_on_history(self) -> bool {
        matches!(self, Self::OutOfFuel | Self::OutOfMemory)
    }
}

impl fmt::Display for TrapKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::OutOfFuel => "out of fuel",
            Self::OutOfMemory => "out of memory",
            Self::StackOverflow => "stack overflow",
            Self::LimitExceeded => "limit exceeded",
            Self::NotAllowed => "call not allowed here",
            Self::Instruction => "trap",
            Self::Watchdog => "took too long",
            Self::EntryFull => "not run",
        })
    }
}

/// A notification that a plugin emits to the group's watchers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The topic by which watchers filter events.
    pub topic: Arc<str>,
    /// May share a buffer with the rest of its log entry, so copy it before retaining it.
    pub payload: Bytes,
}

/// A line that a plugin logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub level: LogLevel,
    pub message: String,
}

/// Formats the line as test scripts expect it: the level, a space and the message.
impl fmt::Display for LogLine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.level, self.message)
    }
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum LogLevel {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
}

impl fmt::Display for LogLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Trace => "trace",
            Self::Debug => "debug",
            Self::Info => "info",
            Self::Warn => "warn",
            Self::Error => "error",
        })
    }
}

/// Why the plugin failed to save, load or migrate its state. Unlike a host fault, this is the same on every
/// replica.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallFailure {
    /// The plugin returned an error.
    #[error("the plugin refused: {0}")]
    Refused(String),
    /// The plugin trapped.
    #[error("the plugin trapped: {0}")]
    Trapped(Trap),
}

/// An event for a plugin that exports `lifecycle`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifecycleEvent {
    /// This replica leads the group in `term`, and has applied all entries committed before that term.
    LeaderStart { term: u64 },
    /// This replica is no longer the leader.
    LeaderStop {
        /// The term in which the replica was the leader.
        term: u64,
    },
    /// This replica has started following `leader` in `term`.
    StartFollowing { leader: ReplicaId, term: u64 },
    /// This replica no longer follows `leader`.
    StopFollowing { leader: ReplicaId, term: u64 },
    /// The group's membership changed.
    ConfigurationCommitted {
        /// The index of the configuration entry.
        index: u64,
        /// The new members.
        members: Vec<Member>,
    },
    /// A fault has stopped the replica, and it applies no more entries.
    Error { message: String },
    /// The replica is shutting down gracefully.
    Shutdown,
}

/// The result of a lifecycle callback.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Callback {
    /// The commands that the callback proposed. Empty if it failed.
    pub proposals: Vec<Bytes>,
    pub logs: Vec<LogLine>,
    /// The trap, if the callback failed. It does not affect replicated state.
    pub failure: Option<Trap>,
}
