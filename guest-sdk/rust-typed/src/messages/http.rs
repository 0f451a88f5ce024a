//! HTTP requests and responses, in the message format of endpoints: a line of JSON, and then the body.

use super::outcome::{DecodeError, decode_json, mismatch, parse_json};
use crate::wire;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{borrow::Cow, collections::BTreeMap};

/// A request for [`Context::fetch`](crate::Context::fetch).
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "pass the request to `Context::fetch`"]
#[non_exhaustive]
pub struct HttpRequest {
    /// The method, such as `POST`.
    pub method: String,
    /// The path and query, relative to the endpoint's base URL. It starts with `/`.
    pub path: String,
    /// The headers by lowercase name.
    pub headers: BTreeMap<String, String>,
    /// The body, which may be empty.
    pub body: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct RequestLine {
    pub(crate) method: String,
    pub(crate) path: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) headers: BTreeMap<String, String>,
}

impl HttpRequest {
    /// Creates a request without headers or a body.
    pub fn new(method: impl Into<String>, path: impl Into<String>) -> Self {
        Self { method: method.into(), path: path.into(), headers: BTreeMap::new(), body: Vec::new() }
    }

    /// Sets a header, and replaces any earlier value.
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.insert(name.to_ascii_lowercase(), value.into());
        self
    }

    /// Sets the body.
    pub fn body(self, body: impl Into<Vec<u8>>) -> Self {
        Self { body: body.into(), ..self }
    }

    /// Sets a JSON body, and `content-type` unless it is set. Traps if `value` has no JSON form.
    #[track_caller]
    pub fn json(mut self, value: &impl Serialize) -> Self {
        self.headers.entry("content-type".to_owned()).or_insert_with(|| "application/json".to_owned());
        self.body(wire::to_bytes(&wire::encode(value, "body")))
    }

    #[track_caller]
    pub(super) fn into_command(self) -> Vec<u8> {
        let Self { method, path, headers, body } = self;
        assert!(
            path.starts_with('/'),
            "the path {path:?} must start with '/'; the endpoint has the base URL"
        );
        let line =
            serde_json::to_vec(&RequestLine { method, path, headers }).expect("strings can be written");
        if body.is_empty() { line } else { [&line[..], b"\n", &body].concat() }
    }
}

/// The result of [`Context::fetch`](crate::Context::fetch).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HttpResponse {
    /// The final status, which may be an error such as 404.
    pub status: u16,
    /// The headers by lowercase name.
    pub headers: BTreeMap<String, String>,
    /// The body, or its start if it is truncated.
    pub body: Vec<u8>,
    /// Whether the body was cut to fit the response into 32 KiB.
    pub truncated: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ResponseLine {
    pub(crate) status: u16,
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
}

impl HttpResponse {
    /// Creates a response without headers, for tests.
    #[must_use]
    pub fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: BTreeMap::new(), body: body.into(), truncated: false }
    }

    /// Returns the body as text, in which invalid UTF-8 is replaced.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    /// Decodes the body as JSON. Unlike in a plugin's result, a plain integer can have 64 bits.
    ///
    /// # Errors
    /// Fails if the body is truncated or does not match `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        if self.truncated {
            return Err(DecodeError::TooLong);
        }
        serde_json::from_value(parse_json(&self.body)?).map_err(mismatch)
    }
}

/// Splits a command or reply into its decoded first line and its body.
pub(crate) fn split<Line: DeserializeOwned>(bytes: &[u8]) -> Result<(Line, Vec<u8>), DecodeError> {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    Ok((decode_json(parts.next().unwrap_or_default())?, parts.next().unwrap_or_default().to_vec()))
}

pub(super) fn parse_response(reply: &[u8]) -> Result<HttpResponse, DecodeError> {
    let (ResponseLine { status, headers, truncated }, body) = split(reply)?;
    Ok(HttpResponse { status, headers, body, truncated })
}
