//! The HTTP transport of a scripted node, as specified in `docs/http.md`.

use super::{
    Call, Method,
    service::{Connection, ERROR_TEXT, Fault, Messages, failure, header},
};
use crate::lock;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{HeaderMap, Request, Response, request::Parts, response::Builder};
use http_body::Frame;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Incoming;
use percent_encoding::percent_decode_str;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};
use quorate_proto::{
    reason,
    v1::{self, outcome::Result as Outcome, watch_request::Start, watch_response::Message as Watched},
};
use serde_json::json;
use std::{convert::Infallible, sync::LazyLock, time::Duration};
use tonic::{Code, body::Body};

const EVENT_STREAM: &str = "text/event-stream";

static DESCRIPTORS: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(v1::FILE_DESCRIPTOR_SET).expect("valid descriptors"));

pub(super) async fn serve(connection: Connection, request: Request<Incoming>) -> Response<Body> {
    let (parts, body) = request.into_parts();
    route(&connection, &parts, body).await.unwrap_or_else(|fault| refuse(fault, &parts.headers))
}

async fn route(connection: &Connection, parts: &Parts, body: Incoming) -> Result<Response<Body>, Fault> {
    let payload = body.collect().await.map_err(|_| Fault::Proxy)?.to_bytes();
    let (headers, path) = (&parts.headers, parts.uri.path());
    let timeout = header(headers, "connect-timeout-ms").parse().ok().map(Duration::from_millis);
    let mut call = connection.call(headers, timeout);
    let segments: Vec<_> = path.split('/').skip(1).collect();
    let resource = match &segments[..] {
        ["healthz" | "readyz"] => return Ok(full(Builder::new(), "ok\n")),
        [service, method] => {
            let service = DESCRIPTORS.get_service_by_name(service).ok_or(Fault::Unimplemented)?;
            let method =
                service.methods().find(|known| known.name() == *method).ok_or(Fault::Unimplemented)?;
            let request = DynamicMessage::deserialize(
                method.input(),
                &mut serde_json::Deserializer::from_slice(&payload),
            );
            let request = request.expect("valid protobuf JSON").encode_to_vec();
            let response = connection.unary(path, call, request.into()).await?;
            let head = Builder::new().header("content-type", "application/json");
            return Ok(full(head, to_json(method.output().name(), &response)));
        }
        ["v1", "groups", tenant, name, resource @ ..] => {
            call.group = format!("{tenant}/{name}");
            call.route = routing_key(parts);
            resource
        }
        _ => return Err(Fault::Unimplemented),
    };
    match (parts.method.as_str(), resource) {
        ("POST", ["commands"]) => {
            let key = header(headers, "idempotency-key");
            // A structured-field string is also a JSON string.
            let key = serde_json::from_str(key).unwrap_or_else(|_| key.to_owned());
            connection.respond(Call { payload, ticket: ticket(headers), key, ..call }).await.map(outcome)
        }
        ("POST", ["queries"]) => {
            connection.respond(query(parts, Call { payload, ..call })).await.map(outcome)
        }
        ("POST", ["live"]) => {
            let mut response =
                event_stream(connection.live_query(Call { payload, ..call }, answer_event).await?);
            if let interval_ms @ 1.. = lock(&connection.state).keep_alive_ms {
                response.headers_mut().insert("quorate-keep-alive-ms", interval_ms.into());
            }
            Ok(response)
        }
        ("POST", ["sessions"]) => {
            let v1::SessionId { term, number } =
                connection.open_session(call).await?.session.unwrap_or_default();
            Ok(full(Builder::new().status(201), format!("{term}.{number}\n")))
        }
        ("DELETE", ["sessions", id]) => {
            connection.respond(Call { method: Method::CloseSession, session: session(id), ..call }).await?;
            Ok(full(Builder::new(), "closed\n"))
        }
        ("GET", ["events"]) => {
            let request = watch(parts, call.group.clone());
            connection.watch(call, request, server_sent_event).await.map(event_stream)
        }
        _ => Err(Fault::Unimplemented),
    }
}

fn parameters(parts: &Parts) -> impl Iterator<Item = (&str, String)> {
    parts.uri.query().unwrap_or_default().split_terminator('&').map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name, percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned())
    })
}

fn routing_key(parts: &Parts) -> Option<v1::Route> {
    let (_, hex) = parameters(parts).find(|(name, _)| *name == "key_hex")?;
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
    let before = parameters(parts).any(|(name, value)| name == "before" && value == "true");
    Some(v1::Route { key: (0..hex.len()).step_by(2).map(byte).collect(), before })
}

fn session(id: &str) -> Option<v1::SessionId> {
    let (term, number) = id.split_once('.')?;
    Some(v1::SessionId { term: term.parse().ok()?, number: number.parse().ok()? })
}

fn ticket(headers: &HeaderMap) -> Option<v1::Ticket> {
    let (id, sequence) = header(headers, "quorate-ticket").rsplit_once('.')?;
    let sequence = sequence.parse().ok()?;
    let answered_below = header(headers, "quorate-answered-below").parse().unwrap_or(sequence);
    Some(v1::Ticket { session: session(id), sequence, answered_below })
}

fn query(parts: &Parts, mut call: Call) -> Call {
    for (name, value) in parameters(parts) {
        match name {
            "consistency" => {
                let level = format!("CONSISTENCY_{}", value.to_uppercase());
                call.consistency = v1::Consistency::from_str_name(&level).expect("a consistency level");
            }
            "key_hex" | "before" => {}
            "max_staleness_ms" => call.max_staleness_ms = value.parse().expect("a number"),
            _ => panic!("unknown query parameter {name}"),
        }
    }
    Call { method: Method::Query, ..call }
}

fn watch(parts: &Parts, group: String) -> v1::WatchRequest {
    let mut request = v1::WatchRequest { group, ..Default::default() };
    let mut starts = Vec::new();
    for (name, value) in parameters(parts) {
        match name {
            "topic" => request.topics.push(value),
            "key_hex" => request.key = routing_key(parts).map(|route| route.key),
            "progress" => request.progress = value == "true",
            "after" => starts.push(Start::After(value)),
            "after_index" => starts.push(Start::AfterIndex(value.parse().expect("a number"))),
            "from_oldest" => starts.push(Start::FromOldest(value == "true")),
            "consumer" => starts.push(Start::Consumer(value)),
            _ => panic!("unknown query parameter {name}"),
        }
    }
    assert!(starts.len() <= 1, "several starting points: {starts:?}");
    request.start = match header(&parts.headers, "last-event-id") {
        "" => starts.pop(),
        cursor => Some(Start::After(cursor.to_owned())),
    };
    request
}

fn full(head: Builder, body: impl Into<Bytes>) -> Response<Body> {
    head.body(Body::new(Full::new(body.into()))).expect("valid headers")
}

fn to_json(name: &str, message: &[u8]) -> String {
    let descriptor = DESCRIPTORS.get_message_by_name(&format!("quorate.v1.{name}")).expect("a known message");
    json!(DynamicMessage::decode(descriptor, message).expect("a valid message")).to_string()
}

fn outcome(response: v1::SubmitResponse) -> Response<Body> {
    let position = response.position.unwrap_or_default();
    let mut head = Builder::new()
        .header("quorate-index", position.index)
        .header("quorate-ordinal", position.ordinal)
        .header("quorate-time-ms", position.time_ms);
    if response.repeated {
        head = head.header("quorate-repeated", "true");
    }
    let (status, name, body) = match response.outcome.and_then(|outcome| outcome.result).expect("an outcome")
    {
        Outcome::Reply(body) => (200, "reply", body),
        Outcome::Rejection(body) => (422, "rejection", body),
        Outcome::Trapped(trap) => {
            head = head
                .header("quorate-trap", trap.kind().as_str_name().replace("TRAP_KIND_", "").to_lowercase());
            (if trap.kind() == v1::TrapKind::EntryFull { 503 } else { 422 }, "trap", trap.message.into())
        }
    };
    full(head.status(status).header("quorate-outcome", name), body)
}

fn error_json(failure: &v1::Failure) -> String {
    let mut error = json!(failure.metadata);
    error["reason"] = json!(failure.reason);
    error["message"] = json!(failure.message);
    error.to_string()
}

fn refuse(fault: Fault, request: &HeaderMap) -> Response<Body> {
    let failure = match fault {
        Fault::Call(failure) | Fault::Stream(failure) => failure,
        Fault::Proxy => return full(Builder::new().status(503), format!("<html>{ERROR_TEXT}</html>")),
        Fault::Unimplemented | Fault::UnknownService => {
            v1::Failure { code: Code::NotFound as u32, ..failure(reason::INVALID_ARGUMENT, None) }
        }
    };
    let deduplicated = request.contains_key("quorate-ticket") || request.contains_key("idempotency-key");
    let status = match Code::from(failure.code.cast_signed()) {
        _ if deduplicated && failure.reason == reason::OUTCOME_UNKNOWN => 503,
        Code::InvalidArgument => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::ResourceExhausted => 429,
        Code::Internal => 500,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        _ => 409,
    };
    let mut head = Builder::new().status(status).header("quorate-reason", &failure.reason);
    if matches!(status, 429 | 503) {
        if header(request, "accept") == EVENT_STREAM {
            return event_stream(stream::iter([Err(Fault::Stream(failure))]).boxed());
        }
        let delay_ms = failure.metadata.get(reason::metadata::RETRY_AFTER_MS).and_then(|ms| ms.parse().ok());
        head = head.header("retry-after", delay_ms.unwrap_or(1_u64).div_ceil(1_000));
    }
    full(head.header("content-type", "application/json"), error_json(&failure))
}

fn server_sent_event(message: Watched) -> Bytes {
    let (name, message_type, data, cursor) = match message {
        Watched::Started(started) => {
            ("started", "WatchStarted", started.encode_to_vec(), Some(started.cursor))
        }
        Watched::Event(event) => ("message", "Event", event.encode_to_vec(), Some(event.cursor)),
        Watched::Missed(missed) => ("missed", "EventsMissed", missed.encode_to_vec(), None),
        Watched::Progress(mark) => ("progress", "WatchProgress", mark.encode_to_vec(), Some(mark.cursor)),
    };
    let id = cursor.map_or_default(|cursor| format!("id: {cursor}\n"));
    format!("event: {name}\n{id}data: {}\n\n: keep-alive\n\n", to_json(message_type, &data)).into()
}

fn answer_event(message: v1::LiveQueryResponse) -> Bytes {
    let Some(answer) = message.answer else { return ": keep-alive\n\n".into() };
    format!("event: answer\ndata: {}\n\n", to_json("QueryResponse", &answer.encode_to_vec())).into()
}

fn event_stream(messages: Messages) -> Response<Body> {
    let frames = messages.flat_map(|message| {
        let mut text = match message {
            Ok(text) => text,
            Err(Fault::Stream(failure)) => format!("event: ended\ndata: {}\n\n", error_json(&failure)).into(),
            Err(_) => unreachable!("an open watch fails only with a reason"),
        };
        // A client must not assume that a chunk holds a whole event.
        let halves = [text.split_to(text.len() / 2), text];
        stream::iter(halves.map(|half| Ok::<_, Infallible>(Frame::data(half))))
    });
    Builder::new()
        .header("content-type", EVENT_STREAM)
        .body(Body::new(StreamBody::new(frames)))
        .expect("valid headers")
}
