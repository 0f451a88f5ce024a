//! Writes the controller's notices to the node's log.

use crate::RequestError;
use quorate_catalog::{CatalogState, catalog_group};
use quorate_node::control::{ChangeId, Notice};
use quorate_types::{GroupId, GroupName};

pub(super) fn log(catalog: &CatalogState, notice: &Notice) {
    match notice {
        Notice::Broken { group, replica, reason, plan, hosts_replacement } => {
            let group = group_name(catalog, *group);
            tracing::warn!(%group, %replica, renewal = ?plan, renew = hosts_replacement, why = reason, "replica is unusable");
        }
        Notice::BrokenRepeatedly { group, replica } => {
            let group = group_name(catalog, *group);
            tracing::error!(
                %group, %replica,
                "replicas of this group fail repeatedly on this node; check the node's disk and memory"
            );
        }
        Notice::ChangingMembers { group, members } => {
            let group = group_name(catalog, *group);
            let members = members.iter().map(|member| format!("{} {}", member.role, member.node));
            let members = members.collect::<Vec<_>>().join(", ");
            tracing::info!(%group, members, "changing group membership");
        }
        Notice::MembersRefused { group, reason } => {
            let group = group_name(catalog, *group);
            tracing::warn!(%group, why = reason, "membership change refused; retrying");
        }
        Notice::Activating { group, number, target } => {
            let group = group_name(catalog, *group);
            tracing::info!(%group, plugin = %target, number, "activating a plugin version or settings change");
        }
    }
}

/// Logs the outcome of a catalog change that the controller requested.
pub(super) fn log_change(catalog: &CatalogState, change: ChangeId, error: Option<&RequestError>) {
    match (change, error) {
        (ChangeId::Registration, None) => tracing::info!("registered with the cluster"),
        (ChangeId::Members(group), None) => {
            tracing::info!(group = %group_name(catalog, group), "membership change complete");
        }
        (_, None | Some(RequestError::ShuttingDown)) => {}
        (ChangeId::Registration, Some(error @ RequestError::CatalogRefused { .. })) => {
            tracing::error!(%error, "the cluster refused to register this node; retrying");
        }
        (_, Some(error)) => tracing::info!(?change, %error, "failed to update the catalog; retrying"),
    }
}

fn group_name(catalog: &CatalogState, group: GroupId) -> GroupName {
    catalog.group(group).map_or_else(|| catalog_group().name, |group| group.name.clone())
}
