use quorate_replica::ReplicaFault;
use quorate_types::Partitioning;

/// Why a script is none.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// It is not TOML of this form.
    #[error("{0}")]
    Syntax(#[from] toml::de::Error),
    /// A step of it makes no sense.
    #[error("case {case:?}, step {step}: {why}")]
    Step {
        case: String,
        /// The step, from 1.
        step: usize,
        /// What is wrong with it.
        why: String,
    },
    /// There is nothing to run.
    #[error("the script has no [[case]]")]
    Empty,
}

/// How a plugin departed from its script.
#[derive(Debug, thiserror::Error)]
pub enum CaseFailure {
    /// Something else came of a step than the script says.
    #[error("case {case:?}, step {step} ({action}): {why}")]
    Differs {
        case: String,
        /// The step, from 1.
        step: usize,
        /// What was done.
        action: String,
        /// What was expected, and what was found.
        why: String,
    },
    /// Applying the same log again came to another state.
    #[error(
        "case {case:?}: the replica reached a different state after restarting and replaying the same \
         entries"
    )]
    NotTheSameAgain { case: String },
    /// It went as the script says until the state was saved and loaded.
    #[error(
        "{0}\n    this fails only when the state is saved and loaded after each entry, as a group does at \
         checkpoints: `save` omits part of the state, or `load` does not restore it"
    )]
    AfterCheckpoints(Box<CaseFailure>),
    /// The case passes in one range, but not while ranges split and merge.
    #[error("case {case:?}, {when}, in {partitioning} ranges: {why}")]
    Resharding {
        case: String,
        /// The step, or the check after the last one.
        when: String,
        partitioning: Partitioning,
        why: String,
    },
    /// The host failed, so nothing is known of the plugin.
    #[error("case {case:?}: the host failed: {fault}")]
    Host { case: String, fault: ReplicaFault },
}

impl CaseFailure {
    /// Says of a failure that there is none without checkpoints.
    pub(crate) fn after_checkpoints(self) -> Self {
        match self {
            Self::Host { .. } => self,
            departed => Self::AfterCheckpoints(Box::new(departed)),
        }
    }
}
