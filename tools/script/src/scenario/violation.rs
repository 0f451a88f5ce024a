//! Defines the ways in which a step fails.

use crate::MessageError;
use quorate_replica::ReplicaFault;
use serde::Serialize;

/// A failure for which a plugin or a script is responsible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    pub kind: ViolationKind,
    /// The invariant, method or group that failed, if one is known. Shrinking preserves it and the kind.
    pub subject: String,
    pub message: String,
}

/// The check that a [`Violation`] fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ViolationKind {
    Invariant,
    Trap,
    /// A callback or scheduled call keeps failing.
    StuckCall,
    /// An outbox never drains.
    StuckMessage,
    Resharding,
    Upgrade,
    /// An assertion, a restart or a checkpoint failed.
    Step,
}

impl ViolationKind {
    pub(crate) fn error(self, subject: &str, message: String) -> StepError {
        StepError::Violation(Violation { kind: self, subject: subject.to_owned(), message })
    }
}

#[derive(Debug)]
pub(crate) enum StepError {
    Violation(Violation),
    Host(ReplicaFault),
}

impl From<ReplicaFault> for StepError {
    fn from(fault: ReplicaFault) -> Self {
        Self::Host(fault)
    }
}

impl From<MessageError> for StepError {
    fn from(error: MessageError) -> Self {
        match error {
            MessageError::Host(fault) => Self::Host(fault),
            error => ViolationKind::StuckMessage.error("", error.to_string()),
        }
    }
}
