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

pub(super) type Answer = Response<Body>;

pub(super) const JSON: &str = "application/json";

/// Builds a response with a complete body of the given content type.
pub(super) fn answer(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Answer {
    let mut answer = Response::new(Body::new(Full::new(body.into())));
    *answer.status_mut() = status;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    answer
}

/// Builds a plain-text response.
pub(super) fn text(status: StatusCode, text: impl Into<Bytes>) -> Answer {
    answer(status, "text/plain; charset=utf-8", text)
}

/// Builds a JSON response.
pub(super) fn json(status: StatusCode, value: &Value) -> Answer {
    answer(status, JSON, value.to_string())
}
