//! Sets the leader priorities of a group's members.

use super::Leadership;
use crate::{Deadline, RequestError};
use quorate_consensus::{Refusal, Request};
use quorate_node::requests::Unanswered;
use quorate_types::{GroupName, NodeId};
use std::collections::BTreeMap;

impl Leadership {
    /// Sets the leader priority of the group's replica on `node`, and returns once the change is replicated.
    /// Must be called on the group's leader.
    ///
    /// # Errors
    /// If this node does not lead the group, `node` has no replica of it, or no voter would remain eligible
    /// to lead.
    pub async fn set_priority(
        &self,
        name: &GroupName,
        node: NodeId,
        priority: u32,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let group = self.catalog.find_group_id(name, deadline).await?;
        let replica = self.router.caught_up_leader(group, deadline).await?;
        let configuration = replica.shared.progress().applied.configuration.clone();
        let member = configuration.members.iter().find(|member| member.node == node);
        let member = member.ok_or_else(|| RequestError::MemberNotFound {
            name: name.clone(),
            node,
            detail: "holds no replica",
        })?;
        if configuration.priority(member.replica) == priority {
            return Ok(());
        }
        let request = Request::ChangePriorities(BTreeMap::from([(member.replica, priority)]));
        match self.requests.send_raft_request(group, request, deadline).await {
            Ok(_) => Ok(()),
            Err(Unanswered::Refused(Refusal::Configuration { cause })) => {
                Err(RequestError::InvalidArgument { argument: "the priority", detail: cause })
            }
            Err(unanswered) => Err(self.router.unanswered_error(group, 0, unanswered)),
        }
    }
}
