//! Parameters that select a Nacos feature which the gateway lacks. Ignoring one would run a different operation.

use crate::fields::Fields;
use crate::refusal::{Refusal, RefusalKind};

const GRAY_RULES: &str = "gray rules other than beta and tag";
const ZIP_FILES: &str = "zip import and export in this call";

const CONFIG_FLAGS: [(&str, &str); 4] = [
    ("export", ZIP_FILES),
    ("exportV2", ZIP_FILES),
    ("import", ZIP_FILES),
    ("clone", "cloning configurations"),
];
const CONFIG_TEXTS: [(&str, &str); 4] = [
    ("grayName", GRAY_RULES),
    ("grayRuleExp", GRAY_RULES),
    ("delType", "deleting configurations by ID"),
    ("ids", "selecting configurations by ID"),
];

pub(crate) fn refusal(parameter: &str, feature: &str) -> Refusal {
    RefusalKind::Unsupported.with_message(format!(
        "the gateway does not support {feature} (parameter '{parameter}'); nothing was changed"
    ))
}

/// Checks the parameters of any request about configurations.
pub(crate) fn check_config(fields: Fields<'_>) -> Result<(), Refusal> {
    check_config_except(fields, &[])
}

/// Like `check_config`, for a call that implements the parameters in `supported`.
pub(crate) fn check_config_except(fields: Fields<'_>, supported: &[&str]) -> Result<(), Refusal> {
    let flags = CONFIG_FLAGS.iter().filter(|(name, _)| fields.flag(name, false));
    let texts = CONFIG_TEXTS.iter().filter(|(name, _)| !fields.text(name).is_empty());
    let found = flags.chain(texts).find(|(name, _)| !supported.contains(name));
    found.map_or(Ok(()), |(name, feature)| Err(refusal(name, feature)))
}

/// Checks the parameters of a request about a namespace's limits.
pub(crate) fn check_capacity(fields: Fields<'_>) -> Result<(), Refusal> {
    let names = ["group", "groupName", "maxSize", "maxAggrCount", "maxAggrSize"];
    let found = names.into_iter().find(|name| !fields.text(name).is_empty());
    found.map_or(Ok(()), |name| Err(refusal(name, "limits by group, size or aggregation")))
}

/// Checks the parameters of a request for a list of clients.
pub(crate) fn check_aggregation(fields: Fields<'_>) -> Result<(), Refusal> {
    if fields.flag("aggregation", true) {
        Ok(())
    } else {
        Err(refusal("aggregation", "listing only its own clients"))
    }
}

/// Returns the refusal for an HTTP request without a handler: 501 within the Nacos API, and 404 elsewhere.
pub(crate) fn route(method: &str, path: &str) -> Refusal {
    let is_api = ["/v1/", "/v2/", "/v3/"].iter().any(|prefix| path.starts_with(prefix));
    let kind = if is_api { RefusalKind::Unsupported } else { RefusalKind::NoSuchPath };
    kind.with_message(format!("{method} {path} is not supported"))
}
