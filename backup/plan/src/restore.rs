//! How a restored group is fitted into the target cluster.

use quorate_types::PluginDigest;
use std::collections::BTreeMap;

/// The number of hexadecimal digits of a digest in a generated plugin version.
const VERSION_DIGITS: usize = 12;

/// The number of a group's voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Voters {
    /// The voters that hold data.
    pub replicas: u32,
    /// The voters that hold no data.
    pub witnesses: u32,
}

impl Voters {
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

/// The plugin that a restored group needs.
#[derive(Clone, Copy, Debug)]
pub struct NeededPlugin<'a> {
    /// The digest of its bytes.
    pub digest: PluginDigest,
    /// Its name in the source cluster, as `tenant/name@version`; empty if unknown.
    pub original: &'a str,
    /// The tenant of the source group.
    pub source_tenant: &'a str,
    /// The tenant of the new group.
    pub tenant: &'a str,
}

impl NeededPlugin<'_> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_follow_the_source_unless_requested() {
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
            let voters = Voters { replicas: source.0, witnesses: source.1 }.fit(replicas, witnesses, nodes);
            assert_eq!((voters.replicas, voters.witnesses), expected, "{source:?} on {nodes} nodes");
        }
    }

    #[test]
    fn a_plugin_keeps_its_name_unless_that_means_other_bytes_or_another_tenant() {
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
                NeededPlugin { digest, original, source_tenant: "a", tenant }.reference(&published);
            assert_eq!(reference, expected);
            assert!(reference.parse::<quorate_types::PluginReference>().is_ok(), "{reference}");
        }
    }
}
