//! Runs the periodic pass that reports the tenants' usage on this node and enforces their quotas.

use super::{TELL_TIMEOUT, TenantQuotas, connections_key, rates_max};
use crate::{Deadline, clock, inbox::RaftInbox, replicas::LocalReplica};
use quorate_catalog::{CatalogState, Change, LifecycleChange, Tenant, catalog_group};
use quorate_consensus::{GroupInput, Input};
use quorate_node::{
    applying::ApplyInput,
    quotas::{Eviction, Fullness, Measuring, Meter, Parts, can_be_full},
};
use quorate_types::{
    GroupName, MachineKind, PerNode, StoredBytes, TenantName, TenantUse, TenantUses, shares::WEIGHT_DEFAULT,
};
use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// The interval between enforcement passes.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The state that carries over from one enforcement pass to the next.
#[derive(Default)]
struct Known {
    looked: Duration,
    parts: Parts,
    /// For the quotas on stored bytes and on plugin memory.
    fullness: BTreeMap<TenantName, (Fullness, Fullness, Eviction)>,
    measuring: Measuring,
}

/// The replicas that lead their groups on this node, by tenant. Includes only tenants that have a catalog
/// record.
type Leading = BTreeMap<TenantName, Vec<Arc<LocalReplica>>>;

impl TenantQuotas {
    /// Reports the local usage and enforces the quotas on the local groups, until the node stops.
    pub(crate) async fn keep(self: Arc<Self>, stopping: CancellationToken) {
        let keep = async {
            let mut known = Known { looked: clock::monotonic(), ..Known::default() };
            loop {
                tokio::time::sleep(LOOK_INTERVAL).await;
                self.look(&mut known, clock::monotonic()).await;
            }
        };
        stopping.run_until_cancelled(keep).await;
    }

    async fn look(&self, known: &mut Known, now: Duration) {
        let elapsed = now.saturating_sub(mem::replace(&mut known.looked, now));
        let state = self.cluster.catalog_state();
        let (meters, leading) = (self.meters.all(), self.leading(&state));
        let mut uses = uses(&state, &meters, &leading, elapsed);
        self.add_held(&state, &mut uses);
        self.add_full_memory(&state, &mut uses);
        if known.parts.are_due(now, &uses)
            && let Some(shares) = self.ask(Some(uses), Deadline::after(TELL_TIMEOUT)).await
        {
            known.parts.tell(now, shares);
        }
        let state = self.cluster.catalog_state();
        let weights = weights(&state);
        self.workers.set_weights(&weights);
        self.watches.set_weights(weights.clone());
        self.uploads.set_weights(weights.clone());
        self.inbox.set_weights(&weights);
        limit(&state, &known.parts, now, &meters);
        for group in fill(&state, known, now, &leading, &self.inbox) {
            // A failure is retried in the next pass.
            let evict = Change::Lifecycle(LifecycleChange::Evict(group));
            let _ = self.catalog.change(evict, Deadline::after(TELL_TIMEOUT)).await;
        }
        self.note_remote_activity().await;
    }

    /// Adds the watch and connection counts of tenants that have a catalog record, even if they have no local
    /// replica.
    fn add_held(&self, state: &CatalogState, uses: &mut TenantUses) {
        for tenant in state.access().tenants() {
            let name = tenant.name.as_str();
            let (watches, connections) =
                (self.watches.held_by(name), self.connections.held_by(&connections_key(state, name)));
            if watches > 0 || connections > 0 {
                let held = &mut uses.entry(tenant.name.clone()).or_default().held;
                *held = PerNode { watches, connections, ..*held };
            }
        }
    }

    /// Counts full memory machines even while they have no instance. A refused command discards the instance, which
    /// would otherwise lift the quota.
    fn add_full_memory(&self, state: &CatalogState, uses: &mut TenantUses) {
        if state.access().tenants().all(|tenant| tenant.quotas.per_node_max.memory_bytes.is_none()) {
            return;
        }
        let replicas = self.registry.all_that(|replica| replica.shared.kind == MachineKind::Memory);
        let mut sums = BTreeMap::<&str, u64>::new();
        for replica in replicas.iter().filter(|replica| !state.is_detached(replica.shared.group)) {
            let full = replica.shared.progress().applied.full;
            *sums.entry(replica.shared.info.name.tenant()).or_default() +=
                full.map_or(0, |full| full.current_bytes());
        }
        for (tenant, bytes) in sums {
            if let Some(used) = uses.get_mut(tenant) {
                used.held.memory_bytes = used.held.memory_bytes.max(bytes);
            }
        }
    }

    fn leading(&self, state: &CatalogState) -> Leading {
        let mut leading = Leading::new();
        if state.access().tenants().next().is_none() {
            return leading;
        }
        for replica in self.registry.all_that(|replica| replica.shared.leads()) {
            if let Some(tenant) = state.access().tenant(replica.shared.info.name.tenant()) {
                leading.entry(tenant.name.clone()).or_default().push(replica);
            }
        }
        leading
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
fn uses(
    state: &CatalogState,
    meters: &[(String, Arc<Meter>)],
    leading: &Leading,
    elapsed: Duration,
) -> TenantUses {
    let mut uses = TenantUses::new();
    for (tenant, meter) in meters {
        let rates = meter.take_use(elapsed);
        if let Some(tenant) = state.access().tenant(tenant) {
            let mut sum = StoredBytes::default();
            for replica in leading.get(&tenant.name).into_iter().flatten() {
                let StoredBytes { measured, since } = stored(replica);
                sum.measured = sum.measured.saturating_add(measured);
                sum.since = sum.since.saturating_add(since);
            }
            let held = PerNode { memory_bytes: meter.memory_bytes(), ..PerNode::default() };
            let used = TenantUse { rates, stored: sum, held };
            uses.insert(tenant.name.clone(), used);
        }
    }
    uses
}

fn stored(replica: &LocalReplica) -> StoredBytes {
    let progress = replica.shared.progress();
    // Snapshots include retained events and keys, but those can change by far more than the size of the commands.
    let retained = progress.applied.tables.retained_bytes();
    StoredBytes {
        measured: progress.remaining_bytes().max(retained),
        since: progress.bytes_since.saturating_add(progress.retained_change),
    }
}

/// Whether a timer entry would free storage. Only log entries expire events and keys, and an idle group has none.
fn needs_expiry(state: &CatalogState, replica: &LocalReplica) -> bool {
    state.group(replica.shared.group).is_some_and(|group| {
        let may_fire_timers = !state.is_paused(&group.name) && !state.is_detached(group.id);
        may_fire_timers && replica.shared.point().tables.has_expired(clock::now().wall_ms, &group.limits)
    })
}

fn limit(state: &CatalogState, parts: &Parts, now: Duration, meters: &[(String, Arc<Meter>)]) {
    let nodes = state.nodes().count();
    for (tenant, meter) in meters {
        let max = rates_max(state, tenant);
        let record = state.access().tenant(tenant);
        let parts = record.map(|tenant| parts.of(now, &tenant.name, max, nodes));
        meter.limit(max, parts.unwrap_or_default());
        meter.limit_memory(record.and_then(|tenant| tenant.quotas.per_node_max.memory_bytes));
    }
}

/// Marks groups as full while their tenant exceeds its quota on stored bytes or, for memory machines, on plugin memory.
/// Returns the deleted groups that must be purged to free storage.
fn fill(
    state: &CatalogState,
    known: &mut Known,
    now: Duration,
    leading: &Leading,
    inbox: &RaftInbox,
) -> Vec<GroupName> {
    let mut evicting = Vec::new();
    known.fullness.retain(|tenant, _| leading.contains_key(tenant));
    let Some(shares) = known.parts.shares(now) else { return evicting };
    for (tenant, groups) in leading {
        let record = state.access().tenant(tenant.as_str());
        let (Some(share), Some(record)) = (shares.get(tenant), record) else { continue };
        let (of_storage, of_memory, eviction) = known.fullness.entry(tenant.clone()).or_default();
        let storage = of_storage.look(share.stored, record.quotas.stored_bytes_max);
        let in_memory = StoredBytes { measured: share.held.memory_bytes, since: 0 };
        let memory = of_memory.look(in_memory, record.quotas.per_node_max.memory_bytes);
        // Full groups stay full until the tenant is somewhat below its quota.
        let has_full_group = groups.iter().any(|group| {
            // Freeing storage does not help a machine that is full of memory.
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
            if storage.measures && needs_expiry(state, group) {
                inbox.push_feedback([Input::group(group.shared.group, GroupInput::ProposeTimers)]);
            }
            let StoredBytes { measured, since } = stored(group);
            if step.measures && since > 0 && known.measuring.is_due(now, group.shared.group, measured) {
                group.apply(ApplyInput::MeasurementDue);
            }
        }
    }
    evicting
}
