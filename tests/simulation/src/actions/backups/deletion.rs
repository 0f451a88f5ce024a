//! Deletes and undeletes groups, as an operator would.

use crate::cluster::Simulation;
use quorate_catalog::{CatalogState, LifecycleChange, Phase};

/// The share of rounds after the last fault in which the operator cleans up deleted groups and abandoned
/// imports.
const CLEANUPS_PER_MILLE: u64 = 150;

impl Simulation {
    pub(super) fn soft_delete(&mut self, catalog: &CatalogState) {
        let Some(group) = self.pick_group(catalog, |phase| *phase == Phase::Active) else { return };
        if self.random.backups.chance(300) {
            self.recreation.deleted.push(group.name.clone());
        }
        self.change_lifecycle(LifecycleChange::SoftDelete(group.name.clone()));
    }

    /// Tries to undelete any deleted group, including one whose name has been used since.
    pub(super) fn undelete(&mut self, catalog: &CatalogState) {
        let Some(group) = self.pick_group(catalog, Phase::is_deleted) else { return };
        let name = if self.random.backups.chance(500) { group.name.base() } else { group.name.clone() };
        self.change_lifecycle(LifecycleChange::Undelete(name));
    }

    /// Undeletes every group that can be undeleted, and aborts abandoned imports, whose expiry takes longer
    /// than a run. Superseded groups must expire on their own.
    pub(super) fn clean_up_inactive_groups(&mut self, catalog: &CatalogState) {
        if !self.random.backups.chance(CLEANUPS_PER_MILLE) {
            return;
        }
        for group in catalog.groups() {
            match group.phase {
                Phase::Deleted { is_superseded: false, .. } => {
                    self.change_lifecycle(LifecycleChange::Undelete(group.name.clone()));
                }
                Phase::Importing(_) if !self.backups.imports.iter().any(|import| import.owns(group)) => {
                    self.change_lifecycle(LifecycleChange::SoftDelete(group.name.clone()));
                }
                _ => {}
            }
        }
    }

    /// Describes an import or a deletion that is still in progress.
    pub(crate) fn unsettled_lifecycle(&self) -> Option<String> {
        let catalog = self.catalog();
        let group = catalog.groups().find(|group| group.phase != Phase::Active)?;
        Some(format!("group {} is still in phase {:?}", group.name, group.phase))
    }
}
