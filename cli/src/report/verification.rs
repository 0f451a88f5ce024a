//! Formats the result of replaying a group's recent log with a candidate plugin version.

use super::answer::trap_name;
use crate::{shared::payload::Payload, typed::compatibility::Compatibility};
use quorate_client::{UpgradeDifference, VerifyUpgradeResponse};
use quorate_command::output::{Report, count, table, table_text};
use quorate_proto::v1;
use quorate_schema::BreakingChange;
use serde::Serialize;
use std::fmt;

/// Longer commands and outcomes are shortened in the table, but not in JSON.
const CELL_CHARS_MAX: usize = 200;
const ELLIPSIS: &str = "…";
const IMPORT_NOTE: &str = "the log has commands of `table import`, whose rows have the running version's types; verify again \
    after a cluster operator has run `quorate group snapshot`, so that these rows are migrated instead";

/// The output of `group upgrade --verify`.
#[derive(Debug, Serialize)]
pub(crate) struct VerificationReport {
    name: String,
    /// The candidate plugin version.
    plugin: String,
    /// The index of the state from which the replay started.
    from_index: u64,
    /// The last entry that was replayed.
    through_index: u64,
    entries: u64,
    /// The number of commands and timers whose outcomes were compared.
    commands: u64,
    /// The number of commands and timers whose outcomes differ.
    differing: u64,
    /// The first few differences.
    differences: Vec<DifferenceRow>,
    /// Why the candidate version failed to migrate the state.
    activation_failure: Option<String>,
    /// Why the replay stopped before the last entry.
    stopped: Option<String>,
    /// The breaking changes in a typed plugin's schema, or `None` if the schemas of the two versions were not
    /// compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    breaking_changes: Option<Vec<ChangeRow>>,
    /// Remarks on the differences, and consequences of the upgrade that break nothing, such as the indexes that it builds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    /// Why the schemas of the two plugin versions could not be compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    comparison_failure: Option<String>,
}

#[derive(Debug, Serialize)]
struct ChangeRow {
    subject: String,
    path: String,
    message: String,
    affects_state: bool,
    #[serde(skip)]
    line: String,
}

impl From<&BreakingChange> for ChangeRow {
    fn from(change: &BreakingChange) -> Self {
        let BreakingChange { subject, path, message, affects_state } = change.clone();
        Self { subject, path, message, affects_state, line: change.to_string() }
    }
}

/// A command or timer whose outcome or messages differ between the two versions.
#[derive(Debug, Serialize)]
struct DifferenceRow {
    index: u64,
    ordinal: u32,
    /// `None` for a timer.
    command: Option<Payload>,
    before: ReplayOutcome,
    after: ReplayOutcome,
    messages_differ: bool,
}

/// The outcome of a replayed command or timer.
#[derive(Debug, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
enum ReplayOutcome {
    Reply { reply: Payload },
    Rejection { rejection: Payload },
    Trapped { trap: &'static str, message: String },
    Frozen,
    NotCalled,
}

impl From<Option<v1::Outcome>> for ReplayOutcome {
    fn from(outcome: Option<v1::Outcome>) -> Self {
        use v1::outcome::Result;
        let Some(outcome) = outcome else { return Self::NotCalled };
        match outcome.result {
            Some(Result::Reply(reply)) => Self::Reply { reply: Payload(reply) },
            Some(Result::Rejection(rejection)) => Self::Rejection { rejection: Payload(rejection) },
            Some(Result::Trapped(trapped)) => {
                Self::Trapped { trap: trap_name(trapped.kind()), message: trapped.message }
            }
            None => Self::Frozen,
        }
    }
}

impl fmt::Display for ReplayOutcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reply { reply } => write!(formatter, "reply {reply}"),
            Self::Rejection { rejection } => write!(formatter, "rejection {rejection}"),
            Self::Trapped { trap, .. } => write!(formatter, "trapped {trap}"),
            Self::Frozen => formatter.write_str("frozen"),
            Self::NotCalled => formatter.write_str("not called"),
        }
    }
}

impl From<UpgradeDifference> for DifferenceRow {
    fn from(difference: UpgradeDifference) -> Self {
        Self {
            index: difference.index,
            ordinal: difference.ordinal,
            command: difference.command.map(Payload),
            before: difference.before.into(),
            after: difference.after.into(),
            messages_differ: difference.messages_differ,
        }
    }
}

impl VerificationReport {
    pub(crate) fn new(name: String, plugin: String, response: VerifyUpgradeResponse) -> Self {
        let is_import = |difference: &UpgradeDifference| {
            difference.command.as_deref().is_some_and(quorate_import::is_command)
        };
        let notes =
            Vec::from_iter(response.differences.iter().any(is_import).then(|| IMPORT_NOTE.to_owned()));
        Self {
            name,
            plugin,
            from_index: response.from_index,
            through_index: response.through_index,
            entries: response.entries,
            commands: response.commands,
            differing: response.differing,
            differences: response.differences.into_iter().map(DifferenceRow::from).collect(),
            activation_failure: response.activation_failure,
            stopped: response.stopped,
            breaking_changes: None,
            notes,
            comparison_failure: None,
        }
    }

    /// Adds the result of comparing the schemas of the two plugin versions.
    pub(crate) fn with_compatibility(mut self, compatibility: &Compatibility) -> Self {
        match compatibility {
            Compatibility::Untyped => {}
            Compatibility::Compared { changes, builds, opened } => {
                self.notes.extend(builds.iter().map(ToString::to_string));
                self.notes.extend(opened.iter().map(ToString::to_string));
                self.breaking_changes = Some(changes.iter().map(ChangeRow::from).collect());
            }
            Compatibility::Skipped(failure) | Compatibility::Failed(failure) => {
                let cause = failure.cause.as_ref().map_or_default(|cause| format!(": {cause}"));
                self.comparison_failure = Some(format!("{}{cause}", failure.message));
            }
        }
        self
    }

    pub(crate) fn differing(&self) -> u64 {
        self.differing
    }

    pub(crate) fn activation_failure(&self) -> Option<&str> {
        self.activation_failure.as_deref()
    }

    fn replay_text(&self) -> String {
        if let Some(reason) = &self.activation_failure {
            return format!(
                "{} failed to migrate the state as of entry {}: {reason}",
                self.plugin, self.from_index
            );
        }
        let mut text = format!(
            "{} in a copy of {}, from entry {} through {}: {} compared, {} differ",
            self.plugin,
            self.name,
            self.from_index,
            self.through_index,
            count(self.commands, "command", "commands"),
            self.differing
        );
        if let Some(reason) = &self.stopped {
            text.push_str(&format!("\nnot all entries were replayed: {reason}"));
        }
        if self.commands == 0 {
            text.push_str(
                "\nwarning: no outcomes were compared, and only the state migration was tested; verify \
                 again when the log has commands after the latest snapshot, which may have been taken just now",
            );
        }
        if self.differences.is_empty() {
            return text;
        }
        let mut rows = table(&["ENTRY", "ORDINAL", "COMMAND", "BEFORE", "AFTER"]);
        for row in &self.differences {
            let command = row.command.as_ref().map_or_else(|| "(timer)".to_owned(), Payload::to_string);
            rows.add_row([
                row.index.to_string(),
                row.ordinal.to_string(),
                shorten(command),
                shorten(row.before.to_string()),
                format!(
                    "{}{}",
                    shorten(row.after.to_string()),
                    if row.messages_differ { " (sends different messages)" } else { "" }
                ),
            ]);
        }
        let table = table_text(&rows);
        let hint = if table.contains(ELLIPSIS) {
            "\n--output json shows the whole commands and outcomes"
        } else {
            ""
        };
        format!("{text}\n{table}{hint}")
    }
}

fn shorten(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(CELL_CHARS_MAX) {
        text.replace_range(end.., ELLIPSIS);
    }
    text
}

impl Report for VerificationReport {
    fn human(&self) -> String {
        let mut lines = vec![self.replay_text()];
        if let Some(changes) = &self.breaking_changes {
            lines.push(count(changes.len() as u64, "breaking change", "breaking changes"));
            lines.extend(changes.iter().map(|change| format!("  {}", change.line)));
        }
        lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
        if let Some(reason) = &self.comparison_failure {
            lines.push(format!("warning: not checked for breaking changes: {reason}"));
        }
        lines.join("\n")
    }
}
