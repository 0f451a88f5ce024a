//! Deletes and undeletes groups.

use super::Groups;
use crate::{Deadline, RequestError, view::GroupView};
use quorate_catalog::{CatalogReply, CatalogState, Change, LifecycleChange};
use quorate_types::{GroupId, GroupName, Level};

impl Groups {
    /// Deletes a group. Returns its ID and, if its data is retained, the end of the retention period in milliseconds
    /// since the Unix epoch.
    ///
    /// # Errors
    /// If there is no such group, or the catalog has no leader.
    pub async fn delete(
        &self,
        name: &GroupName,
        purge: bool,
        deadline: Deadline,
    ) -> Result<(GroupId, Option<u64>), RequestError> {
        let can_retain = |state: &CatalogState| (state.level() >= Level::BACKUPS).then_some(());
        let change = if !purge && self.catalog.find(deadline, can_retain).await?.is_some() {
            Change::Lifecycle(LifecycleChange::SoftDelete(name.clone()))
        } else {
            Change::DeleteGroup { name: name.clone() }
        };
        let (id, retained_until_ms) = match self.catalog.change(change, deadline).await? {
            CatalogReply::GroupDeleted(tombstone) => (tombstone.id, None),
            CatalogReply::Group(group) => (group.id, group.phase.expires_ms()),
            _ => return Err(RequestError::unexpected_reply()),
        };
        tracing::info!(group = %name, %id, retained_until_ms, "group deleted");
        Ok((id, retained_until_ms))
    }

    /// Returns a deleted group to service.
    ///
    /// # Errors
    /// If the group is not retained, its name has been used since, or its plugin is no longer published.
    pub async fn undelete(&self, name: GroupName, deadline: Deadline) -> Result<GroupView, RequestError> {
        self.catalog.require_finalized(Level::BACKUPS, "undeleting groups", deadline).await?;
        let group =
            self.catalog.change_group(Change::Lifecycle(LifecycleChange::Undelete(name)), deadline).await?;
        tracing::info!(group = %group.name, id = %group.id, "group undeleted");
        Ok(group)
    }

    /// Returns the retention period of deleted groups in milliseconds, after setting it to `new_ms`, if
    /// given.
    ///
    /// # Errors
    /// If the period is too long, the cluster is not finalized, or the catalog has no leader.
    pub async fn delete_retention_ms(
        &self,
        new_ms: Option<u64>,
        deadline: Deadline,
    ) -> Result<u64, RequestError> {
        let Some(retention_ms) = new_ms else {
            self.requests.barrier(GroupId::CATALOG, deadline).await?;
            return Ok(self.cluster.catalog_state().delete_retention_ms());
        };
        self.catalog.require_finalized(Level::BACKUPS, "retaining deleted groups", deadline).await?;
        self.catalog
            .change(Change::Lifecycle(LifecycleChange::SetRetention { retention_ms }), deadline)
            .await?;
        Ok(retention_ms)
    }
}
