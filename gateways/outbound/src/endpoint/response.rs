//! Encodes an HTTP response as the reply to a plugin, without the endpoint's secrets.

use crate::http::CONNECTION_HEADERS;
use bytes::Bytes;
use quorate_client::ANSWER_BYTES_MAX;
use reqwest::{
    StatusCode,
    header::{HeaderMap, HeaderName, HeaderValue, SET_COOKIE},
};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The size of a reply's headers in JSON, in bytes, beyond which the longest are omitted.
const HEADERS_BYTES_MAX: usize = 8 * 1024;
/// Shorter values are not masked, because they occur in responses by chance.
const SECRET_BYTES_MIN: usize = 8;

/// What a reply must not contain. Servers quote credentials in errors, and replies stay in logs and backups.
pub(crate) struct Secrets {
    names: Vec<HeaderName>,
    values: BTreeSet<String>,
}

impl Secrets {
    pub(crate) fn new(headers: &HeaderMap) -> Self {
        let values = headers.values().filter_map(|value| value.to_str().ok());
        // A server may quote the credentials without their scheme, and its JSON may escape slashes.
        let values = values
            .flat_map(|value| [value, value.split_once(' ').map_or(value, |(_, rest)| rest.trim_start())])
            .filter(|value| value.len() >= SECRET_BYTES_MIN)
            .flat_map(|value| [value.to_owned(), value.replace('/', "\\/")]);
        Self { names: headers.keys().cloned().collect(), values: values.collect() }
    }

    /// How much of a body to read, so that a secret is recognized even if the reply ends within it.
    pub(super) fn body_bytes_needed(&self) -> usize {
        ANSWER_BYTES_MAX + self.values.iter().map(String::len).max().unwrap_or(0)
    }

    fn mask(&self, bytes: &[u8]) -> Vec<u8> {
        let mut masked = bytes.to_vec();
        for secret in self.values.iter().map(String::as_bytes) {
            for (start, _) in bytes.windows(secret.len()).enumerate().filter(|(_, window)| *window == secret)
            {
                masked[start..start + secret.len()].fill(b'*');
            }
        }
        masked
    }
}

/// Returns a reply of at most [`ANSWER_BYTES_MAX`].
pub(super) fn encode(status: StatusCode, headers: &HeaderMap, body: &[u8], secrets: &Secrets) -> Bytes {
    let (status, headers) = (status.as_u16(), visible_headers(headers, secrets));
    let line = |more: &str| format!("{{\"status\":{status},\"headers\":{headers}{more}}}\n").into_bytes();
    let mut reply = line("");
    if reply.len() + body.len() > ANSWER_BYTES_MAX {
        reply = line(",\"truncated\":true");
    }
    reply.append(&mut secrets.mask(body));
    reply.truncate(ANSWER_BYTES_MAX);
    reply.into()
}

fn visible_headers(headers: &HeaderMap, secrets: &Secrets) -> Value {
    let mut members = Vec::new();
    for name in headers.keys() {
        let is_framing = CONNECTION_HEADERS.contains(&name.as_str()) && name != "content-length";
        // A session cookie can stand in for the credentials.
        if is_framing || name == SET_COOKIE || secrets.names.contains(name) {
            continue;
        }
        let values: Vec<_> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
        let value = Value::from(String::from_utf8_lossy(&secrets.mask(&values.join(&b", "[..]))));
        members.push((format!("\"{name}\":{value},").len(), name, value));
    }
    members.sort_by_key(|(bytes, ..)| *bytes);
    let (mut visible, mut total_bytes) = (Map::new(), 0);
    for (bytes, name, value) in members {
        total_bytes += bytes;
        if total_bytes <= HEADERS_BYTES_MAX {
            visible.insert(name.to_string(), value);
        }
    }
    visible.into()
}
