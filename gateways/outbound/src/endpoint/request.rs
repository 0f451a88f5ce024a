//! Decodes a plugin's message, and checks it against the endpoint's allow list.

use crate::http::CONNECTION_HEADERS;
use quorate_client::v1::EndpointCall;
use quorate_types::{CALL_KEY_HEADER, derive_call_key};
use reqwest::{
    Method, Request, Url,
    header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue},
};
use serde::Deserialize;
use std::collections::BTreeMap;

const PATH_BYTES_MAX: usize = 8 * 1024;
const HEADERS_MAX: usize = 64;
const HEADER_NAME_BYTES_MAX: usize = 128;
/// The number of layers of percent-encoding that a path may have. Each proxy before a server may remove one.
const ENCODINGS_MAX: usize = 3;
/// The headers that are never copied from a plugin or the configuration. A secret in a compressed or partial
/// response could not be masked.
pub(crate) const RESERVED_HEADERS: [&str; 3] = [CALL_KEY_HEADER, "accept-encoding", "range"];
/// The prefixes of the headers with which servers and proxies replace a request's method, host, path or client.
const OVERRIDE_PREFIXES: [&str; 10] = [
    "forwarded",
    "proxy",
    "x-forwarded",
    "x-host",
    "x-http-host",
    "x-http-method",
    "x-method",
    "x-original-",
    "x-real-ip",
    "x-rewrite-",
];

/// The first line of a message.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Head {
    method: String,
    path: String,
    #[serde(default)]
    headers: BTreeMap<String, String>,
}

/// The requests that plugins may send to an endpoint.
pub(crate) struct AllowList {
    /// Never logged, because its path may be a secret.
    base: Url,
    methods: Vec<Method>,
    /// In [`canonical`] form.
    secret_headers: Vec<String>,
}

impl AllowList {
    pub(crate) fn new(base: Url, methods: Vec<Method>, secret_headers: &HeaderMap) -> Self {
        Self { base, methods, secret_headers: secret_headers.keys().map(canonical).collect() }
    }

    /// Returns the scheme, host and port of the base URL, which are safe to log.
    pub(super) fn origin(&self) -> String {
        self.base.origin().ascii_serialization()
    }

    /// Builds the request, without the secret headers. A refusal quotes nothing but the name of a header.
    pub(super) fn request(&self, call: &EndpointCall) -> Result<Request, String> {
        if !call.key.is_empty() {
            return Err("the key of an HTTP call must be empty".to_owned());
        }
        let mut parts = call.command.splitn(2, |byte| *byte == b'\n');
        let (line, body) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let head: Head = serde_json::from_slice(line).map_err(
            |_| "the first line must be a JSON object with `method`, `path` and optionally `headers`",
        )?;
        let Some(method) = self.methods.iter().find(|method| method.as_str() == head.method) else {
            let allowed: Vec<_> = self.methods.iter().map(Method::as_str).collect();
            return Err(format!("the endpoint allows only these methods: {}", allowed.join(", ")));
        };
        let mut request = Request::new(method.clone(), self.url(&head.path)?);
        *request.headers_mut() = self.headers(&head.headers)?;
        let tenant = call.sender.split('/').next().unwrap_or_default();
        let own_key = derive_call_key(tenant, head.headers.iter().map(|(name, value)| (&**name, &**value)))?;
        let key = HeaderValue::from_str(own_key.as_ref().unwrap_or(&call.idempotency_key))
            .map_err(|_| "the idempotency key is invalid")?;
        request.headers_mut().insert(CALL_KEY_HEADER, key);
        if !body.is_empty() {
            // A server that ignores the body of such a request would read it as the next request.
            if method.is_safe() {
                return Err(format!("a {method} request cannot have a body"));
            }
            *request.body_mut() = Some(call.command.slice_ref(body).into());
        } else if [Method::POST, Method::PUT, Method::PATCH].contains(method) {
            request.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(0_u16));
        }
        Ok(request)
    }

    fn url(&self, target: &str) -> Result<Url, String> {
        let is_invalid = |character: char| character == '#' || character.is_control();
        if !target.starts_with('/') || target.len() > PATH_BYTES_MAX || target.contains(is_invalid) {
            return Err(format!(
                "the path must start with /, have at most {PATH_BYTES_MAX} bytes, and contain no # or control character"
            ));
        }
        let (path, query) =
            target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query)));
        if may_leave_base(path) {
            return Err("the path could leave the base URL".to_owned());
        }
        let mut url = self.base.clone();
        if path != "/" {
            url.set_path(&format!("{}{path}", self.base.path().trim_end_matches('/')));
        }
        url.set_query(query);
        if url.query_pairs().any(|(name, _)| name.eq_ignore_ascii_case("_method")) {
            return Err("the query parameter _method is reserved".to_owned());
        }
        Ok(url)
    }

    fn headers(&self, given: &BTreeMap<String, String>) -> Result<HeaderMap, String> {
        if given.len() > HEADERS_MAX {
            return Err(format!("a request has at most {HEADERS_MAX} headers"));
        }
        let mut headers = HeaderMap::new();
        for (name, value) in given.iter().filter(|(name, _)| !name.eq_ignore_ascii_case(CALL_KEY_HEADER)) {
            let parsed = HeaderName::from_bytes(name.as_bytes()).ok();
            let name = parsed
                .filter(|_| name.len() <= HEADER_NAME_BYTES_MAX)
                .ok_or("the name of a header is invalid")?;
            if self.is_reserved(&name) {
                return Err(format!("the header {name} is reserved"));
            }
            let value = HeaderValue::from_str(value)
                .map_err(|_| format!("the header {name} contains a control character"))?;
            if headers.insert(&name, value).is_some() {
                return Err(format!("the header {name} is repeated; names are not case-sensitive"));
            }
        }
        Ok(headers)
    }

    fn is_reserved(&self, name: &HeaderName) -> bool {
        let name = canonical(name);
        self.secret_headers.contains(&name)
            || CONNECTION_HEADERS.iter().chain(&RESERVED_HEADERS).any(|reserved| name == *reserved)
            || OVERRIDE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    }
}

/// Replaces punctuation with hyphens, because CGI and its successors treat `x_api_key` as `x-api-key`.
fn canonical(name: &HeaderName) -> String {
    name.as_str().replace(|character: char| !character.is_ascii_alphanumeric(), "-")
}

/// Whether any server might resolve the path to a place outside the base. Servers differ in how often they decode,
/// whether a backslash separates segments, and whether they ignore parameters (`..;x`) and trailing spaces.
fn may_leave_base(path: &str) -> bool {
    let decoded = (0..ENCODINGS_MAX).fold(path.as_bytes().to_vec(), |path, _| percent_decode(&path));
    // Overlong UTF-8 is another encoding of a dot, and so is `%u002e`.
    let Ok(text) = str::from_utf8(&decoded) else { return true };
    let is_dots = |segment: &str| {
        let name = segment.split([';', '?', '#']).next().unwrap_or_default();
        name.contains('.') && name.trim_matches(['.', ' ']).is_empty()
    };
    percent_decode(&decoded) != decoded
        || text.to_ascii_lowercase().contains("%u00")
        || text.starts_with("//")
        || text.contains(|character: char| character == '\\' || character.is_control())
        || text.split('/').any(is_dots)
}

/// Removes one layer of percent-encoding. A `%` that starts no escape stays.
fn percent_decode(mut rest: &[u8]) -> Vec<u8> {
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    let mut decoded = Vec::with_capacity(rest.len());
    while let [first, tail @ ..] = rest {
        if let [b'%', high, low, after @ ..] = rest
            && let (Some(high), Some(low)) = (digit(*high), digit(*low))
        {
            decoded.push(high * 16 + low);
            rest = after;
        } else {
            decoded.push(*first);
            rest = tail;
        }
    }
    decoded
}
