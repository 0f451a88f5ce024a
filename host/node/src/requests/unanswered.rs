//! Distinguishes requests that certainly had no effect from requests whose outcome is unknown.

use crate::planted::planted;
use quorate_consensus::Refusal;

/// Why a request has no answer, which determines whether it is safe to retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// The request had no effect and never will, so a retry cannot execute it twice.
    Refused(Refusal),
    /// The request may have taken effect, or still may, and this node will not report the outcome.
    Unknown {
        /// Why the outcome is unknown, for the error message.
        cause: &'static str,
    },
}

impl Unanswered {
    /// The caller's deadline passed before the answer arrived.
    pub const TIMED_OUT: Self = Self::Unknown { cause: "it was not answered before the deadline" };
    /// The node is shutting down, and will not learn the outcome.
    pub const SHUT_DOWN: Self = Self::Unknown { cause: "this node is shutting down" };
}

impl From<Refusal> for Unanswered {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            refusal if planted!(RefuseAppendedCommand) => Self::Refused(refusal),
            Refusal::LeadershipLost => {
                Self::Unknown { cause: "this node lost the leadership before it was applied" }
            }
            Refusal::Closed { appended: true } => {
                Self::Unknown { cause: "the replica was closed before it was applied" }
            }
            refusal => Self::Refused(refusal),
        }
    }
}
