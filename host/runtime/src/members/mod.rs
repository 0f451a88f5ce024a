//! Handles membership changes, and the recovery of groups that have lost their quorum.

mod catalog_voters;
mod recovery;

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    cluster::Cluster,
    controller::ControllerHandle,
    replicas::Registry,
    requests::{Requests, Router},
    view::GroupView,
};
use quorate_catalog::{CatalogReply, Change, MembersEdit, catalog_group};
use quorate_types::{GroupName, NodeId};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// How long a membership change waits for unreachable voters, because their node or this one may have just
/// started.
const UNREACHABLE_VOTERS_WAIT: Duration = Duration::from_secs(3);

/// Handles API requests for membership changes and recovery.
pub struct Members {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) router: Arc<Router>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) control: Arc<ControllerHandle>,
}

impl Members {
    /// Requests a membership change, and returns once the catalog has recorded it. The group's leader then
    /// executes it.
    ///
    /// # Errors
    /// If the resulting membership is invalid, or a majority of its voters is unreachable.
    pub async fn change(
        &self,
        name: &GroupName,
        edit: MembersEdit,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        if *name == catalog_group().name {
            return self.change_catalog_voters(edit, deadline).await;
        }
        self.catalog.find_group(name, deadline).await?;
        let change = Change::ChangeMembers { name: name.clone(), edit };
        if let Some(voters) = self.voters_after(&change) {
            self.check_majority("the group", &voters, deadline).await?;
        }
        self.catalog.change_group(change, deadline).await
    }

    /// Returns the group's voter nodes after this change, or `None` if the catalog will refuse it with its
    /// own error.
    fn voters_after(&self, change: &Change) -> Option<BTreeSet<NodeId>> {
        let command = self.catalog.command_for(change.clone());
        let Ok(CatalogReply::Group(group)) = self.catalog.dry_run(&command) else { return None };
        let voters = group.desired_members().iter().filter(|member| member.role.is_voting());
        Some(voters.map(|member| member.node).collect())
    }

    /// Fails unless a majority of `voters` is reachable, because the group would otherwise have no quorum
    /// after the change.
    async fn check_majority(
        &self,
        group_label: &str,
        voters: &BTreeSet<NodeId>,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let wait_deadline = deadline.at_most(UNREACHABLE_VOTERS_WAIT);
        loop {
            let unreachable = voters.iter().filter(|node| !self.cluster.is_reachable(**node));
            let unreachable: Vec<String> = unreachable.map(NodeId::to_string).collect();
            let (wanted, available) = (voters.len() / 2 + 1, voters.len() - unreachable.len());
            if available >= wanted {
                return Ok(());
            }
            if !wait_deadline.wait_for_next_poll().await {
                let unreachable = unreachable.join(", ");
                let detail =
                    format!("node {unreachable} is unreachable, so {group_label} would have no quorum");
                return Err(RequestError::NotEnoughNodes { wanted, available, detail });
            }
        }
    }
}
