//! Streams the audit log as server-sent events.

use super::{
    HttpApi,
    caller::HttpCaller,
    error::HttpError,
    events::{format_event, last_event_id, stream_response},
    forwarding::RetryPolicy,
    methods::METHODS,
    query_string,
    raw::Callee,
    response::HttpResponse,
};
use bytes::Bytes;
use prost::{DecodeError, Message};
use quorate_proto::v1::{WatchAuditRequest, WatchAuditResponse, watch_audit_response};
use tonic::codegen::http::{StatusCode, request::Parts, uri::PathAndQuery};

/// Parses the event ID of a change, `INDEX.ORDINAL`, which is its position in the catalog's log.
pub(super) fn parse_change_id(id: &str) -> Option<(u64, u32)> {
    let (index, ordinal) = id.split_once('.')?;
    Some((index.parse().ok()?, ordinal.parse().ok()?))
}

/// Renders an encoded `WatchAuditResponse` as a server-sent event.
fn render_event(message: Bytes) -> Result<String, DecodeError> {
    Ok(match WatchAuditResponse::decode(message)?.message {
        Some(watch_audit_response::Message::Change(record)) => {
            let id = format!("{}.{}", record.index, record.ordinal);
            format_event("change", Some(id), &METHODS.message_to_json("quorate.v1.AuditRecord", &record))
        }
        Some(watch_audit_response::Message::Refusal(refusal)) => {
            format_event("refusal", None, &METHODS.message_to_json("quorate.v1.Refusal", &refusal))
        }
        Some(watch_audit_response::Message::Missed(missed)) => {
            format_event("missed", None, &METHODS.message_to_json("quorate.v1.EventsMissed", &missed))
        }
        None => ": the watch has begun\n\n".to_owned(),
    })
}

impl HttpApi {
    pub(super) async fn watch_audit(&self, parts: &Parts) -> Result<HttpResponse, HttpError> {
        let caller = HttpCaller::from_parts(parts, &self.node.config, None)?;
        let (after_index, after_ordinal) =
            last_event_id(&parts.headers, parse_change_id)?.unwrap_or_default();
        let mut tenant = String::new();
        for (name, value) in query_string(parts) {
            if name != "tenant" {
                return Err(HttpError::invalid(
                    StatusCode::BAD_REQUEST,
                    "the query string",
                    "the only supported parameter is `tenant`",
                ));
            }
            tenant = value;
        }
        let message = WatchAuditRequest { tenant, after_index, after_ordinal }.encode_to_vec();
        let path = PathAndQuery::from_static("/quorate.v1.Access/WatchAudit");
        let watch = |callee: Callee, request| callee.server_streaming(request, path.clone());
        let messages = self.follow_leader(&caller, RetryPolicy::Idempotent, message.into(), watch).await?;
        Ok(stream_response(messages, render_event))
    }
}
