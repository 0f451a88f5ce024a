//! Changes the plugin version or the settings of a group, as an operator would.

use crate::{
    cluster::Simulation,
    machine::{VERSIONS, reference},
    plan::FUEL,
};
use quorate_catalog::Change;
use quorate_types::{ExecutionVersion, GroupId, Level, SettingsEdit};

impl Simulation {
    /// Requests an upgrade of the group to a random version, a rollback to its previous version, or the
    /// cancellation of its upgrade.
    pub(super) fn request_version_change(&mut self, group: GroupId) {
        let catalog = self.catalog();
        let Some(group) = catalog.group(group) else { return };
        let name = group.name.clone();
        let (roll, version) =
            (self.random.versions.below(100), self.random.versions.between(1, VERSIONS.into()));
        let version = u32::try_from(version).unwrap_or(1);
        self.coverage.versions_requested += 1;
        self.change_catalog(match roll {
            0..70 => Change::UpgradeGroup { name, plugin: Some(reference(group.kind, version)) },
            70..90 => Change::UpgradeGroup { name, plugin: None },
            _ => Change::CancelUpgrade { name },
        });
    }

    /// Requests a change of the group's fuel limit, of the version of its deterministic execution rules (such
    /// as fuel costs), or of both.
    pub(super) fn request_settings_change(&mut self, group: GroupId) {
        let catalog = self.catalog();
        let Some(group) = catalog.group(group).filter(|_| catalog.level() >= Level::EXECUTION) else {
            return;
        };
        let execution = self.random.settings.chance(700).then(|| self.random_execution_version());
        let fuel = self
            .random
            .settings
            .chance(500)
            .then(|| ("fuel_per_command", FUEL + self.random.settings.below(500)));
        let edit = SettingsEdit::new(execution, fuel).expect("the limit exists");
        self.change_catalog(Change::ReconfigureGroup { name: group.name.clone(), edit });
    }

    pub(super) fn random_execution_version(&mut self) -> ExecutionVersion {
        self.random.settings.pick(&ExecutionVersion::ALL).unwrap_or_default()
    }
}
