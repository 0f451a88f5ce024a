//! The HTTP API, served on the same port as gRPC. Requests are translated into calls of the gRPC services on
//! behalf of the caller, so authorization and validation are implemented only once.

mod answer;
mod audit;
mod body;
mod cors;
mod caller;
mod commands;
mod console;
mod counted;
mod door;
mod encrypted;
pub(super) mod events;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod leaders;
pub(super) mod methods;
mod metrics;
mod openapi;
mod parameters;
mod raw;
mod refused;
mod remainder;
mod resource;
mod route;
mod typed_route;
mod uploads;
mod watch;

pub(super) use door::Door;
pub(super) use leaders::Leaders;
pub(super) use raw::Callee;

use super::{
    api::Api,
    auth::AuthContext,
    connections::{Connections, lingers_after},
    health::Health,
    trace,
};
use answer::{Answer, JSON, answer, text};
use bytes::Bytes;
use caller::Caller;
use counted::Counted;
use methods::METHODS;
use percent_encoding::percent_decode_str;
use quorate_catalog::Act;
use quorate_runtime::{NodeHandle, Span};
use quorate_types::SecurityStep;
use refused::Refused;
use remainder::Remainder;
use resource::Resource;
use std::sync::{Arc, OnceLock};
use tonic::{
    body::Body,
    codegen::http::{
        HeaderMap, HeaderValue, Method, Request, StatusCode, Version,
        header::{ALLOW, CONNECTION, CONTENT_ENCODING, ORIGIN, TRANSFER_ENCODING},
        request::Parts,
    },
    service::Routes,
};

/// The maximum total size of a request's headers, which equals the limit for HTTP/2.
pub(crate) const HEADER_BYTES_MAX: usize = 16 * 1024;

/// Handles all HTTP requests that are not gRPC.
pub(super) struct Http {
    node: NodeHandle,
    api: Api,
    grpc: Counted,
    /// The lazily built OpenAPI documents, indexed by whether the cluster requires tokens.
    documents: [OnceLock<Bytes>; 2],
    health: Health,
    connections: Arc<Connections>,
    descriptions: typed_route::Descriptions,
}

impl Http {
    pub(super) fn new(api: Api, routes: Routes, health: Health, connections: Arc<Connections>) -> Self {
        let grpc = Counted::new(routes, api.node.clone());
        Self {
            node: api.node.clone(),
            api,
            grpc,
            documents: Default::default(),
            health,
            connections,
            descriptions: typed_route::Descriptions::default(),
        }
    }

    fn asks_for_tokens(&self) -> bool {
        self.node.authorizer.security().step == SecurityStep::Required
    }

    /// Checks that the caller's role permits `action`, before the request body is read.
    async fn find_asker(&self, parts: &Parts, act: Act) -> Result<(), Refused> {
        let caller = Caller::of(parts, &self.node.config, None)?;
        let call = caller.call(());
        AuthContext::authenticate(&self.node, call.metadata(), call.extensions(), act, caller.deadline).await?;
        Ok(())
    }

    async fn answer(&self, request: Request<Body>) -> Answer {
        let (mut parts, mut body) = request.into_parts();
        let remainder = (parts.version == Version::HTTP_2).then(|| Remainder::of(&mut body));
        let origin = parts.headers.get(ORIGIN).cloned();
        let mut answer = match self.answer_or_refuse(&mut parts, body).await {
            Ok(answer) => answer,
            Err(refused) => {
                if refused.is_own {
                    self.node.metrics.record_refusal(&refused.reason());
                }
                if refused.may_pass() && events::comes_back(&parts) {
                    events::ended(&refused)
                } else {
                    refused.into_answer()
                }
            }
        };
        if let Some(remainder) = remainder.filter(|_| lingers_after(answer.status())) {
            remainder.discard().await;
        }
        self.add_cors_headers(origin.as_ref(), &mut answer);
        if parts.version < Version::HTTP_2 && !self.health.is_ready() {
            // A TCP load balancer can move a client to another node only when the client reconnects.
            answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        answer
    }

    async fn answer_or_refuse(&self, parts: &mut Parts, body: Body) -> Result<Answer, Refused> {
        check_size(&parts.headers)?;
        let resource = Resource::of(&parts.uri);
        if !resource.as_ref().is_some_and(Resource::is_for_watchers) {
            self.check_origin(&parts.uri, &parts.headers)?;
        }
        let Some(resource) = resource else {
            let why = format!("no route matches {}; /openapi.json lists all routes", parts.uri.path());
            return Err(Refused::request(StatusCode::NOT_FOUND, "the path", why));
        };
        if let Some(answer) = self.preflight_response(&parts.method, &parts.headers) {
            return Ok(answer);
        }
        let method = resource.method();
        if parts.method == Method::OPTIONS {
            let mut answer = Answer::new(Body::empty());
            *answer.status_mut() = StatusCode::NO_CONTENT;
            return Ok(allowing(&method, answer));
        }
        let is_head = parts.method == Method::HEAD && method == Method::GET;
        if parts.method != method && !is_head {
            return Ok(not_allowed(&method));
        }
        check_encoding(&parts.headers)?;
        if let Some(act) = resource.act().filter(|_| self.asks_for_tokens()) {
            self.find_asker(parts, act).await?;
        }
        parameters::check_http(&resource, parts)?;
        let mut span = self.begin(&resource, parts);
        let answered = self.answer_for(resource, parts, body).await;
        if let (Some(span), Err(refused)) = (&mut span, &answered) {
            span.set_error(&refused.reason());
        }
        answered
    }

    /// Starts the request's span, and writes its context to the headers so that the resulting calls become
    /// its children.
    fn begin(&self, resource: &Resource, parts: &mut Parts) -> Option<Span> {
        if resource.is_for_watchers() {
            return None;
        }
        let name = || format!("{} {}", resource.method(), resource.path());
        let span = self.node.traces.start_server_span(name, trace::of_request(&parts.headers))?;
        trace::write(span.context(), &mut parts.headers);
        Some(span)
    }

    /// Rare routes are boxed, because every request allocates and copies a future of the largest route's size.
    async fn answer_for(&self, resource: Resource, parts: &Parts, body: Body) -> Result<Answer, Refused> {
        match resource {
            Resource::Alive => Ok(told(self.node.nodes.is_alive())),
            Resource::Ready => {
                let must_catch_up =
                    query_string(parts).iter().any(|(name, value)| name == "caught-up" && value != "false");
                Ok(told(self.health.is_ready() && !(must_catch_up && self.node.nodes.catch_up_pending_reason().is_some())))
            }
            Resource::Console { file: None } => Ok(console::redirect()),
            Resource::Console { file: Some(name) } => console::file(&name, &parts.headers),
            Resource::Metrics => Box::pin(self.scrape(parts)).await,
            Resource::Description => {
                let asks_for_tokens = self.asks_for_tokens();
                let document = || openapi::document(&METHODS, asks_for_tokens).to_string().into();
                let document = self.documents[usize::from(asks_for_tokens)].get_or_init(document);
                Ok(answer(StatusCode::OK, JSON, document.clone()))
            }
            Resource::Commands { group } => self.submit(group, parts, body).await,
            Resource::Queries { group } => self.query(group, parts, body).await,
            Resource::Events { group } => Box::pin(self.watch(group, parts)).await,
            Resource::Audit => Box::pin(self.watch_audit(parts)).await,
            Resource::Sessions { group } => Box::pin(self.open_session(group, parts, body)).await,
            Resource::Session { group, id } => Box::pin(self.close_session(group, &id, parts)).await,
            Resource::Plugin { reference } => Box::pin(self.upload(reference, parts, body)).await,
            Resource::Method(method) => Box::pin(self.call(method, parts, body)).await,
        }
    }
}

fn check_size(headers: &HeaderMap) -> Result<(), Refused> {
    let bytes: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    if bytes <= HEADER_BYTES_MAX {
        return Ok(());
    }
    let why = format!("its size of {bytes} bytes exceeds the limit of {HEADER_BYTES_MAX}");
    Err(Refused::request(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, "the header section", why))
}

/// Refuses an encoded or compressed body, because the plugin would receive the bytes undecoded.
fn check_encoding(headers: &HeaderMap) -> Result<(), Refused> {
    // hyper removes a final `chunked`, and passes any coding before it through.
    let mut codings = headers.get_all(TRANSFER_ENCODING).into_iter();
    if codings.next().is_some_and(|first| !first.as_bytes().eq_ignore_ascii_case(b"chunked"))
        || codings.next().is_some()
    {
        return Err(Refused::request(
            StatusCode::NOT_IMPLEMENTED,
            "transfer-encoding",
            "only `chunked` is supported",
        ));
    }
    if headers
        .get_all(CONTENT_ENCODING)
        .iter()
        .all(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"identity"))
    {
        return Ok(());
    }
    let why = "compression is not supported; send the body without `Content-Encoding`";
    Err(Refused::request(StatusCode::UNSUPPORTED_MEDIA_TYPE, "the body", why))
}

/// Builds the response to a health probe, which reveals nothing but the result.
pub(super) fn told(is_so: bool) -> Answer {
    if is_so { text(StatusCode::OK, "ok\n") } else { text(StatusCode::SERVICE_UNAVAILABLE, "not ok\n") }
}

fn not_allowed(method: &Method) -> Answer {
    let why = format!("this route requires {method}");
    allowing(method, Refused::request(StatusCode::METHOD_NOT_ALLOWED, "the method", why).into_answer())
}

/// Adds the `Allow` header for a route that requires `method`.
fn allowing(method: &Method, mut answer: Answer) -> Answer {
    let head = if *method == Method::GET { ", HEAD" } else { "" };
    if let Ok(methods) = HeaderValue::try_from(format!("{method}{head}, OPTIONS")) {
        answer.headers_mut().insert(ALLOW, methods);
    }
    answer
}

/// Returns the decoded names and values of the query string.
fn query_string(parts: &Parts) -> Vec<(String, String)> {
    let read = |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let pairs = parts.uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .map(|(name, value)| (read(name), read(value)))
        .collect()
}
