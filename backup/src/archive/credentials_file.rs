//! Parses the credentials files of S3 and Azure. Error messages never quote a file, because any part of it
//! may be secret.

use std::collections::BTreeMap;
use toml::{Table, Value};

const DEFAULT_PROFILE: &str = "default";
/// The commands with which shells set a variable.
const ASSIGNMENT_PREFIXES: [&str; 3] = ["export ", "set ", "$env:"];

/// The values of a credentials file, under the keys of its TOML format.
pub(super) struct Settings(Table);

impl Settings {
    /// Parses TOML with only these `keys`. It does not use serde, whose errors quote values.
    pub(super) fn from_toml(text: &str, keys: &[&str]) -> Result<Self, String> {
        let table: Table = text.parse().map_err(|error: toml::de::Error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = before.filter(|byte| *byte == b'\n').count() + 1;
            format!("line {line} is not valid TOML; expected key = \"value\"")
        })?;
        if table.keys().any(|key| !keys.contains(&key.as_str())) {
            return Err(format!("it has a section or a key other than {}", keys.join(", ")));
        }
        Ok(Self(table))
    }

    /// Whether the text is an AWS CLI profile file, or a list of AWS environment variables.
    pub(super) fn is_aws_format(text: &str) -> bool {
        text.lines().map(str::trim).any(|line| {
            line.starts_with('[')
                || assignment(line).is_some_and(|(key, _)| strip_prefix(key, "aws_").is_some())
        })
    }

    /// Parses an AWS CLI profile file or a list of AWS variables. Other programs share such files, so unknown
    /// keys are skipped.
    pub(super) fn from_aws(text: &str, profile: Option<&str>) -> Result<Self, String> {
        let (mut sections, mut section) = (BTreeMap::<_, Vec<_>>::new(), None);
        for (line, number) in text.lines().map(str::trim).zip(1..) {
            if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                section = Some(name.trim().strip_prefix("profile ").unwrap_or(name).trim());
                sections.entry(section).or_default();
            } else if !line.is_empty() && !line.starts_with(['#', ';']) {
                let pair =
                    assignment(line).ok_or_else(|| format!("line {number} is not of the form KEY=VALUE"))?;
                sections.entry(section).or_default().push(pair);
            }
        }
        let pairs = match profile {
            Some(_) => {
                sections.remove(&profile).ok_or("it lacks the profile that --credentials-profile names")?
            }
            None if sections.len() == 1 => sections.into_values().flatten().collect(),
            None => sections.remove(&Some(DEFAULT_PROFILE)).ok_or(
                "it has several profiles, but none named `default`; select one with --credentials-profile",
            )?,
        };
        let settings = Self::from_variables(pairs);
        if settings.0.contains_key("role_arn") {
            return Err(
                "it names a role to assume, which is not supported; save that role's own keys".to_owned()
            );
        }
        Ok(settings)
    }

    /// Translates the keys of an AWS profile, and variables such as `AWS_REGION`.
    pub(super) fn from_variables<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut table = Table::new();
        for (key, value) in pairs.into_iter().filter(|(_, value)| !value.is_empty()) {
            let key = match strip_prefix(key, "aws_") {
                Some(key) => key.to_ascii_lowercase(),
                None => key.to_owned(),
            };
            let (key, value) = match key.as_str() {
                "addressing_style" => ("virtual_hosted", Value::Boolean(value == "virtual")),
                key @ ("allow_http" | "virtual_hosted") => {
                    (key, value.parse().map_or(value.into(), Value::Boolean))
                }
                key => (key, value.into()),
            };
            table.insert(key.to_owned(), value);
        }
        // The aliases are ordered so that the most specific name takes precedence.
        for (key, alias) in [
            ("endpoint", "endpoint_url_s3"),
            ("endpoint", "endpoint_url"),
            ("region", "default_region"),
            ("session_token", "security_token"),
        ] {
            if let Some(value) = table.remove(alias) {
                table.entry(key).or_insert(value);
            }
        }
        Self(table)
    }

    pub(super) fn optional(&self, key: &str) -> Result<Option<&str>, String> {
        let Some(value) = self.0.get(key) else { return Ok(None) };
        let text = value
            .as_str()
            .filter(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic()));
        text.map(Some).ok_or_else(|| format!("`{key}` must be a non-empty ASCII string without spaces"))
    }

    pub(super) fn required(&self, key: &str) -> Result<&str, String> {
        self.optional(key)?.ok_or_else(|| format!("`{key}` is missing"))
    }

    pub(super) fn flag(&self, key: &str) -> Result<bool, String> {
        self.0
            .get(key)
            .map_or(Some(false), Value::as_bool)
            .ok_or_else(|| format!("`{key}` must be true or false"))
    }
}

/// Splits `KEY=VALUE`. Strips a shell keyword such as `export`, quotes and a trailing comment.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let line = ASSIGNMENT_PREFIXES.iter().find_map(|prefix| strip_prefix(line, prefix)).unwrap_or(line);
    let (key, value) = line.split_once('=')?;
    let value = match value.trim_start().split_at_checked(1) {
        Some((quote @ ("\"" | "'"), rest)) => rest.split_once(quote)?.0,
        _ => [" #", "\t#", ";"]
            .iter()
            .fold(value, |value, comment| value.split(comment).next().unwrap_or(value))
            .trim(),
    };
    Some((key.trim(), value))
}

/// Like [`str::strip_prefix`], but ignores case.
fn strip_prefix<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let (head, rest) = text.split_at_checked(prefix.len())?;
    head.eq_ignore_ascii_case(prefix).then_some(rest)
}
