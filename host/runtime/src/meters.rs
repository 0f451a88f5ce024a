//! The usage meters of the tenants on this node.

use quorate_machine::MemoryByTenant;
use quorate_node::quotas::Meter;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The usage meter of each tenant that has replicas on this node, or is pinned. A replica looks up its meter once,
/// when it is opened.
#[derive(Debug, Default)]
pub(crate) struct Meters {
    memory: MemoryByTenant,
    meters: Mutex<BTreeMap<String, Arc<Meter>>>,
    pinned: Mutex<Vec<Arc<Meter>>>,
}

impl Meters {
    /// `memory` is where the node's engine accounts for the memory of plugin instances.
    pub(crate) fn new(memory: MemoryByTenant) -> Self {
        Self { memory, ..Self::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Meter>>> {
        self.meters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the tenant's meter, creating it if necessary.
    pub(crate) fn for_tenant(&self, tenant: &str) -> Arc<Meter> {
        let meter = || Arc::new(Meter::new(self.memory.counter(tenant)));
        self.lock().entry(tenant.to_owned()).or_insert_with(meter).clone()
    }

    /// Keeps the meters of these tenants even without replicas, until the next call.
    pub(crate) fn pin<'a>(&self, tenants: impl Iterator<Item = &'a str>) {
        let pinned = tenants.map(|tenant| self.for_tenant(tenant)).collect();
        *self.pinned.lock().unwrap_or_else(PoisonError::into_inner) = pinned;
    }

    /// Returns all meters, after evicting those that are neither pinned nor used by a replica.
    pub(crate) fn all(&self) -> Vec<(String, Arc<Meter>)> {
        let mut meters = self.lock();
        meters.retain(|_, meter| Arc::strong_count(meter) > 1);
        meters.iter().map(|(tenant, meter)| (tenant.clone(), meter.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_meter_is_shared_and_evicted_when_unused() {
        let meters = Meters::default();
        let (a, b, other) =
            (meters.for_tenant("acme"), meters.for_tenant("acme"), meters.for_tenant("other"));
        assert!(Arc::ptr_eq(&a, &b) && !Arc::ptr_eq(&a, &other));
        drop((a, other));
        let remaining: Vec<String> = meters.all().into_iter().map(|(tenant, _)| tenant).collect();
        assert_eq!(remaining, ["acme"]);
        meters.pin(["acme"].into_iter());
        drop(b);
        assert_eq!(meters.all().len(), 1);
        meters.pin([].into_iter());
        assert!(meters.all().is_empty());
    }
}
