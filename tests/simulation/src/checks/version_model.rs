//! A reference model of a group's plugin version and settings, which determines whether an upgrade or a
//! reconfiguration must succeed.

use crate::machine::{find_by_digest, state_version};
use quorate_consensus::Activation;
use quorate_replica::ports::AppliedPoint;
use quorate_types::{GroupSettings, MachineKind, SettingsEdit};
use std::sync::Arc;

/// The expected plugin version and settings of one group.
#[derive(Clone, Debug)]
pub(super) struct VersionModel {
    pub(super) running: u32,
    /// The number of the last upgrade or reconfiguration that was applied, successfully or not.
    last_change: u64,
    /// The settings after the last reconfiguration that succeeded.
    settings: Option<Arc<GroupSettings>>,
}

impl Default for VersionModel {
    fn default() -> Self {
        Self { running: 1, last_change: 0, settings: None }
    }
}

impl VersionModel {
    /// Checks the outcome of a reconfiguration entry. `has_counter` returns whether the state has a counter
    /// with the given name.
    pub(super) fn reconfigure(
        &mut self,
        number: u64,
        edit: &SettingsEdit,
        point: &AppliedPoint,
        has_counter: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        let record = point.activation.as_ref().filter(|record| record.index == point.index);
        let record = match record {
            None if number <= self.last_change => return self.check_settings(point),
            Some(record)
                if number > self.last_change
                    && (record.number, record.edit.as_ref()) == (number, Some(edit)) =>
            {
                record
            }
            _ => {
                return Err(format!(
                    "reconfiguration {number} after change {} gave {record:?}",
                    self.last_change
                ));
            }
        };
        self.last_change = number;
        let is_memory = find_by_digest(record.plugin).is_some_and(|(kind, _)| kind == MachineKind::Memory);
        let drops_consumers = edit.limits().get("event_retention_ms") == Some(&0)
            && point.tables.events.as_ref().is_some_and(|events| events.consumer_count() > 0);
        let fails =
            drops_consumers || (is_memory && (has_counter("break-save") || has_counter("break-load")));
        if fails != record.failure.is_some() {
            return Err(format!(
                "reconfiguration {number} must {}: {record:?}",
                if fails { "fail" } else { "succeed" }
            ));
        }
        if !fails {
            // The model does not know the initial settings, so it takes the unedited ones from the first result.
            let before = self.settings.as_ref().or(point.settings.as_ref());
            self.settings = Some(Arc::new(edit.applied_to(before.ok_or("no settings were recorded")?)));
        }
        self.check_settings(point)
    }

    fn check_settings(&self, point: &AppliedPoint) -> Result<(), String> {
        if point.settings == self.settings {
            return Ok(());
        }
        Err(format!("the settings are {:?}, but must be {:?}", point.settings, self.settings))
    }

    /// Checks the outcome of an entry that switches the group to another plugin version. Returns the previous
    /// version of the state format if the state was migrated. `has_counter` returns whether the state has a
    /// counter with the given name.
    pub(super) fn activate(
        &mut self,
        activation: Activation,
        point: &AppliedPoint,
        has_counter: impl Fn(&str) -> bool,
    ) -> Result<Option<u32>, String> {
        self.check_settings(point)?;
        let Activation { number, plugin } = activation;
        let record = point.activation.as_ref().filter(|record| record.index == point.index);
        if number <= self.last_change {
            return match record {
                Some(record) => Err(format!("upgrade {} is activated again: {record:?}", self.last_change)),
                None => Ok(None),
            };
        }
        let Some(record) = record.filter(|record| (record.number, record.plugin) == (number, plugin)) else {
            return Err(format!("{activation:?} was not recorded: {:?}", point.activation));
        };
        self.last_change = number;
        let Some((kind, version)) = find_by_digest(plugin) else {
            return Err(format!("{plugin:?} was never published"));
        };
        let (from, to) = (state_version(self.running), state_version(version));
        let fails = (from != to && (has_counter("break-migrate") || has_counter("refuse-migrate")))
            || (kind == MachineKind::Memory && (has_counter("break-save") || has_counter("break-load")));
        if fails != record.failure.is_some() {
            let expectation = if fails { "fail" } else { "succeed" };
            return Err(format!(
                "the upgrade from version {} to {version} must {expectation}: {record:?}",
                self.running
            ));
        }
        if fails {
            return Ok(None);
        }
        self.running = version;
        Ok((from != to).then_some(from))
    }
}
