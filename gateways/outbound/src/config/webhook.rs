//! Validates a `[[webhook]]` table.

use super::secrets::{self, Source};
use crate::receiver::{Receiver, ReceiverOptions};
use quorate_types::{ConsumerName, GroupName};
use reqwest::Url;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

/// The limit of a watch, which nodes enforce.
const TOPICS_MAX: usize = 64;
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(15);
const TIMEOUT_MIN: Duration = Duration::from_millis(100);
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

/// A consumer, and the receiver of its events.
pub(crate) struct Webhook {
    pub(crate) name: String,
    pub(crate) group: String,
    pub(crate) consumer: String,
    /// Empty for all topics.
    pub(crate) topics: Vec<String>,
    pub(crate) receiver: Receiver,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [[webhook]] table")]
pub(super) struct WebhookTable {
    name: String,
    group: String,
    consumer: Option<String>,
    topics: Option<Vec<String>>,
    url: String,
    secrets: Vec<Source>,
    #[serde(default)]
    headers: BTreeMap<String, Source>,
    authorities: Option<PathBuf>,
    timeout: Option<String>,
}

impl WebhookTable {
    /// Identifies the table in errors: by its name if that is valid, and otherwise by its position.
    pub(super) fn label(&self, index: usize) -> String {
        if is_name(&self.name) {
            format!("webhook {}", self.name)
        } else {
            format!("webhook number {}", index + 1)
        }
    }

    /// Checks the values, and reads the files and variables that they name. An error starts with the key.
    pub(super) fn validate(self, directory: &Path) -> Result<Webhook, String> {
        let consumer = self.consumer.unwrap_or_else(|| self.name.clone());
        for (key, name) in [("name", &self.name), ("consumer", &consumer)] {
            if !is_name(name) {
                let limit = ConsumerName::BYTES_MAX;
                return Err(format!(
                    "{key}: expected 1 to {limit} lowercase letters, digits, hyphens or underscores"
                ));
            }
        }
        let group = self.group.parse::<GroupName>().map_err(|error| format!("group: {error}"))?;
        if group != group.logical() {
            return Err(format!("group: expected the name of a whole group, such as {}", group.logical()));
        }
        if self.topics.as_ref().is_some_and(|topics| !(1..=TOPICS_MAX).contains(&topics.len())) {
            return Err(format!(
                "topics: expected 1 to {TOPICS_MAX} topics; omit the key to deliver all topics"
            ));
        }
        let url = parse_url(&self.url).map_err(|reason| format!("url: {reason}"))?;
        if self.authorities.is_some() && url.scheme() != "https" {
            return Err("authorities: CA certificates need an https URL".to_owned());
        }
        let authorities = self.authorities.map(|file| quorate_tls::read_authorities(&directory.join(file)));
        let options = ReceiverOptions {
            url,
            timeout: self.timeout.as_deref().map_or(Ok(TIMEOUT_DEFAULT), parse_timeout)?,
            secrets: secrets::signing_secrets(&self.secrets, directory)?,
            headers: secrets::headers(&self.headers, directory)?,
            authorities: authorities.transpose().map_err(|error| format!("authorities: {error}"))?,
        };
        let receiver = Receiver::new(options).map_err(|reason| {
            format!("cannot set up TLS: {reason}; install the system's CA certificates, or set `authorities`")
        })?;
        Ok(Webhook {
            name: self.name,
            group: self.group,
            consumer,
            topics: self.topics.unwrap_or_default(),
            receiver,
        })
    }
}

/// A webhook's name follows the rule for consumers, because it is the default name of its consumer.
fn is_name(text: &str) -> bool {
    text.parse::<ConsumerName>().is_ok()
}

fn parse_url(text: &str) -> Result<Url, String> {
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

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = humantime::parse_duration(text).ok();
    timeout.filter(|timeout| (TIMEOUT_MIN..=TIMEOUT_MAX).contains(timeout)).ok_or_else(|| {
        format!("timeout: expected a time from {TIMEOUT_MIN:?} to {TIMEOUT_MAX:?}, such as \"15s\"")
    })
}
