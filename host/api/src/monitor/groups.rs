//! Searches groups, their replicas and consumers, and the plugins that they run.

use super::{
    Call,
    paging::{Search, count, page},
    survey::Survey,
};
use crate::{ApiError, access::matches_tenant, convert, validate};
use quorate_catalog::{CatalogState, Group, catalog_group};
use quorate_proto::v1::{self, groups_server::Groups};
use quorate_runtime::{
    RequestError,
    monitor::{GroupStatus, Health, Observations},
};
use quorate_types::{GroupId, GroupName, NodeId, PluginName, PluginReference};
use std::collections::{BTreeMap, BTreeSet};

/// A group or range, or a sharded group with all its ranges.
struct Row<'a> {
    record: &'a Group,
    /// The Raft groups that hold the data.
    parts: Vec<&'a Group>,
    /// The number of ranges in a sharded group's map; otherwise 0.
    ranges: usize,
    /// The number of leading parts that may own keys. The others were emptied.
    owners: usize,
}

impl<'a> Row<'a> {
    fn all(state: &'a CatalogState, expands_ranges: bool) -> impl Iterator<Item = Self> {
        let single = state.groups().filter(move |group| expands_ranges || group.range.is_none());
        let sharded = state.sharded_groups().filter(move |_| !expands_ranges).map(|sharded| Self {
            record: &sharded.record,
            parts: sharded.groups().filter_map(|id| state.group(id)).collect(),
            ranges: sharded.ranges.len(),
            owners: sharded.owners().count(),
        });
        single.map(|record| Self { record, parts: vec![record], ranges: 0, owners: 1 }).chain(sharded)
    }

    fn status(&self, observations: &Observations) -> GroupStatus {
        if self.ranges == 0 {
            return observations.status(self.record);
        }
        let mut status = GroupStatus::default();
        for (index, range) in self.parts.iter().enumerate() {
            status.add_range(&observations.status(range), index >= self.owners);
        }
        status
    }
}

/// Matches every plugin, every version of one, or one version.
fn plugin_filter(text: &str) -> Result<impl Fn(&PluginReference) -> bool + use<>, ApiError> {
    let (name, version): (Option<PluginName>, Option<PluginReference>) = match text {
        "" => (None, None),
        _ if text.contains('@') => (None, Some(validate::name("plugin", text)?)),
        _ => (Some(validate::name("plugin", text)?), None),
    };
    Ok(move |plugin: &PluginReference| {
        name.as_ref().is_none_or(|name| plugin.name == *name)
            && version.as_ref().is_none_or(|version| plugin == version)
    })
}

pub(super) async fn search(
    mut call: Call,
    request: v1::SearchGroupsRequest,
) -> Result<v1::SearchGroupsResponse, ApiError> {
    let (search, is_plugin) = (Search::new(&request.contains), plugin_filter(&request.plugin)?);
    let state = call.catalog().await?;
    if request.node != 0 && state.node(NodeId(request.node)).is_none() {
        return Err(RequestError::NodeNotFound { node: NodeId(request.node) }.into());
    }
    let observations = Survey::collect(&mut call, &request.tenant, false).await.observations();
    let _permit = call.admit().await?;
    let (mut matches, mut troubled) = (Vec::new(), 0);
    for row in Row::all(&state, request.ranges) {
        let is_selected = matches_tenant(row.record.name.tenant(), &request.tenant)
            && row.record.phase.is_active() != request.detached
            && row.parts.iter().any(|part| is_plugin(&part.plugin))
            && (request.node == 0
                || row.parts.iter().any(|part| part.replica_on(NodeId(request.node)).is_some()));
        let name = is_selected.then(|| row.record.name.to_string());
        let Some(name) = name.filter(|name| search.matches([name])) else { continue };
        let status = row.status(&observations);
        let is_unhealthy = !request.detached && status.health != Health::Healthy;
        troubled += u32::from(is_unhealthy);
        if is_unhealthy || !request.troubled {
            matches.push((name, (row, status)));
        }
    }
    let (rows, next_page_token, total) = page(matches, request.page_size, &request.page_token)?;
    let views = call.api.node.monitor.group_views(rows.iter().map(|(row, _)| row.record));
    let groups = (rows.iter().zip(&views))
        .map(|((row, status), view)| {
            summary(call.auth.redact_group(convert::group(view)), status, row.ranges)
        })
        .collect();
    Ok(v1::SearchGroupsResponse { groups, next_page_token, total, coverage: Some(call.coverage()), troubled })
}

fn summary(group: v1::Group, status: &GroupStatus, ranges: usize) -> v1::GroupSummary {
    let health = match status.health {
        Health::Healthy => v1::GroupHealth::Healthy,
        Health::Unknown => v1::GroupHealth::Unspecified,
        Health::Degraded => v1::GroupHealth::Degraded,
        Health::Unavailable => v1::GroupHealth::Unavailable,
    };
    let issues: BTreeSet<_> = status.issues.iter().map(|issue| issue.kind()).collect();
    v1::GroupSummary {
        group: Some(v1::Group { leader_node: convert::node_or_zero(status.leader), ..group }),
        health: health.into(),
        troubles: issues.into_iter().map(str::to_owned).collect(),
        state_bytes: status.state_bytes,
        ranges: count(ranges),
    }
}

pub(super) async fn replicas(
    mut call: Call,
    request: v1::ListReplicasRequest,
) -> Result<v1::ListReplicasResponse, ApiError> {
    let name: GroupName = validate::name("name", &request.name)?;
    let groups =
        if name == catalog_group().name { Vec::new() } else { call.groups_named(&request.name).await? };
    if groups.iter().any(|group| group.name != name) {
        return Err(RequestError::RangeRequired { name }.into());
    }
    let (nodes, describe) =
        (call.nodes(0, &groups)?, |_| v1::DescribeGroupRequest { name: request.name.clone() });
    let responses = call.fan_out(&nodes, describe, |api, request| api.describe(request)).await;
    let replicas = responses.into_values().filter_map(|response| response.replica).collect();
    Ok(v1::ListReplicasResponse { replicas, coverage: Some(call.coverage()) })
}

pub(super) async fn consumers(
    mut call: Call,
    request: v1::SearchConsumersRequest,
) -> Result<v1::SearchConsumersResponse, ApiError> {
    let (state, search) = (call.catalog().await?, Search::new(&request.contains));
    let survey = Survey::collect(&mut call, &request.tenant, true).await;
    let _permit = call.admit().await?;
    let mut newest = BTreeMap::new();
    for replica in survey.reports.values().flat_map(|report| &report.replicas) {
        let known = newest.entry(GroupId(replica.group)).or_insert(replica);
        if replica.applied > known.applied {
            *known = replica;
        }
    }
    let mut lags = BTreeMap::<String, v1::ConsumerLag>::new();
    for (id, replica) in newest.into_iter().filter(|(_, replica)| !replica.consumers.is_empty()) {
        let Some(group) = state.group(id).filter(|group| group.phase.is_active()) else { continue };
        let group = group.name.logical().to_string();
        for part in replica.consumers.iter().filter(|part| search.matches([&group, &part.name])) {
            let lag = lags.entry(format!("{group} {}", part.name)).or_default();
            (lag.group, lag.name) = (group.clone(), part.name.clone());
            lag.pending_events += part.pending_events;
            lag.pending_bytes += part.pending_bytes;
            lag.oldest_pending_ms = lag.oldest_pending_ms.into_iter().chain(part.oldest_pending_ms).min();
        }
    }
    let (consumers, next_page_token, total) = page(lags, request.page_size, &request.page_token)?;
    Ok(v1::SearchConsumersResponse { consumers, next_page_token, total, coverage: Some(call.coverage()) })
}

pub(super) async fn plugins(
    mut call: Call,
    request: v1::SearchPluginsRequest,
) -> Result<v1::SearchPluginsResponse, ApiError> {
    validate::tenant(&request.tenant)?;
    let (state, search) = (call.catalog().await?, Search::new(&request.contains));
    let (_permit, own) = (call.admit().await?, call.auth.visible_tenant());
    let mut users = BTreeMap::<_, u32>::new();
    for Row { record, .. } in Row::all(&state, false) {
        if record.phase.is_active() && own.is_none_or(|own| own.as_str() == record.name.tenant()) {
            *users.entry(&record.plugin).or_default() += 1;
        }
    }
    let matches = state
        .plugins()
        .filter(|plugin| matches_tenant(plugin.reference.name.tenant(), &request.tenant))
        .filter(|plugin| own.is_none_or(|own| state.is_plugin_visible(own, &plugin.reference)))
        .map(|plugin| (plugin.reference.to_string(), plugin))
        .filter(|(reference, _)| search.matches([reference]));
    let (plugins, next_page_token, total) = page(matches, request.page_size, &request.page_token)?;
    let plugins = plugins.into_iter().map(|plugin| v1::PluginSummary {
        plugin: Some(convert::plugin(plugin)),
        groups: users.get(&plugin.reference).copied().unwrap_or(0),
    });
    Ok(v1::SearchPluginsResponse {
        plugins: plugins.collect(),
        next_page_token,
        total,
        coverage: Some(call.coverage()),
    })
}
