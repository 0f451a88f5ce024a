//! Validates an `[[endpoint]]` table.

use super::{
    secrets::{self, Source},
    server::{parse_timeout, parse_url, read_authorities},
};
use crate::{
    endpoint::{AllowList, Conflicts, Endpoint, RESERVED_HEADERS, Secrets},
    http,
};
use quorate_client::ENDPOINT_CONCURRENCY_MAX;
use quorate_types::check_name_part;
use reqwest::Method;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

/// Excludes `TRACE`, which returns the secret headers, and `CONNECT`, which opens a tunnel.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
const CONCURRENCY_DEFAULT: u32 = 16;
const RETRY_PERIOD_DEFAULT: Duration = Duration::from_secs(3_600);
const RETRY_PERIOD_MAX: Duration = Duration::from_secs(7 * 86_400);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an [[endpoint]] table")]
pub(super) struct EndpointTable {
    name: String,
    url: String,
    methods: Vec<String>,
    #[serde(default)]
    headers: BTreeMap<String, Source>,
    authorities: Option<PathBuf>,
    timeout: Option<String>,
    retry_for: Option<String>,
    concurrency: Option<u32>,
}

impl EndpointTable {
    fn has_valid_name(&self) -> bool {
        self.name
            .split_once('/')
            .is_some_and(|(tenant, name)| check_name_part(tenant).and(check_name_part(name)).is_ok())
    }

    /// Identifies the table in errors: by its name if that is valid, and otherwise by its position.
    pub(super) fn label(&self, index: usize) -> String {
        if self.has_valid_name() {
            format!("endpoint {}", self.name)
        } else {
            format!("endpoint number {}", index + 1)
        }
    }

    /// Checks the values, and reads the files and variables that they name. An error starts with the key.
    pub(super) fn validate(self, directory: &Path) -> Result<Endpoint, String> {
        if !self.has_valid_name() {
            return Err("name: expected TENANT/NAME in lowercase, such as \"acme/payments\"".to_owned());
        }
        let base = parse_url(&self.url).map_err(|reason| format!("url: {reason}"))?;
        if base.query().is_some() {
            return Err("url: a base URL cannot have a query; send secrets with `headers`".to_owned());
        }
        let concurrency = self.concurrency.unwrap_or(CONCURRENCY_DEFAULT);
        if !(1..=ENDPOINT_CONCURRENCY_MAX).contains(&concurrency) {
            return Err(format!("concurrency: expected 1 to {ENDPOINT_CONCURRENCY_MAX}"));
        }
        let timeout = parse_timeout(self.timeout.as_deref())?;
        let headers = secrets::headers(&self.headers, &RESERVED_HEADERS, directory)?;
        let authorities = read_authorities(self.authorities.as_deref(), &base, directory)?;
        Ok(Endpoint {
            name: self.name,
            allowed: AllowList::new(base.clone(), parse_methods(&self.methods)?, &headers),
            secrets: Secrets::new(&headers),
            http: http::client(&base, headers, authorities, timeout)?,
            timeout,
            retry_for: self.retry_for.as_deref().map_or(Ok(RETRY_PERIOD_DEFAULT), parse_retry_period)?,
            concurrency,
            conflicts: Conflicts::new(timeout).into(),
        })
    }
}

fn parse_methods(names: &[String]) -> Result<Vec<Method>, String> {
    let parse = |name: &String| name.parse().ok().filter(|_| METHODS.contains(&name.as_str()));
    let methods: Option<Vec<Method>> = names.iter().map(parse).collect();
    methods
        .filter(|methods| !methods.is_empty())
        .ok_or_else(|| format!("methods: expected one or more of {}", METHODS.join(", ")))
}

fn parse_retry_period(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).ok().filter(|period| *period <= RETRY_PERIOD_MAX).ok_or_else(|| {
        let limit = humantime::format_duration(RETRY_PERIOD_MAX);
        format!("retry_for: expected a time from 0s to {limit}, such as \"1h\"")
    })
}
