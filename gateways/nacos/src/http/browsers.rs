//! Keeps web pages from calling the gateway, and stored content from running as a web page.

use super::HttpOptions;
use crate::refusal::{Refusal, RefusalKind};
use hyper::HeaderMap;
use hyper::header::{CONTENT_SECURITY_POLICY, HOST, HeaderValue, ORIGIN, X_CONTENT_TYPE_OPTIONS};
use hyper::http::uri::Authority;
use std::net::IpAddr;

/// Returns whether a `Host` header is safe from DNS rebinding.
fn is_trusted_host(options: &HttpOptions, host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']);
    name.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || options.allow_host.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
}

pub(super) fn check(options: &HttpOptions, headers: &HeaderMap) -> Result<(), Refusal> {
    let text = |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let host = text(HOST).unwrap_or_default();
    let is_trusted = is_trusted_host(options, &host);
    // Clients commonly reach a gateway by a DNS name, so names are restricted only if `--allow-host` is
    // given.
    if !is_trusted && !host.is_empty() && !options.allow_host.is_empty() {
        return Err(
            RefusalKind::Forbidden.with_message(format!("the host {host} is not listed in --allow-host"))
        );
    }
    let Some(origin) = text(ORIGIN) else { return Ok(()) };
    let is_same = is_trusted && origin.split_once("://").is_some_and(|(_, authority)| authority == host);
    if is_same || options.allow_origin.iter().any(|allowed| *allowed == origin) {
        return Ok(());
    }
    Err(RefusalKind::Forbidden.with_message(format!("the origin {origin} is not listed in --allow-origin")))
}

pub(super) fn sandbox(headers: &mut HeaderMap) {
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox; default-src 'none'"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
}
