//! Finds the conditions of tenants and groups, for both the list of problems and the timeline.

use super::{Condition, Observations, leases::missing_gateways, quota_conditions};
use quorate_catalog::{CatalogState, Group, ShardedGroup};
use quorate_types::{GroupId, GroupLimits, GroupName, NodeId, TenantShares};
use std::{cmp::Reverse, collections::BTreeMap};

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
            // This usage takes a pass over all plugins.
            let is_counted = tenant.quotas.groups_max.or(tenant.quotas.plugin_bytes_max).is_some();
            let counted = if is_counted { state.tenant_usage(name) } else { (0, 0) };
            for mut condition in quota_conditions(name, &tenant.quotas, counted, share) {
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
            let quotas = state.access().tenant(name.tenant()).map(|tenant| &tenant.quotas);
            conditions.extend(issues.into_iter().map(|issue| Condition::Group {
                name,
                kind,
                level,
                quotas,
                issue,
            }));
        }
        let sharded = state.sharded_groups().filter(|sharded| is_selected(sharded.record.name.tenant()));
        let half_upgraded = sharded.filter(|sharded| is_half_upgraded(state, sharded));
        conditions.extend(half_upgraded.map(|sharded| Condition::VersionsDiffer(&sharded.record.name)));
        conditions.extend(user_keys_above_quota(state, groups()));
        conditions.extend(missing_gateways(self, groups()));
        conditions.extend(self.failed_messages(&is_selected));
        conditions
    }
}

/// Versions also differ during a rollout, and after an operator has upgraded a single range on purpose.
fn is_half_upgraded(state: &CatalogState, sharded: &ShardedGroup) -> bool {
    let last = sharded.record.upgrades.iter().rfind(|upgrade| upgrade.edit.is_none());
    let Some(failed) = last.filter(|last| last.outcome.is_some() && !last.has_succeeded()) else {
        return false;
    };
    let ranges = || sharded.ranges.iter().filter_map(|range| state.group(range.group));
    sharded.record.phase.is_active()
        && ranges().any(|range| range.plugin == failed.to)
        && ranges().any(|range| range.plugin != failed.to)
}

/// A user's share follows from the group's limits, so it protects other users only if those fit the storage quota.
/// With the default retention, the keys expire within minutes.
fn user_keys_above_quota<'a>(
    state: &'a CatalogState,
    groups: impl Iterator<Item = &'a Group>,
) -> impl Iterator<Item = Condition<'a>> {
    let default_ms = GroupLimits::default().user_idempotency_retention_ms;
    let mut tenants = BTreeMap::<&str, Vec<&Group>>::new();
    for group in groups
        .filter(|group| group.phase.is_active() && group.limits.user_idempotency_retention_ms > default_ms)
    {
        tenants.entry(group.name.tenant()).or_default().push(group);
    }
    tenants.into_iter().filter_map(|(tenant, groups)| {
        let quota_bytes = state.storage_quota(tenant)?;
        let limit = |group: &&Group| group.limits.idempotency_bytes_max;
        let bytes = groups.iter().map(limit).fold(0, u64::saturating_add);
        let (ranges, largest) = (groups.len() as u64, &groups.into_iter().max_by_key(limit)?.name);
        (bytes > quota_bytes).then_some(Condition::UserKeysAboveQuota { largest, ranges, quota_bytes })
    })
}
