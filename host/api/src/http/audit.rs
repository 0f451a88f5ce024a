//! Streams the audit log as server-sent events.

use super::{
    Http,
    answer::Answer,
    caller::Caller,
    events::{event, last_seen, streamed},
    leaders::Repeat,
    methods::METHODS,
    query_string,
    raw::Callee,
    refused::Refused,
};
use bytes::Bytes;
use prost::{DecodeError, Message};
use quorate_proto::v1::{WatchAuditRequest, WatchAuditResponse, watch_audit_response};
use tonic::codegen::http::{StatusCode, request::Parts, uri::PathAndQuery};

/// Parses the event ID of a change, `INDEX.ORDINAL`, which is its position in the catalog's log.
pub(super) fn change(id: &str) -> Option<(u64, u32)> {
    let (index, ordinal) = id.split_once('.')?;
    Some((index.parse().ok()?, ordinal.parse().ok()?))
}

/// Renders an encoded `WatchAuditResponse` as a server-sent event.
fn of_audit(message: Bytes) -> Result<String, DecodeError> {
    Ok(match WatchAuditResponse::decode(message)?.message {
        Some(watch_audit_response::Message::Change(record)) => {
            let id = format!("{}.{}", record.index, record.ordinal);
            event("change", Some(id), &METHODS.json("quorate.v1.AuditRecord", &record))
        }
        Some(watch_audit_response::Message::Refusal(refusal)) => {
            event("refusal", None, &METHODS.json("quorate.v1.Refusal", &refusal))
        }
        Some(watch_audit_response::Message::Missed(missed)) => {
            event("missed", None, &METHODS.json("quorate.v1.EventsMissed", &missed))
        }
        None => ": the watch has begun\n\n".to_owned(),
    })
}

impl Http {
    pub(super) async fn watch_audit(&self, parts: &Parts) -> Result<Answer, Refused> {
        let caller = Caller::of(parts, &self.node.config, None)?;
        let (after_index, after_ordinal) = last_seen(&parts.headers, change)?.unwrap_or_default();
        let mut tenant = String::new();
        for (name, value) in query_string(parts) {
            if name != "tenant" {
                return Err(Refused::request(
                    StatusCode::BAD_REQUEST,
                    "the query string",
                    "the only supported parameter is `tenant`",
                ));
            }
            tenant = value;
        }
        let message = WatchAuditRequest { tenant, after_index, after_ordinal }.encode_to_vec();
        let path = PathAndQuery::from_static("/quorate.v1.Access/WatchAudit");
        let watch = |callee: Callee, request| callee.watch(request, path.clone());
        let messages = self.follow(&caller, Repeat::Harmless, message.into(), watch).await?;
        Ok(streamed(messages, of_audit))
    }
}
