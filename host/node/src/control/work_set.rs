//! Selects the groups that a reconciliation pass examines, so that its cost is proportional to the changes.

use quorate_catalog::CatalogState;
use quorate_types::GroupId;
use std::{collections::BTreeSet, mem, ptr, time::Duration};

#[derive(Debug, Default)]
pub(super) struct WorkSet {
    /// The catalog as of the last pass.
    last_catalog: CatalogState,
    /// Groups with an input since the last pass, or with unfinished work.
    pub(super) groups: BTreeSet<GroupId>,
    /// The time of the next sweep of all groups. A sweep finds changes that no event announces, such as a
    /// lost plugin.
    pub(super) sweep_at: Duration,
}

impl WorkSet {
    /// Returns the groups for the next pass. `held` lists the groups with a replica on this node's disk.
    pub(super) fn next_groups(
        &mut self,
        now: Duration,
        sweep_interval: Duration,
        catalog: &CatalogState,
        held: impl Iterator<Item = GroupId>,
    ) -> BTreeSet<GroupId> {
        let mut groups = mem::take(&mut self.groups);
        groups.insert(GroupId::CATALOG);
        groups.extend(catalog.changed_groups(&self.last_catalog));
        // Pausing a tenant or a group changes no group's record, so a change of the access state examines all
        // local groups.
        if now >= self.sweep_at || !ptr::eq(catalog.access(), self.last_catalog.access()) {
            self.sweep_at = now + sweep_interval;
            groups.append(&mut held.collect());
        }
        self.last_catalog = catalog.clone();
        groups
    }
}
