//! Loads a node's configuration from an optional file and the environment variables that override it.

use super::{
    CONFIG_BYTES_MAX, Config, ConfigError, Source, environment::Environment, file::ConfigFile, keys::Key,
    placement,
};
use crate::quotes::quotes_remedy;
use quorate_types::Label;
use serde::Deserialize;
use std::{
    env,
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
};
use toml::de::{DeTable, Deserializer};

/// The keys that have no default.
const REQUIRED_KEYS: [&str; 4] = ["cluster", "node", "folder", "nodes"];

/// A configuration file, the `QUORATE_CONFIG_` variables that override it, or both.
#[derive(Clone, Debug)]
pub struct ConfigSource {
    file: Option<PathBuf>,
    environment: Environment,
    labels: Vec<Label>,
}

impl ConfigSource {
    /// Creates a source from `file`, if any, and the environment of this process.
    ///
    /// # Errors
    /// If a variable with the prefix is unknown or not UTF-8.
    pub fn from_process(file: Option<PathBuf>) -> Result<Self, ConfigError> {
        Self::new(file, env::vars_os().collect())
    }

    pub(super) fn new(
        file: Option<PathBuf>,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<Self, ConfigError> {
        Ok(Self { file, environment: Environment::new(variables)?, labels: Vec::new() })
    }

    /// Adds labels that override the configured ones per key, also after a reload.
    #[must_use]
    pub fn with_labels(self, labels: Vec<Label>) -> Self {
        Self { labels, ..self }
    }

    /// Rereads the file, applies the variables, and validates the result. Writes nothing.
    ///
    /// # Errors
    /// If the file cannot be read or is not TOML, or a key is unknown, missing or has an invalid value.
    pub fn load(&self) -> Result<Config, ConfigError> {
        let text = self.file.as_deref().map(read).transpose()?.unwrap_or_default();
        let source = Source { text: &text, path: self.file.as_deref(), environment: &self.environment };
        let document = source.document()?;
        let mut config = source.config(&document)?;
        config.node.plugin_instances_fixed =
            document.limits.get("plugin_instances_max").is_some_and(|count| count.get_ref().is_integer());
        config.node.labels = placement::with_flags(&config.node.labels, &self.labels)?;
        Ok(config)
    }
}

fn read(path: &Path) -> Result<String, ConfigError> {
    let unreadable = |reason: String| ConfigError::Unreadable { path: path.to_owned(), reason };
    let size = fs::metadata(path).map_err(|error| unreadable(error.to_string()))?.len();
    if size > CONFIG_BYTES_MAX {
        return Err(unreadable(format!("its size of {size} bytes exceeds the limit of {CONFIG_BYTES_MAX}")));
    }
    let text = fs::read_to_string(path).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => unreadable("invalid encoding; save it as UTF-8".to_owned()),
        _ => unreadable(error.to_string()),
    })?;
    if text.contains('\0') {
        return Err(unreadable("it contains NUL bytes, as UTF-16 text does; save it as UTF-8".to_owned()));
    }
    Ok(text)
}

impl Source<'_> {
    /// Parses the file and merges the variables into it, without validating the values.
    pub(super) fn document(&self) -> Result<ConfigFile, ConfigError> {
        let text = self.text;
        let invalid = |error: toml::de::Error| {
            let span = error.span().unwrap_or(text.len()..text.len());
            let remedy = quotes_remedy(text, &error).filter(|_| !self.is_from_variable(&span));
            let remedy = remedy.map_or_default(|remedy| format!("; {remedy}"));
            self.error(span, format!("{}{remedy}", error.message()))
        };
        let mut table = DeTable::parse(text).map_err(invalid)?;
        self.environment.merge(table.get_mut(), text.len())?;
        let is_missing =
            |key: &Key| REQUIRED_KEYS.contains(&&*key.path()) && !table.get_ref().contains_key(key.name);
        let missing: Vec<String> = Key::all().filter(is_missing).map(Key::variable).collect();
        if self.path.is_none() && !missing.is_empty() {
            let reason = format!("specify a file with --config, or set {}", missing.join(", "));
            return Err(ConfigError::Incomplete { reason });
        }
        ConfigFile::deserialize(Deserializer::from(table)).map_err(invalid)
    }
}
