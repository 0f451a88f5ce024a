//! Environment variables that override the configuration file.
//!
//! Their values are merged into the parsed file, so that both pass the same checks. Each variable gets a span
//! past the end of the file's text, by which an error finds the variable to name.

use super::{
    ConfigError,
    keys::{Key, Syntax, VARIABLE_PREFIX},
};
use crate::quotes::unquoted;
use std::{ffi::OsString, ops::Range};
use toml::{
    Spanned,
    de::{DeTable, DeValue},
};

/// A known variable is suggested for an unknown one that is at most this many edits away.
const SUGGESTION_EDITS_MAX: usize = 4;

/// The `QUORATE_CONFIG_` variables of a process.
#[derive(Clone, Debug, Default)]
pub(super) struct Environment {
    /// Whole sections come first, so that a variable for one key overrides them.
    variables: Vec<(Key, String)>,
    /// `HOSTNAME`, which container runtimes set.
    host_name: Option<String>,
}

impl Environment {
    /// Selects the configuration variables from `all`. Fails on a variable that is unknown or not UTF-8.
    pub(super) fn new(all: impl IntoIterator<Item = (OsString, OsString)>) -> Result<Self, ConfigError> {
        let (mut variables, mut host_name) = (Vec::new(), None);
        for (name, value) in all {
            let name = name.to_string_lossy();
            if name == "HOSTNAME" {
                host_name = value.to_str().map(str::to_owned);
            }
            if !name.starts_with(VARIABLE_PREFIX) {
                continue;
            }
            let refuse = |reason: String| ConfigError::Variable { name: name.to_string(), reason };
            let mut known = Key::all().chain(Key::all().filter_map(Key::table));
            let key = known
                .find(|key| key.variable() == name)
                .ok_or_else(|| refuse(unknown_variable_message(&name)))?;
            let value = value.to_str().ok_or_else(|| refuse("its value is not UTF-8".to_owned()))?;
            variables.push((key, value.trim().to_owned()));
        }
        variables.sort_by_key(|(key, _)| (key.syntax != Syntax::Table, key.path()));
        Ok(Self { variables, host_name })
    }

    /// Returns the name of this machine or pod, or an empty string if it is unknown.
    pub(super) fn host_name(&self) -> String {
        self.host_name.clone().or_else(quorate_os::host_name).unwrap_or_default().trim().to_owned()
    }

    /// Sets the variables' keys in a parsed file whose text has `text_bytes` bytes.
    pub(super) fn merge<'a>(&'a self, file: &mut DeTable<'a>, text_bytes: usize) -> Result<(), ConfigError> {
        for (index, (key, text)) in self.variables.iter().enumerate() {
            let span = text_bytes + index + 1..text_bytes + index + 2;
            let mut value = parse(key.syntax, text)
                .map_err(|reason| ConfigError::Variable { name: key.variable(), reason })?;
            let mut name = key.name;
            if !key.section.is_empty() {
                (name, value) = (key.section, table([(key.name, value)]));
            }
            let value = with_span(value, &span);
            match (file.get_mut(name).map(Spanned::get_mut), value.get_ref()) {
                (Some(DeValue::Table(section)), DeValue::Table(keys)) => {
                    for (key, value) in keys {
                        // Remove the key first, so that its span is replaced too.
                        section.remove(key);
                        section.insert(key.clone(), value.clone());
                    }
                }
                _ => drop(file.insert(Spanned::new(span, name.into()), value)),
            }
        }
        Ok(())
    }

    /// Returns the variable to which [`merge`](Self::merge) assigned this span, or `None` for a span of the
    /// file.
    pub(super) fn variable_at(&self, span: &Range<usize>, text_bytes: usize) -> Option<String> {
        let (key, _) = self.variables.get(span.start.checked_sub(text_bytes + 1)?)?;
        Some(key.variable())
    }
}

/// Returns the error message for an unknown variable, with a suggestion if there is a close match.
fn unknown_variable_message(name: &str) -> String {
    let suffix = name.strip_prefix(VARIABLE_PREFIX).unwrap_or(name).to_uppercase();
    // Kubernetes defines these for a Service whose name begins with `quorate-config`.
    if suffix.contains("SERVICE_") || suffix.split('_').any(|word| word == "PORT") {
        return "unknown variable; if Kubernetes set it for a Service, add `enableServiceLinks: false` to the pod"
            .to_owned();
    }
    let edits = |key: Key| {
        let without_section = strsim::levenshtein(&suffix, &key.name.to_uppercase());
        let with_section = strsim::levenshtein(&format!("{VARIABLE_PREFIX}{suffix}"), &key.variable());
        (with_section.min(without_section), key)
    };
    let is_close = |edits: usize| edits <= SUGGESTION_EDITS_MAX.min(suffix.len() / 3);
    match Key::all().map(edits).min_by_key(|(edits, _)| *edits) {
        Some((edits, key)) if is_close(edits) => {
            format!("unknown variable; did you mean {}?", key.variable())
        }
        _ => "unknown variable".to_owned(),
    }
}

fn parse(syntax: Syntax, text: &str) -> Result<DeValue<'_>, String> {
    let toml = |example: &str| {
        let invalid = |error: toml::de::Error| format!("{}; write it as in {example}", error.message());
        DeValue::parse(text).map(Spanned::into_inner).map_err(invalid)
    };
    let items = || unquoted(text).split(',').map(str::trim).filter(|item| !item.is_empty());
    let is_array = text.starts_with('[');
    match syntax {
        Syntax::Text => Ok(string(text)),
        Syntax::Scalar => Ok(scalar(text)),
        Syntax::List if is_array => toml(r#"["a", "b"] or a,b"#),
        Syntax::List => Ok(array(items().map(string))),
        Syntax::Nodes if is_array => toml(r#"[{ id = 1, address = "one.example:7300" }]"#),
        Syntax::Nodes => Ok(array(items().map(node).collect::<Result<Vec<_>, _>>()?)),
        Syntax::Table => match toml("{ key = value }")? {
            table @ DeValue::Table(_) => Ok(table),
            _ => Err("it sets a whole section; write it as in { key = value }".to_owned()),
        },
    }
}

fn node(item: &str) -> Result<DeValue<'_>, String> {
    let (id, address) = item
        .split_once('=')
        .ok_or_else(|| format!("{item:?} is not of the form ID=ADDRESS, such as 1=one.example:7300"))?;
    Ok(table([("id", scalar(id.trim())), ("address", string(address.trim()))]))
}

fn string(text: &str) -> DeValue<'_> {
    // Environment files of container engines keep the quotes around a value.
    DeValue::String(unquoted(text).into())
}

fn scalar(text: &str) -> DeValue<'_> {
    DeValue::parse(unquoted(text)).map_or_else(|_| string(text), Spanned::into_inner)
}

fn array<'a>(items: impl IntoIterator<Item = DeValue<'a>>) -> DeValue<'a> {
    DeValue::Array(items.into_iter().map(|item| Spanned::new(0..0, item)).collect())
}

fn table<'a>(entries: impl IntoIterator<Item = (&'static str, DeValue<'a>)>) -> DeValue<'a> {
    let spanned =
        |(key, value): (&'static str, _)| (Spanned::new(0..0, key.into()), Spanned::new(0..0, value));
    DeValue::Table(entries.into_iter().map(spanned).collect())
}

/// Assigns `span` to a value and to all its nested keys and values.
fn with_span<'a>(value: DeValue<'a>, span: &Range<usize>) -> Spanned<DeValue<'a>> {
    let nested = |value: Spanned<DeValue<'a>>| with_span(value.into_inner(), span);
    let value = match value {
        DeValue::Array(items) => DeValue::Array(items.into_iter().map(nested).collect()),
        DeValue::Table(entries) => DeValue::Table(
            entries
                .into_iter()
                .map(|(key, value)| (Spanned::new(span.clone(), key.into_inner()), nested(value)))
                .collect(),
        ),
        scalar => scalar,
    };
    Spanned::new(span.clone(), value)
}
