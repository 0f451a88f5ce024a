//! Decides which plugins belong to a tenant's backup.

use quorate_catalog::{CatalogState, Group};
use quorate_types::{PluginDigest, PluginReference, TenantName};

/// A plugin's digest, and the name under which a group ran it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginIdentity {
    pub digest: PluginDigest,
    /// The plugin's name, or `None` if the group's record does not have it.
    pub reference: Option<PluginReference>,
}

impl PluginIdentity {
    /// Uses only the group's own record, because other tenants may have published the same bytes under private names.
    #[must_use]
    pub fn in_group(group: &Group, digest: PluginDigest) -> Self {
        let upgrades = group.upgrades.iter().rev().map(|upgrade| (upgrade.digest, &upgrade.to));
        let first = group.upgrades.first().filter(|upgrade| upgrade.number == 1);
        let initial = first.map(|upgrade| (group.initial_plugin, &upgrade.from));
        let mut known = std::iter::once((group.digest, &group.plugin)).chain(upgrades).chain(initial);
        Self { digest, reference: known.find(|known| known.0 == digest).map(|known| known.1.clone()) }
    }
}

/// Returns whether the plugin is visible to the tenant, or is part of the history of one of its groups.
#[must_use]
pub fn may_download(state: &CatalogState, tenant: &TenantName, digest: PluginDigest) -> bool {
    let has_run = |group: &Group| {
        [group.digest, group.initial_plugin].contains(&digest)
            || group.upgrades.iter().any(|upgrade| upgrade.digest == digest)
    };
    state
        .plugins()
        .any(|plugin| plugin.digest == digest && state.is_plugin_visible(tenant, &plugin.reference))
        || state.groups().any(|group| group.name.tenant() == tenant.as_str() && has_run(group))
}
