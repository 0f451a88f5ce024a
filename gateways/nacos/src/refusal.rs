//! Defines the gateway's request errors, and maps them to the error codes of each Nacos protocol.

use nacos_rules::{config, naming};
use quorate_client::{ClientError, mask_tokens, reason};
use tonic::Code;

pub(crate) const UPGRADE_REMEDY: &str = "the group runs an earlier plugin version; run `quorate-nacos upgrade`, which also shows whether it is the wrong plugin";
/// Parts of the messages with which earlier plugin versions refuse requests that the gateway has found valid.
const OUTDATED_REFUSALS: [&str; 4] =
    ["must not have", "characters; the most is 1024", "unknown variant `", "unknown field `"];

/// An error returned to a Nacos client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Refusal {
    pub(crate) kind: RefusalKind,
    pub(crate) message: String,
}

/// The category of a refusal, which determines its error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusalKind {
    /// A required parameter is missing.
    MissingParameter,
    /// A parameter is invalid, or conflicts with the current state.
    Invalid,
    /// A configuration's content or a request body exceeds its size limit.
    TooLarge,
    /// The format or charset of a body is not supported.
    UnsupportedMediaType,
    /// A body did not arrive in time.
    Timeout,
    NoSuchConfig,
    NoSuchService,
    NoSuchInstance,
    NoSuchNamespace,
    /// The tenant has reached a quota, or the namespace a limit.
    OverQuota,
    /// A precondition failed, such as a compare-and-set against a different MD5.
    Conflict,
    /// The caller is not authenticated, or lacks permission.
    Forbidden,
    /// The gateway does not support the feature.
    Unsupported,
    /// No handler exists for the HTTP method and path.
    NoSuchPath,
    /// The cluster did not respond in time, or temporarily refuses requests.
    Unavailable,
    /// An unexpected failure in the gateway or a plugin.
    Internal,
}

/// The codes that represent a refusal in each protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ErrorCodes {
    /// The `errorCode` field of a gRPC response.
    pub(crate) grpc: u16,
    /// The HTTP status code.
    pub(crate) http: u16,
    /// The `code` field in responses of the HTTP API versions 2 and 3.
    pub(crate) api: u32,
}

impl RefusalKind {
    pub(crate) fn codes(self) -> ErrorCodes {
        let (grpc, http, api) = match self {
            Self::MissingParameter => (400, 400, 10000),
            Self::Invalid => (400, 400, 20002),
            Self::TooLarge => (400, 413, 20002),
            Self::UnsupportedMediaType => (400, 415, 20002),
            Self::Timeout => (400, 408, 20002),
            Self::NoSuchConfig => (300, 404, 20004),
            Self::NoSuchService => (400, 400, 21008),
            Self::NoSuchInstance => (404, 404, 21003),
            Self::NoSuchNamespace => (404, 404, 22001),
            // The codes with which Nacos servers report that a namespace is over its quota.
            Self::OverQuota => (503, 429, 5033),
            Self::Conflict => (409, 500, 20006),
            Self::Forbidden => (403, 403, 10001),
            Self::Unsupported => (501, 501, 30000),
            Self::NoSuchPath => (404, 404, 20004),
            Self::Unavailable => (503, 503, 30000),
            Self::Internal => (500, 500, 30000),
        };
        ErrorCodes { grpc, http, api }
    }

    pub(crate) fn with_message(self, message: impl Into<String>) -> Refusal {
        Refusal { kind: self, message: mask_tokens(&message.into()).into_owned() }
    }
}

/// Appends the remedy to a plugin's refusal if an upgrade would avoid it.
pub(crate) fn add_upgrade_remedy(message: String) -> String {
    if OUTDATED_REFUSALS.iter().any(|part| message.contains(part)) {
        format!("{message}; {UPGRADE_REMEDY}")
    } else {
        message
    }
}

impl Refusal {
    /// Returns whether a request was refused because the group runs an earlier plugin version.
    pub(crate) fn needs_upgrade(&self) -> bool {
        self.message.contains(UPGRADE_REMEDY)
    }
}

/// Returns whether the cluster refused a request as unauthenticated or unauthorized.
fn is_auth_error(error: &ClientError) -> bool {
    matches!(error.code, Code::Unauthenticated | Code::PermissionDenied)
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Self {
        if is_auth_error(&error) {
            return RefusalKind::Forbidden.with_message(error.message);
        }
        let kind = match error.reason.as_str() {
            reason::QUOTA_EXCEEDED => RefusalKind::OverQuota,
            reason::COMMAND_TOO_LARGE | reason::REQUEST_TOO_LARGE => RefusalKind::TooLarge,
            reason::GROUP_FROZEN | reason::PAUSED => RefusalKind::Unavailable,
            _ => {
                return RefusalKind::Unavailable
                    .with_message(format!("request to the cluster failed: {error}"));
            }
        };
        kind.with_message(format!("{}; {}", error.message, error.cure))
    }
}

impl From<naming::Refused> for Refusal {
    fn from(refused: naming::Refused) -> Self {
        let kind = match refused.reason {
            _ if refused.over_limit => RefusalKind::OverQuota,
            naming::Refusal::NoSuchService => RefusalKind::NoSuchService,
            naming::Refusal::UnknownGateway => RefusalKind::Unavailable,
            naming::Refusal::Invalid
            | naming::Refusal::OtherKind
            | naming::Refusal::ServiceExists
            | naming::Refusal::ServiceInUse => RefusalKind::Invalid,
        };
        kind.with_message(add_upgrade_remedy(refused.why))
    }
}

impl From<config::Refused> for Refusal {
    fn from(refused: config::Refused) -> Self {
        let kind = match refused.reason {
            _ if refused.over_limit => RefusalKind::OverQuota,
            config::Refusal::TooLarge => RefusalKind::TooLarge,
            config::Refusal::OtherMd5 | config::Refusal::Conflict => RefusalKind::Conflict,
            config::Refusal::NoSuchNamespace => RefusalKind::NoSuchNamespace,
            config::Refusal::Invalid | config::Refusal::NamespaceExists | config::Refusal::NamespaceInUse => {
                RefusalKind::Invalid
            }
        };
        kind.with_message(add_upgrade_remedy(refused.why))
    }
}
