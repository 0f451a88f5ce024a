//! Builds the metrics of tenants. Only the catalog's leader exports quota metrics, because the other nodes
//! report their usage to it.

use super::{Family, Labels, NodeMetrics};
use crate::quotas::TenantQuotas;
use quorate_catalog::Tenant;
use quorate_types::TenantShare;

/// Returns each quota of a tenant as its name in error messages, its usage, and its limit if one is set.
fn quotas(
    tenant: &Tenant,
    (groups, plugin_bytes): (u64, u64),
    share: TenantShare,
) -> [(&'static str, u64, Option<u64>); 8] {
    let max = &tenant.quotas;
    [
        ("groups", groups, max.groups_max),
        ("plugin_bytes", plugin_bytes, max.plugin_bytes_max),
        ("stored_bytes", share.stored.counted, max.stored_bytes_max),
        ("commands_per_second", share.used.commands, max.rates_max.commands),
        ("fuel_per_second", share.used.fuel, max.rates_max.fuel),
        ("watches", share.peak_resources.watches, max.per_node_max.watches),
        ("connections", share.peak_resources.connections, max.per_node_max.connections),
        ("plugin_memory_bytes", share.peak_resources.memory_bytes, max.per_node_max.memory_bytes),
    ]
}

impl NodeMetrics {
    /// Returns the gauge of the tenants that are throttled on this node. Every node exports it.
    pub(super) fn throttled_tenants(&self) -> Family {
        let tenants = self.meters.all().into_iter().filter(|(_, meter)| meter.load().is_throttled());
        Family::gauges(
            "quorate_tenant_gives_way",
            "1 for each tenant that is throttled on this node to protect a tenant with a much lighter load.",
            tenants
                .take(self.config.current().metrics_groups_max)
                .map(|(tenant, _)| (vec![("tenant", tenant)], 1_u64)),
        )
    }

    pub(super) fn tenants(&self, tenant_quotas: &TenantQuotas) -> [Family; 2] {
        let (mut used, mut allowed) = (Vec::new(), Vec::new());
        let state = self.cluster.catalog_state();
        let shares = tenant_quotas.shares_for_node(self.cluster.node(), None);
        let shown = if shares.is_some() { self.config.current().metrics_groups_max } else { 0 };
        for tenant in state.access().tenants().take(shown) {
            let share = shares.as_ref().and_then(|shares| shares.get(&tenant.name)).copied();
            let usage = state.tenant_usage(tenant.name.as_str());
            for (quota, value, max) in quotas(tenant, usage, share.unwrap_or_default()) {
                let labels: Labels = vec![("tenant", tenant.name.to_string()), ("quota", quota.to_owned())];
                allowed.extend(max.map(|max| (labels.clone(), max)));
                used.push((labels, value));
            }
        }
        [
            Family::gauges(
                "quorate_tenant_quota_used",
                "A tenant's quota usage across all nodes. For watches, connections and memory, its highest \
                 usage on any one node.",
                used,
            ),
            Family::gauges(
                "quorate_tenant_quota_max",
                "A tenant's limit for each quota that is set.",
                allowed,
            ),
        ]
    }
}
