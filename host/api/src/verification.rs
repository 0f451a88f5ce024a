//! Adds the breaking changes of a typed plugin to the result of `VerifyUpgrade`.

use crate::convert;
use bytes::Bytes;
use quorate_proto::v1;
use quorate_runtime::{Verification, spawn_blocking};
use quorate_schema::{BreakingChange, Description, ParseError, breaking_changes};

/// The maximum number of breaking changes in a response, as documented in `groups.proto`.
const BREAKING_CHANGES_MAX: usize = 100;

/// Builds the `VerifyUpgrade` response. The probe replies in `verified` must be both versions' answers to the
/// `$describe` query.
pub(super) async fn response(verified: Verification) -> v1::VerifyUpgradeResponse {
    let mut response = convert::shadow_report(verified.report);
    let [current, candidate] = verified.probe_replies;
    // Compare on a blocking thread, because a description can be several megabytes.
    let compared = spawn_blocking(move || compare(current, candidate)).await;
    match compared.unwrap_or_else(|error| Err(format!("the comparison task failed: {error}"))) {
        Ok(None) => {}
        Ok(Some(changes)) => {
            response.descriptions_compared = true;
            response.breaking_changes = changes.into_iter().take(BREAKING_CHANGES_MAX).map(to_wire).collect();
        }
        Err(detail) => response.comparison_failure = Some(detail),
    }
    response
}

/// Returns the breaking changes between the descriptions of two versions, or `None` if the current version is
/// untyped.
fn compare(current: Option<Bytes>, candidate: Option<Bytes>) -> Result<Option<Vec<BreakingChange>>, String> {
    let Some(current) = description("current", current)? else { return Ok(None) };
    Ok(Some(breaking_changes(&current, description("new", candidate)?.as_ref())))
}

/// Parses a version's reply to `$describe`. Returns `None` for an untyped plugin.
pub(super) fn description(version: &str, reply: Option<Bytes>) -> Result<Option<Description>, String> {
    match reply.map(|json| Description::parse(&json)) {
        Some(Ok(description)) => Ok(Some(description)),
        None | Some(Err(ParseError::NotADescription(_))) => Ok(None),
        Some(Err(ParseError::Invalid(detail))) => {
            Err(format!("the description of the {version} version is invalid: {detail}"))
        }
    }
}

fn to_wire(BreakingChange { subject, path, message, affects_state }: BreakingChange) -> v1::BreakingChange {
    v1::BreakingChange { subject, path, message, affects_state }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_plugin_interface_description_is_an_error_only_if_current_version_is_typed() {
        let (typed, newer) = (r#"{"format":1}"#, r#"{"format":99}"#);
        let count = |current: &'static str, candidate: &'static str| {
            let changes = compare(Some(Bytes::from(current)), Some(Bytes::from(candidate)));
            changes.map(|changes| changes.as_ref().map(Vec::len))
        };
        assert_eq!(count("untyped", newer), Ok(None));
        assert_eq!(count(typed, typed), Ok(Some(0)));
        assert_eq!(count(typed, "untyped"), Ok(Some(1)));
        assert!(count(typed, newer).unwrap_err().contains("the new version"));
        assert!(count(newer, typed).unwrap_err().contains("the current version"));
    }
}
