//! Builds the HTTP clients of webhooks, endpoints and identity providers, and describes their failures.

use crate::retry::parse_retry_after;
use reqwest::{
    Certificate, Client, Response, Url,
    header::{ACCEPT_ENCODING, HeaderMap, HeaderValue, RETRY_AFTER},
    redirect::Policy,
};
use std::{
    error::Error,
    time::{Duration, SystemTime},
};

const USER_AGENT: &str = concat!("quorate-gateway/", env!("CARGO_PKG_VERSION"));
/// The number of headers above which a response counts as a network error.
const RESPONSE_HEADERS_MAX: usize = 1_024;
/// The headers that control the connection or the framing of the body.
pub(crate) const CONNECTION_HEADERS: [&str; 9] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Prepares a client that sends `headers` with every request. `authorities` are the only CA certificates to trust, in
/// DER format, or `None` for those of the system. The client follows no redirect, and uses no proxy.
///
/// # Errors
/// Fails if the CA certificates are unusable.
pub fn client(
    url: &Url,
    mut headers: HeaderMap,
    authorities: Option<Vec<Vec<u8>>>,
    timeout: Duration,
) -> Result<Client, String> {
    let unusable = |error| {
        let reason = root_cause(error);
        format!("cannot set up TLS: {reason}; install the system's CA certificates, or set `authorities`")
    };
    quorate_tls::install_default_provider();
    // Without this header, a server may compress its response. The client could neither read that, nor mask secrets in it.
    headers.entry(ACCEPT_ENCODING).or_insert(HeaderValue::from_static("identity"));
    // A redirect or a proxy would send the body and the secret headers to a host that is not configured.
    let mut builder = Client::builder()
        .redirect(Policy::none())
        .no_proxy()
        .http1_only()
        // The request has taken effect, so unusual headers must not hide its status.
        .http1_max_headers(RESPONSE_HEADERS_MAX)
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .user_agent(USER_AGENT)
        .default_headers(headers)
        .timeout(timeout);
    // Plain HTTP must also work on a system that has no CA certificates.
    if authorities.is_some() || url.scheme() == "http" {
        let mut certificates = Vec::new();
        for der in authorities.unwrap_or_default() {
            certificates.push(Certificate::from_der(&der).map_err(unusable)?);
        }
        builder = builder.tls_certs_only(certificates);
    }
    builder.build().map_err(unusable)
}

/// Returns the delay that a response asks for, if any.
pub(crate) fn retry_after(response: &Response) -> Option<Duration> {
    parse_retry_after(response.headers().get(RETRY_AFTER)?.to_str().ok()?, SystemTime::now())
}

/// Describes a failure of a client with this `timeout`. The text contains no part of the request or the response.
pub fn describe(error: reqwest::Error, timeout: Duration) -> String {
    if error.is_timeout() {
        format!("no response within {}", humantime::format_duration(timeout))
    } else {
        root_cause(error)
    }
}

/// Returns the message of the innermost error, without the URL. The outer errors only name the layer that failed.
fn root_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    quorate_tls::reword_tls_error(&cause.to_string())
}
