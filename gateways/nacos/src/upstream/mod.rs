//! The cluster, as the gateway uses it: commands that are applied once, queries, and news of what changed.

mod follow;
mod submit;

pub(crate) use follow::{News, follow};
pub(crate) use submit::Submitter;

use crate::refusal::{Kind, Refusal};
use crate::upgrade;
use bytes::Bytes;
use quorate_client::{Client, Consistency, Outcome};
use serde::Serialize;

/// What a plugin made of a command or a query.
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

/// Asks a group, which has seen all that was answered anywhere.
pub(crate) async fn ask(client: &Client, group: &str, query: &impl Serialize) -> Result<Bytes, Refusal> {
    let request = serde_json::to_vec(query).map_err(|error| Kind::Internal.because(error.to_string()))?;
    reply(client.query(group, request, Consistency::Lease).await?.outcome)
}

/// Reads what a plugin answered.
pub(crate) fn read<Answer: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<Answer, Refusal> {
    serde_json::from_slice(bytes).map_err(|error| {
        Kind::Internal.because(format!(
            "failed to parse the plugin's reply: {error}; check that the plugin version matches this \
                 gateway"
        ))
    })
}
