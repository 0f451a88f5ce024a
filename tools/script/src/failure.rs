//! Defines the errors for invalid scripts and for failed cases.

use quorate_replica::ReplicaFault;
use quorate_types::Partitioning;

/// An error from parsing a script.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// The text is not valid TOML, or does not have the structure of a script.
    #[error("{0}")]
    Syntax(#[from] toml::de::Error),
    /// A step is invalid.
    #[error("case {case:?}, step {step}: {reason}")]
    Step {
        case: String,
        /// The 1-based step number.
        step: usize,
        reason: String,
    },
    /// The `[groups]` table is invalid.
    #[error("[groups]: {0}")]
    Groups(String),
    /// An `[[invariant]]` table is invalid.
    #[error("invariant {method}: {reason}")]
    Invariant { method: String, reason: String },
    /// The script has no cases.
    #[error("the script has no [[case]]")]
    Empty,
}

/// The reason that a case failed.
#[derive(Debug, thiserror::Error)]
pub enum CaseFailure {
    /// A step's result differs from the script's expectation.
    #[error("case {case:?}, step {step} ({action}): {reason}")]
    StepMismatch {
        case: String,
        /// The 1-based step number.
        step: usize,
        /// A short description of the step.
        action: String,
        /// The expected and the actual result.
        reason: String,
    },
    /// Replaying the log after a restart produced a different state.
    #[error(
        "case {case:?}: the replica reached a different state after restarting and replaying the same \
         entries"
    )]
    ReplayDiverged { case: String },
    /// The case fails only if the state is saved and loaded after each entry.
    #[error(
        "{0}\n    this fails only when the state is saved and loaded after each entry, as a group does at \
         checkpoints: check that `save` writes the whole state, and that `load` restores it"
    )]
    AfterCheckpoints(Box<CaseFailure>),
    /// The case passes in a single range, but fails while the ranges of a sharded group split and merge.
    #[error("case {case:?}, {stage}, in {partitioning} ranges: {reason}")]
    Resharding {
        case: String,
        /// The step that failed, or the final check after the last step.
        stage: String,
        partitioning: Partitioning,
        reason: String,
    },
    /// The host failed, so the case proves nothing about the plugin.
    #[error("case {case:?}: the host failed: {fault}")]
    Host { case: String, fault: ReplicaFault },
}

impl CaseFailure {
    /// Marks a failure as occurring only with checkpoints. A host fault is returned unchanged.
    pub(crate) fn after_checkpoints(self) -> Self {
        match self {
            Self::Host { .. } => self,
            failure => Self::AfterCheckpoints(Box::new(failure)),
        }
    }
}
