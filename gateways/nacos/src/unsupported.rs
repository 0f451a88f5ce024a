//! Parameters that select a Nacos feature which the gateway lacks. Ignoring one would run a different operation.

use crate::fields::Fields;
use crate::refusal::{Refusal, RefusalKind};
use serde_json::Value;

const GRAY_RULES: &str = "gray rules other than beta and tag";
const ZIP_FILES: &str = "zip import and export";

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
    let flag = CONFIG_FLAGS.iter().find(|(name, _)| fields.flag(name, false));
    let text = CONFIG_TEXTS.iter().find(|(name, _)| !fields.text(name).is_empty());
    flag.or(text).map_or(Ok(()), |(name, feature)| Err(refusal(name, feature)))
}

/// Accepts only a selector that selects everything.
pub(crate) fn check_selector(fields: Fields<'_>) -> Result<(), Refusal> {
    let selects_all = |selector: &Value| {
        selector.is_null()
            || selector["type"] == "none"
            || selector.as_object().is_some_and(serde_json::Map::is_empty)
    };
    let is_supported = match fields.optional_text("selector") {
        None => selects_all(&fields.0["selector"]),
        Some("" | "none") => true,
        Some(text) => serde_json::from_str(text).is_ok_and(|selector| selects_all(&selector)),
    };
    if is_supported { Ok(()) } else { Err(refusal("selector", "selectors")) }
}
