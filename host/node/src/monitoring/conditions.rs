//! Finds the conditions of tenants and groups, for both the list of problems and the timeline.

use super::{Condition, Observations, nacos::missing_gateways, quota_conditions};
use quorate_catalog::CatalogState;
use quorate_types::{GroupId, NodeId, TenantShares};

/// What a node knows about the cluster's tenants and groups.
pub struct ClusterFacts<'a> {
    pub state: &'a CatalogState,
    /// Empty if the usage is unknown.
    pub usage: &'a TenantShares,
    pub observations: &'a Observations,
    /// Returns the log time of a replica's last applied entry, or 0 if it is unknown.
    pub applied_time_ms: &'a (dyn Fn(NodeId, GroupId) -> u64 + Sync),
    pub now_ms: u64,
}

impl<'a> ClusterFacts<'a> {
    /// Returns the conditions of the selected tenants and their groups, and of the backups that cover them.
    pub fn conditions(&self, is_selected: impl Fn(&str) -> bool) -> Vec<Condition<'a>> {
        let Self { state, usage, observations, now_ms, .. } = *self;
        let scopes = state.backups().map(|record| &record.scope);
        let overdue = scopes.filter(|scope| {
            scope.tenant().is_none_or(&is_selected) && state.is_backup_overdue(scope, now_ms)
        });
        let mut conditions: Vec<_> = overdue.map(Condition::BackupOverdue).collect();
        let issuers = state.access().issuers().filter(|issuer| is_selected(issuer.name.owner()));
        let stale = issuers.filter(|issuer| issuer.has_stale_keys(now_ms));
        conditions.extend(stale.map(|issuer| Condition::IssuerKeysStale(&issuer.name)));
        for tenant in state.access().tenants().filter(|tenant| is_selected(tenant.name.as_str())) {
            let (name, share) = (tenant.name.as_str(), usage.get(&tenant.name).copied().unwrap_or_default());
            conditions.extend(quota_conditions(name, &tenant.quotas, state.tenant_usage(name), share));
        }
        let groups = || state.groups().filter(|group| is_selected(group.name.tenant()));
        for group in groups() {
            let issues = observations.status(group).issues;
            let (name, kind, level) = (&group.name, group.kind, state.level());
            conditions.extend(issues.into_iter().map(|issue| Condition::Group { name, kind, level, issue }));
        }
        conditions.extend(missing_gateways(self, groups()));
        conditions
    }
}
