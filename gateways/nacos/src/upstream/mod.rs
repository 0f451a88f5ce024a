//! Accesses the Quorate cluster: deduplicated commands, queries and change notifications.

mod follow;
mod submit;

pub(crate) use follow::{News, follow};
pub(crate) use submit::Submitter;

use crate::refusal::{Kind, Refusal};
use crate::upgrade;
use bytes::Bytes;
use quorate_client::{Client, Consistency, Outcome};
use serde::Serialize;

/// Extracts the reply from the outcome of a command or query. A rejection or a trap becomes an internal
/// error.
pub(crate) fn reply(outcome: Outcome) -> Result<Bytes, Refusal> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        Outcome::Rejection(why) => {
            let why = format!("the plugin rejected the request: {}", String::from_utf8_lossy(&why));
            Err(Kind::Internal.because(upgrade::add_remedy(why)))
        }
        Outcome::Trapped { message, .. } => {
            Err(Kind::Internal.because(format!("the plugin trapped: {message}")))
        }
    }
}

/// Runs a linearizable query on a group, using the leader lease.
pub(crate) async fn ask(client: &Client, group: &str, query: &impl Serialize) -> Result<Bytes, Refusal> {
    let request = serde_json::to_vec(query).map_err(|error| Kind::Internal.because(error.to_string()))?;
    reply(client.query(group, request, Consistency::Lease).await?.outcome)
}

/// Parses a plugin's JSON reply.
pub(crate) fn read<Answer: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<Answer, Refusal> {
    serde_json::from_slice(bytes).map_err(|error| {
        Kind::Internal.because(format!(
            "failed to parse the plugin's reply: {error}; check that the plugin version matches this \
                 gateway"
        ))
    })
}
