//! Checks that all groups of a tenant fit into its quotas, before the first one is replaced.
//!
//! The cluster checks each import on its own. A refusal midway would leave the groups at different times, and paused.

use super::{RestoredGroup, Restorer, group::GroupPlan, report::list_names, retained, selection::Selection};
use crate::{
    BackupError, Result,
    archive::{Archive, tenant_prefix},
    limits,
};
use quorate_client::{Client, Group, Quotas, Tenant};
use quorate_proto::errors;
use quorate_types::GroupLimits;
use std::collections::{BTreeSet, HashMap};

/// The suggested storage quota has `1 / HEADROOM_DIVISOR` of headroom, because the live groups keep growing.
const HEADROOM_DIVISOR: u64 = 10;

impl Restorer {
    /// `existing` has the groups in service, or their ranges, by name.
    pub(super) async fn check_quotas(
        &self,
        archive: &Archive,
        tenant: &Tenant,
        plans: &[GroupPlan],
        existing: &HashMap<&str, Vec<&Group>>,
    ) -> Result<()> {
        let (name, quotas) = (&tenant.name, tenant.quotas.clone().unwrap_or_default());
        if let Some(max) = quotas.groups_max {
            let needed = peak_group_count(name, plans, existing);
            if needed > max {
                let message =
                    format!("the restore needs {needed} groups and ranges, but tenant {name} may have {max}");
                return Err(BackupError::new(errors::QUOTA_EXCEEDED, message).with_remedy(format!(
                    "delete other groups, or as a cluster admin, run \
                 `quorate tenant quota {name} --update --groups {needed}`"
                )));
            }
        }
        if quotas.stored_bytes_max.is_none() && quotas.limits_max.is_empty() {
            return Ok(());
        }
        let mut added: u64 = 0;
        for plan in plans {
            added = added.saturating_add(self.measure_within_caps(archive, plan, &quotas).await?);
        }
        let used = used_bytes(tenant).unwrap_or_default();
        let needed = used.saturating_add(added);
        let Some(max) = quotas.stored_bytes_max.filter(|max| added > 0 && needed > *max) else {
            return Ok(());
        };
        let message = format!(
            "the restore adds {added} bytes to the {used} that tenant {name} stores, but its quota is {max}"
        );
        Err(BackupError::new(errors::QUOTA_EXCEEDED, message)
            .with_cause("deleted and replaced groups count until they are purged")
            .with_remedy(storage_remedy(name, needed)))
    }

    /// Warns about each of the `restored` groups' tenants whose storage quota was checked without its lost groups.
    /// Their sizes may be unknown, so no quota can be named that suffices.
    pub(super) async fn lost_group_warnings(&self, restored: &[RestoredGroup]) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.nodes.iter().all(|node| node.reachable) {
            return warnings;
        }
        for tenant in
            restored.iter().map(|restored| tenant_prefix(&restored.group.name)).collect::<BTreeSet<_>>()
        {
            match self.cancellable(self.lost_groups_under_quota(tenant)).await {
                Ok(lost) if lost.is_empty() => {}
                Ok(lost) => warnings.push(format!(
                    "the storage quota was checked without the groups whose nodes are down: {}; if they exceed it when \
                     they return, tenant {tenant} becomes full, and deleted or replaced groups are purged within seconds; \
                     to prevent that, have a cluster admin run `quorate tenant quota {tenant} --remove stored-bytes` \
                     until you have purged those that you do not need",
                    list_names(lost)
                )),
                Err(error) => warnings.push(format!(
                    "cannot list the groups of tenant {tenant} whose nodes are down ({error}); if it has a storage \
                     quota, they can exceed it when they return; check with `quorate tenant describe {tenant}`"
                )),
            }
        }
        warnings
    }

    /// Returns the groups without a quorum, including deleted ones, if the tenant has a storage quota.
    async fn lost_groups_under_quota(&self, tenant: &str) -> Result<BTreeSet<String>> {
        let record = self.client.list_tenants(Some(tenant)).await?.pop();
        if record.and_then(|record| record.quotas?.stored_bytes_max).is_none() {
            return Ok(BTreeSet::new());
        }
        let ranges = self.client.list_groups_and_ranges(Some(tenant), true).await?;
        let lost = ranges.iter().filter(|range| self.has_lost_quorum(range));
        Ok(lost.filter_map(|range| range.name.split(':').next()).map(str::to_owned).collect())
    }

    /// Returns the bytes that a new group will store. Fails if its limits exceed the tenant's caps.
    async fn measure_within_caps(&self, archive: &Archive, plan: &GroupPlan, quotas: &Quotas) -> Result<u64> {
        let points: Vec<_> = match &plan.selection {
            Selection::Single(point) => vec![(&**point, false)],
            Selection::Sharded(points) => {
                points.ranges.iter().map(|(point, range)| (point, range.returns_outgoing)).collect()
            }
        };
        let (overrides, mut total) = (&self.options.settings, 0_u64);
        for (point, returns_outgoing) in points {
            let mut bytes = point.base.state_bytes;
            // The import falls back to an older base, or reports the damage.
            if let Ok(mut state) = self.load_state(archive, point, returns_outgoing).await {
                let (tables, settings) = (&state.summary.tables, &state.summary.settings);
                let settings = retained::raise_exceeded_limits(tables, settings, overrides, &mut Vec::new());
                check_caps(plan, &limits::apply_overrides(&settings, overrides)?.limits, quotas)?;
                let inherited = retained::encode(tables, overrides, true, &mut Vec::new());
                state.filter = inherited.filter;
                bytes = state.measure().await.unwrap_or(bytes).saturating_add(inherited.stored_bytes);
            }
            total = total.saturating_add(bytes);
        }
        Ok(total)
    }
}

/// Returns the usage that counts against an import, if it is known.
fn used_bytes(tenant: &Tenant) -> Option<u64> {
    Some(tenant.stored_bytes?.saturating_sub(tenant.leaderless_bytes))
}

fn storage_remedy(tenant: &str, needed_bytes: u64) -> String {
    format!(
        "purge deleted groups that you no longer need, or as a cluster admin, run \
         `quorate tenant quota {tenant} --update --stored-bytes {}`",
        needed_bytes.saturating_add(needed_bytes / HEADROOM_DIVISOR)
    )
}

/// Names a sufficient quota after the storage quota has refused `bytes` for `group`. The node sees only a part of them.
pub(super) async fn explain_refusal(
    client: &Client,
    group: &str,
    bytes: u64,
    error: BackupError,
) -> BackupError {
    let tenants = client.list_tenants(Some(tenant_prefix(group))).await.unwrap_or_default();
    match tenants.first().and_then(|tenant| Some((&tenant.name, used_bytes(tenant)?))) {
        Some((name, used)) => error.with_remedy(storage_remedy(name, used.saturating_add(bytes))),
        None => error,
    }
}

/// Returns the most groups and ranges that the tenant has after any of the imports, which run in order.
fn peak_group_count(tenant: &str, plans: &[GroupPlan], existing: &HashMap<&str, Vec<&Group>>) -> u64 {
    let own = existing.iter().filter(|(name, _)| tenant_prefix(name) == tenant);
    let (mut count, mut peak) = (own.map(|(_, ranges)| ranges.len()).sum::<usize>(), 0);
    for plan in plans {
        let replaced = existing.get(&*plan.name.to_string()).map_or(0, Vec::len);
        count = count.saturating_sub(replaced) + plan.selection.points().len();
        peak = peak.max(count);
    }
    peak as u64
}

fn check_caps(plan: &GroupPlan, limits: &GroupLimits, quotas: &Quotas) -> Result<()> {
    for cap in &quotas.limits_max {
        let (limit, max, value) = (&cap.name, cap.max, limits.value_for_cap(&cap.name));
        if value > max {
            let message = format!("{} has {limit}={value}, but its tenant may have at most {max}", plan.name);
            return Err(BackupError::new(errors::QUOTA_EXCEEDED, message)
                .with_remedy(format!("add `--limit {limit}={max}`, or have a cluster admin raise the cap")));
        }
    }
    Ok(())
}
