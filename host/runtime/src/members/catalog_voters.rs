//! Changes the voters of the catalog's own group. The catalog records the desired voters, and its leader
//! executes the change.

use super::Members;
use crate::{Deadline, RequestError, view::GroupView};
use quorate_catalog::{CatalogReply, Change, MembersEdit, catalog_group};
use quorate_types::{GroupId, MemberRole, NodeId};
use std::collections::BTreeSet;

fn invalid<T>(detail: impl Into<String>) -> Result<T, RequestError> {
    Err(RequestError::InvalidArgument { argument: "the node selection", detail: detail.into() })
}

impl Members {
    /// Requests a change of the catalog's voters.
    pub(super) async fn change_catalog_voters(
        &self,
        edit: MembersEdit,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        // The local catalog may be stale.
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        // Read the Raft configuration before the catalog state. Otherwise a voter change that completes
        // between the two reads would cause the requested change to be refused as outdated.
        let current = self.catalog.raft_configuration();
        let state = self.cluster.catalog_state();
        let before: BTreeSet<NodeId> = state
            .desired_catalog_members(&current.members)
            .iter()
            .filter(|member| member.role.is_voting())
            .map(|member| member.node)
            .collect();
        let after = edit_voters(&before, edit)?;
        let voters = after.iter().copied().collect();
        let change = Change::ChangeCatalogVoters { voters, changes: state.catalog_members().changes };
        // Skip the quorum check if the catalog would refuse the change anyway, such as for an unknown node,
        // because its error is more specific.
        if self.catalog.dry_run(&self.catalog.command_for(change.clone())).is_ok() {
            self.check_majority("the catalog", &after, deadline).await?;
        }
        if after != before {
            tracing::warn!(voters = ?after, "changing the catalog's voters");
            let CatalogReply::CatalogMembers(_) = self.catalog.change(change, deadline).await? else {
                return Err(RequestError::unexpected_reply());
            };
        }
        self.catalog.raft_group_view()
    }
}

/// Returns the catalog's voters after applying `edit` to `before`.
fn edit_voters(before: &BTreeSet<NodeId>, edit: MembersEdit) -> Result<BTreeSet<NodeId>, RequestError> {
    let only_voters = |all: Vec<(NodeId, MemberRole)>| {
        let others = all.iter().find(|(_, role)| *role != MemberRole::Voter);
        if let Some((node, role)) = others {
            return invalid(format!(
                "node {node} cannot be a {role} of the catalog: every node replicates the catalog, and only \
                 its voters can be chosen"
            ));
        }
        Ok(all.into_iter().map(|(node, _)| node).collect::<Vec<_>>())
    };
    let after: BTreeSet<NodeId> = match edit {
        // The list contains only voters, because all other nodes replicate the catalog automatically.
        MembersEdit::Full(all) => only_voters(all)?.into_iter().collect(),
        MembersEdit::Partial { add, remove, promote } => {
            if let Some(non_voter) = remove.iter().find(|node| !before.contains(node)) {
                return Err(RequestError::MemberNotFound {
                    name: catalog_group().name,
                    node: *non_voter,
                    detail: "holds no voter",
                });
            }
            let mut after = before.clone();
            after.extend(only_voters(add)?);
            after.extend(promote);
            after.retain(|node| !remove.contains(node));
            after
        }
    };
    if after.is_empty() { invalid("the catalog needs at least one voter") } else { Ok(after) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u64]) -> BTreeSet<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    fn partial_edit(add: &[u64], remove: &[u64], promote: &[u64]) -> MembersEdit {
        let ids = |numbers: &[u64]| numbers.iter().copied().map(NodeId).collect();
        MembersEdit::Partial {
            add: add.iter().map(|node| (NodeId(*node), MemberRole::Voter)).collect(),
            remove: ids(remove),
            promote: ids(promote),
        }
    }

    #[test]
    fn voters_are_added_and_removed_together() {
        let before = nodes(&[1, 2, 3]);
        assert_eq!(
            edit_voters(&before, partial_edit(&[4], &[1], &[])).expect("a valid edit"),
            nodes(&[2, 3, 4])
        );
        assert_eq!(
            edit_voters(&before, partial_edit(&[], &[], &[5])).expect("a valid edit"),
            nodes(&[1, 2, 3, 5])
        );
        let set = MembersEdit::Full(vec![(NodeId(2), MemberRole::Voter)]);
        assert_eq!(edit_voters(&before, set).expect("a valid edit"), nodes(&[2]));
    }

    #[test]
    fn invalid_catalog_voter_edits_are_refused() {
        let before = nodes(&[1]);
        assert!(edit_voters(&before, partial_edit(&[], &[1], &[])).is_err());
        assert!(edit_voters(&before, partial_edit(&[], &[9], &[])).is_err());
        let set = MembersEdit::Full(vec![(NodeId(1), MemberRole::Voter), (NodeId(2), MemberRole::Witness)]);
        assert!(edit_voters(&before, set).is_err());
    }
}
