//! Deletes groups, retains their data for the retention period, and undeletes them.

use super::{CatalogState, apply::ChangeResult, lookup::check_not_range};
use crate::{
    CatalogError, CatalogReply, Group, Phase, Tombstone,
    limits::{DELETE_RETENTION_MS_MAX, TENANT_DELETED_GROUPS_MAX, TOMBSTONES_MAX},
};
use quorate_types::{GroupId, GroupName};
use std::collections::BTreeSet;

/// The maximum number of purged groups that one audit record lists by name.
const NAMES_IN_RECORD_MAX: usize = 10;

impl CatalogState {
    /// The period for which the data of a deleted group is retained, in milliseconds.
    #[must_use]
    pub fn delete_retention_ms(&self) -> u64 {
        self.delete_retention_ms
    }

    /// Whether a group is deleted but retained, or is still being imported.
    #[must_use]
    pub fn is_detached(&self, id: GroupId) -> bool {
        self.group(id).is_some_and(|group| !group.phase.is_active())
    }

    /// The names of a tenant's deleted groups, in the order of their expiry.
    #[must_use]
    pub fn deleted_groups(&self, tenant: &str) -> Vec<GroupName> {
        let deleted = self.groups.detached_of(tenant).filter(|group| group.phase.is_deleted());
        self.top_level_names(deleted)
    }

    /// Returns the groups' names in order, with each sharded group listed once instead of its ranges.
    pub(super) fn top_level_names<'a>(&'a self, groups: impl Iterator<Item = &'a Group>) -> Vec<GroupName> {
        let mut seen = BTreeSet::new();
        let records =
            groups.map(|group| self.top_level_record(group)).filter(|record| seen.insert(record.id));
        records.map(|record| record.name.clone()).collect()
    }

    pub(super) fn set_retention(&mut self, retention_ms: u64) -> ChangeResult {
        if retention_ms > DELETE_RETENTION_MS_MAX {
            let name = "retention_ms".to_owned();
            return Err(CatalogError::LimitOutOfRange {
                name,
                value: retention_ms,
                min: 0,
                max: DELETE_RETENTION_MS_MAX,
            });
        }
        let audit_text = (retention_ms != self.delete_retention_ms)
            .then(|| format!("retention of deleted groups set to {retention_ms} ms"));
        self.delete_retention_ms = retention_ms;
        Ok((CatalogReply::Acknowledged, audit_text))
    }

    /// Purges the group with this name, or else the deleted group that last had it.
    pub(super) fn delete_group(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        check_not_range(name)?;
        let retained = self.undeletable_group(name).filter(|_| name.detached_id().is_none());
        let name = &retained.map_or(name, |group| &group.name).clone();
        let tombstone =
            self.purge(name, time_ms).ok_or_else(|| CatalogError::GroupUnknown { name: name.clone() })?;
        let audit_text = format!("group {name}, number {}, deleted", tombstone.id);
        Ok((CatalogReply::GroupDeleted(tombstone), Some(audit_text)))
    }

    pub(super) fn soft_delete(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        let group = self.require_top_level(name)?.clone();
        if self.delete_retention_ms == 0 || group.phase != Phase::Active {
            return self.delete_group(name, time_ms);
        }
        let evicted = self.trim_deleted(name.tenant(), TENANT_DELETED_GROUPS_MAX - 1, time_ms);
        if group.is_sharded() {
            self.stop_reshardings(name)?;
        }
        let expires_ms = time_ms.saturating_add(self.delete_retention_ms);
        let group = self.enter_phase(group, Phase::Deleted { expires_ms, is_superseded: false });
        let audit_text = format!("group {name}, number {}, deleted and retained{evicted}", group.id);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    /// Returns the deleted group that last had this name, unless the name has been used since.
    pub(super) fn undeletable_group(&self, name: &GroupName) -> Option<&Group> {
        self.detached_named(name)
            .find(|group| matches!(group.phase, Phase::Deleted { is_superseded: false, .. }))
    }

    pub(super) fn undelete(&mut self, name: &GroupName) -> ChangeResult {
        check_not_range(name)?;
        let is_match =
            |group: &&Group| group.phase.is_deleted() && name.detached_id().is_none_or(|id| id == group.id);
        let Some(group) = self.undeletable_group(name).filter(is_match) else {
            if let Some(superseded) = self.detached_named(name).filter(is_match).max_by_key(|group| group.id)
            {
                return Err(CatalogError::NotUndeletable { name: superseded.name.clone() });
            }
            self.check_name_is_free(name)?;
            return Err(CatalogError::GroupUnknown { name: name.clone() });
        };
        // A deleted group does not keep its tenant's plugin published, and does not count towards the quota of groups.
        let published = self.require_plugin(&group.plugin)?;
        if published.digest != group.digest {
            return Err(CatalogError::VersionTaken {
                reference: group.plugin.clone(),
                digest: published.digest,
            });
        }
        self.check_group_count(name.tenant(), self.quota_count(group), 0)?;
        self.check_group_quotas(name, &group.limits, 0)?;
        let group = self.enter_phase(group.clone(), Phase::Active);
        let audit_text = format!("group {}, number {}, undeleted", group.name, group.id);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    pub(super) fn expire(&mut self, time_ms: u64) -> ChangeResult {
        let expired = self
            .groups()
            .filter(|group| group.phase.expires_ms().is_some_and(|expires_ms| expires_ms <= time_ms));
        let expired = self.top_level_names(expired);
        let purged = self.purge_all(&expired, time_ms);
        Ok((
            CatalogReply::Acknowledged,
            (!purged.is_empty()).then(|| format!("detached groups expired{purged}")),
        ))
    }

    pub(super) fn evict(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        let is_deleted = self.require_top_level(name).is_ok_and(|group| group.phase.is_deleted());
        let purged = is_deleted.then(|| self.purge(name, time_ms));
        Ok((
            CatalogReply::Acknowledged,
            purged.map(|_| format!("group {name} purged, because its tenant exceeds its storage quota")),
        ))
    }

    /// Purges deleted groups until the rest fit into the unused part of the tenant's group quota. Returns a
    /// clause for the audit record.
    pub(super) fn evict_for_group_quota(&mut self, tenant: &str, time_ms: u64) -> String {
        let Some(max) = self.access.tenant(tenant).and_then(|tenant| tenant.quotas.groups_max) else {
            return String::new();
        };
        let unused =
            usize::try_from(max).unwrap_or(usize::MAX).saturating_sub(self.groups.live_count(tenant));
        let deleted = self.deleted_groups(tenant);
        let newest_first = deleted.iter().rev().filter_map(|name| self.record_named(name));
        let fitting = newest_first
            .scan(unused, |left, group| left.checked_sub(self.quota_count(group)).map(|rest| *left = rest));
        self.trim_deleted(tenant, fitting.count(), time_ms)
    }

    pub(super) fn trim_deleted(&mut self, tenant: &str, count_max: usize, time_ms: u64) -> String {
        let deleted = self.deleted_groups(tenant);
        self.purge_all(&deleted[..deleted.len().saturating_sub(count_max)], time_ms)
    }

    /// Purges groups, and returns a clause to append to the audit record; empty if there are none.
    pub(super) fn purge_all(&mut self, names: &[GroupName], time_ms: u64) -> String {
        for name in names {
            self.purge(name, time_ms);
        }
        let listed: Vec<_> = names.iter().take(NAMES_IN_RECORD_MAX).map(ToString::to_string).collect();
        match names.len() - listed.len() {
            _ if names.is_empty() => String::new(),
            0 => format!("; purged {}", listed.join(", ")),
            more => format!("; purged {} and {more} more", listed.join(", ")),
        }
    }

    /// Removes a group from the catalog, so that the nodes destroy its replicas.
    pub(super) fn purge(&mut self, name: &GroupName, time_ms: u64) -> Option<Tombstone> {
        let group = self.record_named(name)?;
        let tombstone = Tombstone {
            id: group.id,
            name: name.base(),
            deleted_ms: time_ms,
            clock_lead_ms: group.clock_lead_ms(),
        };
        if group.is_sharded() {
            for range in self.ranges_of(group) {
                self.purge(&range.name, time_ms);
            }
            self.sharded.remove(tombstone.id);
        } else {
            self.groups.remove(tombstone.id);
            self.names.remove_mut(name);
            self.clear_pause(tombstone.id);
        }
        self.tombstones.push_bounded(tombstone.clone(), TOMBSTONES_MAX);
        Some(tombstone)
    }
}
