//! The HTTP routes for commands, queries and sessions. Request and response bodies are the plugin's raw
//! bytes.

use super::{
    HttpApi, body,
    caller::HttpCaller,
    error::HttpError,
    forwarding::RetryPolicy,
    query_string,
    response::{HttpResponse, build_response, text_response},
    route::{self, route},
};
use crate::{ApiError, idempotency};
use bytes::Bytes;
use prost::Message;
use quorate_proto::v1::{self, Consistency, TrapKind, outcome::Result as Outcome};
use quorate_runtime::RequestError;
use tonic::{
    body::Body,
    codegen::http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{RETRY_AFTER, X_CONTENT_TYPE_OPTIONS},
        request::Parts,
        uri::PathAndQuery,
    },
};

/// The request header that identifies a command in a session, as `TERM.NUMBER.SEQUENCE`. A retry with the
/// same ticket is not applied again.
pub(super) const TICKET_HEADER: &str = "quorate-ticket";
/// The request header with the lowest sequence number that the client may still retry. Defaults to that of
/// the ticket.
pub(super) const ANSWERED_BELOW_HEADER: &str = "quorate-answered-below";

/// The response header with the kind of outcome: `reply`, `rejection` or `trap`.
const OUTCOME_HEADER: &str = "quorate-outcome";
/// The response header with the kind of trap.
const TRAP_HEADER: &str = "quorate-trap";
/// The response header with the log index of a command, or the applied index of the state that a query read.
const INDEX_HEADER: &str = "quorate-index";
/// The response header with the ID of the range that answered a query of a sharded group.
const RANGE_HEADER: &str = "quorate-range";
/// The response header with the command's position within its log entry.
const ORDINAL_HEADER: &str = "quorate-ordinal";
/// The response header with the time of the command's log entry, in milliseconds since the Unix epoch.
const TIME_MS_HEADER: &str = "quorate-time-ms";
/// The response header that marks the stored outcome of an earlier request with the same ticket or
/// idempotency key.
const REPEATED_HEADER: &str = "quorate-repeated";

/// The largest body that a route without a body tolerates. It fits the placeholders, such as `{}`, that JSON
/// clients send instead of an empty body.
const EMPTY_BODY_BYTES_MAX: usize = 16;

const OCTET_STREAM: &str = "application/octet-stream";
pub(super) const QUERY_PATH: &str = "/quorate.v1.Commands/Query";

fn method_path(name: &'static str) -> PathAndQuery {
    PathAndQuery::from_static(name)
}

/// Parses a session ID of the form `TERM.NUMBER`, as used in paths and headers.
fn parse_session(text: &str) -> Option<v1::SessionId> {
    let (term, number) = text.split_once('.')?;
    Some(v1::SessionId { term: term.parse().ok()?, number: number.parse().ok()? })
}

pub(super) fn parse_ticket(headers: &HeaderMap) -> Result<Option<v1::Ticket>, HttpError> {
    let invalid = |field, detail: &str| HttpError::invalid(StatusCode::BAD_REQUEST, field, detail);
    let Some(ticket) = headers.get(TICKET_HEADER) else { return Ok(None) };
    let parsed = ticket.to_str().ok().and_then(|ticket| {
        let (session_text, sequence) = ticket.rsplit_once('.')?;
        Some((parse_session(session_text)?, sequence.parse::<u64>().ok()?))
    });
    let (session, sequence) = parsed.ok_or_else(|| {
        invalid(TICKET_HEADER, "expected a session ID and a sequence number, such as 5.17.1")
    })?;
    let answered_below = match headers.get(ANSWERED_BELOW_HEADER) {
        None => sequence,
        Some(below) => below
            .to_str()
            .ok()
            .and_then(|below| below.parse().ok())
            .ok_or_else(|| invalid(ANSWERED_BELOW_HEADER, "must be a number"))?,
    };
    Ok(Some(v1::Ticket { session: Some(session), sequence, answered_below }))
}

/// Decodes a gRPC message that a node produced. A failure is therefore an internal error.
pub(super) fn decode<M: Message + Default>(response_bytes: Bytes) -> Result<M, HttpError> {
    let internal_error = |error: prost::DecodeError| RequestError::Internal { detail: error.to_string() };
    Ok(M::decode(response_bytes).map_err(|error| ApiError::from(internal_error(error)))?)
}

/// Returns the name of a trap kind, which is the same as in metric labels.
fn trap_name(kind: TrapKind) -> String {
    kind.as_str_name().trim_start_matches("TRAP_KIND_").to_lowercase()
}

/// Converts a plugin's outcome to a response. Rejections and traps are not node errors, and a retry would
/// have the same outcome, so they get a status that clients do not retry automatically.
fn outcome_response(outcome: Option<v1::Outcome>, index: u64) -> HttpResponse {
    let (status, kind, trap, body) = match outcome.and_then(|outcome| outcome.result) {
        Some(Outcome::Reply(bytes)) => (StatusCode::OK, "reply", None, bytes),
        Some(Outcome::Rejection(bytes)) => (StatusCode::UNPROCESSABLE_ENTITY, "rejection", None, bytes),
        Some(Outcome::Trapped(trapped)) => {
            // The command did not run, so a retry is safe.
            let is_retryable = trapped.kind() == TrapKind::EntryFull;
            let status =
                if is_retryable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::UNPROCESSABLE_ENTITY };
            (status, "trap", Some(trap_name(trapped.kind())), trapped.message.into())
        }
        None => (StatusCode::OK, "reply", None, Bytes::new()),
    };
    let mut response = build_response(status, OCTET_STREAM, body);
    let headers = response.headers_mut();
    headers.insert(OUTCOME_HEADER, HeaderValue::from_static(kind));
    headers.insert(INDEX_HEADER, index.into());
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if let Some(trap) = trap.and_then(|trap| HeaderValue::try_from(trap).ok()) {
        headers.insert(TRAP_HEADER, trap);
    }
    if status == StatusCode::SERVICE_UNAVAILABLE {
        headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

impl HttpApi {
    fn caller(&self, parts: &Parts) -> Result<HttpCaller, HttpError> {
        HttpCaller::from_parts(parts, &self.node.config, None)
    }

    pub(super) async fn submit(
        &self,
        group: String,
        parts: &Parts,
        body: Body,
    ) -> Result<HttpResponse, HttpError> {
        let (caller, ticket) = (self.caller(parts)?, parse_ticket(&parts.headers)?);
        if query_string(parts).iter().any(|(name, _)| !route::PARAMETERS.contains(&name.as_str())) {
            let detail = "the supported parameters are `key`, `key_hex` and `before`";
            return Err(HttpError::invalid(StatusCode::BAD_REQUEST, "the query string", detail));
        }
        let mut route = route(parts)?;
        let idempotency_key = idempotency::key(&parts.headers, "")?;
        let retry = if ticket.is_some() || !idempotency_key.is_empty() {
            RetryPolicy::Deduplicated
        } else {
            RetryPolicy::Never
        };
        let command = body::read_message(body, false, caller.deadline).await?;
        if route.is_none() && ticket.is_none() && !idempotency_key.is_empty() {
            route = Box::pin(self.route_for_keyed_command(&caller, &group, &command)).await?;
        }
        // A session belongs to one range (shard), so the node never derives a routing key for a command with
        // a session ticket. The client must route it.
        let mut may_route = route.is_none() && ticket.is_none();
        let mut encoded =
            Bytes::from(v1::SubmitRequest { group, command, ticket, idempotency_key, route }.encode_to_vec());
        let path = method_path("/quorate.v1.Commands/Submit");
        let response_bytes = loop {
            match self.call_leader(&caller, retry, &path, encoded.clone()).await {
                // A ticket or key makes a retry safe, so use a status that `curl --retry` retries.
                Err(error) if retry == RetryPolicy::Deduplicated && error.is_outcome_unknown() => {
                    return Err(error.with_code(StatusCode::SERVICE_UNAVAILABLE));
                }
                Err(error) if may_route => {
                    let mut message: v1::SubmitRequest = decode(encoded)?;
                    let route = self.declared_route(&caller, &message.group, &message.command, error);
                    message.route = Some(Box::pin(route).await?);
                    (encoded, may_route) = (message.encode_to_vec().into(), false);
                }
                response_bytes => break response_bytes?,
            }
        };
        let submitted: v1::SubmitResponse = decode(response_bytes)?;
        let v1::Position { index, ordinal, time_ms } = submitted.position.unwrap_or_default();
        let mut response = outcome_response(submitted.outcome, index);
        response.headers_mut().insert(ORDINAL_HEADER, ordinal.into());
        response.headers_mut().insert(TIME_MS_HEADER, time_ms.into());
        if submitted.repeated {
            response.headers_mut().insert(REPEATED_HEADER, HeaderValue::from_static("true"));
        }
        Ok(response)
    }

    pub(super) async fn query(
        &self,
        group: String,
        parts: &Parts,
        body: Body,
    ) -> Result<HttpResponse, HttpError> {
        let caller = self.caller(parts)?;
        let (mut consistency, mut max_staleness_ms) = (Consistency::Unspecified, 0);
        for (name, value) in query_string(parts) {
            let invalid =
                |field, detail: &str| Err(HttpError::invalid(StatusCode::BAD_REQUEST, field, detail));
            match name.as_str() {
                "consistency" => {
                    let known = Consistency::from_str_name(&format!("CONSISTENCY_{}", value.to_uppercase()));
                    let Some(known) = known else {
                        return invalid("consistency", "must be linearizable, lease, bounded or local");
                    };
                    consistency = known;
                }
                "max_staleness_ms" => match value.parse() {
                    Ok(milliseconds) => max_staleness_ms = milliseconds,
                    Err(_) => return invalid("max_staleness_ms", "must be a number of milliseconds"),
                },
                name if route::PARAMETERS.contains(&name) => {}
                _ => {
                    return invalid(
                        "the query string",
                        "the supported parameters are `consistency`, `max_staleness_ms`, `key`, `key_hex` and `before`",
                    );
                }
            }
        }
        let route = route(parts)?;
        let request = body::read_message(body, true, caller.deadline).await?;
        let consistency = consistency.into();
        let mut may_route = route.is_none();
        let mut encoded = Bytes::from(
            v1::QueryRequest { group, request, consistency, max_staleness_ms, route }.encode_to_vec(),
        );
        let response_bytes = loop {
            match self
                .call_leader(&caller, RetryPolicy::Idempotent, &method_path(QUERY_PATH), encoded.clone())
                .await
            {
                Err(error) if may_route => {
                    let mut message: v1::QueryRequest = decode(encoded)?;
                    let route = self.declared_route(&caller, &message.group, &message.request, error);
                    message.route = Some(Box::pin(route).await?);
                    (encoded, may_route) = (message.encode_to_vec().into(), false);
                }
                response_bytes => break response_bytes?,
            }
        };
        let queried: v1::QueryResponse = decode(response_bytes)?;
        let mut response = outcome_response(queried.outcome, queried.applied);
        if let Some(range) = queried.range {
            response.headers_mut().insert(RANGE_HEADER, range.into());
        }
        Ok(response)
    }

    /// Opens a session and responds with its ID, which is the prefix of its tickets.
    pub(super) async fn open_session(
        &self,
        group: String,
        parts: &Parts,
        body: Body,
    ) -> Result<HttpResponse, HttpError> {
        let caller = self.caller(parts)?;
        let detail = "this route has no body; pass `timeout_ms` in the query string";
        let unexpected = || HttpError::invalid(StatusCode::BAD_REQUEST, "the body", detail);
        let body = body::read(body, EMPTY_BODY_BYTES_MAX, caller.deadline, unexpected).await?;
        if !matches!(body.trim_ascii(), b"" | b"{}" | b"null") {
            return Err(unexpected());
        }
        let mut timeout_ms = 0;
        for (name, value) in query_string(parts) {
            timeout_ms = match value.parse() {
                Ok(milliseconds) if name == "timeout_ms" => milliseconds,
                _ => {
                    let detail = "the only supported parameter is `timeout_ms`, a number of milliseconds";
                    return Err(HttpError::invalid(StatusCode::BAD_REQUEST, "the query string", detail));
                }
            };
        }
        let message = v1::OpenSessionRequest { group, timeout_ms }.encode_to_vec();
        let path = method_path("/quorate.v1.Commands/OpenSession");
        // If the response is lost, the unused session expires, so a retry is harmless.
        let response_bytes =
            self.call_leader(&caller, RetryPolicy::Idempotent, &path, message.into()).await?;
        let v1::SessionId { term, number } =
            decode::<v1::OpenSessionResponse>(response_bytes)?.session.unwrap_or_default();
        Ok(text_response(StatusCode::CREATED, format!("{term}.{number}\n")))
    }

    pub(super) async fn close_session(
        &self,
        group: String,
        id: &str,
        parts: &Parts,
    ) -> Result<HttpResponse, HttpError> {
        let caller = self.caller(parts)?;
        let Some(session) = parse_session(id) else {
            let detail = "expected a session ID, such as 5.17";
            return Err(HttpError::invalid(StatusCode::BAD_REQUEST, "the path", detail));
        };
        let message = v1::CloseSessionRequest { group, session: Some(session) }.encode_to_vec();
        let path = method_path("/quorate.v1.Commands/CloseSession");
        self.call_leader(&caller, RetryPolicy::Idempotent, &path, message.into()).await?;
        Ok(text_response(StatusCode::OK, "closed\n"))
    }
}
