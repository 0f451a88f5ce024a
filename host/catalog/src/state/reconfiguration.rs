//! Requests to change the execution version or the limits of a group.
//!
//! A reconfiguration is recorded as an [`Upgrade`] that keeps the plugin, and is carried out in the same way.

use super::{CatalogState, apply::ChangeResult, members::invalid_membership, upgrades::push_upgrade};
use crate::{CatalogError, CatalogReply, Group, Upgrade};
use quorate_types::{ExecutionVersion, GroupName, GroupSettings, SettingsEdit};

impl CatalogState {
    pub(super) fn reconfigure_group(
        &mut self,
        name: &GroupName,
        edit: &SettingsEdit,
        actor: &str,
        time_ms: u64,
    ) -> ChangeResult {
        if let Some(sharded) = self.sharded_named(name).cloned() {
            return self.reconfigure_sharded(&sharded, edit, actor, time_ms);
        }
        let group = self.require_group_named(name)?;
        self.check_no_rollout(group)?;
        let edit = edit.relative_to(&group.settings());
        match group.pending_upgrade() {
            Some(pending) if pending.edit.as_ref() == Some(&edit) => return unchanged(group),
            // The pending request may already be in flight to the group's log, so a later one cannot safely
            // replace it.
            Some(pending) if pending.edit.is_some() || !edit.is_empty() => {
                return Err(CatalogError::ChangeInProgress { name: name.clone() });
            }
            _ if edit.is_empty() => return unchanged(group),
            _ => {}
        }
        self.check_edit(group, &edit)?;
        let mut group = group.clone();
        let audit_text = format!("reconfiguration of group {name} requested: {edit}");
        let upgrade = Upgrade { edit: Some(edit), ..Upgrade::next(&group, actor, time_ms) };
        push_upgrade(&mut group, upgrade);
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    /// Checks the edited settings against their valid ranges, the tenant's quotas and the nodes' engines.
    pub(super) fn check_edit(&self, group: &Group, edit: &SettingsEdit) -> Result<(), CatalogError> {
        let (name, current) = (&group.name, group.settings());
        let limits = edit.applied_to(&current).limits;
        limits.validate_for(group.kind, self.level)?;
        if current.limits.event_retention_ms == 0 && limits.event_retention_ms > 0 {
            self.check_limit_quotas(
                name,
                [("event_retention_bytes_max", limits.event_retention_bytes_max)].into_iter(),
            )?;
        }
        // A group that is above a quota, because the quota was lowered later, can still be moved towards it.
        let raised = edit.limits().iter().filter(|(limit, value)| current.limits.get(limit) < Some(**value));
        self.check_limit_quotas(name, raised.map(|(limit, value)| (*limit, *value)))?;
        if edit.execution().is_some_and(ExecutionVersion::depends_on_engine) {
            self.check_engines(group)?;
        }
        Ok(())
    }

    /// Checks that all replicas with data are on the engine that the group needs for execution version 1.
    fn check_engines(&self, group: &Group) -> Result<(), CatalogError> {
        for member in group.placed_members().filter(|member| !member.role.is_witness()) {
            let node = self.require_node(member.node)?;
            if node.engine_fingerprint != group.engine_fingerprint {
                return Err(invalid_membership(format!(
                    "execution version 1 needs the engine {} for all replicas, and node {} has {}",
                    group.engine_fingerprint, node.id, node.engine_fingerprint
                )));
            }
        }
        Ok(())
    }
}

fn unchanged(group: &Group) -> ChangeResult {
    Ok((CatalogReply::Group(group.clone()), None))
}

/// Records the settings that the group's own log has put into effect.
pub(super) fn adopt_settings(group: &mut Group, settings: &GroupSettings) {
    group.initial_settings = Some(group.initial_settings());
    (group.execution, group.limits) = (settings.execution, settings.limits.clone());
}
