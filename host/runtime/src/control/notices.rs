//! What an operator is told of the node's decisions, as lines of its log.

use crate::RequestError;
use quorate_catalog::{CatalogState, catalog_group};
use quorate_node::control::{ChangeId, Notice};
use quorate_types::{GroupId, GroupName};

pub(super) fn log(catalog: &CatalogState, notice: &Notice) {
    match notice {
        Notice::Broken { group, replica, why, renewal, renew } => {
            let group = name(catalog, *group);
            tracing::warn!(%group, %replica, ?renewal, renew, why, "a replica is of no use any more");
        }
        Notice::BreaksAgain { group, replica } => {
            let group = name(catalog, *group);
            tracing::error!(%group, %replica, "the replicas of this group on this node break again and again: look at its disk and its memory");
        }
        Notice::ChangesMembers { group, members } => {
            let group = name(catalog, *group);
            let members = members.iter().map(|member| format!("{} {}", member.role, member.node));
            let members = members.collect::<Vec<_>>().join(", ");
            tracing::info!(%group, members, "changing the members");
        }
        Notice::MembersRefused { group, why } => {
            let group = name(catalog, *group);
            tracing::warn!(%group, why, "a change of the members was refused; trying again");
        }
        Notice::Activates { group, number, target } => {
            let group = name(catalog, *group);
            tracing::info!(%group, plugin = %target, number, "activating another version or other settings");
        }
    }
}

/// What came of a change of the catalog.
pub(super) fn log_change(catalog: &CatalogState, change: ChangeId, error: Option<&RequestError>) {
    match (change, error) {
        (ChangeId::Registration, None) => tracing::info!("registered with the cluster"),
        (ChangeId::Members(group), None) => {
            tracing::info!(group = %name(catalog, group), "the members are as wanted");
        }
        (_, None | Some(RequestError::ShuttingDown)) => {}
        (ChangeId::Registration, Some(error @ RequestError::CatalogRefused { .. })) => {
            tracing::error!(%error, "the cluster does not take this node; trying again");
        }
        (_, Some(error)) => tracing::info!(?change, %error, "the catalog cannot be told yet; trying again"),
    }
}

fn name(catalog: &CatalogState, group: GroupId) -> GroupName {
    catalog.group(group).map_or_else(|| catalog_group().name, |group| group.name.clone())
}
