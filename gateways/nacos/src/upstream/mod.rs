//! Accesses the Quorate cluster: deduplicated commands, queries and change notifications.

mod follow;
mod group;
mod identity;
mod operation_guard;
mod write;

pub(crate) use follow::ChangeNotice;
pub(crate) use group::{Group, Read, own_token_problem};
pub(crate) use identity::Identity;
pub(crate) use operation_guard::OperationGuard;
pub(crate) use write::{AnswerReceiver, Writer};

use crate::refusal::{Refusal, RefusalKind, add_upgrade_remedy};
use bytes::Bytes;
use quorate_client::Outcome;
use serde_json::Value;

/// Returns the query for the current revision, which every version of both plugins answers cheaply.
pub(crate) fn probe_query() -> Value {
    serde_json::json!({ "changes": { "since": u64::MAX } })
}

/// Ignores the failure of a stale read, unless the node refused the caller, who must not get cached data either.
pub(crate) fn unless_forbidden<T>(result: Result<T, Refusal>) -> Result<(), Refusal> {
    result.err().filter(|refusal| refusal.kind == RefusalKind::Forbidden).map_or(Ok(()), Err)
}

/// Extracts the reply from the outcome of a command or query. A rejection or a trap becomes an internal
/// error, unless the plugin denies permission.
pub(crate) fn into_reply(outcome: Outcome) -> Result<Bytes, Refusal> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        Outcome::Rejection(reason) => {
            if let Ok(denial) = serde_json::from_slice::<Value>(&reason)
                && denial["code"] == "FORBIDDEN"
            {
                return Err(
                    RefusalKind::Forbidden.with_message(denial["message"].as_str().unwrap_or_default())
                );
            }
            let reason = format!("the plugin rejected the request: {}", String::from_utf8_lossy(&reason));
            Err(RefusalKind::Internal.with_message(add_upgrade_remedy(reason)))
        }
        Outcome::Trapped { message, .. } => {
            Err(RefusalKind::Internal.with_message(format!("the plugin trapped: {message}")))
        }
    }
}

/// Parses a plugin's JSON reply.
pub(crate) fn parse_reply<Answer: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<Answer, Refusal> {
    serde_json::from_slice(bytes).map_err(|error| {
        RefusalKind::Internal.with_message(format!(
            "failed to parse the plugin's reply: {error}; check that the plugin version matches this \
                 gateway"
        ))
    })
}
