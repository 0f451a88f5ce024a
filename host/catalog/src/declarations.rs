//! Finds the groups that a gateway uses, from what their plugins declare.

use crate::CatalogState;
use quorate_types::{Declarations, GroupName, PluginDigest};

impl CatalogState {
    /// Returns what a group's plugin declares, if the plugin belongs to the same tenant and the group bears its name:
    /// `PLUGIN`, or `PLUGIN-I-of-N` for a partition. A copy under another name is therefore an ordinary group.
    #[must_use]
    pub fn declarations(&self, group: &GroupName) -> Declarations {
        let Some(plugin) = self.group_named(group).and_then(|group| self.plugin(&group.plugin)) else {
            return Declarations::default();
        };
        let name = &plugin.reference.name;
        if name.tenant() != group.tenant() || !is_named_after(group.name(), name.name()) {
            return Declarations::default();
        }
        match plugin.declarations {
            None => before_0_5::assumed(name.name()),
            Some(declared) if declared == Declarations::default() => before_0_5::built_in(plugin.digest),
            Some(declared) => declared,
        }
    }
}

fn is_named_after(group: &str, plugin: &str) -> bool {
    let is_partition = |suffix: &str| {
        let numbers = suffix.strip_prefix('-').and_then(|suffix| suffix.split_once("-of-"));
        numbers.is_some_and(|(index, count)| index.parse::<u32>().and(count.parse::<u32>()).is_ok())
    };
    group.strip_prefix(plugin).is_some_and(|suffix| suffix.is_empty() || is_partition(suffix))
}

/// Migrates the plugins from before there were declarations. Nothing here applies to a plugin that is new.
mod before_0_5 {
    use super::{Declarations, PluginDigest};

    const DATA: Declarations = Declarations { enforces_namespaces: true, holds_leases: false };
    const LEASES: Declarations = Declarations { enforces_namespaces: true, holds_leases: true };
    /// The components in the gateways of 0.2, 0.3 and 0.4, which those gateways and restores may still upload.
    const BUILT_IN: [(&str, Declarations); 6] = [
        ("7ecf3d3ce4542303d5327b1a05ce42ce67a6993efb825809c2237a22af2f4848", DATA),
        ("fa4a364980eec01e363006fd4f643853831312c6d8dccd7cae14ce7e07c53b83", LEASES),
        ("313633c0d1af4cee369fc3dff8f85fda0cf2eeec418d0932423fb6808712ecfa", DATA),
        ("0ecca217da68d8d90074b7403285782b7afaa7db6a8b9d345ef366443341a418", LEASES),
        ("d58c628c04be7d382986bbcc2716b2d36ea24dd1b27f5d80e47722145599ac8b", DATA),
        ("8469cf1f5f12769c051b53af5bc9533b9af6e22f4a7459d815e133ae43620553", LEASES),
    ];

    pub(super) fn built_in(digest: PluginDigest) -> Declarations {
        let found = BUILT_IN.iter().find(|(known, _)| known.parse().ok() == Some(digest));
        found.map_or_default(|(_, declarations)| *declarations)
    }

    /// Returns what 0.4.0 assumed about a plugin that it published.
    pub(super) fn assumed(name: &str) -> Declarations {
        match name {
            "config" => DATA,
            "naming" => LEASES,
            _ => Declarations::default(),
        }
    }
}
