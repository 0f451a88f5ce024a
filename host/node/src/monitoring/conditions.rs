//! Finds the conditions of tenants and groups, for both the list of problems and the timeline.

use super::{Condition, Observations, nacos::missing_gateways, quota_conditions};
use quorate_catalog::CatalogState;
use quorate_types::{GroupId, GroupName, NodeId, TenantShares};
use std::cmp::Reverse;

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
    /// Returns a tenant's groups, largest first. Those of unknown size come last.
    pub(crate) fn largest_groups(&self, tenant: &str) -> impl Iterator<Item = &'a GroupName> + use<'a> {
        let own = self.state.groups().filter(|group| group.name.tenant() == tenant);
        let mut groups: Vec<_> = own.filter(|group| group.phase.is_active()).collect();
        groups.sort_by_cached_key(|group| Reverse(self.observations.status(group).state_bytes));
        groups.into_iter().map(|group| &group.name)
    }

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
            for mut condition in quota_conditions(name, &tenant.quotas, state.tenant_usage(name), share) {
                if let Condition::Quota { quota: "stored_bytes", largest, .. } = &mut condition {
                    *largest = self.largest_groups(name).next();
                }
                conditions.push(condition);
            }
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
