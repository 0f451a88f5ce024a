//! Defines the scripted servers behind endpoints, which use the message format of `docs/endpoints.md`.

use crate::typed::Json;
use bytes::Bytes;
use quorate_replica::ports::ANSWER_BYTES_MAX;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Endpoint {
    #[serde(default)]
    responses: Vec<Response>,
    /// Whether the server executes a repeated request only once, which is the default.
    pub(crate) deduplicates: Option<bool>,
}

impl Endpoint {
    /// Returns the responses that the server can give to a [parsed request](parse_request).
    pub(crate) fn responses_to(&self, request: &Value) -> Vec<&Response> {
        let path = request["path"].as_str().unwrap_or_default();
        let is_match = |response: &&Response| {
            path.starts_with(&response.path)
                && response.method.as_ref().is_none_or(|method| request["method"] == *method)
        };
        self.responses.iter().filter(is_match).collect()
    }
}

/// A final HTTP response.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(try_from = "Json")]
pub struct Response {
    method: Option<String>,
    /// The prefix of the paths to which it applies.
    path: String,
    pub(crate) status: u16,
    pub(crate) reply: Bytes,
    /// The table as it was written.
    pub(crate) literal: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResponseTable {
    method: Option<String>,
    #[serde(default)]
    path: String,
    status: u16,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    json: Option<Value>,
    body: Option<String>,
}

impl Default for Response {
    fn default() -> Self {
        Self::try_from(Json(json!({"status": 200, "json": {}}))).expect("the constant is valid")
    }
}

impl TryFrom<Json> for Response {
    type Error = String;

    fn try_from(Json(literal): Json) -> Result<Self, String> {
        let ResponseTable { method, path, status, headers, json, body } =
            ResponseTable::deserialize(&literal).map_err(|error| error.to_string())?;
        if !(200..500).contains(&status) || status == 429 {
            return Err(format!(
                "a plugin never sees the status {status}; use 200 to 499 except 429, because the gateway retries \
                 failures until the outcome is `unknown`"
            ));
        }
        let mut headers: BTreeMap<_, _> =
            headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
        let body = match (json, body) {
            (Some(_), Some(_)) => return Err("set only one of `json` and `body`".into()),
            (Some(json), None) => {
                headers.entry("content-type".into()).or_insert_with(|| "application/json".into());
                json.to_string()
            }
            (None, body) => body.unwrap_or_default(),
        };
        let reply = format!("{}\n{body}", json!({"status": status, "headers": headers}));
        if reply.len() > ANSWER_BYTES_MAX {
            return Err(format!("a response has at most {ANSWER_BYTES_MAX} bytes"));
        }
        Ok(Self { method, path, status, reply: reply.into(), literal })
    }
}

/// Returns an object with the fields of a request's first line, its `body`, and `json` if the body is JSON.
pub(crate) fn parse_request(command: &[u8]) -> Value {
    let command = String::from_utf8_lossy(command);
    let (head, body) = command.split_once('\n').unwrap_or((&command, ""));
    let mut request: Map<String, Value> = serde_json::from_str(head).unwrap_or_default();
    request.insert("body".into(), body.into());
    request.extend(body.parse().ok().map(|json| ("json".into(), json)));
    request.into()
}
