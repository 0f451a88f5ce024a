//! Checks that all groups of a tenant fit into its quotas, before the first one is replaced.
//!
//! The cluster checks each import on its own. A refusal midway would leave the groups at different times, and paused.

use super::{Restorer, group::GroupPlan, retained, selection::Selection};
use crate::{BackupError, Result, archive::Archive, limits};
use quorate_client::{Client, Group, Quotas, Tenant};
use quorate_proto::errors;
use quorate_types::GroupLimits;
use std::collections::HashMap;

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

    /// Reads the usage that [`purge_warning`] needs, before a group is replaced.
    pub(super) async fn tenant_before_replacing(&self, plan: &GroupPlan) -> Option<Tenant> {
        if !self.options.replace {
            return None;
        }
        self.client.list_tenants(Some(plan.name.tenant())).await.ok()?.pop()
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
    format!("purge deleted groups that you no longer need, or {}", raise_quota(tenant, needed_bytes))
}

fn raise_quota(tenant: &str, needed_bytes: u64) -> String {
    format!(
        "as a cluster admin, run `quorate tenant quota {tenant} --update --stored-bytes {}`",
        needed_bytes.saturating_add(needed_bytes / HEADROOM_DIVISOR)
    )
}

/// Warns if a replacement of `bytes` fits only while some of the tenant's groups have no leader.
pub(super) fn purge_warning(tenant: &Tenant, bytes: u64) -> Option<String> {
    let needed = tenant.stored_bytes?.saturating_add(bytes);
    (tenant.leaderless_bytes > 0 && needed > tenant.quotas.as_ref()?.stored_bytes_max?).then(|| {
        format!(
            "once the groups without a leader return, the storage quota will purge the replaced group within \
             seconds; to keep it, {}",
            raise_quota(&tenant.name, needed)
        )
    })
}

/// Names a sufficient quota after the storage quota has refused `bytes` for `group`. The node sees only a part of them.
pub(super) async fn explain_refusal(
    client: &Client,
    group: &str,
    bytes: u64,
    error: BackupError,
) -> BackupError {
    let tenants = client.list_tenants(group.split('/').next()).await.unwrap_or_default();
    match tenants.first().and_then(|tenant| Some((&tenant.name, used_bytes(tenant)?))) {
        Some((name, used)) => error.with_remedy(storage_remedy(name, used.saturating_add(bytes))),
        None => error,
    }
}

/// Returns the most groups and ranges that the tenant has after any of the imports, which run in order.
fn peak_group_count(tenant: &str, plans: &[GroupPlan], existing: &HashMap<&str, Vec<&Group>>) -> u64 {
    let own = existing.iter().filter(|(name, _)| name.split('/').next() == Some(tenant));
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
