//! The periodic pass in which a node reports its tenants' usage, and enforces their quotas on the groups that it leads.
//!
//! Once per [`INTERVAL`](QuotaEnforcer::INTERVAL), the host sends the result of [`report`](QuotaEnforcer::report) to
//! the catalog's leader, and passes the response to [`enforce`](QuotaEnforcer::enforce).
//!
//! Data that has just moved can appear in two nodes' reports. So a node believes its own groups' growth at
//! once, and that of the others only when it lasts. If a quota of 100 MB has 60 MB confirmed, for example, a sum of 120
//! MB marks no group as full yet, but local growth of 41 MB does.

use super::{
    MeasurementSchedule, Meter, can_be_full,
    eviction::Eviction,
    fullness::{FullnessDecision, FullnessTracker, low_watermark},
    local_shares::LocalShares,
};
use crate::{LeadingReplica, RoleChange, monitoring::is_nearly_full};
use quorate_catalog::{CatalogState, Tenant};
use quorate_consensus::{Now, Role};
use quorate_replica::{StoredSize, ports::AppliedPoint};
use quorate_types::{
    GroupId, GroupName, Level, MachineKind, PerNodeResources, Rates, StoredBytes, TenantName, TenantShare,
    TenantShares, TenantUsage, UsageByTenant,
};
use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

/// What a replica on this node stores.
#[derive(Clone, Debug)]
pub struct ReplicaUsage {
    pub group: GroupId,
    pub kind: MachineKind,
    pub role: RoleChange,
    pub applied: Arc<AppliedPoint>,
    pub size: StoredSize,
}

impl ReplicaUsage {
    fn has_caught_up(&self) -> bool {
        LeadingReplica::new(self.group, self.role, self.applied.clone()).is_some()
    }

    fn stored_bytes(&self) -> u64 {
        // A restart must not lift the mark before the state has been measured again.
        let full = self.applied.full.filter(|_| self.size.is_outdated && self.kind == MachineKind::Store);
        self.size.total_bytes().max(full.map_or(0, |full| full.current_bytes()))
    }

    fn outdated_bytes(&self) -> u64 {
        // A write that was not looked up may have replaced a pair of any size. A memory machine's count is that of a
        // checkpoint, and includes no estimate.
        let is_estimate = self.size.follows_entries && self.size.is_estimate();
        if is_estimate || !self.has_caught_up() { self.stored_bytes() } else { 0 }
    }

    /// Whether a timer entry would free storage. Retained events and idempotency keys expire only when an entry is
    /// applied, and an idle group gets none.
    fn needs_expiry(&self, catalog: &CatalogState, wall_ms: u64) -> bool {
        catalog.group(self.group).is_some_and(|group| {
            // The entry would also fire the due timers, which a rate limit may be delaying.
            let fires_timers = self.applied.timers.next_ms().is_some_and(|due_ms| due_ms <= wall_ms)
                && !self.applied.holds_timers(&group.limits);
            !fires_timers
                && !catalog.is_paused(&group.name)
                && !catalog.is_detached(group.id)
                && self.applied.tables.has_expired(wall_ms, &group.limits)
        })
    }
}

/// What a tenant holds on this node.
#[derive(Debug, Default)]
pub struct LocalTenant {
    pub meter: Arc<Meter>,
    /// At least the leaders and the memory machines.
    pub replicas: Vec<ReplicaUsage>,
    pub watches: u64,
    pub connections: u64,
}

/// The tenants on this node by name, including those without a record in the catalog.
pub type LocalTenants = BTreeMap<String, LocalTenant>;

impl LocalTenant {
    fn leaders(&self) -> impl Iterator<Item = &ReplicaUsage> {
        self.replicas.iter().filter(|replica| replica.role.role == Role::Leader)
    }

    fn stored(&self) -> StoredBytes {
        self.leaders().fold(StoredBytes::default(), |sum, replica| StoredBytes {
            counted: sum.counted.saturating_add(replica.stored_bytes()),
            unverified: sum.unverified.saturating_add(replica.size.unverified_bytes),
            outdated: sum.outdated.saturating_add(replica.outdated_bytes()),
            is_full: sum.is_full || replica.applied.full.is_some(),
            ..sum
        })
    }

    /// Whether memory machines may be near a quota of `max` bytes, although the count of `bytes` shows no sign of that.
    /// A small command can fill or free any part of their memory. Each of the `nodes` that may lead one assumes that the
    /// others are like it.
    fn may_be_near_quota(&self, bytes: u64, max: u64, nodes: impl FnOnce() -> usize) -> bool {
        let changed_bytes: u64 = self.leaders().map(|replica| replica.size.changed_memory_bytes()).sum();
        changed_bytes > 0
            && is_nearly_full(bytes.saturating_add(changed_bytes.saturating_mul(nodes() as u64)), max)
    }

    /// Whether this node should purge a deleted group to make room under a quota of `max` bytes.
    fn needs_purge(&self, stored: StoredBytes, max: u64, memory: FullnessDecision) -> bool {
        // Freeing storage does not help a memory machine that is full because of the memory quota.
        let is_full = self.leaders().any(|replica| {
            replica.applied.full.is_some()
                && (replica.kind == MachineKind::Store || memory.is_full == Some(false))
        });
        // Groups without a leader may be the cause of the mark, and must not lower the threshold.
        let threshold = if is_full && stored.leaderless == 0 { low_watermark(max) } else { max };
        // A purge cannot be undone, so it needs sizes that are known.
        let verified_bytes = stored.with_leaders().saturating_sub(stored.outdated);
        self.leaders().next().is_some() && verified_bytes > threshold
    }

    /// A full memory machine counts even without an instance. A refused command discards the instance, and the drop
    /// in usage would otherwise lift the mark.
    fn memory_bytes(&self, catalog: &CatalogState) -> u64 {
        let machines = self
            .replicas
            .iter()
            .filter(|replica| replica.kind == MachineKind::Memory && !catalog.is_detached(replica.group));
        self.meter
            .memory_bytes()
            .max(machines.filter_map(|replica| Some(replica.applied.full?.current_bytes())).sum())
    }
}

/// An action of a pass. One that fails is repeated by a later pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaEffect {
    /// Pass [`Full`](crate::applying::ApplyInput::Full) to the group's applier.
    SetFull(GroupId, bool),
    /// Pass [`MeasurementDue`](crate::applying::ApplyInput::MeasurementDue) to the group's applier.
    Measure(GroupId),
    /// Propose a timer entry, which removes expired events and idempotency keys.
    Expire(GroupId),
    /// Purge this deleted group from the catalog.
    Evict(GroupName),
}

#[derive(Debug, Default)]
struct TenantState {
    storage: FullnessTracker,
    memory: FullnessTracker,
    eviction: Eviction,
    /// The meter's stored bytes at the report. Leaders keep adding to them while it is in flight.
    metered_bytes: u64,
}

impl TenantState {
    /// Corrects the meter, and returns the decisions for the storage quota and the memory quota. `deleted` is the next
    /// group to purge.
    fn decide(
        &mut self,
        catalog: &CatalogState,
        (record, tenant): (&Tenant, &LocalTenant),
        share: Option<&TenantShare>,
        deleted: Option<GroupName>,
        effects: &mut Vec<QuotaEffect>,
    ) -> [FullnessDecision; 2] {
        let (meter, local, max) = (&tenant.meter, tenant.stored(), record.quotas.stored_bytes_max);
        // Without the catalog's leader, the local groups still cannot outgrow the quota.
        let unshared = StoredBytes { counted: self.metered_bytes, ..local };
        let mut stored = share.map_or(unshared, |share| share.stored);
        stored.counted = stored.counted.max(local.counted);
        if stored.is_partial {
            // An election in the catalog must neither free space nor restart the confirmation of an excess.
            let missing_bytes = self.storage.latest_bytes().saturating_sub(stored.counted);
            stored.counted += missing_bytes;
            stored.outdated = stored.outdated.saturating_add(missing_bytes);
        }
        // The local groups alone can prove an excess, but not that there is none.
        let is_evidence = share.is_some() || max.is_some_and(|max| stored.counted > max);
        let mut storage =
            if is_evidence { self.storage.check(stored, max) } else { self.storage.decide(stored, max) };
        let known_bytes =
            self.metered_bytes.max(local.counted).max(self.storage.confirmed_bytes()).min(stored.counted);
        meter.replace_stored_bytes(self.metered_bytes, known_bytes);

        // Deleted groups are purged before others are marked, which takes a few passes. Meanwhile, the bytes that may be
        // theirs do not count.
        let slack_bytes = deleted.as_ref().map_or(0, |_| {
            let live = tenant.leaders().filter(|replica| !catalog.is_detached(replica.group));
            stored.counted.saturating_sub(live.map(ReplicaUsage::stored_bytes).sum())
        });
        meter.set_storage_limit(max, slack_bytes.min(max.unwrap_or(0)));
        if meter.exceeds_storage() {
            storage.is_full = Some(true);
        }
        let Some(share) = share else {
            // Only the sum over all nodes can show that there is room.
            storage.is_full = storage.is_full.filter(|is_full| *is_full);
            return [storage, FullnessDecision::default()];
        };

        let in_memory = StoredBytes { counted: share.peak_resources.memory_bytes, ..StoredBytes::default() };
        let memory = self.memory.check(in_memory, record.quotas.per_node_max.memory_bytes);
        if let Some(is_full) = memory.is_full {
            meter.set_memory_full(is_full);
        }
        let needs_storage = max.is_some_and(|max| tenant.needs_purge(stored, max, memory));
        effects.extend(self.eviction.measure(deleted.filter(|_| needs_storage)).map(QuotaEffect::Evict));
        [storage, memory]
    }
}

/// The state that carries over from one pass to the next.
#[derive(Debug, Default)]
pub struct QuotaEnforcer {
    reported_at: Duration,
    shares: LocalShares,
    tenants: BTreeMap<TenantName, TenantState>,
    measurements: MeasurementSchedule,
    /// Separate from `measurements`, so that its long intervals delay no urgent one.
    routine_measurements: MeasurementSchedule,
}

impl QuotaEnforcer {
    /// The time between two passes.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self { reported_at: now, ..Self::default() }
    }

    /// Begins a pass. Returns the usage to send to the catalog's leader, or `None` if there is nothing to report.
    pub fn report(
        &mut self,
        now: Duration,
        catalog: &CatalogState,
        tenants: &LocalTenants,
    ) -> Option<UsageByTenant> {
        let (elapsed, mut usage) =
            (now.saturating_sub(mem::replace(&mut self.reported_at, now)), UsageByTenant::new());
        for (name, tenant) in tenants {
            tenant.meter.pay_installment(now);
            let rates = tenant.meter.take_usage(now, elapsed);
            let Some(record) = catalog.access().tenant(name) else { continue };
            self.tenants.entry(record.name.clone()).or_default().metered_bytes = tenant.meter.stored_bytes();
            let resources = PerNodeResources {
                watches: tenant.watches,
                connections: tenant.connections,
                memory_bytes: tenant.memory_bytes(catalog),
            };
            let (mut stored, mut group_bytes) = (tenant.stored(), BTreeMap::new());
            if catalog.level() < Level::RELEASE_0_5 {
                // A leader of release 0.4.0 drops `outdated`, so nodes read `unverified` in its place.
                stored.unverified = stored.unverified.max(stored.outdated);
            } else if record.quotas.stored_bytes_max.is_some() {
                group_bytes.extend(tenant.leaders().map(|replica| (replica.group, replica.stored_bytes())));
            }
            usage.insert(record.name.clone(), TenantUsage { rates, stored, group_bytes, resources });
        }
        self.tenants.retain(|name, _| usage.contains_key(name));
        // An empty group uses nothing, but must learn whether its tenant is full. So must a node that may get one.
        let needs_response = usage
            .keys()
            .map(|name| &tenants[name.as_str()])
            .any(|tenant| tenant.leaders().next().is_some() || tenant.meter.storage_limit().is_some());
        self.shares
            .should_report(now, needs_response || usage.values().any(|used| *used != TenantUsage::default()))
            .then_some(usage)
    }

    /// Ends the pass for the same `tenants`. `response` is `None` unless the catalog's leader has answered.
    pub fn enforce(
        &mut self,
        now: Now,
        catalog: &CatalogState,
        tenants: &LocalTenants,
        response: Option<&TenantShares>,
    ) -> Vec<QuotaEffect> {
        if let Some(shares) = response {
            self.shares.update(now.monotonic, shares.clone());
        }
        let (nodes, mut effects) = (catalog.nodes().count(), Vec::new());
        for (name, tenant) in tenants {
            let meter = &tenant.meter;
            let Some((record, state)) =
                catalog.access().tenant(name).zip(self.tenants.get_mut(name.as_str()))
            else {
                meter.set_rate_limits(Rates::default(), Rates::default());
                meter.set_memory_limit(None);
                meter.set_storage_limit(None, 0);
                continue;
            };
            let (quotas, previous_rates) = (&record.quotas, meter.rates_max());
            meter.set_rate_limits(
                quotas.rates_max,
                self.shares.rate_limits(now.monotonic, &record.name, quotas.rates_max, nodes),
            );
            if meter.rates_max() != previous_rates {
                meter.users().update_rates(now.monotonic, meter);
            }
            meter.set_memory_limit(quotas.per_node_max.memory_bytes);
            let share = response.and_then(|shares| shares.get(&record.name));
            let deleted =
                quotas.stored_bytes_max.and_then(|_| catalog.deleted_groups(name).into_iter().next());
            let may_purge = deleted.is_some();
            let [storage, memory] = state.decide(catalog, (record, tenant), share, deleted, &mut effects);
            let may_be_near_quota = quotas.stored_bytes_max.is_some_and(|max| {
                tenant.may_be_near_quota(state.storage.latest_bytes(), max, || {
                    let machines = catalog.groups_of(name).filter(|group| group.kind == MachineKind::Memory);
                    machines.take(nodes).count().max(1)
                })
            });
            for replica in tenant
                .leaders()
                .filter(|replica| replica.has_caught_up() && can_be_full(replica.kind, catalog.level()))
            {
                let ReplicaUsage { group, size, .. } = *replica;
                let decision =
                    if replica.kind == MachineKind::Store { storage } else { storage.with_memory(memory) };
                let change = decision.is_full.filter(|is_full| *is_full != replica.applied.full.is_some());
                effects.extend(change.map(|is_full| QuotaEffect::SetFull(group, is_full)));
                if storage.should_measure && replica.needs_expiry(catalog, now.wall_ms) {
                    effects.push(QuotaEffect::Expire(group));
                }
                // A purge needs a known size, and would come after the mark if it had to wait for the scan.
                let is_unknown = (size.is_outdated && quotas.stored_bytes_max.is_some())
                    || (may_purge && replica.outdated_bytes() > 0);
                let needs_measurement = is_unknown
                    || (decision.should_measure && size.is_estimate())
                    || (may_be_near_quota
                        && size.changed_memory_bytes() > 0
                        && self.routine_measurements.is_routine_due(now.monotonic, group, size.memory_bytes));
                if needs_measurement && self.measurements.is_due(now.monotonic, group, size.total_bytes()) {
                    effects.push(QuotaEffect::Measure(group));
                }
            }
        }
        effects
    }
}

#[cfg(test)]
pub(super) mod tests;
