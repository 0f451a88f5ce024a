//! Refuses a change of version that would lose stored rows. Each range's leader checks its own rows.

use crate::cli::{
    failure::Failure,
    group::range_names,
    output::{count, note},
};
use quorate_client::{Client, ClientError, RowProblem, RowProblemKind};
use quorate_proto::{reason, v1::CheckRowsResponse};
use quorate_types::GroupName;
use std::{collections::BTreeMap, time::Duration};

/// The timeout for a range once `--timeout` has proved too short. It is the default of a node's `request_max_ms`.
const LONG_TIMEOUT: Duration = Duration::from_mins(5);
const INCOMPLETE: &str = "not all rows were checked in time, or another tenant was waiting to upgrade";

pub(crate) const MIGRATION_REMEDY: &str =
    "convert, move or delete these rows in the migration to a higher state version";

/// The command that checks, which determines what it refuses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// `group upgrade --verify` and `deploy`.
    Verification,
    Rollback,
    /// `group upgrade` and `dev`, which only warn about what a rollback can undo.
    Upgrade,
}

/// The result for all ranges of a group.
#[derive(Default)]
pub(crate) struct RowFindings {
    /// The first example of each kind in each table, with the number of rows in all ranges.
    problems: BTreeMap<(String, RowProblemKind), RowProblem>,
    migrates: bool,
    is_incomplete: bool,
    /// The range whose migration failed, and the reason.
    pub(crate) migration_failure: Option<(String, String)>,
}

/// Returns `None` if a node is too old to check rows.
pub(crate) async fn check(
    client: &Client,
    group: &GroupName,
    plugin: &str,
) -> Result<Option<RowFindings>, Failure> {
    let mut findings = RowFindings::default();
    for range in range_names(client, group).await? {
        let mut checked = client.check_rows(&range, plugin).await;
        // Only a range that needs the time gets it, so that one without a leader fails within `--timeout`.
        if ran_out_of_time(&checked) {
            note(&format!("still checking the rows of {range}"));
            let patient = client.with_deadline(client.config().deadline.max(LONG_TIMEOUT));
            checked = patient.check_rows(&range, plugin).await;
        }
        let checked = match checked {
            Err(error) if error.reason == reason::NOT_FINALIZED => {
                note(&format!("warning: the rows of {group} were not checked: {}", error.message));
                return Ok(None);
            }
            checked => checked?,
        };
        findings.migrates |= checked.migrates;
        findings.is_incomplete |= checked.stopped;
        findings.migration_failure =
            findings.migration_failure.or(checked.migration_failure.map(|cause| (range, cause)));
        for problem in checked.problems {
            let known = findings.problems.entry((problem.table.clone(), problem.kind()));
            known.and_modify(|known| known.rows += problem.rows).or_insert(problem);
        }
    }
    Ok(Some(findings))
}

fn ran_out_of_time(checked: &Result<CheckRowsResponse, ClientError>) -> bool {
    match checked {
        Ok(checked) => checked.stopped,
        // The second reason includes a long wait for other verifications.
        Err(error) => [reason::DEADLINE_EXCEEDED, reason::UPGRADE_UNVERIFIED].contains(&&*error.reason),
    }
}

/// The failure of a command that must not proceed without the check.
pub(crate) fn unchecked(group: &GroupName, cause: impl Into<String>) -> Failure {
    Failure::new(reason::UPGRADE_UNVERIFIED, format!("failed to check the rows of {group}"))
        .cause(cause)
        .remedy("fix the cause and retry, or use --accept-differences to proceed without this check")
}

impl RowFindings {
    /// Returns the warnings, or fails if the change must not proceed.
    pub(crate) fn judge(
        &self,
        group: &GroupName,
        plugin: &str,
        occasion: Occasion,
    ) -> Result<Vec<String>, Failure> {
        // Other commands change only one group, and report the failure of the real migration.
        if let (Occasion::Verification, Some((range, cause))) = (occasion, &self.migration_failure) {
            return Err(migration_failure(range, plugin, cause));
        }
        let refuses = |problem: &&RowProblem| match problem.kind() {
            RowProblemKind::UnknownField => false,
            // The migration may reset the field on purpose.
            RowProblemKind::ErasedField => occasion == Occasion::Verification,
            RowProblemKind::Unindexed => true,
            RowProblemKind::LeftBehind => self.migrates || occasion == Occasion::Verification,
            _ => self.migrates || occasion != Occasion::Upgrade,
        };
        let refused: Vec<_> = self.problems.values().filter(refuses).map(describe).collect();
        if refused.is_empty() {
            let must_be_complete = self.migrates || occasion == Occasion::Verification;
            return if self.is_incomplete && must_be_complete {
                Err(unchecked(group, INCOMPLETE))
            } else {
                Ok(self.lines())
            };
        }
        let remedy = if occasion == Occasion::Rollback {
            "upgrade to a fixed version that can read these rows"
        } else {
            MIGRATION_REMEDY
        };
        Err(Failure::new(
            reason::UPGRADE_DIFFERS,
            format!("{plugin} would lose rows of {group}, so the group keeps its version"),
        )
        .cause(refused.join("\n"))
        .remedy(format!("{remedy}, or use --accept-differences")))
    }

    /// Describes all findings.
    pub(crate) fn lines(&self) -> Vec<String> {
        let incomplete = self.is_incomplete.then(|| INCOMPLETE.to_owned());
        self.problems.values().map(describe).chain(incomplete).collect()
    }
}

pub(crate) fn migration_failure(name: &str, plugin: &str, cause: &str) -> Failure {
    Failure::new(reason::UPGRADE_DIFFERS, format!("{plugin} failed to migrate the state of {name}: {cause}"))
        .cause("verification ran in a copy of the group, and nothing was changed")
        .remedy("upload a version that can migrate the state, and upgrade to it")
}

/// Prints warnings about the rows of a group.
pub(crate) fn warn(group: &GroupName, warnings: &[String]) {
    for warning in warnings {
        note(&format!("warning: {group}: {warning}"));
    }
}

fn describe(RowProblem { table, rows, row, path, message, .. }: &RowProblem) -> String {
    let subject = if path.is_empty() { "it" } else { path };
    format!("table {table}, key {row}: {subject} {message} ({})", count(*rows, "row", "rows"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_check_stops_a_migration_or_a_verification() {
        let group = "a/shop".parse().expect("a name");
        for (migrates, occasion, proceeds) in [
            (true, Occasion::Upgrade, false),
            (true, Occasion::Rollback, false),
            (false, Occasion::Verification, false),
            (false, Occasion::Upgrade, true),
            (false, Occasion::Rollback, true),
        ] {
            let findings = RowFindings { migrates, is_incomplete: true, ..RowFindings::default() };
            let judged =
                findings.judge(&group, "a/shop@2", occasion).map_err(|failure| failure.reason.to_string());
            let expected = if proceeds {
                Ok(vec![INCOMPLETE.to_owned()])
            } else {
                Err(reason::UPGRADE_UNVERIFIED.to_owned())
            };
            assert_eq!(judged, expected);
        }
    }
}
