//! The printed outcome of a command or query.

use crate::shared::payload::Payload;
use quorate_client::{Outcome, Queried, Submitted, TrapKind, reason};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    output::{Output, Report, note, write},
};
use serde::Serialize;

/// The outcome of one command or query.
#[derive(Debug, Serialize)]
pub(crate) struct Answer {
    /// The input line number, for `submit --lines`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) line: Option<u64>,
    /// The plugin's result, or the error that prevented one.
    #[serde(flatten)]
    pub(crate) kind: AnswerKind,
    /// For a command, the index of its log entry. For a query, the applied index of the state that it read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) index: Option<u64>,
    /// The command's position within its log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ordinal: Option<u32>,
    /// The timestamp that the leader assigned to the command's log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time_ms: Option<u64>,
    /// The fuel that the call consumed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fuel: Option<u64>,
    /// Whether the command was a retry that had already been applied, in which case this is the original
    /// outcome.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) repeated: bool,
}

/// The kinds of outcome. In JSON, the field `outcome` names the variant.
#[derive(Debug, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub(crate) enum AnswerKind {
    /// The plugin accepted the request.
    Reply { reply: Payload },
    /// The plugin rejected the request.
    Rejection { rejection: Payload },
    /// The plugin trapped.
    Trapped {
        /// The kind of trap, such as `out_of_fuel`.
        trap: &'static str,
        /// A human-readable description of the trap.
        message: String,
    },
    /// The request failed before it reached the plugin.
    Failed { error: Failure },
    /// The command may or may not have been applied.
    Unknown { error: Failure },
}

pub(super) fn trap_name(kind: TrapKind) -> &'static str {
    match kind {
        TrapKind::Unspecified => "unknown",
        TrapKind::OutOfFuel => "out_of_fuel",
        TrapKind::OutOfMemory => "out_of_memory",
        TrapKind::StackOverflow => "stack_overflow",
        TrapKind::LimitExceeded => "limit_exceeded",
        TrapKind::NotAllowed => "not_allowed",
        TrapKind::Instruction => "instruction",
        TrapKind::Watchdog => "watchdog",
        TrapKind::EntryFull => "entry_full",
    }
}

impl Answer {
    /// Creates the answer for an applied command.
    #[must_use]
    pub(crate) fn from_command(submitted: Submitted) -> Self {
        let position = submitted.position;
        Self {
            line: None,
            kind: submitted.outcome.into(),
            index: Some(position.index),
            ordinal: Some(position.ordinal),
            time_ms: Some(position.time_ms),
            fuel: Some(submitted.fuel),
            repeated: submitted.repeated,
        }
    }

    /// Creates the answer for a query.
    #[must_use]
    pub(crate) fn from_query(queried: Queried) -> Self {
        Self {
            line: None,
            kind: queried.outcome.into(),
            index: Some(queried.applied),
            ordinal: None,
            time_ms: None,
            fuel: Some(queried.fuel),
            repeated: false,
        }
    }

    /// Creates the answer for a command that failed or has an unknown outcome.
    #[must_use]
    pub(crate) fn from_failure(error: Failure) -> Self {
        let kind = if error.reason == reason::OUTCOME_UNKNOWN {
            AnswerKind::Unknown { error }
        } else {
            AnswerKind::Failed { error }
        };
        Self { line: None, kind, index: None, ordinal: None, time_ms: None, fuel: None, repeated: false }
    }

    /// Sets the input line number.
    #[must_use]
    pub(crate) fn at_line(mut self, line: u64) -> Self {
        self.line = Some(line);
        self
    }

    /// Returns the exit status that corresponds to this outcome.
    #[must_use]
    pub(crate) fn exit(&self) -> Exit {
        match &self.kind {
            AnswerKind::Reply { .. } => Exit::Success,
            AnswerKind::Rejection { .. } => Exit::Rejected,
            AnswerKind::Trapped { .. } => Exit::Trapped,
            AnswerKind::Failed { .. } => Exit::Failed,
            AnswerKind::Unknown { .. } => Exit::Unknown,
        }
    }
}

impl From<Outcome> for AnswerKind {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Reply(reply) => Self::Reply { reply: Payload(reply) },
            Outcome::Rejection(rejection) => Self::Rejection { rejection: Payload(rejection) },
            Outcome::Trapped { kind, message } => Self::Trapped { trap: trap_name(kind), message },
        }
    }
}

impl Answer {
    /// Adds a command's outcome to the failure to print it. Exit code 1 would invite a script to repeat an applied
    /// command, and 0 would hide that its reply is lost.
    pub(crate) fn unprinted(&self, failure: Failure) -> Failure {
        let (outcome, exit) = match self.exit() {
            Exit::Success => ("was applied", Exit::Unknown),
            Exit::Rejected => ("was rejected", Exit::Rejected),
            Exit::Trapped => ("trapped", Exit::Trapped),
            _ => return failure,
        };
        let message = format!("the command {outcome}, but its result could not be printed");
        Failure::new(failure.reason, message).cause(failure.message).exit(exit)
    }

    /// Prints the outcome. With `raw`, a reply's bytes go to standard output unchanged, and any other outcome goes to
    /// standard error.
    pub(crate) fn print(&self, output: Output, raw: bool) -> Result<(), Failure> {
        match &self.kind {
            AnswerKind::Reply { reply } if raw => write(&[&reply.0]),
            _ if raw => {
                note(&output.text(self));
                Ok(())
            }
            _ => output.print(self),
        }
    }
}

impl Report for Answer {
    fn human(&self) -> String {
        let text = match &self.kind {
            AnswerKind::Reply { reply } => reply.to_string(),
            AnswerKind::Rejection { rejection } => format!("rejected: {rejection}"),
            AnswerKind::Trapped { trap, message } => format!("trapped ({trap}): {message}"),
            AnswerKind::Failed { error } => format!("failed ({}): {}", error.reason, error.message),
            AnswerKind::Unknown { error } => format!("unknown ({}): {}", error.reason, error.message),
        };
        match self.line {
            Some(line) => format!("{line}: {}", text.trim_end_matches('\n')),
            None => text,
        }
    }
}
