//! Constructors for HTTP responses.

use bytes::Bytes;
use http_body_util::Full;
use serde_json::Value;
use tonic::{
    body::Body,
    codegen::http::{
        Response, StatusCode,
        header::{CONTENT_TYPE, HeaderValue},
    },
};

pub(super) type HttpResponse = Response<Body>;

pub(super) const JSON: &str = "application/json";

/// Builds a response with a complete body of the given content type.
pub(super) fn build_response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> HttpResponse {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Builds a plain-text response.
pub(super) fn text_response(status: StatusCode, body: impl Into<Bytes>) -> HttpResponse {
    build_response(status, "text/plain; charset=utf-8", body)
}

/// Builds a JSON response.
pub(super) fn json_response(status: StatusCode, value: &Value) -> HttpResponse {
    build_response(status, JSON, value.to_string())
}
