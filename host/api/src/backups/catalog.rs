//! Builds the parts of a catalog export.

use super::messages::membership;
use crate::{access::matches_tenant, convert, issuers::describe_settings, placement, tenancy};
use bytes::Bytes;
use quorate_catalog::{CatalogState, Issuer, Phase, Token, limits::UPGRADES_MAX};
use quorate_proto::v1::{self, ExportCatalogRequest, ExportCatalogResponse};
use quorate_runtime::{GroupView, NodeHandle, backups::Parts};
use quorate_types::{GroupId, Level, TenantName};
use std::{collections::BTreeSet, iter, sync::Arc};

/// The maximum number of records of each kind in one message.
const RECORDS_MAX: usize = 100;
/// The maximum number of issuers in one message. Each can have 128 KiB.
const ISSUERS_MAX: usize = 8;

/// Returns `first`, followed by the records that `request` selects. The request's tenant filter must already
/// be restricted to the caller's tenant.
pub(super) fn parts(
    node: NodeHandle,
    state: Arc<CatalogState>,
    request: ExportCatalogRequest,
    first: ExportCatalogResponse,
) -> Parts<ExportCatalogResponse> {
    let with_issuers_and_grants = first.has_issuers_and_grants;
    let records =
        iter::once_with(move || records(&node, &state, &request, with_issuers_and_grants)).flatten();
    Box::new(iter::once(first).chain(records).map(Ok))
}

fn records(
    node: &NodeHandle,
    state: &CatalogState,
    request: &ExportCatalogRequest,
    with_issuers_and_grants: bool,
) -> Vec<ExportCatalogResponse> {
    let is_selected = |tenant: &str| matches_tenant(tenant, &request.tenant);
    let access = state.access();
    let mut tenants = access.tenants().filter(|tenant| is_selected(tenant.name.as_str()));
    let mut plugins = state.plugins().filter(|plugin| is_selected(plugin.reference.name.tenant()));
    let mut groups = state
        .groups()
        .filter(|group| is_selected(group.name.tenant()) && !matches!(group.phase, Phase::Importing(_)));
    let mut tokens = access
        .tokens()
        .filter(|token| request.access && is_selected(token.grant.tenant().map_or("", TenantName::as_str)));
    let mut audit = state.audit().filter(|record| request.access && is_selected(&record.tenant));
    let mut issuers =
        access.issuers().filter(|issuer| with_issuers_and_grants && is_selected(issuer.name.owner()));
    let mut grants = access
        .message_grants()
        .filter(|grant| with_issuers_and_grants && is_selected(grant.receiver.tenant().as_str()))
        .map(|grant| v1::MessageGrant {
            sender: grant.sender.to_string(),
            receiver: grant.receiver.to_string(),
        });
    let mut seen = BTreeSet::new();
    let parts = iter::repeat_with(|| {
        let groups = node.backups.group_views(groups.by_ref().take(RECORDS_MAX));
        let paused = groups.iter().filter(|group| access.paused_groups().contains(&group.id));
        ExportCatalogResponse {
            tenants: tenants
                .by_ref()
                .take(RECORDS_MAX)
                .map(|tenant| tenancy::tenant(tenant, (0, 0), None))
                .collect(),
            plugins: plugins.by_ref().take(RECORDS_MAX).map(convert::plugin).collect(),
            groups: groups.iter().map(|group| exported_group(state, group)).collect(),
            paused_groups: paused.map(|group| group.id.0).collect(),
            versions: groups.iter().filter_map(|group| versions(state, group.id, &mut seen)).collect(),
            tokens: tokens.by_ref().take(RECORDS_MAX).map(exported_token).collect(),
            audit: audit.by_ref().take(RECORDS_MAX).map(tenancy::audit_record).collect(),
            issuers: issuers.by_ref().take(ISSUERS_MAX).map(exported_issuer).collect(),
            message_grants: grants.by_ref().take(RECORDS_MAX).collect(),
            ..Default::default()
        }
    });
    parts.take_while(|part| *part != ExportCatalogResponse::default()).collect()
}

pub(super) fn settings(state: &CatalogState) -> v1::ClusterSettings {
    v1::ClusterSettings {
        delete_retention_ms: state.delete_retention_ms(),
        placement: placement::messages::status(state).settings.filter(|_| state.level() >= Level::PLACEMENT),
    }
}

/// Returns the plugin versions of a group, or of a range's sharded group. Returns `None` if that group is in
/// `seen` or cannot be rolled back.
fn versions(state: &CatalogState, id: GroupId, seen: &mut BTreeSet<GroupId>) -> Option<v1::GroupVersions> {
    let group = state.group(id)?;
    let top_level = state.top_level_record(group);
    let previous = top_level.previous_plugins();
    if previous.is_empty() || !seen.insert(top_level.id) {
        return None;
    }
    let recent = previous[previous.len().saturating_sub(UPGRADES_MAX)..].iter().copied();
    let plugins = recent.chain([&top_level.plugin]).map(|reference| v1::PluginIdentity {
        digest: (state.plugin(reference))
            .map_or_else(Bytes::new, |plugin| Bytes::copy_from_slice(plugin.digest.as_bytes())),
        reference: reference.to_string(),
    });
    Some(v1::GroupVersions { group: top_level.id.0, plugins: plugins.collect() })
}

fn exported_group(state: &CatalogState, group: &GroupView) -> v1::Group {
    let sharded = state.group(group.id).and_then(|record| state.sharded_of(record));
    v1::Group { range: sharded.map(|sharded| membership(sharded, group.id)), ..convert::group(group) }
}

fn exported_issuer(issuer: &Issuer) -> v1::ExportedIssuer {
    v1::ExportedIssuer {
        name: issuer.name.to_string(),
        settings: Some(describe_settings(issuer.settings.clone())),
        keys: issuer.keys.clone(),
    }
}

fn exported_token(token: &Token) -> v1::ExportedToken {
    v1::ExportedToken {
        token: Some(tenancy::token(token)),
        secret_digest: Bytes::copy_from_slice(token.secret.as_bytes()),
    }
}
