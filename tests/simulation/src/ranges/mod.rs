//! The ranges scenario, in which the real resharder splits and merges one sharded group of counters.
//!
//! Amid the usual faults, clients increment and read keys through stale maps, a watcher follows all ranges, and an
//! operator starts and stops reshardings and upgrades. Calls are lost, and repeated seconds later. Once the faults end,
//! the reshardings must finish, and the ranges must equal an unsharded model.

mod bugs;
mod calls;
mod clients;
mod consumers;
mod live;
mod messages;
mod model;
mod operator;
mod quotas;
mod resharding;
mod restore;
mod stages;
mod watcher;

pub(crate) use calls::{RangeEvent, Reply};
pub(crate) use live::{LiveHost, NodeAccess};
pub(crate) use quotas::NodeQuotas;

use crate::{
    cluster::Simulation,
    faults::FaultKind,
    plan::Plan,
    random::{Random, RandomStream},
};
use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_consensus::RequestId;
use quorate_node::{applying::AppliedEntry, resharding::Resharder};
use quorate_replica::ports::AppliedPoint;
use quorate_replica_testing::Flaw;
use quorate_types::{GroupId, NodeId, Route};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The number of keys, small enough that requests often hit a slice in flight.
const KEYS: u64 = 16;
const TICK: Duration = Duration::from_millis(50);
/// A plugin flaw that makes target ranges refuse some slices, and source ranges fail to take some of those
/// back.
pub(crate) const PLUGIN_FLAW: Flaw = Flaw::AdoptFails(11);

/// The state of the scenario. The messages, live and quotas scenarios extend it.
pub(crate) struct Ranges {
    random: Random,
    /// The newest catalog that any node has applied.
    catalog: Arc<CatalogState>,
    model: model::Model,
    /// The entries of all ranges, in the order in which they were first applied.
    entries: Vec<restore::RecordedEntry>,
    calls: BTreeMap<RequestId, calls::Call>,
    resharders: BTreeMap<resharding::Leader, Resharder>,
    /// The virtual time before which no resharder takes a step.
    resharders_stalled_until: Duration,
    clients: [clients::Client; clients::CLIENTS],
    watcher: Option<watcher::Watcher>,
    /// The previous slice sent to each target, for the planted bugs that repeat a part of it.
    previous_slices: BTreeMap<GroupId, bytes::Bytes>,
    messages: messages::Messages,
    live: live::Live,
    quotas: quotas::Quotas,
    consumers: [consumers::Consumer; 2],
}

impl Ranges {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed, RandomStream::Ranges),
            catalog: Arc::default(),
            model: model::Model::default(),
            entries: Vec::new(),
            calls: BTreeMap::new(),
            resharders: BTreeMap::new(),
            resharders_stalled_until: Duration::ZERO,
            clients: Default::default(),
            watcher: None,
            previous_slices: BTreeMap::new(),
            messages: messages::Messages::default(),
            live: live::Live::default(),
            quotas: quotas::Quotas::default(),
            consumers: consumers::Consumer::pair(),
        }
    }

    /// Adapts the general scenario's plan so that the cluster starts finalized, and returns the fault kinds
    /// to disable.
    pub(crate) fn adapt_plan(&mut self, plan: &mut Plan) -> &'static [FaultKind] {
        use FaultKind::{Corrupt, Damage, QuorumLoss};
        (plan.catalog_manages_members, plan.control.finalizes_upgrades) = (true, true);
        (plan.starts_on_old_release, plan.removes_nodes, plan.uses_retention, plan.backups) =
            (false, false, false, None);
        // Leaves time for a few slices between two faults.
        plan.fault_interval_us_max = self.random.between(2_000_000, 8_000_000);
        // A recovery may lose commands, which exempts their keys from most checks.
        if self.random.chance(400) {
            (plan.nodes, plan.initial_nodes) = (5, 5);
            return &[Corrupt, Damage];
        }
        &[Corrupt, Damage, QuorumLoss]
    }

    fn sharded(&self) -> Option<Arc<ShardedGroup>> {
        self.catalog.sharded_groups().next().cloned()
    }

    fn random_key(&mut self) -> String {
        key(self.random.below(KEYS))
    }
}

fn key(number: u64) -> String {
    format!("k{number:02}")
}

fn route(key: &str) -> Route {
    Route::to(key.to_owned())
}

impl Simulation {
    pub(crate) fn has_ranges(&self) -> bool {
        self.settings.scenario.has_ranges()
    }

    pub(crate) fn tick_ranges(&mut self) {
        self.push_range_event(TICK, RangeEvent::Tick);
        if self.has_messages() {
            return self.tick_messages();
        }
        if self.has_quotas() {
            return self.tick_quotas();
        }
        if self.has_live() {
            self.tick_live();
        }
        if !self.is_healing {
            self.run_range_action();
        }
        let Some(sharded) = self.ranges.sharded() else { return };
        self.start_resharders();
        (0..clients::CLIENTS).for_each(|client| self.run_client(client, &sharded));
        self.run_range_watcher(&sharded);
        if !self.has_live() {
            self.run_consumers(&sharded);
        }
    }

    /// Checks an entry when the first replica applies it.
    pub(crate) fn check_range_entry(
        &mut self,
        id: NodeId,
        group: GroupId,
        applied: &AppliedEntry,
        point: &AppliedPoint,
    ) {
        self.check_bank_entry(group, applied, point);
        if self.bank_of(group).is_some_and(|bank| bank != messages::SHARDED_BANK) {
            return;
        }
        let checked = if group.is_catalog() {
            self.ranges.catalog = self.node_catalog(id);
            self.sign_in_with_new_issuer();
            self.ranges.model.follow_catalog(&self.ranges.catalog, &mut self.coverage)
        } else {
            let events = applied.result.commands.iter().flat_map(|call| &call.events);
            let keys = events.map(|event| event.topic.to_string()).collect();
            self.ranges.entries.push(restore::RecordedEntry { range: group, index: point.index, keys });
            if self.has_quotas() {
                self.check_growth(id, group, applied, point);
            }
            self.maybe_lose_partner_majority(&applied.entry.body);
            self.ranges.model.apply(&self.ranges.catalog, group, applied, point, &mut self.coverage)
        };
        if let Err((invariant, detail)) = checked {
            self.checks.violate(invariant, format!("group {group}, entry {}: {detail}", point.index));
        }
    }

    /// Records that a range was recovered from a survivor's log, which may lack committed entries.
    pub(crate) fn record_range_recovery(&mut self, group: GroupId, old_epoch: u64, has_lost_entries: bool) {
        self.ranges.model.record_recovery(group, old_epoch, has_lost_entries);
        self.ranges.watcher = None;
        if has_lost_entries {
            self.record_lost_bank_entries(group);
        }
    }

    /// Describes the work that remains after the faults have ended. Once none remains, compares all keys with
    /// the model.
    pub(crate) fn pending_range_work(&mut self) -> Option<String> {
        let sharded = self.ranges.sharded()?;
        let Ranges { model, clients, watcher, .. } = &self.ranges;
        if !sharded.reshardings.is_empty()
            || !sharded.retired.is_empty()
            || sharded.record.pending_upgrade().is_some()
        {
            return Some(format!("the sharded group is still changing: {sharded:?}\n{}", model.describe()));
        }
        let unsettled = model.describe_unsettled(&sharded);
        if self.has_messages() {
            return unsettled;
        }
        unsettled
            .or_else(|| clients.iter().find_map(clients::Client::describe_pending))
            .or_else(|| watcher.as_ref()?.describe_lag(model))
            .or_else(|| self.describe_lagging_subscriber())
            .or_else(|| self.ranges.consumers.iter().find_map(|consumer| consumer.describe_lag(model)))
            .or_else(|| self.compare_counters(&sharded))
    }
}
