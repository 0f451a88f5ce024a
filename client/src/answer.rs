//! The results of commands and queries, and the consistency levels of queries.

use crate::{ClientError, Position, TrapKind};
use bytes::Bytes;
use quorate_proto::v1::{self, outcome};
use std::time::Duration;

/// The result of running a command or query in the plugin.
///
/// Every variant is a definite result. A failure to obtain one is a [`ClientError`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The plugin accepted the request. The payload's format is defined by the plugin.
    Reply(Bytes),
    /// The plugin rejected the request, and the state is unchanged. The payload's format is defined by the plugin.
    Rejection(Bytes),
    /// The plugin trapped, and the state is unchanged.
    Trapped {
        /// The kind of trap.
        kind: TrapKind,
        /// The WebAssembly engine's human-readable description of the trap.
        message: String,
    },
}

/// The result of a command that the group ran, including one that was rejected or trapped.
#[derive(Clone, Debug, PartialEq)]
pub struct Submitted {
    /// The command's position in the group's log. For a deduplicated retry, this is the original position.
    pub position: Position,
    /// The plugin's reply, rejection or trap.
    pub outcome: Outcome,
    /// The fuel that the command consumed: about one unit per WebAssembly instruction.
    pub fuel: u64,
    /// Whether this is a deduplicated retry: an earlier attempt, whose response was lost, had already been applied.
    pub repeated: bool,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct Queried {
    /// The applied log index of the state that the query read.
    pub applied: u64,
    /// The plugin's reply, rejection or trap.
    pub outcome: Outcome,
    /// The fuel that the query consumed: about one unit per WebAssembly instruction.
    pub fuel: u64,
}

/// The consistency level of a query, which determines how stale its result may be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// The query reflects every request that any node answered before the query was sent. This is the default.
    #[default]
    Linearizable,
    /// The query is linearizable provided that the nodes' clocks run at the same rate. A leader that holds a lease
    /// responds without contacting a quorum.
    Lease,
    /// The query reflects every request that any node answered at least `max_staleness` before the query was sent.
    Bounded {
        /// The staleness bound, from 1 millisecond to 1 hour. It is rounded down to whole milliseconds.
        max_staleness: Duration,
    },
    /// The query reads the contacted node's applied state, which may be arbitrarily stale. It needs no quorum.
    Local,
}

impl Consistency {
    /// Returns the wire values of the consistency level and of `max_staleness_ms`.
    pub(crate) fn to_wire(self) -> (v1::Consistency, u64) {
        let consistency = match self {
            Self::Linearizable => v1::Consistency::Linearizable,
            Self::Local => v1::Consistency::Local,
            Self::Lease => v1::Consistency::Lease,
            Self::Bounded { max_staleness } => {
                let staleness_ms = u64::try_from(max_staleness.as_millis()).unwrap_or(u64::MAX);
                return (v1::Consistency::Bounded, staleness_ms);
            }
        };
        (consistency, 0)
    }
}

/// Decodes an outcome and its fuel. Returns `None` if it is missing, or of a kind that this client version
/// does not know.
fn decode_outcome(outcome: Option<v1::Outcome>) -> Option<(Outcome, u64)> {
    let v1::Outcome { result, fuel } = outcome?;
    let outcome = match result? {
        outcome::Result::Reply(reply) => Outcome::Reply(reply),
        outcome::Result::Rejection(rejection) => Outcome::Rejection(rejection),
        outcome::Result::Trapped(trapped) => {
            Outcome::Trapped { kind: trapped.kind(), message: trapped.message }
        }
    };
    Some((outcome, fuel))
}

impl TryFrom<v1::SubmitResponse> for Submitted {
    type Error = ClientError;

    fn try_from(response: v1::SubmitResponse) -> Result<Self, ClientError> {
        // The command was applied even if the response is unreadable, so the error must not invite a retry.
        let unrecognized = || {
            ClientError::response_lost(
                "the node's response has no result that this client version recognizes",
            )
        };
        let position = response.position.ok_or_else(unrecognized)?;
        let (outcome, fuel) = decode_outcome(response.outcome).ok_or_else(unrecognized)?;
        Ok(Self { position, outcome, fuel, repeated: response.repeated })
    }
}

impl TryFrom<v1::QueryResponse> for Queried {
    type Error = ClientError;

    fn try_from(response: v1::QueryResponse) -> Result<Self, ClientError> {
        let (outcome, fuel) = decode_outcome(response.outcome).ok_or_else(|| {
            ClientError::unexpected("the node's response has no result that this client version recognizes")
        })?;
        Ok(Self { applied: response.applied, outcome, fuel })
    }
}
