//! Authorizes catalog changes that another node forwards.
//!
//! The forwarding node's permissions may be stale, so the catalog's leader repeats the check for the original
//! requester.

use super::{
    AccessChange, Action, AuthContext, Caller, Denied, Grant, Principal, Requester, ResourceScope, Scoped,
};
use crate::{
    CatalogCommand, CatalogState, Change, LifecycleChange, NewGroup, NewRange, NewSharded, PlacementChange,
    RangeChange, ReshardingGoal,
};
use quorate_types::{GroupName, TokenId};

/// Returns the scope in which a grant applies.
fn grant_scope(grant: &Grant) -> ResourceScope<'_> {
    grant.tenant().map_or(ResourceScope::Cluster, |tenant| ResourceScope::Tenant(tenant.as_str()))
}

fn lifecycle_action(change: &LifecycleChange) -> Option<(Action, ResourceScope<'_>)> {
    Some(match change {
        LifecycleChange::SoftDelete(name) => (Action::DeleteGroup, ResourceScope::Group(name)),
        LifecycleChange::Undelete(name) => (Action::UndeleteGroup, ResourceScope::Group(name)),
        LifecycleChange::SetRetention { .. } => (Action::DeleteRetention, ResourceScope::Cluster),
        LifecycleChange::BeginImport(new) => (Action::BeginImport, ResourceScope::Group(&new.group.name)),
        LifecycleChange::RenewImport(name) | LifecycleChange::StateUploaded(name) => {
            (Action::UploadState, ResourceScope::Group(name))
        }
        LifecycleChange::FinishImport(name) => (Action::FinishImport, ResourceScope::Group(name)),
        LifecycleChange::RecordBackup(record) => (Action::RecordBackup, record.scope.resource_scope()),
        LifecycleChange::Expire | LifecycleChange::Evict(_) => return None,
    })
}

fn placement_action(change: &PlacementChange) -> Option<(Action, ResourceScope<'_>)> {
    Some(match change {
        PlacementChange::EditLabels { .. } => (Action::SetNodeLabels, ResourceScope::Cluster),
        PlacementChange::EditSettings(_) | PlacementChange::Pause { .. } | PlacementChange::Resume => {
            (Action::SetPlacement, ResourceScope::Cluster)
        }
        // A tenant must not undo an operator's choice of nodes.
        PlacementChange::EditGroup { name, edit } if edit.is_pinned.is_some() => {
            (Action::ChangeMembers, ResourceScope::Group(name))
        }
        PlacementChange::EditGroup { name, .. } => (Action::SetGroupPlacement, ResourceScope::Group(name)),
        PlacementChange::Drain { .. } => (Action::DrainNode, ResourceScope::Cluster),
        PlacementChange::ConfigureLabels { .. }
        | PlacementChange::GrowCatalogVoters { .. }
        | PlacementChange::Decide(_) => return None,
    })
}

fn range_action(change: &RangeChange) -> Option<(Action, ResourceScope<'_>)> {
    // The first range determines the scope. That is safe, because the catalog refuses a group without ranges,
    // or with ranges of different names.
    fn sharded_scope(new: &NewSharded) -> ResourceScope<'_> {
        new.ranges.first().map_or(ResourceScope::Cluster, |range| ResourceScope::Group(&range.group.name))
    }
    Some(match change {
        RangeChange::Create(new) => (Action::CreateGroup, sharded_scope(new)),
        RangeChange::BeginImport(new) => (Action::BeginImport, sharded_scope(&new.sharded)),
        RangeChange::Shard { name, .. } => (Action::ShardGroup, ResourceScope::Group(name)),
        RangeChange::Begin { range, goal: ReshardingGoal::Merge, .. } => {
            (Action::MergeGroup, ResourceScope::Group(range))
        }
        RangeChange::Begin { range, .. } => (Action::SplitGroup, ResourceScope::Group(range)),
        RangeChange::Stop(name) => (Action::StopResharding, ResourceScope::Group(name)),
        RangeChange::Replace { range, .. } => (Action::ReplaceRange, ResourceScope::Group(range)),
        RangeChange::Finish(_) | RangeChange::RestoreBorder { .. } | RangeChange::Remove(_) => return None,
    })
}

impl CatalogState {
    /// Checks that the command's requester may make its change.
    pub fn allow_change(&self, command: &CatalogCommand, context: &AuthContext) -> Result<(), Denied> {
        let principal = command.requester.as_ref().map_or(Principal::Anonymous, Requester::principal);
        let required = match &command.change {
            // Nodes also propose these two on their own, so they need authorization only if they have a
            // requester.
            Change::ChangeCatalogVoters { .. } if command.requester.is_some() => {
                Some((Action::ChangeMembers, ResourceScope::Cluster))
            }
            Change::RaiseLevel { .. } if command.requester.is_some() => {
                Some((Action::FinalizeCluster, ResourceScope::Cluster))
            }
            change => self.change_action(change),
        };
        let Some((action, scope)) = required else { return Ok(()) };
        let caller = Caller { principal, address: None };
        self.check_action(&caller, action, scope, context)?;
        let allow_range = |range: &NewRange| self.allow_plugin(&caller, &range.group.plugin, context);
        match &command.change {
            Change::Ranges(RangeChange::Create(new)) => new.ranges.iter().try_for_each(allow_range),
            Change::Ranges(RangeChange::BeginImport(new)) => {
                new.sharded.ranges.iter().try_for_each(allow_range)
            }
            Change::Lifecycle(LifecycleChange::BeginImport(new)) => {
                self.allow_plugin(&caller, &new.group.plugin, context)
            }
            Change::CreateGroup(NewGroup { plugin, .. })
            | Change::UpgradeGroup { plugin: Some(plugin), .. } => {
                self.allow_plugin(&caller, plugin, context)
            }
            _ => Ok(()),
        }
    }

    /// Returns the action and scope to authorize for a change, or `None` if only nodes propose it.
    fn change_action<'a>(&'a self, change: &'a Change) -> Option<(Action, ResourceScope<'a>)> {
        Some(match change {
            Change::SetNodeStatus { .. } => (Action::SetNodeUse, ResourceScope::Cluster),
            Change::RemoveNode { .. } => (Action::RemoveNode, ResourceScope::Cluster),
            Change::PublishPlugin(plugin) => {
                (Action::UploadPlugin, ResourceScope::Tenant(plugin.reference.name.tenant()))
            }
            Change::RemovePlugin { reference } => {
                (Action::RemovePlugin, ResourceScope::Tenant(reference.name.tenant()))
            }
            Change::CreateGroup(new) => (Action::CreateGroup, ResourceScope::Group(&new.name)),
            Change::Lifecycle(change) => return lifecycle_action(change),
            Change::Placement(change) => return placement_action(change),
            Change::Ranges(change) => return range_action(change),
            Change::SetCheckpoints { name, .. } => (Action::SetCheckpoints, ResourceScope::Group(name)),
            Change::UpgradeGroup { name, .. } => (Action::UpgradeGroup, ResourceScope::Group(name)),
            Change::ReconfigureGroup { name, .. } => (Action::ReconfigureGroup, ResourceScope::Group(name)),
            Change::CancelUpgrade { name } => (Action::CancelUpgrade, ResourceScope::Group(name)),
            Change::ChangeMembers { name, .. } => (Action::ChangeMembers, ResourceScope::Group(name)),
            Change::DeleteGroup { name } => (Action::DeleteGroup, ResourceScope::Group(name)),
            Change::Access(change) => return self.access_action(change),
            // `ChangeCatalogVoters` is also proposed by nodes that were added to the cluster's configuration.
            Change::RegisterNode { .. }
            | Change::RecordPrepared { .. }
            | Change::RecordActivation { .. }
            | Change::CompleteMembersChange { .. }
            | Change::RecordRecovery { .. }
            | Change::RecordBrokenReplica { .. }
            | Change::RaiseLevel { .. }
            | Change::ChangeCatalogVoters { .. } => return None,
        })
    }

    fn access_action<'a>(&'a self, change: &'a AccessChange) -> Option<(Action, ResourceScope<'a>)> {
        Some(match change {
            AccessChange::CreateTenant { .. } => (Action::CreateTenant, ResourceScope::Cluster),
            AccessChange::ChangeTenant { .. } => (Action::ChangeTenant, ResourceScope::Cluster),
            AccessChange::DeleteTenant { .. } => (Action::DeleteTenant, ResourceScope::Cluster),
            AccessChange::PauseGroup { name, .. } => (Action::PauseGroup, ResourceScope::Group(name)),
            AccessChange::CreateToken(new) => (Action::CreateToken, grant_scope(&new.grant)),
            AccessChange::ChangeToken { token, .. } => (Action::ChangeToken, self.token_scope(*token)),
            AccessChange::RevokeToken { token } => (Action::RevokeToken, self.token_scope(*token)),
            AccessChange::ImportTokens(_) => (Action::ImportTokens, ResourceScope::Cluster),
            AccessChange::SetSecurity { .. } => (Action::SetSecurity, ResourceScope::Cluster),
            AccessChange::AllowMessages(grant) => (Action::AllowMessages, grant.receiver.resource_scope()),
            AccessChange::DisallowMessages(grant) => {
                (Action::DisallowMessages, grant.receiver.resource_scope())
            }
            AccessChange::CreateIssuer(new) => (Action::CreateIssuer, new.name.resource_scope()),
            AccessChange::SetIssuerKeys { name, .. } => (Action::SetIssuerKeys, name.resource_scope()),
            AccessChange::DeleteIssuer { name } => (Action::DeleteIssuer, name.resource_scope()),
            AccessChange::RecordSecurityPersisted { .. } => return None,
        })
    }

    /// Returns the scope of a token's grant. An unknown token counts as belonging to the cluster.
    fn token_scope(&self, token: TokenId) -> ResourceScope<'_> {
        self.access().token(token).map_or(ResourceScope::Cluster, |token| grant_scope(&token.grant))
    }

    /// The group that a change refers to by name.
    #[must_use]
    pub fn group_name_in<'a>(&'a self, change: &'a Change) -> Option<&'a GroupName> {
        match self.change_action(change)? {
            (_, ResourceScope::Group(name)) => Some(name),
            _ => None,
        }
    }

    /// Returns the tenant that a change affects, or an empty string if there is none.
    pub(crate) fn tenant_of(&self, change: &Change) -> String {
        if let Change::Access(AccessChange::ChangeTenant { name, .. } | AccessChange::DeleteTenant { name }) =
            change
        {
            return name.to_string();
        }
        match self.change_action(change) {
            Some((_, ResourceScope::Tenant(tenant))) => tenant.to_owned(),
            Some((_, ResourceScope::Group(name))) => name.tenant().to_owned(),
            Some((_, ResourceScope::Cluster | ResourceScope::Any)) | None => String::new(),
        }
    }
}
