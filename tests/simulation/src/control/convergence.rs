//! Checks whether the nodes have converged to the desired state in the catalog.

use crate::cluster::Simulation;
use quorate_placement::same_members;
use quorate_types::GroupId;

impl Simulation {
    /// Describes how a group's members differ from those in the catalog, if they do.
    pub(crate) fn membership_mismatch(&mut self, group: GroupId) -> Option<String> {
        if !self.plan.catalog_manages_members {
            return None;
        }
        let catalog = self.catalog();
        let current = self.checks.configuration(group).cloned();
        if group.is_catalog() {
            let current = current?;
            let wanted = catalog.desired_catalog_members(&current.members);
            return (!same_members(&current.members, &wanted))
                .then(|| format!("its members must become {wanted:?}"));
        }
        let group = catalog.group(group)?;
        if let Some(change) = &group.pending_change {
            return Some(format!("a membership change is in progress: {change:?}"));
        }
        let current = current.map_or_else(|| group.initial_members.clone(), |current| current.members);
        (!same_members(&current, &group.members))
            .then(|| format!("its members are {current:?}, but the catalog has {:?}", group.members))
    }

    /// Describes how a group's plugin version or settings differ from those in the catalog, if they do.
    pub(crate) fn version_mismatch(&mut self, group: GroupId) -> Option<String> {
        let catalog = self.catalog();
        let record = catalog.group(group)?;
        if let Some(upgrade) = record.pending_upgrade() {
            return Some(format!("an upgrade is in progress: {upgrade:?}"));
        }
        for id in self.member_nodes(group) {
            let Some(replica) = self.local_replica(id, group).map(|local| local.replica()) else { continue };
            if replica.code() != record.code() {
                return Some(format!(
                    "node {id} runs {}, but the catalog has {}",
                    replica.code(),
                    record.code()
                ));
            }
            let settings = replica.applied().settings.clone().unwrap_or_else(|| record.initial_settings());
            if *settings != record.settings() {
                return Some(format!(
                    "node {id} has {settings:?}, but the catalog has {:?}",
                    record.settings()
                ));
            }
        }
        None
    }

    /// Describes a replica or state that is still on a disk although the catalog has removed it, if there is
    /// one.
    pub(crate) fn leftover_data(&mut self) -> Option<String> {
        let catalog = self.catalog();
        for id in self.plan.node_ids().filter(|id| !catalog.was_removed(*id)) {
            let disk = &self.node(id).disk;
            for (group, replica) in disk.replicas() {
                let wanted = catalog.group(group).and_then(|group| group.replica_on(id));
                if !group.is_catalog() && wanted != Some(replica) {
                    return Some(format!("node {id} still holds replica {replica} of group {group}"));
                }
            }
            if let Some(group) = disk.orphaned_directory() {
                return Some(format!("node {id} still holds the state of group {group}"));
            }
        }
        None
    }
}
