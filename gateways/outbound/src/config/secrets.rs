//! Reads the signing secrets and the secret headers that the configuration refers to.
//!
//! No error quotes a path or the name of a variable, because users put the secret itself there by mistake.

use super::read_text;
use crate::{http::CONNECTION_HEADERS, signature::SigningSecret};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    env::{self, VarError},
    path::{Path, PathBuf},
};

/// The size limit of a secret or a header's value. Many servers refuse longer headers.
const VALUE_BYTES_MAX: u64 = 8 * 1024;
const SECRETS_MAX: usize = 8;
const HEADERS_MAX: usize = 32;

/// The file or environment variable that holds a secret value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the key `file` or `env`, not the secret itself")]
pub(super) struct Source {
    file: Option<PathBuf>,
    env: Option<String>,
}

impl Source {
    /// Returns the value, without surrounding whitespace.
    fn read(&self, directory: &Path) -> Result<String, String> {
        let text = match (&self.file, &self.env) {
            (Some(file), None) => read_text(&directory.join(file), VALUE_BYTES_MAX)?,
            (None, Some(name)) => env::var(name).map_err(|error| match error {
                VarError::NotPresent => "the environment variable is not set".to_owned(),
                VarError::NotUnicode(_) => "the environment variable is not valid UTF-8".to_owned(),
            })?,
            _ => return Err("expected exactly one of the keys `file` and `env`".to_owned()),
        };
        let value = text.trim();
        if value.is_empty() || value.len() as u64 > VALUE_BYTES_MAX {
            return Err(format!("the value has {} bytes; expected 1 to {VALUE_BYTES_MAX}", value.len()));
        }
        Ok(value.to_owned())
    }
}

pub(super) fn signing_secrets(sources: &[Source], directory: &Path) -> Result<Vec<SigningSecret>, String> {
    if !(1..=SECRETS_MAX).contains(&sources.len()) {
        return Err(format!("secrets: expected 1 to {SECRETS_MAX} secrets"));
    }
    let mut secrets = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let secret = source.read(directory).and_then(|text| SigningSecret::parse(&text));
        secrets.push(secret.map_err(|reason| format!("secrets, item {}: {reason}", index + 1))?);
    }
    Ok(secrets)
}

/// Reads the configured headers. `reserved` are those that the gateway sets itself.
pub(super) fn headers(
    sources: &BTreeMap<String, Source>,
    reserved: &[&str],
    directory: &Path,
) -> Result<HeaderMap, String> {
    if sources.len() > HEADERS_MAX {
        return Err(format!("headers: expected at most {HEADERS_MAX} headers"));
    }
    let mut headers = HeaderMap::new();
    for (key, source) in sources {
        let Ok(name) = HeaderName::from_bytes(key.as_bytes()) else {
            return Err("headers: a key is not a valid header name".to_owned());
        };
        if CONNECTION_HEADERS.contains(&name.as_str()) || reserved.contains(&name.as_str()) {
            return Err(format!("headers.{key}: this header is reserved"));
        }
        let text = source.read(directory).map_err(|reason| format!("headers.{key}: {reason}"))?;
        let Some(mut value) = HeaderValue::from_str(&text).ok().filter(|_| text.is_ascii()) else {
            return Err(format!("headers.{key}: the value is not one line of printable ASCII"));
        };
        value.set_sensitive(true);
        if headers.insert(name, value).is_some() {
            return Err(format!("headers.{key}: the header is repeated; names are not case-sensitive"));
        }
    }
    Ok(headers)
}
