//! The error type of all backup operations.

use crate::plan::{BaseName, HistoryId, ResolveError, Target};
use quorate_client::ClientError;
use quorate_proto::{
    errors::{self, ErrorKind},
    reason::metadata,
};
use std::fmt::Display;
use tokio::task::JoinError;

/// The text with which the TLS library refuses a server's certificate.
pub(crate) const UNTRUSTED_CERTIFICATE: &str = "invalid peer certificate";
/// The text with which the client reports a node that answers TLS in plain text.
const NODE_WITHOUT_TLS: &str = "does not speak TLS";

/// The result of a backup operation.
pub type Result<T, E = BackupError> = std::result::Result<T, E>;

/// A failure, with its cause and a suggested remedy. It never contains a key or credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BackupError {
    /// The stable code from the error reference.
    pub reason: String,
    /// A description of the failure.
    pub message: String,
    /// The typical cause.
    pub cause: String,
    /// The suggested remedy.
    pub remedy: String,
    /// A hint on how the caller may be able to continue.
    pub recovery_hint: Option<Box<RecoveryHint>>,
}

/// A way in which the caller may be able to continue after a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryHint {
    /// This base is damaged, but an older base and the log may be intact.
    AvoidBase(HistoryId, BaseName),
    /// The archive is full, but pruning may free space.
    FreeSpace,
    /// The cluster or the store is unavailable, and may return.
    Wait,
}

impl BackupError {
    /// Creates an error with the default cause and remedy of `kind`.
    pub fn new(kind: &ErrorKind, message: impl Into<String>) -> Self {
        Self {
            reason: kind.reason.into(),
            message: message.into(),
            cause: kind.cause.into(),
            remedy: kind.remedy.into(),
            recovery_hint: None,
        }
    }

    /// Replaces the cause with a more specific one.
    #[must_use]
    pub fn with_cause(self, cause: impl Into<String>) -> Self {
        Self { cause: cause.into(), ..self }
    }

    /// Replaces the remedy with a more specific one.
    #[must_use]
    pub fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: remedy.into(), ..self }
    }

    /// Prefixes the message with `context` and a colon.
    #[must_use]
    pub fn context(self, context: impl Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Whether the error is of this kind.
    #[must_use]
    pub fn is(&self, kind: &ErrorKind) -> bool {
        self.reason == kind.reason
    }

    /// Whether an object is corrupt or missing.
    pub(crate) fn is_lost_object(&self) -> bool {
        self.is(errors::ARCHIVE_CORRUPT) || self.is(errors::ARCHIVE_OBJECT_MISSING)
    }

    /// Attributes the error to a base, if it concerns a corrupt or missing object.
    pub(crate) fn in_base(self, history: &HistoryId, base: BaseName) -> Self {
        let recovery_hint =
            self.is_lost_object().then(|| RecoveryHint::AvoidBase(history.clone(), base).into());
        Self { recovery_hint, ..self }
    }

    /// The base whose damage caused the error.
    pub(crate) fn damaged_base(&self) -> Option<(&HistoryId, BaseName)> {
        match self.recovery_hint.as_deref()? {
            RecoveryHint::AvoidBase(history, base) => Some((history, *base)),
            RecoveryHint::FreeSpace | RecoveryHint::Wait => None,
        }
    }

    pub(crate) fn is_outage(&self) -> bool {
        self.recovery_hint.as_deref() == Some(&RecoveryHint::Wait)
    }

    pub(crate) fn is_archive_full(&self) -> bool {
        self.recovery_hint.as_deref() == Some(&RecoveryHint::FreeSpace)
    }
}

impl From<ClientError> for BackupError {
    fn from(error: ClientError) -> Self {
        let is_outage = (error.is_transient() || error.metadata.contains_key(metadata::RETRY_AFTER_MS))
            && !error.message.contains(UNTRUSTED_CERTIFICATE)
            && !error.message.contains(NODE_WITHOUT_TLS);
        Self {
            reason: error.reason,
            message: error.message,
            cause: error.cause,
            remedy: error.cure,
            recovery_hint: is_outage.then(|| RecoveryHint::Wait.into()),
        }
    }
}

impl From<JoinError> for BackupError {
    fn from(error: JoinError) -> Self {
        Self::new(errors::INTERNAL, format!("a background task failed: {error}"))
    }
}

impl From<ResolveError> for BackupError {
    fn from(error: ResolveError) -> Self {
        let kind = match error {
            ResolveError::NotFound(..) => errors::BACKUP_NOT_FOUND,
            ResolveError::NotCovered(..) => errors::BACKUP_POINT_NOT_COVERED,
            ResolveError::Sharded(ref name) => {
                let remedy = format!(
                    "replay one range, as {}:ID, or restore the group by time; `quorate backup list` shows the ranges",
                    name.logical()
                );
                return Self::new(errors::RANGE_REQUIRED, error.to_string()).with_remedy(remedy);
            }
            ResolveError::Ambiguous(_) => errors::ARCHIVE_AMBIGUOUS,
            ResolveError::Missing(..) => errors::ARCHIVE_OBJECT_MISSING,
        };
        let mut converted = Self::new(kind, error.to_string());
        if matches!(error, ResolveError::NotCovered(_, Target::Time(_), _)) {
            converted
                .remedy
                .push_str("; `quorate backup restore --before TIME` selects the newest earlier backup");
        }
        converted
    }
}
