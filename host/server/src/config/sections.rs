//! Validates and applies the configuration sections whose keys all have a default, such as `[timeouts]` and
//! `[limits]`.

use super::{
    ConfigError, Source,
    file::{ConfigFile, Section},
};
use quorate_runtime::{NodeConfig, config::Value};
use std::time::Duration;
use toml::Spanned;

/// Ensures that one missed heartbeat does not trigger an election.
const HEARTBEATS_PER_ELECTION_MIN: u32 = 3;

impl Source<'_> {
    pub(super) fn apply_sections(&self, file: &ConfigFile, node: &mut NodeConfig) -> Result<(), ConfigError> {
        let ConfigFile { timeouts, limits, snapshots, replicas, resharding, backups, .. } = file;
        let sections = [
            ("timeouts", timeouts),
            ("limits", limits),
            ("snapshots", snapshots),
            ("replicas", replicas),
            ("resharding", resharding),
            ("backups", backups),
        ];
        for (name, section) in sections {
            for (key, value) in section {
                self.set(name, key, value, node)?;
            }
        }
        if !timeouts.contains_key("request_default_ms") {
            node.request_timeout_default = node.request_timeout_default.min(node.request_timeout_max);
        }
        self.check_timeouts(timeouts, node)
    }

    fn set(
        &self,
        section: &str,
        key: &Spanned<String>,
        value: &Spanned<toml::Value>,
        node: &mut NodeConfig,
    ) -> Result<(), ConfigError> {
        let keys = || NodeConfig::KEYS.iter().filter(|known| known.section == section);
        let Some(known) = keys().find(|known| known.name == key.get_ref()) else {
            let names: Vec<&str> = keys().map(|known| known.name).collect();
            return Err(self.invalid(key, format!("unknown key {key}, expected one of {}", names.join(", "))));
        };
        let parsed = match value.get_ref() {
            toml::Value::Integer(number) => u64::try_from(*number).ok().map(Value::Number),
            toml::Value::Boolean(switch) => Some(Value::Bool(*switch)),
            toml::Value::String(word) => Value::from_keyword(word),
            _ => None,
        };
        let parsed = parsed.ok_or_else(|| {
            let alternatives =
                known.alternatives().map_or_default(|alternatives| format!(", or be {alternatives}"));
            let reason = format!(
                "{key} is {value}, but must be written as in `{key} = {}`{alternatives}",
                known.default
            );
            self.invalid(value, reason)
        })?;
        known.set(node, parsed).map_err(|reason| self.invalid(value, reason))
    }

    /// Checks the constraints between timeouts.
    fn check_timeouts(&self, section: &Section, node: &NodeConfig) -> Result<(), ConfigError> {
        let refuse = |keys: &[&str], reason: String| {
            let spans = keys.iter().filter_map(|key| section.get(*key)).map(Spanned::span);
            // Prefer to report a key that an environment variable sets: it overrides the file, so it is the
            // likelier cause.
            Err(self.error(spans.min_by_key(|span| !self.is_from_variable(span)).unwrap_or(0..0), reason))
        };
        let election = node.election_timeout;
        if election < node.heartbeat_interval * HEARTBEATS_PER_ELECTION_MIN {
            let reason = "election_ms must be at least three times heartbeat_ms, so that one lost \
                 heartbeat does not trigger an election";
            return refuse(&["election_ms", "heartbeat_ms"], reason.to_owned());
        }
        if node.request_timeout_default > node.request_timeout_max {
            let reason = "request_default_ms must not exceed request_max_ms";
            return refuse(&["request_default_ms", "request_max_ms"], reason.to_owned());
        }
        let election_conflict = |key: &str, time: Duration, relation: &str| {
            let (time, election) = (time.as_millis(), election.as_millis());
            refuse(
                &[key],
                format!("{key} is {time}, but must be {relation} election_ms, which is {election}"),
            )
        };
        match (node.lease_margin, node.hibernate_after) {
            (Some(margin), _) if margin >= election => {
                election_conflict("lease_margin_ms", margin, "0 or less than")
            }
            (_, Some(idle)) if idle < election && section.contains_key("hibernate_after_ms") => {
                election_conflict("hibernate_after_ms", idle, "0 or at least")
            }
            _ => Ok(()),
        }
    }
}
