//! Extracts the caller's credentials, trace context and deadline from an HTTP request, for the gRPC services.

use super::error::HttpError;
use crate::{auth::bearer_token, proxies};
use quorate_jwt::Jwt;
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
pub(super) const TIMEOUT_HEADER: &str = "connect-timeout-ms";
/// The header with which a client asks to be redirected to the leader, instead of having its request
/// forwarded.
pub(super) const REDIRECT_HEADER: &str = "quorate-redirect";

/// The headers that are copied to the gRPC calls made for the client.
const FORWARDED_HEADERS: [HeaderName; 3] =
    [AUTHORIZATION, HeaderName::from_static(TRACEPARENT), HeaderName::from_static(TRACESTATE)];

/// The token, trace context, connection and deadline of an HTTP request. No other header reaches the gRPC
/// services, so a client cannot use internal metadata to impersonate another.
#[derive(Clone)]
pub(super) struct HttpCaller {
    metadata: HeaderMap,
    extensions: Extensions,
    pub(super) deadline: Deadline,
    /// The request's path and query, if the client wants to be redirected to the leader.
    pub(super) redirect_path: Option<String>,
}

fn path_and_query(uri: &Uri) -> String {
    uri.path_and_query().map_or_default(ToString::to_string)
}

impl HttpCaller {
    /// Reads the caller from a request's head. `upload_timeout` is the default timeout of an upload, and
    /// `None` for other requests.
    pub(super) fn from_parts(
        parts: &Parts,
        config: &LiveConfig,
        upload_timeout: Option<Duration>,
    ) -> Result<Self, HttpError> {
        let config = config.current();
        let (timeout, timeout_max) = match upload_timeout {
            Some(timeout) => (timeout, crate::deadline::UPLOAD_TIMEOUT_MAX),
            None => (config.request_timeout_default, config.request_timeout_max),
        };
        let requested = match parts.headers.get(TIMEOUT_HEADER) {
            None => None,
            Some(value) => match value.to_str().ok().and_then(|value| value.parse().ok()) {
                Some(milliseconds) => Some(Duration::from_millis(milliseconds)),
                None => {
                    let detail = "must be a number of milliseconds";
                    return Err(HttpError::invalid(StatusCode::BAD_REQUEST, TIMEOUT_HEADER, detail));
                }
            },
        };
        let redirect_path = match parts
            .headers
            .get(REDIRECT_HEADER)
            .map(|value| value.as_bytes().to_ascii_lowercase())
            .as_deref()
        {
            Some(b"true") => Some(path_and_query(&parts.uri)),
            Some(b"false") | None => None,
            Some(_) => {
                return Err(HttpError::invalid(
                    StatusCode::BAD_REQUEST,
                    REDIRECT_HEADER,
                    "must be true or false",
                ));
            }
        };
        let forwarded = FORWARDED_HEADERS
            .into_iter()
            .filter_map(|name| Some((name.clone(), parts.headers.get(name)?.clone())));
        Ok(Self {
            metadata: forwarded.collect(),
            extensions: parts.extensions.clone(),
            deadline: Deadline::after(requested.unwrap_or(timeout).min(timeout_max)),
            redirect_path,
        })
    }

    /// The client's address.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        proxies::client_address(&self.extensions)
    }

    /// Whether the client sent a JWT, and so may be an end user.
    pub(super) fn has_jwt(&self) -> bool {
        bearer_token(&self.metadata).is_some_and(Jwt::is_jwt)
    }

    /// Whether the request arrived over TLS.
    pub(super) fn is_encrypted(&self) -> bool {
        self.extensions.get::<ConnectionInfo>().is_some_and(|connection| !connection.is_plaintext())
    }

    /// Builds a gRPC request on behalf of this caller.
    pub(super) fn grpc_request<T>(&self, message: T) -> Request<T> {
        let metadata = MetadataMap::from_headers(self.metadata.clone());
        let mut request = Request::from_parts(metadata, self.extensions.clone(), message);
        request.set_timeout(self.deadline.remaining());
        request
    }
}
