//! Validates the keys with which both webhooks and endpoints describe their HTTP server.

use reqwest::Url;
use std::{path::Path, time::Duration};

const TIMEOUT_DEFAULT: Duration = Duration::from_secs(15);
const TIMEOUT_MIN: Duration = Duration::from_millis(100);
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

pub(super) fn parse_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("{error}; expected https://HOST/PATH"))?;
    if !["http", "https"].contains(&url.scheme()) {
        return Err("expected the scheme https or http".to_owned());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(
            "a user or password is not allowed; send an Authorization header with `headers`".to_owned()
        );
    }
    if url.fragment().is_some() {
        return Err("a fragment is never sent; write # as %23".to_owned());
    }
    Ok(url)
}

pub(super) fn parse_timeout(text: Option<&str>) -> Result<Duration, String> {
    let Some(text) = text else { return Ok(TIMEOUT_DEFAULT) };
    let timeout = humantime::parse_duration(text).ok();
    timeout.filter(|timeout| (TIMEOUT_MIN..=TIMEOUT_MAX).contains(timeout)).ok_or_else(|| {
        format!("timeout: expected a time from {TIMEOUT_MIN:?} to {TIMEOUT_MAX:?}, such as \"15s\"")
    })
}

/// Returns the CA certificates in DER format, if a file is named.
pub(super) fn read_authorities(
    file: Option<&Path>,
    url: &Url,
    directory: &Path,
) -> Result<Option<Vec<Vec<u8>>>, String> {
    let Some(file) = file else { return Ok(None) };
    if url.scheme() != "https" {
        return Err("authorities: CA certificates need an https URL".to_owned());
    }
    quorate_tls::read_authorities(&directory.join(file))
        .map(Some)
        .map_err(|error| format!("authorities: {error}"))
}
