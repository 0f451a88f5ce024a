//! Why something is not done, in the words of each protocol.

use crate::upgrade;
use nacos_rules::{config, naming};
use quorate_client::mask_tokens;
use quorate_client::{ClientError, reason};
use tonic::Code;

/// What a client asked for was not done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Refusal {
    pub(crate) kind: Kind,
    pub(crate) message: String,
}

/// The kinds of refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A parameter is not given.
    Missing,
    /// A parameter cannot be, or does not fit to what is there.
    Invalid,
    /// A content or a body is above its limit.
    TooLarge,
    /// The format or charset of a body is not supported.
    MediaType,
    /// A body did not arrive in time.
    Timeout,
    NoSuchConfig,
    NoSuchService,
    NoSuchInstance,
    NoSuchNamespace,
    /// The tenant has all that it may.
    OverQuota,
    /// The config has another content than the caller believes.
    OtherMd5,
    /// The caller has no right to that, or has to log in.
    Forbidden,
    /// The gateway does not do that.
    NotServed,
    /// Nothing is at this path.
    NoSuchPath,
    /// The cluster has not answered in time, or takes nothing for now.
    Unavailable,
    /// A defect.
    Internal,
}

/// How the protocols name a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Codes {
    /// `errorCode` over gRPC.
    pub(crate) grpc: u16,
    /// The status of HTTP.
    pub(crate) http: u16,
    /// `code` in the answers of HTTP v2 and v3.
    pub(crate) api: u32,
}

impl Kind {
    pub(crate) fn codes(self) -> Codes {
        let (grpc, http, api) = match self {
            Self::Missing => (400, 400, 10000),
            Self::Invalid => (400, 400, 20002),
            Self::TooLarge => (400, 413, 20002),
            Self::MediaType => (400, 415, 20002),
            Self::Timeout => (400, 408, 20002),
            Self::NoSuchConfig => (300, 404, 20004),
            Self::NoSuchService => (400, 400, 21008),
            Self::NoSuchInstance => (404, 404, 21003),
            Self::NoSuchNamespace => (404, 404, 22001),
            // As servers of Nacos say that a namespace is full.
            Self::OverQuota => (503, 429, 5033),
            Self::OtherMd5 => (409, 500, 20006),
            Self::Forbidden => (403, 403, 10001),
            Self::NotServed => (501, 501, 30000),
            Self::NoSuchPath => (404, 404, 20004),
            Self::Unavailable => (503, 503, 30000),
            Self::Internal => (500, 500, 30000),
        };
        Codes { grpc, http, api }
    }

    pub(crate) fn because(self, message: impl Into<String>) -> Refusal {
        Refusal { kind: self, message: mask_tokens(&message.into()).into_owned() }
    }
}

/// Whether the cluster refuses whoever asks, or what that one may not do.
pub(crate) fn is_of_rights(error: &ClientError) -> bool {
    matches!(error.code, Code::Unauthenticated | Code::PermissionDenied)
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Self {
        if is_of_rights(&error) {
            return Kind::Forbidden.because(error.message);
        }
        let kind = match error.reason.as_str() {
            reason::QUOTA_EXCEEDED => Kind::OverQuota,
            reason::COMMAND_TOO_LARGE | reason::REQUEST_TOO_LARGE => Kind::TooLarge,
            reason::GROUP_FROZEN | reason::PAUSED => Kind::Unavailable,
            _ => return Kind::Unavailable.because(format!("request to the cluster failed: {error}")),
        };
        kind.because(format!("{}; {}", error.message, error.cure))
    }
}

impl From<naming::Refused> for Refusal {
    fn from(refused: naming::Refused) -> Self {
        let kind = match refused.reason {
            naming::Refusal::NoSuchService => Kind::NoSuchService,
            naming::Refusal::UnknownGateway => Kind::Unavailable,
            naming::Refusal::Invalid
            | naming::Refusal::OtherKind
            | naming::Refusal::ServiceExists
            | naming::Refusal::ServiceInUse => Kind::Invalid,
        };
        kind.because(upgrade::add_remedy(refused.why))
    }
}

impl From<config::Refused> for Refusal {
    fn from(refused: config::Refused) -> Self {
        let kind = match refused.reason {
            config::Refusal::TooLarge => Kind::TooLarge,
            config::Refusal::OtherMd5 | config::Refusal::Conflict => Kind::OtherMd5,
            config::Refusal::NoSuchNamespace => Kind::NoSuchNamespace,
            config::Refusal::Invalid | config::Refusal::NamespaceExists | config::Refusal::NamespaceInUse => {
                Kind::Invalid
            }
        };
        kind.because(upgrade::add_remedy(refused.why))
    }
}
