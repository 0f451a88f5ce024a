//! Defines the errors that end a replay.

use crate::ReplicaFault;

/// The reason why a replay cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum ReplayFault {
    /// The replay's outcomes differ from those that the cluster recorded.
    #[error(
        "the digest at index {index} differs from the recorded one; the last match was at index {verified}"
    )]
    Diverged {
        /// The last index at which the digests matched.
        verified: u64,
        /// The index at which the digests differ.
        index: u64,
    },
    /// The base or an entry is malformed.
    #[error("the history is invalid at index {index}: {cause}")]
    Invalid { index: u64, cause: &'static str },
    /// The plugin cannot save its state, or cannot load what it saved.
    #[error("the plugin cannot save and reload its state at index {index}: {failure}")]
    Save { index: u64, failure: String },
    /// A candidate plugin cannot continue from the state.
    #[error("the state at index {index} cannot be migrated to the candidate plugin: {cause}")]
    Migration { index: u64, cause: String },
    /// The replica or one of its ports failed.
    #[error(transparent)]
    Replica(#[from] ReplicaFault),
}

impl ReplayFault {
    pub(super) fn invalid(index: u64, cause: &'static str) -> Self {
        Self::Invalid { index, cause }
    }
}
