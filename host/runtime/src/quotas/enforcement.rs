//! Executes the passes of the `QuotaEnforcer`.

use super::{LEADER_CALL_TIMEOUT, TenantQuotas, connections_key};
use crate::{Deadline, clock};
use quorate_catalog::{CatalogState, Change, LifecycleChange, Quotas, Tenant, catalog_group};
use quorate_consensus::{GroupInput, Input};
use quorate_node::{
    applying::ApplyInput,
    quotas::{LocalTenant, LocalTenants, QuotaEffect, QuotaEnforcer, ReplicaUsage},
};
use quorate_types::{MachineKind, shares::WEIGHT_DEFAULT};
use std::{collections::BTreeMap, sync::Arc};
use tokio_util::sync::CancellationToken;

impl TenantQuotas {
    /// Reports the local usage and enforces the quotas on the local groups, until the node stops.
    pub(crate) async fn run_enforcement(self: Arc<Self>, stopping: CancellationToken) {
        let enforce = async {
            let mut enforcer = QuotaEnforcer::new(clock::monotonic());
            loop {
                tokio::time::sleep(QuotaEnforcer::INTERVAL).await;
                self.enforce_once(&mut enforcer).await;
            }
        };
        stopping.run_until_cancelled(enforce).await;
    }

    async fn enforce_once(&self, enforcer: &mut QuotaEnforcer) {
        let state = self.cluster.catalog_state();
        let tenants = self.local_tenants(&state);
        let shares = match enforcer.report(clock::monotonic(), &state, &tenants) {
            Some(usage) => self.request_shares(Some(usage), Deadline::after(LEADER_CALL_TIMEOUT)).await,
            None => None,
        };
        let state = self.cluster.catalog_state();
        let weights = weights(&state);
        self.workers.set_weights(&weights);
        self.watches.set_weights(weights.clone());
        self.uploads.set_weights(weights.clone());
        self.inbox.set_weights(&weights);
        let apply = |group, input| self.registry.get(group).map_or((), |replica| replica.apply(input));
        for effect in enforcer.enforce(clock::now(), &state, &tenants, shares.as_ref()) {
            match effect {
                QuotaEffect::SetFull(group, is_full) => apply(group, ApplyInput::Full(is_full)),
                QuotaEffect::Measure(group) => apply(group, ApplyInput::MeasurementDue),
                QuotaEffect::Expire(group) => {
                    self.inbox.push_feedback([Input::group(group, GroupInput::ProposeTimers)]);
                }
                QuotaEffect::Evict(group) => {
                    // A failure is retried in the next pass.
                    let evict = Change::Lifecycle(LifecycleChange::Evict(group));
                    let _ = self.catalog.change(evict, Deadline::after(LEADER_CALL_TIMEOUT)).await;
                }
            }
        }
        self.record_remote_activity().await;
    }

    fn local_tenants(&self, state: &CatalogState) -> LocalTenants {
        // A tenant's first replica on this node must find its limits already set.
        let limited = state.access().tenants().filter(|tenant| tenant.quotas != Quotas::default());
        self.meters.pin(limited.map(|tenant| tenant.name.as_str()));
        let with_meter =
            |(name, meter)| (name, LocalTenant { meter, replicas: Vec::new(), watches: 0, connections: 0 });
        let mut tenants: LocalTenants = self.meters.all().into_iter().map(with_meter).collect();
        if state.access().tenants().next().is_none() {
            return tenants;
        }
        for name in state.access().tenants().map(|tenant| tenant.name.as_str()) {
            let slots = (self.watches.held_by(name), self.connections.held_by(&connections_key(state, name)));
            if slots != (0, 0) {
                let tenant = tenants.entry(name.to_owned()).or_default();
                (tenant.watches, tenant.connections) = slots;
            }
        }
        for replica in self
            .registry
            .filter(|replica| replica.shared.kind == MachineKind::Memory || replica.shared.is_leader())
        {
            let shared = &replica.shared;
            let Some(tenant) = tenants.get_mut(shared.info.name.tenant()) else { continue };
            let (role, progress) = (shared.raft_role(), shared.progress());
            tenant.replicas.push(ReplicaUsage {
                group: shared.group,
                kind: shared.kind,
                role,
                applied: progress.applied.clone(),
                size: progress.size,
            });
        }
        tenants
    }
}

/// Returns the explicitly configured tenant weights. The catalog gets the maximum weight, because all tenants
/// depend on it.
fn weights(state: &CatalogState) -> BTreeMap<String, u32> {
    let weight = |tenant: &Tenant| Some((tenant.name.to_string(), tenant.quotas.weight?));
    let catalog = (catalog_group().name.tenant().to_owned(), u32::MAX);
    state.access().tenants().filter_map(weight).chain([catalog]).collect()
}

/// Returns a tenant's configured weight, or the default.
pub(super) fn weight(state: &CatalogState, tenant: &str) -> u32 {
    state.access().tenant(tenant).and_then(|tenant| tenant.quotas.weight).unwrap_or(WEIGHT_DEFAULT)
}
