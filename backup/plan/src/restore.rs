//! Adapts a restored group to the target cluster: its voter counts, plugin name, settings and rollback
//! history.

use crate::{HistoryId, Inventory, RestorableRange, Scope, Target};
use quorate_types::PluginDigest;
use std::collections::BTreeMap;

/// The number of hexadecimal digits of a digest in a generated plugin version.
const VERSION_DIGITS: usize = 12;

/// The number of a group's voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterCounts {
    /// The voters that hold data.
    pub replicas: u32,
    /// The voters that hold no data.
    pub witnesses: u32,
}

impl VoterCounts {
    /// Chooses the voters of a copy of this group in a cluster with `nodes` usable nodes.
    ///
    /// Requested counts are returned unchanged, even if they do not fit. The others follow the source as far as the
    /// nodes allow. A requested replica count describes the whole group, so it inherits no witnesses.
    #[must_use]
    pub fn fit(self, replicas: Option<u32>, witnesses: Option<u32>, nodes: u32) -> Self {
        if let Some(replicas) = replicas {
            return Self { replicas, witnesses: witnesses.unwrap_or(0) };
        }
        let replicas = self.replicas.min(nodes.saturating_sub(witnesses.unwrap_or(0))).max(1);
        let inherited = self.witnesses.min(nodes.saturating_sub(replicas)).min(replicas - 1);
        Self { replicas, witnesses: witnesses.unwrap_or(inherited) }
    }

    /// The number of nodes that the voters need.
    #[must_use]
    pub fn total(self) -> u32 {
        self.replicas.saturating_add(self.witnesses)
    }
}

/// The plugin that a restored group must run.
#[derive(Clone, Copy, Debug)]
pub struct RequiredPlugin<'a> {
    /// The digest of the component.
    pub digest: PluginDigest,
    /// The plugin's name in the source cluster, as `tenant/name@version`; empty if unknown.
    pub original: &'a str,
    /// The tenant of the source group.
    pub source_tenant: &'a str,
    /// The tenant of the new group.
    pub tenant: &'a str,
}

impl RequiredPlugin<'_> {
    /// Chooses the name under which the new group runs the plugin, given the target cluster's plugins.
    ///
    /// A name that is not published yet is always in the group's own tenant.
    #[must_use]
    pub fn reference(&self, published: &BTreeMap<String, PluginDigest>) -> String {
        let Self { digest, original, source_tenant, tenant } = *self;
        if source_tenant == tenant && published.get(original) == Some(&digest) {
            return original.to_owned();
        }
        let (_, unqualified) = original.split_once('/').unwrap_or_default();
        let own = format!("{tenant}/{unqualified}");
        if !unqualified.is_empty() && published.get(&own).is_none_or(|found| *found == digest) {
            return own;
        }
        let name = unqualified.split_once('@').map_or("plugin", |(name, _)| name);
        format!("{tenant}/{name}@restored-{}", &digest.to_string()[..VERSION_DIGITS])
    }
}

/// Returns the time as of which the restored group's settings are looked up. `entry_ms` is the log time of
/// the entry at `index`.
#[must_use]
pub fn settings_time_ms(target: Target, range: RestorableRange, index: u64, entry_ms: u64) -> u64 {
    match target {
        Target::Latest => u64::MAX,
        Target::Time(time_ms) | Target::Before(time_ms) => time_ms,
        Target::Index(_) if index == range.last => range.until_ms,
        Target::Index(_) => entry_ms,
    }
}

/// Whether the catalog snapshot from `snapshot_ms` is a better source for a group's settings at `time_ms`
/// than the base that was taken at `taken_ms`.
#[must_use]
pub fn prefers_snapshot(snapshot_ms: u64, taken_ms: u64, time_ms: u64) -> bool {
    snapshot_ms <= time_ms && !(snapshot_ms..=time_ms).contains(&taken_ms)
}

impl Inventory {
    /// Returns the catalog snapshots that may describe a group at `time_ms`, best first: the snapshots
    /// current at that time, then the snapshots current at the end of its restorable range (`until_ms`) in
    /// case the group was purged, and then the first snapshots after `time_ms`.
    #[must_use]
    pub fn candidate_snapshots(&self, id: &HistoryId, time_ms: u64, until_ms: u64) -> Vec<(u64, Scope)> {
        let (mut earlier, mut later) = (Vec::new(), Vec::new());
        for scope in [Scope::Group(id.name.logical()), Scope::Tenant(id.tenant())] {
            let Some(times) = self.catalogs.get(&(id.cluster, scope.clone())) else { continue };
            for limit_ms in [time_ms, until_ms.min(time_ms)] {
                earlier.extend(times.range(..=limit_ms).next_back().map(|time| (*time, scope.clone())));
            }
            later.extend(times.range(time_ms..).find(|time| **time > time_ms).map(|time| (*time, scope)));
        }
        earlier.sort_by(|left, right| right.cmp(left));
        earlier.dedup();
        later.sort();
        [earlier, later].concat()
    }
}

/// A plugin version in the source cluster: its name, and its digest if it was still published.
pub type SourceVersion = (String, Option<PluginDigest>);

/// Returns the plugin versions that a restored group can be rolled back to, oldest first, given those of its
/// source (`previous`).
///
/// A rollback must neither skip a version nor run different code, so the list has only the versions after the
/// newest one that the target cluster lacks. A group can use only the plugins of `tenants`.
#[must_use]
pub fn rollback_targets(
    previous: &[SourceVersion],
    tenants: [&str; 2],
    published: &BTreeMap<String, PluginDigest>,
) -> Vec<String> {
    let is_usable = |(reference, digest): &SourceVersion| {
        reference.split_once('/').is_some_and(|(tenant, _)| tenants.contains(&tenant))
            && digest.is_some_and(|digest| published.get(reference) == Some(&digest))
    };
    let first = previous.iter().rposition(|version| !is_usable(version)).map_or(0, |unusable| unusable + 1);
    previous[first..].iter().map(|(reference, _)| reference.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_settings_come_from_newer_of_catalog_snapshot_and_base_backup_preceding_restore_time() {
        // The snapshot is from time 20.
        for (taken_ms, time_ms, expected) in
            [(10, u64::MAX, true), (30, u64::MAX, false), (30, 25, true), (10, 15, false), (30, 15, false)]
        {
            assert_eq!(prefers_snapshot(20, taken_ms, time_ms), expected, "{taken_ms} {time_ms}");
        }
    }

    #[test]
    fn rollback_targets_include_only_plugin_versions_newer_than_last_unusable_one() {
        let [digest, other] = [0xab, 1].map(|byte| PluginDigest::from([byte; 32]));
        let published = [("a/kv@1", digest), ("a/kv@2", other), ("a/kv@3", digest), ("b/kv@1", digest)];
        let published = published.map(|(name, digest)| (name.to_owned(), digest)).into();
        let targets = |names: &[&str]| {
            let previous: Vec<_> = names.iter().map(|name| ((*name).to_owned(), Some(digest))).collect();
            rollback_targets(&previous, ["a", "a"], &published)
        };
        assert_eq!(targets(&["a/kv@1", "a/kv@3"]), ["a/kv@1", "a/kv@3"]);
        for unusable in ["a/kv@9", "a/kv@2", "b/kv@1"] {
            assert_eq!(targets(&["a/kv@1", unusable, "a/kv@3"]), ["a/kv@3"], "{unusable}");
        }
    }

    #[test]
    fn restored_group_keeps_original_voter_counts_unless_overridden_or_nodes_are_too_few() {
        for (source, replicas, witnesses, nodes, expected) in [
            ((5, 0), None, None, 7, (5, 0)),
            ((5, 0), None, None, 3, (3, 0)),
            ((2, 1), None, None, 3, (2, 1)),
            ((2, 1), None, None, 1, (1, 0)),
            ((2, 1), Some(3), None, 5, (3, 0)),
            ((3, 0), None, Some(1), 3, (2, 1)),
            ((1, 0), Some(3), None, 1, (3, 0)),
            ((0, 0), None, None, 0, (1, 0)),
        ] {
            let voters =
                VoterCounts { replicas: source.0, witnesses: source.1 }.fit(replicas, witnesses, nodes);
            assert_eq!((voters.replicas, voters.witnesses), expected, "{source:?} on {nodes} nodes");
        }
    }

    #[test]
    fn restored_plugin_keeps_its_name_unless_digest_or_tenant_differs() {
        let [digest, other] = [0xab, 1].map(|byte| PluginDigest::from([byte; 32]));
        let published = [("a/kv@1", digest), ("a/kv@2", other), ("shared/kv@3", digest)];
        let published = published.map(|(name, digest)| (name.to_owned(), digest)).into();
        for (original, tenant, expected) in [
            ("a/kv@1", "a", "a/kv@1"),
            ("a/kv@9", "a", "a/kv@9"),
            ("a/kv@1", "b", "b/kv@1"),
            ("a/kv@2", "a", "a/kv@restored-abababababab"),
            ("shared/kv@3", "a", "shared/kv@3"),
            ("shared/kv@4", "a", "a/kv@4"),
            ("", "a", "a/plugin@restored-abababababab"),
        ] {
            let reference =
                RequiredPlugin { digest, original, source_tenant: "a", tenant }.reference(&published);
            assert_eq!(reference, expected);
            assert!(reference.parse::<quorate_types::PluginReference>().is_ok(), "{reference}");
        }
    }
}
