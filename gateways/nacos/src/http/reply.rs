//! Formats HTTP responses in the style of each version of the Nacos API.

use crate::refusal::{Refusal, RefusalKind};
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::CONTENT_TYPE;
use hyper::{Response, StatusCode};
use serde_json::{Value, json};

/// The successful result of an HTTP handler.
#[derive(Debug)]
pub(crate) enum Reply {
    /// A value to be formatted in the style of the request's API version.
    Value(Value),
    /// A complete response, which is sent unchanged.
    Raw(Response<Full<Bytes>>),
}

impl From<Value> for Reply {
    fn from(value: Value) -> Self {
        Self::Value(value)
    }
}

/// The response format of an API version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseStyle {
    /// The bare value, with errors as plain text.
    Plain,
    /// An envelope of the form `{"code":0,"message":"success","data":...}`.
    Wrapped,
    /// Like `Wrapped`, but a missing configuration or instance is reported with HTTP status 200.
    WrappedForClients,
}

pub(crate) fn response(status: u16, content_type: &str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if let Ok(value) = content_type.parse() {
        response.headers_mut().insert(CONTENT_TYPE, value);
    }
    response
}

const TEXT: &str = "text/plain;charset=UTF-8";
pub(super) const JSON: &str = "application/json;charset=UTF-8";

impl ResponseStyle {
    pub(crate) fn for_path(path: &str) -> Self {
        if path.contains("/prometheus/") {
            // Checked first, because this path contains namespace and service names, which may look like API
            // versions.
            Self::Plain
        } else if path.contains("/v3/client/") {
            Self::WrappedForClients
        } else if path.contains("/v2/") || path.contains("/v3/") && !path.contains("/auth/") {
            Self::Wrapped
        } else {
            Self::Plain
        }
    }

    pub(crate) fn render(self, reply: Result<Reply, Refusal>) -> Response<Full<Bytes>> {
        match (self, reply) {
            (_, Ok(Reply::Raw(response))) => response,
            // Old clients compare the whole body with a literal, so strings are sent without JSON quotes.
            (Self::Plain, Ok(Reply::Value(Value::String(text)))) => response(200, TEXT, text),
            (Self::Plain, Ok(Reply::Value(value))) => response(200, JSON, value.to_string()),
            (Self::Plain, Err(refusal)) => response(refusal.kind.codes().http, TEXT, refusal.message),
            (_, Ok(Reply::Value(value))) => {
                response(200, JSON, json!({ "code": 0, "message": "success", "data": value }).to_string())
            }
            (style, Err(refusal)) => {
                let codes = refusal.kind.codes();
                let uses_error_status =
                    !matches!(refusal.kind, RefusalKind::NoSuchConfig | RefusalKind::NoSuchInstance)
                        || style != Self::WrappedForClients;
                let status = if uses_error_status { codes.http } else { 200 };
                response(status, JSON, json!({ "code": codes.api, "message": refusal.message }).to_string())
            }
        }
    }
}
