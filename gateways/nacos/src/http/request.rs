use crate::callers::{Caller, Identity, Secret};
use crate::fields::{Fields, texts};
use crate::gateway::Gateway;
use crate::refusal::{Kind, Refusal};
use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{HeaderMap, Method, Request, header::AUTHORIZATION};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

/// The largest content, three times, as it is when every byte is encoded, and the rest of a form.
const BODY_BYTES_MAX: usize = 3 * nacos_rules::config::CONTENT_BYTES_MAX + 256 * 1024;
/// Before all paths, unless somebody left it out.
const CONTEXT: &str = "/nacos";

/// A request, with the parameters of its query and its form together.
pub(crate) struct Asked<'gateway> {
    pub(crate) gateway: &'gateway Gateway,
    pub(crate) method: Method,
    /// Without the context.
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
    parameters: Value,
    /// What says who asks.
    shown: Option<Secret>,
    remote: SocketAddr,
}

pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

/// The parameters of a query or a form.
fn parameters(text: &str) -> impl Iterator<Item = (String, Value)> {
    let pairs = text.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (decode(name), Value::String(decode(value)))
    })
}

/// Texts by name, written as JSON or as `a=1,b=2`.
fn map(text: &str) -> BTreeMap<String, String> {
    if let Ok(value) = serde_json::from_str::<Value>(text) {
        return texts(&value);
    }
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect()
}

/// What a login gave, or, of clients that never log in, the password itself.
fn shown(headers: &HeaderMap, fields: Fields<'_>) -> Option<Secret> {
    let bearer = || {
        let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
    };
    let given = |name: &str| fields.given(name).filter(|text| !text.is_empty());
    given("accessToken").or_else(bearer).or_else(|| given("password")).map(Secret::new)
}

impl<'gateway> Asked<'gateway> {
    pub(crate) async fn read(
        gateway: &'gateway Gateway,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> Result<Self, Refusal> {
        let (head, body) = request.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(|error| {
            if error.is::<http_body_util::LengthLimitError>() {
                Kind::TooLarge.because(format!("the body is larger than {BODY_BYTES_MAX} bytes"))
            } else {
                Kind::Invalid.because(format!("the body cannot be read: {error}"))
            }
        })?;
        let path = head.uri.path();
        let parameters = Self::all(head.uri.query().unwrap_or_default(), &body.to_bytes());
        Ok(Self {
            gateway,
            method: head.method,
            path: path.strip_prefix(CONTEXT).unwrap_or(path).to_owned(),
            shown: shown(&head.headers, Fields(&parameters)),
            headers: head.headers,
            parameters,
            remote,
        })
    }

    /// Whatever the form says its encoding is, it is UTF-8.
    pub(super) fn all(query: &str, body: &Bytes) -> Value {
        let form = String::from_utf8_lossy(body);
        let mut all: Map<String, Value> = parameters(query).chain(parameters(&form)).collect();
        if let Some(Value::String(text)) = all.get("metadata") {
            let metadata: Map<String, Value> =
                map(text).into_iter().map(|(key, value)| (key, Value::String(value))).collect();
            all.insert("metadata".to_owned(), Value::Object(metadata));
        }
        Value::Object(all)
    }

    pub(crate) fn fields(&self) -> Fields<'_> {
        Fields(&self.parameters)
    }

    /// A parameter under one of its names, which differ between versions; empty if there is none.
    pub(crate) fn any(&self, names: [&str; 2]) -> &str {
        names.into_iter().find_map(|name| self.fields().given(name)).unwrap_or_default()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.any(["namespaceId", "tenant"])
    }

    pub(crate) fn group(&self) -> &str {
        self.any(["groupName", "group"])
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// By whose right it is asked.
    pub(crate) async fn identity(&self) -> Result<Arc<Identity>, Refusal> {
        self.gateway.callers.find(self.shown.as_ref().map(Secret::reveal)).await
    }

    pub(crate) async fn caller(&self) -> Result<Caller, Refusal> {
        let user = self.any(["src_user", "username"]).to_owned();
        Ok(Caller { identity: self.identity().await?, user, ip: self.remote.ip().to_string() })
    }

    /// How many entries to leave out, and how many to give.
    pub(crate) fn page(&self, size: usize, size_max: usize) -> (usize, usize) {
        let size = self.fields().count("pageSize").unwrap_or(size).clamp(1, size_max);
        let number = self.fields().count("pageNo").unwrap_or(1).max(1);
        ((number - 1).saturating_mul(size), size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn query_and_form_are_one() {
        let body = "content=a%3D1%0A%C3%BC+b&metadata=%7B%22v%22%3A%221%22%7D".into();
        let all = Asked::all("dataId=x&group=", &body);
        let expected = json!({ "dataId": "x", "group": "", "content": "a=1\nü b", "metadata": { "v": "1" } });
        assert_eq!(all, expected);
        assert_eq!(Asked::all("metadata=a=1,b=2", &Bytes::new())["metadata"], json!({ "a": "1", "b": "2" }));
    }

    #[test]
    fn who_asks_is_said_in_one_of_three_ways() {
        let shown = |headers: &[(&'static str, &'static str)], parameters: Value| {
            let headers = headers
                .iter()
                .map(|(name, value)| (name.parse().expect("a name"), value.parse().expect("a value")));
            shown(&headers.collect(), Fields(&parameters)).map(|secret| secret.reveal().to_owned())
        };
        let bearer = [("authorization", "Bearer b")];
        let all = json!({ "accessToken": "a", "username": "u", "password": "p" });
        assert_eq!(shown(&bearer, all).as_deref(), Some("a"));
        assert_eq!(shown(&bearer, json!({ "accessToken": "", "password": "p" })).as_deref(), Some("b"));
        assert_eq!(shown(&[("authorization", "Basic b")], json!({ "password": "p" })).as_deref(), Some("p"));
        assert_eq!(shown(&[], json!({ "username": "u" })), None);
    }
}
