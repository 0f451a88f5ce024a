//! Validates a `[[webhook]]` table.

use super::{
    secrets::{self, Source},
    server::{parse_timeout, parse_url, read_authorities},
};
use crate::receiver::{Receiver, ReceiverOptions};
use quorate_types::{ConsumerName, GroupName};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The limit of a watch, which nodes enforce.
const TOPICS_MAX: usize = 64;
/// The headers that describe or sign an event.
const RESERVED_HEADERS: [&str; 5] =
    ["content-encoding", "content-type", "webhook-id", "webhook-signature", "webhook-timestamp"];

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
        let authorities = read_authorities(self.authorities.as_deref(), &url, directory)?;
        let options = ReceiverOptions {
            url,
            timeout: parse_timeout(self.timeout.as_deref())?,
            secrets: secrets::signing_secrets(&self.secrets, directory)?,
            headers: secrets::headers(&self.headers, &RESERVED_HEADERS, directory)?,
            authorities,
        };
        let receiver = Receiver::new(options)?;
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
