//! Authorizes catalog changes that another node forwards.
//!
//! The forwarding node's permissions may be stale, so the catalog's leader repeats the check for the original
//! requester.

use super::{AccessChange, Act, At, Caller, Denied, Grant, Named, Of, Requester, Who};
use crate::{
    CatalogCommand, CatalogState, Change, Goal, LifecycleChange, NewGroup, NewRange, NewSharded,
    PlacementChange, RangeChange,
};
use quorate_types::{GroupName, TokenId};

/// Returns the scope in which a grant applies.
fn of_grant(grant: &Grant) -> Of<'_> {
    grant.tenant().map_or(Of::Cluster, |tenant| Of::Tenant(tenant.as_str()))
}

fn act_of_lifecycle(change: &LifecycleChange) -> Option<(Act, Of<'_>)> {
    Some(match change {
        LifecycleChange::SoftDelete(name) => (Act::DeleteGroup, Of::Group(name)),
        LifecycleChange::Undelete(name) => (Act::UndeleteGroup, Of::Group(name)),
        LifecycleChange::SetRetention { .. } => (Act::DeleteRetention, Of::Cluster),
        LifecycleChange::BeginImport(new) => (Act::BeginImport, Of::Group(&new.group.name)),
        LifecycleChange::RenewImport(name) | LifecycleChange::StateUploaded(name) => {
            (Act::UploadState, Of::Group(name))
        }
        LifecycleChange::FinishImport(name) => (Act::FinishImport, Of::Group(name)),
        LifecycleChange::RecordBackup(record) => (Act::RecordBackup, record.scope.of()),
        LifecycleChange::Expire | LifecycleChange::Evict(_) => return None,
    })
}

fn act_of_placement(change: &PlacementChange) -> Option<(Act, Of<'_>)> {
    Some(match change {
        PlacementChange::EditLabels { .. } => (Act::SetNodeLabels, Of::Cluster),
        PlacementChange::EditSettings(_) | PlacementChange::Pause { .. } | PlacementChange::Resume => {
            (Act::SetPlacement, Of::Cluster)
        }
        // A tenant must not undo an operator's choice of nodes.
        PlacementChange::EditGroup { name, edit } if edit.is_pinned.is_some() => {
            (Act::ChangeMembers, Of::Group(name))
        }
        PlacementChange::EditGroup { name, .. } => (Act::SetGroupPlacement, Of::Group(name)),
        PlacementChange::Drain { .. } => (Act::DrainNode, Of::Cluster),
        PlacementChange::ConfigureLabels { .. }
        | PlacementChange::GrowOwnVoters { .. }
        | PlacementChange::Decide(_) => return None,
    })
}

fn act_of_ranges(change: &RangeChange) -> Option<(Act, Of<'_>)> {
    // The catalog refuses a group without ranges, or with ranges of different names.
    fn of_new(new: &NewSharded) -> Of<'_> {
        new.ranges.first().map_or(Of::Cluster, |range| Of::Group(&range.group.name))
    }
    Some(match change {
        RangeChange::Create(new) => (Act::CreateGroup, of_new(new)),
        RangeChange::BeginImport(new) => (Act::BeginImport, of_new(&new.sharded)),
        RangeChange::Shard { name, .. } => (Act::ShardGroup, Of::Group(name)),
        RangeChange::Begin { range, goal: Goal::Merge, .. } => (Act::MergeGroup, Of::Group(range)),
        RangeChange::Begin { range, .. } => (Act::SplitGroup, Of::Group(range)),
        RangeChange::Stop(name) => (Act::StopResharding, Of::Group(name)),
        RangeChange::Replace { range, .. } => (Act::ReplaceRange, Of::Group(range)),
        RangeChange::Finish(_) | RangeChange::RestoreBorder { .. } | RangeChange::Remove(_) => return None,
    })
}

impl CatalogState {
    /// Checks that the command's requester may make its change.
    pub fn allow_change(&self, command: &CatalogCommand, at: &At) -> Result<(), Denied> {
        let who = command.requester.as_ref().map_or(Who::Anyone, Requester::who);
        let asked = match &command.change {
            // Nodes also propose these two on their own, so they need authorization only if they have a
            // requester.
            Change::ChangeOwnVoters { .. } if command.requester.is_some() => {
                Some((Act::ChangeMembers, Of::Cluster))
            }
            Change::RaiseLevel { .. } if command.requester.is_some() => {
                Some((Act::FinalizeCluster, Of::Cluster))
            }
            change => self.act_of(change),
        };
        let Some((act, of)) = asked else { return Ok(()) };
        let caller = Caller { who, from: None };
        self.check(&caller, act, of, at)?;
        let allow_range = |range: &NewRange| self.allow_plugin(&caller, &range.group.plugin, at);
        match &command.change {
            Change::Ranges(RangeChange::Create(new)) => new.ranges.iter().try_for_each(allow_range),
            Change::Ranges(RangeChange::BeginImport(new)) => {
                new.sharded.ranges.iter().try_for_each(allow_range)
            }
            Change::Lifecycle(LifecycleChange::BeginImport(new)) => {
                self.allow_plugin(&caller, &new.group.plugin, at)
            }
            Change::CreateGroup(NewGroup { plugin, .. })
            | Change::UpgradeGroup { plugin: Some(plugin), .. } => self.allow_plugin(&caller, plugin, at),
            _ => Ok(()),
        }
    }

    /// Returns the action and scope to authorize for a change, or `None` if only nodes propose it.
    fn act_of<'a>(&'a self, change: &'a Change) -> Option<(Act, Of<'a>)> {
        Some(match change {
            Change::SetNodeStatus { .. } => (Act::SetNodeUse, Of::Cluster),
            Change::RemoveNode { .. } => (Act::RemoveNode, Of::Cluster),
            Change::PublishPlugin(plugin) => (Act::UploadPlugin, Of::Tenant(plugin.reference.name.tenant())),
            Change::RemovePlugin { reference } => (Act::RemovePlugin, Of::Tenant(reference.name.tenant())),
            Change::CreateGroup(new) => (Act::CreateGroup, Of::Group(&new.name)),
            Change::Lifecycle(change) => return act_of_lifecycle(change),
            Change::Placement(change) => return act_of_placement(change),
            Change::Ranges(change) => return act_of_ranges(change),
            Change::SetCheckpoints { name, .. } => (Act::SetCheckpoints, Of::Group(name)),
            Change::UpgradeGroup { name, .. } => (Act::UpgradeGroup, Of::Group(name)),
            Change::ReconfigureGroup { name, .. } => (Act::ReconfigureGroup, Of::Group(name)),
            Change::CancelUpgrade { name } => (Act::CancelUpgrade, Of::Group(name)),
            Change::ChangeMembers { name, .. } => (Act::ChangeMembers, Of::Group(name)),
            Change::DeleteGroup { name } => (Act::DeleteGroup, Of::Group(name)),
            Change::Access(change) => return self.act_of_access(change),
            // `ChangeOwnVoters` is also proposed by nodes that were added to the cluster's configuration.
            Change::RegisterNode { .. }
            | Change::NotePrepared { .. }
            | Change::NoteActivation { .. }
            | Change::CompleteMembersChange { .. }
            | Change::NoteRecovery { .. }
            | Change::NoteBroken { .. }
            | Change::RaiseLevel { .. }
            | Change::ChangeOwnVoters { .. } => return None,
        })
    }

    fn act_of_access<'a>(&'a self, change: &'a AccessChange) -> Option<(Act, Of<'a>)> {
        Some(match change {
            AccessChange::CreateTenant { .. } => (Act::CreateTenant, Of::Cluster),
            AccessChange::ChangeTenant { .. } => (Act::ChangeTenant, Of::Cluster),
            AccessChange::DeleteTenant { .. } => (Act::DeleteTenant, Of::Cluster),
            AccessChange::PauseGroup { name, .. } => (Act::PauseGroup, Of::Group(name)),
            AccessChange::CreateToken(new) => (Act::CreateToken, of_grant(&new.grant)),
            AccessChange::ChangeToken { token, .. } => (Act::ChangeToken, self.of_token(*token)),
            AccessChange::RevokeToken { token } => (Act::RevokeToken, self.of_token(*token)),
            AccessChange::ImportTokens(_) => (Act::ImportTokens, Of::Cluster),
            AccessChange::SetSecurity { .. } => (Act::SetSecurity, Of::Cluster),
            AccessChange::NoteSecurityKept { .. } => return None,
        })
    }

    /// Returns the scope of a token's grant. An unknown token counts as belonging to the cluster.
    fn of_token(&self, token: TokenId) -> Of<'_> {
        self.access().token(token).map_or(Of::Cluster, |token| of_grant(&token.grant))
    }

    /// The group that a change refers to by name.
    #[must_use]
    pub fn group_name_in<'a>(&'a self, change: &'a Change) -> Option<&'a GroupName> {
        match self.act_of(change)? {
            (_, Of::Group(name)) => Some(name),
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
        match self.act_of(change) {
            Some((_, Of::Tenant(tenant))) => tenant.to_owned(),
            Some((_, Of::Group(name))) => name.tenant().to_owned(),
            Some((_, Of::Cluster | Of::Anybody)) | None => String::new(),
        }
    }
}
