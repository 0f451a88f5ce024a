//! Extracts the caller's credentials, trace context and deadline from an HTTP request, for the gRPC services.

use super::refused::Refused;
use crate::proxies;
use quorate_runtime::{Deadline, LiveConfig};
use quorate_tls::ConnectionInfo;
use quorate_types::{TRACEPARENT, TRACESTATE};
use std::{net::SocketAddr, time::Duration};
use tonic::{
    Extensions, Request,
    codegen::http::{HeaderMap, HeaderName, StatusCode, Uri, header::AUTHORIZATION, request::Parts},
    metadata::MetadataMap,
};

/// The header with the request's timeout in milliseconds, as in the Connect protocol.
pub(super) const TIMEOUT: &str = "connect-timeout-ms";
/// The header with which a client asks to be redirected to the leader, instead of having its request
/// forwarded.
pub(super) const REDIRECT: &str = "quorate-redirect";

/// The headers that are copied to the gRPC calls made for the client.
const PASSED_ON: [HeaderName; 3] =
    [AUTHORIZATION, HeaderName::from_static(TRACEPARENT), HeaderName::from_static(TRACESTATE)];

/// The token, trace context, connection and deadline of an HTTP request. No other header reaches the gRPC
/// services, so a client cannot use internal metadata to impersonate another.
#[derive(Clone)]
pub(super) struct Caller {
    metadata: HeaderMap,
    extensions: Extensions,
    pub(super) deadline: Deadline,
    /// The request's path and query, if the client wants to be redirected to the leader.
    pub(super) redirect: Option<String>,
}

fn asked_for(uri: &Uri) -> String {
    uri.path_and_query().map(ToString::to_string).unwrap_or_default()
}

impl Caller {
    /// Reads the caller from a request's head. `upload_timeout` is the default timeout of an upload, and
    /// `None` for other requests.
    pub(super) fn of(
        parts: &Parts,
        config: &LiveConfig,
        upload_timeout: Option<Duration>,
    ) -> Result<Self, Refused> {
        let config = config.current();
        let (timeout, timeout_max) = match upload_timeout {
            Some(timeout) => (timeout, crate::deadline::UPLOAD_TIMEOUT_MAX),
            None => (config.request_timeout_default, config.request_timeout_max),
        };
        let asked = match parts.headers.get(TIMEOUT) {
            None => None,
            Some(value) => match value.to_str().ok().and_then(|value| value.parse().ok()) {
                Some(milliseconds) => Some(Duration::from_millis(milliseconds)),
                None => {
                    let why = "must be a number of milliseconds";
                    return Err(Refused::request(StatusCode::BAD_REQUEST, TIMEOUT, why));
                }
            },
        };
        let redirect =
            match parts.headers.get(REDIRECT).map(|value| value.as_bytes().to_ascii_lowercase()).as_deref() {
                Some(b"true") => Some(asked_for(&parts.uri)),
                Some(b"false") | None => None,
                Some(_) => {
                    return Err(Refused::request(StatusCode::BAD_REQUEST, REDIRECT, "must be true or false"));
                }
            };
        let goes_on =
            PASSED_ON.into_iter().filter_map(|name| Some((name.clone(), parts.headers.get(name)?.clone())));
        Ok(Self {
            metadata: goes_on.collect(),
            extensions: parts.extensions.clone(),
            deadline: Deadline::after(asked.unwrap_or(timeout).min(timeout_max)),
            redirect,
        })
    }

    /// The client's address.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        proxies::client_address(&self.extensions)
    }

    /// Whether the request arrived over TLS.
    pub(super) fn is_encrypted(&self) -> bool {
        self.extensions.get::<ConnectionInfo>().is_some_and(|connection| !connection.is_plain())
    }

    /// Builds a gRPC request on behalf of this caller.
    pub(super) fn call<T>(&self, message: T) -> Request<T> {
        let metadata = MetadataMap::from_headers(self.metadata.clone());
        let mut request = Request::from_parts(metadata, self.extensions.clone(), message);
        request.set_timeout(self.deadline.remaining());
        request
    }
}
