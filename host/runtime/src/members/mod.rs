//! The members of groups: other ones asked of the catalog, and groups that go on without those they have
//! lost.

mod own;
mod recovery;

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    cluster::Cluster,
    controller::Control,
    replicas::Registry,
    requests::{Requests, Router},
    view::GroupView,
};
use quorate_catalog::{CatalogReply, Change, MembersEdit, catalog_group};
use quorate_types::{GroupName, NodeId};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// How long voters that cannot be reached are waited for: this node, or theirs, may have just started.
const VOTERS_WAIT: Duration = Duration::from_secs(3);

/// Answers what is asked of the members of groups.
pub struct Members {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) router: Arc<Router>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) control: Arc<Control>,
}

impl Members {
    /// Asks for other members of a group, and answers once the catalog has taken it down. The group's leader
    /// brings it about.
    ///
    /// # Errors
    /// When no group can have such members, or too few of the nodes can be reached.
    pub async fn change(
        &self,
        name: &GroupName,
        edit: MembersEdit,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        if *name == catalog_group().name {
            return self.change_own_members(edit, deadline).await;
        }
        self.catalog.find_group(name, deadline).await?;
        let change = Change::ChangeMembers { name: name.clone(), edit };
        if let Some(voters) = self.voters_after(&change) {
            self.check_majority("the group", &voters, deadline).await?;
        }
        self.catalog.change_group(change, deadline).await
    }

    /// The nodes that are to vote in a group after this change. None: the catalog will refuse it, and say why.
    fn voters_after(&self, change: &Change) -> Option<BTreeSet<NodeId>> {
        let command = self.catalog.command(change.clone());
        let Ok(CatalogReply::Group(group)) = self.catalog.tried(&command) else { return None };
        let voters = group.wanted().iter().filter(|member| member.role.votes());
        Some(voters.map(|member| member.node).collect())
    }

    /// Refuses voters of which most cannot be reached: nothing could be done any more with what has them.
    async fn check_majority(
        &self,
        voted_in: &str,
        voters: &BTreeSet<NodeId>,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let patience = deadline.at_most(VOTERS_WAIT);
        loop {
            let gone = voters.iter().filter(|node| !self.cluster.is_reachable(**node));
            let gone: Vec<String> = gone.map(NodeId::to_string).collect();
            let (wanted, available) = (voters.len() / 2 + 1, voters.len() - gone.len());
            if available >= wanted {
                return Ok(());
            }
            if !patience.allows_another_look().await {
                let gone = gone.join(", ");
                let why = format!("node {gone} is unreachable, so {voted_in} would have no quorum");
                return Err(RequestError::NotEnoughNodes { wanted, available, why });
            }
        }
    }
}
