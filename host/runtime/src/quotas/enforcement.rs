//! Runs the periodic pass that reports the tenants' usage on this node and enforces their quotas.

use super::{LEADER_CALL_TIMEOUT, TenantQuotas, connections_key, rates_max};
use crate::{Deadline, clock, inbox::RaftInbox, replicas::LocalReplica};
use quorate_catalog::{CatalogState, Change, LifecycleChange, Tenant, catalog_group};
use quorate_consensus::{GroupInput, Input};
use quorate_node::{
    applying::ApplyInput,
    quotas::{Eviction, FullnessTracker, LocalShares, MeasurementSchedule, Meter, can_be_full},
};
use quorate_types::{
    GroupName, MachineKind, PerNodeResources, StoredBytes, TenantName, TenantUsage, UsageByTenant,
    shares::WEIGHT_DEFAULT,
};
use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// The interval between enforcement passes.
const ENFORCEMENT_INTERVAL: Duration = Duration::from_secs(1);

/// The state that carries over from one enforcement pass to the next.
#[derive(Default)]
struct EnforcementState {
    last_pass: Duration,
    shares: LocalShares,
    /// Each tenant's trackers for its quotas on stored bytes and on plugin memory, and the state of purging
    /// its deleted groups.
    fullness: BTreeMap<TenantName, (FullnessTracker, FullnessTracker, Eviction)>,
    measurement_schedule: MeasurementSchedule,
}

/// The replicas that lead their groups on this node, by tenant. Includes only tenants that have a catalog
/// record.
type LeadersByTenant = BTreeMap<TenantName, Vec<Arc<LocalReplica>>>;

impl TenantQuotas {
    /// Reports the local usage and enforces the quotas on the local groups, until the node stops.
    pub(crate) async fn run_enforcement(self: Arc<Self>, stopping: CancellationToken) {
        let enforce = async {
            let mut enforcement =
                EnforcementState { last_pass: clock::monotonic(), ..EnforcementState::default() };
            loop {
                tokio::time::sleep(ENFORCEMENT_INTERVAL).await;
                self.enforce_once(&mut enforcement, clock::monotonic()).await;
            }
        };
        stopping.run_until_cancelled(enforce).await;
    }

    async fn enforce_once(&self, enforcement: &mut EnforcementState, now: Duration) {
        let elapsed = now.saturating_sub(mem::replace(&mut enforcement.last_pass, now));
        let state = self.cluster.catalog_state();
        let (meters, leaders) = (self.meters.all(), self.leaders_by_tenant(&state));
        let mut usage = usage(&state, &meters, &leaders, elapsed);
        self.add_held_slots(&state, &mut usage);
        self.add_full_memory(&state, &mut usage);
        if enforcement.shares.should_report(now, &usage)
            && let Some(shares) = self.request_shares(Some(usage), Deadline::after(LEADER_CALL_TIMEOUT)).await
        {
            enforcement.shares.update(now, shares);
        }
        let state = self.cluster.catalog_state();
        let weights = weights(&state);
        self.workers.set_weights(&weights);
        self.watches.set_weights(weights.clone());
        self.uploads.set_weights(weights.clone());
        self.inbox.set_weights(&weights);
        apply_limits(&state, &enforcement.shares, now, &meters);
        for group in update_full_groups(&state, enforcement, now, &leaders, &self.inbox) {
            // A failure is retried in the next pass.
            let evict = Change::Lifecycle(LifecycleChange::Evict(group));
            let _ = self.catalog.change(evict, Deadline::after(LEADER_CALL_TIMEOUT)).await;
        }
        self.record_remote_activity().await;
    }

    /// Adds the watch and connection counts of tenants that have a catalog record, even if they have no local
    /// replica.
    fn add_held_slots(&self, state: &CatalogState, usage: &mut UsageByTenant) {
        for tenant in state.access().tenants() {
            let name = tenant.name.as_str();
            let (watches, connections) =
                (self.watches.held_by(name), self.connections.held_by(&connections_key(state, name)));
            if watches > 0 || connections > 0 {
                let held = &mut usage.entry(tenant.name.clone()).or_default().resources;
                *held = PerNodeResources { watches, connections, ..*held };
            }
        }
    }

    /// Counts the memory of plugins with in-memory state whose groups are marked as full (over quota), even
    /// while they have no instance. A refused command discards the instance, and the drop in usage would
    /// otherwise make the group count as no longer full.
    fn add_full_memory(&self, state: &CatalogState, usage: &mut UsageByTenant) {
        if state.access().tenants().all(|tenant| tenant.quotas.per_node_max.memory_bytes.is_none()) {
            return;
        }
        let replicas = self.registry.filter(|replica| replica.shared.kind == MachineKind::Memory);
        let mut sums = BTreeMap::<&str, u64>::new();
        for replica in replicas.iter().filter(|replica| !state.is_detached(replica.shared.group)) {
            let full = replica.shared.progress().applied.full;
            *sums.entry(replica.shared.info.name.tenant()).or_default() +=
                full.map_or(0, |full| full.current_bytes());
        }
        for (tenant, bytes) in sums {
            if let Some(used) = usage.get_mut(tenant) {
                used.resources.memory_bytes = used.resources.memory_bytes.max(bytes);
            }
        }
    }

    fn leaders_by_tenant(&self, state: &CatalogState) -> LeadersByTenant {
        let mut leaders = LeadersByTenant::new();
        if state.access().tenants().next().is_none() {
            return leaders;
        }
        for replica in self.registry.filter(|replica| replica.shared.is_leader()) {
            if let Some(tenant) = state.access().tenant(replica.shared.info.name.tenant()) {
                leaders.entry(tenant.name.clone()).or_default().push(replica);
            }
        }
        leaders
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

/// Returns the local usage of each tenant that has a catalog record.
fn usage(
    state: &CatalogState,
    meters: &[(String, Arc<Meter>)],
    leaders: &LeadersByTenant,
    elapsed: Duration,
) -> UsageByTenant {
    let mut usage = UsageByTenant::new();
    for (tenant, meter) in meters {
        let rates = meter.take_usage(elapsed);
        if let Some(tenant) = state.access().tenant(tenant) {
            let mut sum = StoredBytes::default();
            for replica in leaders.get(&tenant.name).into_iter().flatten() {
                let StoredBytes { measured, since_measured } = stored_bytes(replica);
                sum.measured = sum.measured.saturating_add(measured);
                sum.since_measured = sum.since_measured.saturating_add(since_measured);
            }
            let resources =
                PerNodeResources { memory_bytes: meter.memory_bytes(), ..PerNodeResources::default() };
            let used = TenantUsage { rates, stored: sum, resources };
            usage.insert(tenant.name.clone(), used);
        }
    }
    usage
}

fn stored_bytes(replica: &LocalReplica) -> StoredBytes {
    let progress = replica.shared.progress();
    // The measured size includes retained events and idempotency keys, but their size can change by far more
    // than the size of the commands applied since the measurement, so they are also counted separately.
    let retained = progress.applied.tables.retained_bytes();
    StoredBytes {
        measured: progress.remaining_bytes().max(retained),
        since_measured: progress.bytes_since_measurement.saturating_add(progress.retained_change),
    }
}

/// Whether appending a timer entry to the log would free storage. Retained events and idempotency keys expire
/// only when an entry is applied, and an idle group gets no new entries.
fn needs_expiry(state: &CatalogState, replica: &LocalReplica) -> bool {
    state.group(replica.shared.group).is_some_and(|group| {
        let may_fire_timers = !state.is_paused(&group.name) && !state.is_detached(group.id);
        may_fire_timers
            && replica.shared.applied_point().tables.has_expired(clock::now().wall_ms, &group.limits)
    })
}

fn apply_limits(
    state: &CatalogState,
    local_shares: &LocalShares,
    now: Duration,
    meters: &[(String, Arc<Meter>)],
) {
    let nodes = state.nodes().count();
    for (tenant, meter) in meters {
        let max = rates_max(state, tenant);
        let record = state.access().tenant(tenant);
        let local_shares = record.map(|tenant| local_shares.rate_limits(now, &tenant.name, max, nodes));
        meter.set_rate_limits(max, local_shares.unwrap_or_default());
        meter.set_memory_limit(record.and_then(|tenant| tenant.quotas.per_node_max.memory_bytes));
    }
}

/// Marks groups as full, so that they refuse commands that grow their state, while their tenant exceeds its
/// quota on stored bytes or, for plugins with in-memory state, on plugin memory. Returns the deleted groups
/// that must be purged to free storage.
fn update_full_groups(
    state: &CatalogState,
    enforcement: &mut EnforcementState,
    now: Duration,
    leaders: &LeadersByTenant,
    inbox: &RaftInbox,
) -> Vec<GroupName> {
    let mut evicting = Vec::new();
    enforcement.fullness.retain(|tenant, _| leaders.contains_key(tenant));
    let Some(shares) = enforcement.shares.shares(now) else { return evicting };
    for (tenant, groups) in leaders {
        let record = state.access().tenant(tenant.as_str());
        let (Some(share), Some(record)) = (shares.get(tenant), record) else { continue };
        let (storage_fullness, memory_fullness, eviction) =
            enforcement.fullness.entry(tenant.clone()).or_default();
        let storage = storage_fullness.check(share.stored, record.quotas.stored_bytes_max);
        let in_memory = StoredBytes { measured: share.peak_resources.memory_bytes, since_measured: 0 };
        let memory = memory_fullness.check(in_memory, record.quotas.per_node_max.memory_bytes);
        // A group that is marked as full keeps that mark until the tenant's usage is somewhat below its
        // quota.
        let has_full_group = groups.iter().any(|group| {
            // Freeing disk storage does not help a plugin with in-memory state whose group is marked as full
            // because of the memory quota.
            let may_be_for_storage = group.shared.kind == MachineKind::Store || memory.is_full == Some(false);
            may_be_for_storage && group.shared.progress().applied.full.is_some()
        });
        let needs_storage = record.quotas.stored_bytes_max.is_some_and(|max| share.stored.measured > max)
            || (has_full_group && storage.is_full.is_none());
        let candidate = needs_storage.then(|| state.deleted_groups(tenant.as_str()).into_iter().next());
        evicting.extend(eviction.measure(candidate.flatten()));
        for group in groups.iter().filter(|group| can_be_full(group.shared.kind, state.level())) {
            let step = match group.shared.kind {
                MachineKind::Store => storage,
                MachineKind::Memory => storage.with_memory(memory),
            };
            if let Some(is_full) = memory.is_full {
                group.shared.meter.set_memory_full(is_full);
            }
            let is_full = group.shared.progress().applied.full.is_some();
            if let Some(wanted) = step.is_full.filter(|wanted| *wanted != is_full) {
                group.apply(ApplyInput::Full(wanted));
            }
            if storage.should_measure && needs_expiry(state, group) {
                inbox.push_feedback([Input::group(group.shared.group, GroupInput::ProposeTimers)]);
            }
            let StoredBytes { measured, since_measured } = stored_bytes(group);
            if step.should_measure
                && since_measured > 0
                && enforcement.measurement_schedule.is_due(now, group.shared.group, measured)
            {
                group.apply(ApplyInput::MeasurementDue);
            }
        }
    }
    evicting
}
