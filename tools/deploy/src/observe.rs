//! Reads the part of a cluster's state that a plan depends on.

use super::Target;
use crate::groups::{describe_until, newest_detached};
use quorate_client::{Client, DescribeGroupResponse, Group, ListConsumersResponse, Node, Plugin};
use quorate_command::failure::Failure;
use quorate_proto::reason;
use quorate_runtime::ShardedCursor;
use quorate_schema::Description;
use quorate_types::{GroupName, PluginDigest, PluginName};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
};

/// What the cluster has of one plugin and its groups.
#[derive(Debug, Default)]
pub struct Observed {
    /// The published versions of the plugin.
    pub versions: Vec<Plugin>,
    /// Those of the target's groups that exist.
    pub groups: BTreeMap<GroupName, ObservedGroup>,
    /// For a missing group, the newest deleted group or unfinished restore that has its name.
    pub detached: BTreeMap<GroupName, Group>,
    pub nodes: Vec<Node>,
}

#[derive(Debug, Default)]
pub struct ObservedGroup {
    pub record: Group,
    /// The ranges of a sharded group. After a failed rollout, their versions and limits differ from the record's.
    pub ranges: Vec<Group>,
    /// Empty unless the target names consumers, or disables retention.
    pub consumers: BTreeSet<String>,
    /// The description of the running version, if it is typed and is to be checked for breaking changes. It is not
    /// set by [`observe`].
    pub description: Option<Description>,
}

impl ObservedGroup {
    /// Returns the group's record, followed by its ranges.
    pub(super) fn parts(&self) -> impl Iterator<Item = &Group> {
        iter::once(&self.record).chain(&self.ranges)
    }

    /// Whether the group, with all its ranges, runs this component.
    pub fn runs(&self, digest: PluginDigest) -> bool {
        self.parts().all(|part| part.plugin_digest[..] == digest.as_bytes()[..])
    }
}

/// Reads the state of `target`. It first waits for upgrades and reconfigurations in progress, which an interrupted
/// run may have left.
///
/// # Errors
/// Fails if a request fails, or such a change does not end within the client's deadline.
pub async fn observe(client: &Client, target: &Target) -> Result<Observed, Failure> {
    let mut observed = Observed { versions: versions(client, &target.plugin).await?, ..Observed::default() };
    observed.nodes = client.list_nodes().await?.nodes;
    for (name, spec) in &target.groups {
        let text = name.to_string();
        let record = match wait_for_changes(client, &text, 0).await {
            Err(failure) if failure.reason == reason::GROUP_NOT_FOUND => continue,
            described => described?.group.unwrap_or_default(),
        };
        let mut group = ObservedGroup { record, ..ObservedGroup::default() };
        if group.record.sharding.is_some() {
            group.ranges = client.list_groups_and_ranges(Some(name.tenant()), false).await?;
            group
                .ranges
                .retain(|range| range.name.parse::<GroupName>().is_ok_and(|range| range.logical() == *name));
        }
        let retains_events =
            group.record.limits.as_ref().is_some_and(|limits| limits.event_retention_ms() > 0);
        if retains_events && (!spec.consumers.is_empty() || spec.disables_retention()) {
            let listed = client.group(&text).list_consumers().await?;
            group.consumers = existing_consumers(&listed, &spec.consumers);
        }
        observed.groups.insert(name.clone(), group);
    }
    if observed.groups.len() < target.groups.len() {
        let listed = client.list_all_groups(Some(target.plugin.tenant())).await?;
        for name in target.groups.keys().filter(|name| !observed.groups.contains_key(*name)) {
            observed
                .detached
                .extend(newest_detached(&listed, name).map(|group| (name.clone(), group.clone())));
        }
    }
    Ok(observed)
}

/// Returns the names of the listed consumers. An interrupted creation can leave a consumer in only some ranges. If it
/// is `wanted`, it counts as missing, so that its creation is repeated.
fn existing_consumers(listed: &ListConsumersResponse, wanted: &BTreeSet<String>) -> BTreeSet<String> {
    let ranges = |cursor: &str| cursor.parse::<ShardedCursor>().map_or(1, |cursor| cursor.ranges.len());
    let all_ranges = ranges(&listed.newest_cursor);
    listed
        .consumers
        .iter()
        .filter(|consumer| !wanted.contains(&consumer.name) || ranges(&consumer.cursor) >= all_ranges)
        .map(|consumer| consumer.name.clone())
        .collect()
}

/// Lists the published versions of `plugin`.
pub async fn versions(client: &Client, plugin: &PluginName) -> Result<Vec<Plugin>, Failure> {
    let prefix = format!("{plugin}@");
    let mut plugins = client.list_plugins(Some(plugin.tenant())).await?;
    plugins.retain(|published| published.reference.starts_with(&prefix));
    Ok(plugins)
}

/// Describes a group once the responding node knows upgrade `number`, and no upgrade or reconfiguration is in
/// progress.
pub(super) async fn wait_for_changes(
    client: &Client,
    name: &str,
    number: u64,
) -> Result<DescribeGroupResponse, Failure> {
    describe_until(client, name, "a change", |described| {
        let is_current = described.group.as_ref().is_some_and(|group| group.upgrades_asked >= number);
        is_current && described.upgrades.last().is_none_or(|upgrade| upgrade.outcome.is_some())
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::Consumer;
    use quorate_runtime::WatchCursor;
    use quorate_types::{Cursor, GroupId};

    #[test]
    fn wanted_consumer_that_some_ranges_lack_is_missing() {
        let cursor = |count: u64| {
            let position = WatchCursor::Retained(Cursor::default());
            let mut cursor = ShardedCursor::from_unsharded(GroupId(1), position);
            let part = cursor.ranges[&GroupId(1)];
            cursor.ranges.extend((2..=count).map(|range| (GroupId(range), part)));
            cursor.to_string()
        };
        let consumer = |name: &str, count: u64| Consumer {
            name: name.to_owned(),
            cursor: cursor(count),
            ..Consumer::default()
        };
        let listed = ListConsumersResponse {
            consumers: vec![consumer("complete", 2), consumer("partial", 1), consumer("unnamed", 1)],
            newest_cursor: cursor(2),
        };
        let wanted = BTreeSet::from(["complete", "partial"].map(str::to_owned));
        assert_eq!(Vec::from_iter(existing_consumers(&listed, &wanted)), ["complete", "unnamed"]);
    }
}
