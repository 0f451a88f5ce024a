//! Keeps end users away from plugins that do not import `user`.

use crate::ports::{Call, Outcome, Plugin};
use bytes::Bytes;
use quorate_types::Caller;

/// Digests include this text, so it must never change.
const CLOSED_TO_USERS: &[u8] =
    br#"{"code":"FORBIDDEN","message":"the group's plugin does not import `user`"}"#;

/// Returns the rejection that replaces a call, if the caller is an end user and the plugin is closed to users.
#[must_use]
pub fn refuse_user(plugin: &dyn Plugin, caller: Option<&Caller>) -> Option<Call> {
    (caller.is_some_and(Caller::is_user) && !plugin.imports_user())
        .then(|| Call::from_outcome(Outcome::Rejection(Bytes::from_static(CLOSED_TO_USERS))))
}

impl Outcome {
    /// Whether this is the rejection of [`refuse_user`].
    #[must_use]
    pub fn is_closed_to_users(&self) -> bool {
        matches!(self, Self::Rejection(bytes) if bytes == CLOSED_TO_USERS)
    }
}
