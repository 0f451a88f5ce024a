//! Parses and validates the gateway's configuration file.

mod endpoint;
mod secrets;
mod server;
mod webhook;

pub(crate) use webhook::Webhook;

use crate::endpoint::Endpoint;
use endpoint::EndpointTable;
use quorate_types::{BYTE_ORDER_MARK, TenantName};
use serde::Deserialize;
use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};
use webhook::WebhookTable;

const CONFIG_BYTES_MAX: u64 = 1024 * 1024;
/// Each webhook or endpoint holds streams and connections, and a process often has only 1,024 file descriptors.
const TABLES_MAX: usize = 256;
/// The characters that word processors substitute for straight quotes.
const TYPOGRAPHIC_QUOTES: [char; 5] = ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}'];

/// A validated configuration, with the secrets and CA certificates that it refers to.
pub struct Config {
    pub(crate) webhooks: Vec<Webhook>,
    pub(crate) endpoints: Vec<Endpoint>,
}

/// The consumer that a webhook reads.
#[derive(Clone, Copy, Debug)]
pub struct Subscription<'a> {
    /// The webhook's name.
    pub webhook: &'a str,
    /// The group, as `tenant/name`.
    pub group: &'a str,
    /// The consumer's name.
    pub consumer: &'a str,
}

/// An unusable configuration. The message names the line or the key, and never quotes a secret or a URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct ConfigError {
    path: PathBuf,
    reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigFile {
    #[serde(default)]
    webhook: Vec<WebhookTable>,
    #[serde(default)]
    endpoint: Vec<EndpointTable>,
}

impl Config {
    /// Reads a configuration file, and the files and environment variables that it names. Relative paths start at
    /// its directory. Connects to nothing.
    ///
    /// # Errors
    /// If a file or variable cannot be read, or a key is unknown, missing or has an invalid value.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Self::read(path, None)
    }

    /// Like [`Self::load`], but replaces the tenant `from` with `to` in the names of groups and endpoints.
    ///
    /// # Errors
    /// As for [`Self::load`].
    pub fn load_with_tenant(path: &Path, from: &TenantName, to: &TenantName) -> Result<Self, ConfigError> {
        Self::read(path, Some((from, to)))
    }

    /// Returns what each webhook reads, in the order of the file.
    pub fn subscriptions(&self) -> impl Iterator<Item = Subscription<'_>> {
        self.webhooks.iter().map(|webhook| Subscription {
            webhook: &webhook.name,
            group: &webhook.group,
            consumer: &webhook.consumer,
        })
    }

    /// Returns the name of each endpoint as `tenant/name`, in the order of the file.
    pub fn endpoint_names(&self) -> impl Iterator<Item = &str> {
        self.endpoints.iter().map(|endpoint| endpoint.name.as_str())
    }

    fn read(path: &Path, tenants: Option<(&TenantName, &TenantName)>) -> Result<Self, ConfigError> {
        let directory = path.parent().unwrap_or(Path::new(""));
        read_text(path, CONFIG_BYTES_MAX)
            .and_then(|text| Self::parse(&text, directory, tenants))
            .map_err(|reason| ConfigError { path: path.to_owned(), reason })
    }

    fn parse(
        text: &str,
        directory: &Path,
        tenants: Option<(&TenantName, &TenantName)>,
    ) -> Result<Self, String> {
        let file: ConfigFile = toml::from_str(text).map_err(|error| describe_toml_error(text, &error))?;
        let tables = file.webhook.len() + file.endpoint.len();
        if !(1..=TABLES_MAX).contains(&tables) {
            return Err(format!(
                "expected 1 to {TABLES_MAX} [[webhook]] or [[endpoint]] tables, but found {tables}"
            ));
        }
        let replace_tenant = |full_name: &mut String| {
            if let Some((from, to)) = tenants
                && let Some(name) = full_name.strip_prefix(&format!("{from}/"))
            {
                *full_name = format!("{to}/{name}");
            }
        };
        let mut webhooks: Vec<Webhook> = Vec::new();
        for (index, table) in file.webhook.into_iter().enumerate() {
            let label = table.label(index);
            let mut webhook = table.validate(directory).map_err(|reason| format!("{label}: {reason}"))?;
            replace_tenant(&mut webhook.group);
            for other in &webhooks {
                if other.name == webhook.name {
                    return Err(format!("{label}: name: another webhook has the same name"));
                }
                // Each would acknowledge events that the other has not delivered.
                if other.group == webhook.group && other.consumer == webhook.consumer {
                    return Err(format!("{label}: consumer: webhook {} reads the same consumer", other.name));
                }
            }
            webhooks.push(webhook);
        }
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for (index, table) in file.endpoint.into_iter().enumerate() {
            let label = table.label(index);
            let mut endpoint = table.validate(directory).map_err(|reason| format!("{label}: {reason}"))?;
            replace_tenant(&mut endpoint.name);
            if endpoints.iter().any(|other| other.name == endpoint.name) {
                return Err(format!("{label}: name: another endpoint has the same name"));
            }
            endpoints.push(endpoint);
        }
        Ok(Self { webhooks, endpoints })
    }
}

/// Describes a TOML error without its line or value, either of which may contain a misplaced secret.
fn describe_toml_error(text: &str, error: &toml::de::Error) -> String {
    let message = match error.message().rsplit_once(", expected ") {
        Some((found, expected))
            if found.starts_with("invalid type") || found.starts_with("invalid value") =>
        {
            format!("expected {expected}")
        }
        _ => error.message().to_owned(),
    };
    let Some(span) = error.span() else { return message };
    let newlines = text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
    let line = text.lines().nth(newlines).unwrap_or_default();
    // Skip every second part: it is inside straight quotes, where any character is allowed.
    let has_typographic_quotes = line.split('"').step_by(2).any(|part| part.contains(TYPOGRAPHIC_QUOTES));
    let remedy =
        if has_typographic_quotes { "; typographic quotes are not valid; use straight quotes" } else { "" };
    format!("line {}: {message}{remedy}", newlines + 1)
}

/// Returns a file's text without a byte order mark. An error quotes neither the path nor the content.
fn read_text(path: &Path, bytes_max: u64) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(bytes_max + 1).read_to_end(&mut bytes));
    if read.map_err(|error| format!("cannot read the file: {error}"))? as u64 > bytes_max {
        return Err(format!("the file is larger than {bytes_max} bytes"));
    }
    if bytes.contains(&0) {
        return Err("the file is UTF-16 or binary; save it as UTF-8".to_owned());
    }
    let text = str::from_utf8(&bytes).map_err(|_| "the file is not valid UTF-8".to_owned())?;
    Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}

#[cfg(test)]
mod tests;
