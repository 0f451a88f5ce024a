//! Defines `ClientError`, and builds it from node responses and transport failures.

use crate::retry::{NODE_FAULT_REASONS, NOT_READY_REASONS};
use quorate_proto::{
    errors::{self, ErrorKind},
    reason, v1,
};
use std::{collections::BTreeMap, error::Error, fmt, time::Duration};
use tonic::{Code, Status, TimeoutExpired};
use tonic_types::StatusExt;

/// The error of a failed call, with its cause and a suggested remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientError {
    /// The gRPC status code.
    pub code: Code,
    /// The stable, machine-readable error code: one of the constants in [`crate::reason`]. The manual's error reference
    /// describes each code.
    pub reason: String,
    /// A human-readable description of the failure.
    pub message: String,
    /// The typical cause of this error.
    pub cause: String,
    /// The suggested remedy.
    pub cure: String,
    /// Additional details from the node, as key-value pairs. The map is boxed because most errors have none.
    pub metadata: Box<BTreeMap<String, String>>,
    /// Whether the call failed in transit between client and node. The reason alone does not show this,
    /// because a reset stream is `INTERNAL`.
    pub(crate) is_transport_error: bool,
    /// Whether a node was reached, but did not respond in time. The reason is then `UNREACHABLE`.
    pub(crate) is_late: bool,
    /// Set if the last attempt went to the wrong key range of a sharded group, even if an earlier attempt
    /// makes the outcome unknown.
    pub(crate) misroute: Option<Misroute>,
}

/// An error that shows that the client's cached map of a sharded group's key ranges is out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Misroute {
    /// The range does not own the key. For a command that a session deduplicates, this also proves that no
    /// earlier attempt was applied.
    WrongRange,
    /// The group name in the request no longer identifies a key range. This does not show whether earlier
    /// attempts were applied.
    NoSuchRange,
}

impl Misroute {
    fn from_reason(reason: &str) -> Option<Self> {
        match reason {
            reason::WRONG_RANGE => Some(Self::WrongRange),
            reason::GROUP_NOT_FOUND | reason::KEY_REQUIRED | reason::RANGE_REQUIRED => {
                Some(Self::NoSuchRange)
            }
            _ => None,
        }
    }
}

impl ClientError {
    /// Returns `true` if the call ran out of time on a node, or while it waited for a node's response.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        self.is_late || self.reason == reason::DEADLINE_EXCEEDED
    }

    /// Returns `true` if the request may have taken effect, or may do so later. After any other error, a command was
    /// not applied and will not be.
    ///
    /// A management call has no such guarantee. It can fail after its change is committed, and the client retries
    /// idempotent calls after a lost response. Repeat such a call, or read the state.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        self.reason == reason::OUTCOME_UNKNOWN
    }

    /// Returns `true` if nodes were unreachable, overloaded or unhealthy, so that the same call may succeed later.
    /// Returns `false` for an [unknown outcome](Self::outcome_unknown).
    #[must_use]
    pub fn is_transient(&self) -> bool {
        let others = [
            reason::UNREACHABLE,
            reason::DEADLINE_EXCEEDED,
            reason::NOT_LEADER,
            reason::OVERLOADED,
            reason::RANGE_MOVING,
            reason::SESSION_WINDOW_FULL,
        ];
        self.is_transport_error
            || NOT_READY_REASONS
                .iter()
                .chain(&NODE_FAULT_REASONS)
                .chain(&others)
                .any(|reason| self.reason == *reason)
    }

    /// Returns `true` if the client has an end user's JWT, and only tokens may make this call.
    #[must_use]
    pub fn is_denied_to_users(&self) -> bool {
        self.reason == reason::PERMISSION_DENIED
            && self.metadata.get(reason::metadata::JWT).is_some_and(|check| check == "user")
    }

    /// Returns whether the exceeded quota is an end user's request rate, rather than a quota of the tenant.
    pub(crate) fn is_user_rate_limit(&self) -> bool {
        self.metadata.get(reason::metadata::QUOTA).is_some_and(|quota| quota == "user_requests_per_second")
    }

    /// Returns the retry delay that the node requested, or zero if it specified none.
    pub(crate) fn retry_after(&self) -> Duration {
        let delay_ms =
            self.metadata.get(reason::metadata::RETRY_AFTER_MS).and_then(|delay_ms| delay_ms.parse().ok());
        delay_ms.map_or(Duration::ZERO, Duration::from_millis)
    }

    fn new(kind: &ErrorKind, message: impl Into<String>) -> Self {
        Self {
            code: kind.code.map_or(Code::Unknown, |code| Code::from(code.number)),
            reason: kind.reason.to_owned(),
            message: message.into(),
            cause: kind.cause.to_owned(),
            cure: kind.remedy.to_owned(),
            metadata: Box::default(),
            is_transport_error: false,
            is_late: false,
            misroute: None,
        }
    }

    /// Replaces the generic cause and remedy from the error table with more specific ones.
    fn with_explanation(self, cause: &str, remedy: &str) -> Self {
        Self { cause: cause.to_owned(), cure: remedy.to_owned(), ..self }
    }

    /// Decodes an error that a node reported. Returns `None` if the status has no Quorate reason, and so came
    /// from gRPC or a proxy.
    pub(crate) fn from_node_status(status: &Status) -> Option<Self> {
        let info = status.get_details_error_info().filter(|info| info.domain == reason::DOMAIN)?;
        Some(Self::from_parts(status.code(), status.message().to_owned(), info.reason, info.metadata))
    }

    /// Decodes the failure that a node reported for one request on a stream.
    pub(crate) fn from_failure(failure: v1::Failure) -> Self {
        let code = i32::try_from(failure.code).map_or(Code::Unknown, Code::from);
        Self::from_parts(code, failure.message, failure.reason, failure.metadata)
    }

    fn from_parts(
        code: Code,
        message: String,
        reason: String,
        metadata: impl IntoIterator<Item = (String, String)>,
    ) -> Self {
        let mut metadata: Box<BTreeMap<_, _>> = Box::new(metadata.into_iter().collect());
        let cause = metadata.remove(reason::metadata::CAUSE).unwrap_or_default();
        let remedy = metadata.remove(reason::metadata::CURE).unwrap_or_default();
        let misroute = Misroute::from_reason(&reason);
        Self {
            code,
            reason,
            message,
            cause,
            cure: remedy,
            metadata,
            is_transport_error: false,
            is_late: false,
            misroute,
        }
    }

    /// Creates an `OUTCOME_UNKNOWN` error for a request whose response was lost.
    pub(crate) fn response_lost(detail: &str) -> Self {
        Self::new(errors::OUTCOME_UNKNOWN, format!("the outcome of the request is unknown: {detail}"))
            .with_explanation(
                "the connection or the node failed, or was too slow, after the request was sent",
                "check the state before retrying, or make the operation idempotent",
            )
    }

    /// Creates an `OUTCOME_UNKNOWN` error for a session command whose response was lost, and whose retry
    /// failed with `last`.
    pub(crate) fn unresolved(last: &Self) -> Self {
        let detail = format!("the retry failed: {}", last.message);
        Self { metadata: last.metadata.clone(), misroute: last.misroute, ..Self::response_lost(&detail) }
            .with_explanation(
                "a response was lost, and no node could report the command's outcome in time",
                "retry with the same sequence number while the session is open; after it has ended, check \
             the state",
            )
    }

    /// Replaces the remedy if the outcome is unknown.
    pub(crate) fn with_remedy_if_unknown(self, remedy: &str) -> Self {
        if self.outcome_unknown() { Self { cure: remedy.to_owned(), ..self } } else { self }
    }

    /// Converts a failure to open a session into the error of a command, which was certainly not applied.
    pub(crate) fn before_submission(self) -> Self {
        if self.outcome_unknown() {
            Self::new(errors::DEADLINE_EXCEEDED, "no session could be opened in time")
        } else {
            self
        }
    }

    pub(crate) fn entry_full() -> Self {
        Self::new(errors::OVERLOADED, "the command did not run, because its log entry was full")
            .with_explanation(
                "earlier commands in the entry reached the group's `entry_output_bytes_max`",
                "try again, or raise the limit with `quorate group set`",
            )
    }

    pub(crate) fn unsupported(address: &str, feature: &str) -> Self {
        Self::new(errors::NOT_FINALIZED, format!("the node at {address} does not support {feature}"))
            .with_explanation(
                "the node runs an earlier release",
                "upgrade all nodes, and then run `quorate cluster finalize`",
            )
    }

    pub(crate) fn closed() -> Self {
        Self::invalid("the client is closed")
            .with_explanation("`close` was called on the client or one of its clones", "create a new client")
    }

    pub(crate) fn unreachable(address: &str, detail: &str) -> Self {
        Self::new(errors::UNREACHABLE, format!("the node at {address} cannot be reached: {detail}"))
    }

    /// Creates the error for a server whose certificate cannot be verified.
    pub(crate) fn untrusted(address: &str, detail: &str) -> Self {
        Self::unreachable(address, detail).with_explanation(
            "the server's certificate is not signed by a trusted CA, or is not valid for this address",
            "use this cluster's `authorities.pem`, and an address or name that is in the node's certificate",
        )
    }

    /// Creates the error for a server that answers a TLS handshake in plain text.
    pub(crate) fn without_tls(address: &str, detail: &str) -> Self {
        Self::unreachable(address, detail).with_explanation(
            "the client was given CA certificates, so it requires TLS",
            "enable TLS on the node, or connect without `--authorities` and `QUORATE_AUTHORITIES`",
        )
    }

    /// Creates the error for a call during which no reachable node knew of a leader. The request had no
    /// effect.
    pub(crate) fn no_leader(group: &str, last: Self) -> Self {
        let message = format!("group {group} has no leader; last error: {}", last.message);
        Self { metadata: last.metadata, ..Self::new(errors::NO_QUORUM, message) }.with_explanation(
            "half or more of the group's nodes are down or unreachable, or an election is in progress",
            "bring back a majority of the group's nodes: `quorate node list` shows which are missing; \
             during an election, allow more time",
        )
    }

    pub(crate) fn timed_out(waited: Duration) -> Self {
        Self::new(errors::DEADLINE_EXCEEDED, format!("no response within {waited:.1?}"))
    }

    pub(crate) fn no_placement_driver() -> Self {
        Self::new(errors::NOT_FINALIZED, "the cluster does not support placement preferences yet")
    }

    pub(crate) fn unexpected(message: &str) -> Self {
        Self::new(errors::INTERNAL, message).with_explanation(
            "the server is not a Quorate node of this version, or has a bug",
            "check the address, and that the client and the nodes are from the same release",
        )
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(errors::INVALID_ARGUMENT, message)
    }

    pub(crate) fn behind_failure() -> Self {
        Self::new(errors::BEHIND_FAILURE, "the command was not submitted, because an earlier command failed")
            .with_explanation(
                "the commands of a pipeline are applied in the order in which they were submitted",
                "open a new pipeline, and resume from the first command that failed",
            )
    }

    /// Converts a status without a Quorate reason, which the client's or the server's gRPC layer generated.
    pub(crate) fn from_grpc(address: &str, status: &Status) -> Self {
        match status.code() {
            // Tonic reports an expired timeout as `Cancelled`, both in the client and in the node.
            Code::Cancelled if status.message() == TimeoutExpired(()).to_string() => Self {
                message: format!("the node at {address} did not respond in time"),
                is_late: true,
                ..Self::unreachable(address, "").with_explanation(
                    "the node is slow or busy, the network is dropping responses, or the timeout is \
                     too short",
                    "try again, or increase the timeout (`--timeout`)",
                )
            },
            Code::Unavailable | Code::Cancelled | Code::Unknown => {
                Self::unreachable(address, &describe(status))
            }
            Code::Unimplemented => Self::unexpected("the server does not implement this method"),
            code => {
                let is_transport_error = matches!(
                    code,
                    Code::Internal | Code::DeadlineExceeded | Code::Aborted | Code::ResourceExhausted
                );
                Self { code, is_transport_error, ..Self::unexpected(&describe(status)) }
            }
        }
    }

    /// Adds the number of attempts and the elapsed time to the message, if there was more than one attempt.
    pub(crate) fn after_attempts(mut self, attempts: u32, waited: Duration) -> Self {
        if attempts > 1 {
            self.message = format!("{} (after {attempts} attempts in {waited:.1?})", self.message);
        }
        self
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl Error for ClientError {}

/// Returns the root cause of a status if it has a source, and otherwise its message.
pub(crate) fn describe(status: &Status) -> String {
    match status.source() {
        Some(source) => root_cause(source),
        None => status.message().to_owned(),
    }
}

/// Returns the message of the innermost source. The outer errors from tonic and hyper only name the layer
/// that failed.
pub(crate) fn root_cause(error: &dyn Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    quorate_tls::reword_tls_error(&error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_node_is_reported_as_timeout() {
        // The status that tonic creates for its own timer, and the one that a node sends.
        let timer = Status::from_error(Box::new(TimeoutExpired(())));
        for status in [timer, Status::cancelled("Timeout expired")] {
            let error = ClientError::from_grpc("a:1", &status);
            assert_eq!(error.message, "the node at a:1 did not respond in time");
            assert_eq!(error.reason, reason::UNREACHABLE, "programs match on the reason");
            assert!(error.is_timeout());
        }
        let error = ClientError::from_grpc("a:1", &Status::cancelled("?"));
        assert_eq!(error.message, "the node at a:1 cannot be reached: ?");
        assert!(!error.is_timeout());
    }

    #[test]
    fn timeout_message_rounds_the_duration() {
        let message = |micros| ClientError::timed_out(Duration::from_micros(micros)).message;
        assert_eq!(message(14_344), "no response within 14.3ms");
        assert_eq!(message(10_000_000), "no response within 10.0s");
    }

    #[test]
    fn message_includes_attempt_count_after_retries() {
        let error = ClientError::unreachable("a:1", "refused");
        assert_eq!(error.clone().after_attempts(1, Duration::from_secs(3)), error);
        let after = error.clone().after_attempts(4, Duration::from_secs(3));
        assert_eq!(after.message, format!("{} (after 4 attempts in 3.0s)", error.message));
    }
}
