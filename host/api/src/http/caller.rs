//! Whoever makes a request over HTTP, as the services of gRPC get to know them.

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

/// How long the request may take, in milliseconds, as in the protocol of Connect.
pub(super) const TIMEOUT: &str = "connect-timeout-ms";
/// Whether the client goes to the leader itself.
pub(super) const REDIRECT: &str = "quorate-redirect";

/// What a caller says goes on with its calls.
const PASSED_ON: [HeaderName; 3] =
    [AUTHORIZATION, HeaderName::from_static(TRACEPARENT), HeaderName::from_static(TRACESTATE)];

/// A caller: its token, its trace, and the connection that it came by. Nothing else that it says goes on, so
/// that nobody passes for another.
#[derive(Clone)]
pub(super) struct Caller {
    metadata: HeaderMap,
    extensions: Extensions,
    pub(super) deadline: Deadline,
    /// What is asked for, if the client goes to the leader itself.
    pub(super) redirect: Option<String>,
}

fn asked_for(uri: &Uri) -> String {
    uri.path_and_query().map(ToString::to_string).unwrap_or_default()
}

impl Caller {
    /// The caller of a request. `upload_timeout` is the default timeout of an upload, and none for other requests.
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

    /// Whether nobody could read along.
    pub(super) fn is_encrypted(&self) -> bool {
        self.extensions.get::<ConnectionInfo>().is_some_and(|connection| !connection.is_plain())
    }

    /// A call of gRPC in the name of this caller.
    pub(super) fn call<T>(&self, message: T) -> Request<T> {
        let metadata = MetadataMap::from_headers(self.metadata.clone());
        let mut request = Request::from_parts(metadata, self.extensions.clone(), message);
        request.set_timeout(self.deadline.remaining());
        request
    }
}
