//! Creates the sharded group, and requests splits, merges, upgrades, reconfigurations and snapshots.

use super::{
    KEYS,
    calls::RangeEvent,
    key,
    messages::{SHARDED_BANK, group_name},
};
use crate::{
    actions::plugins,
    cluster::Simulation,
    disk::lock,
    faults::FaultKind,
    machine::{VERSIONS, reference},
    node::{ApplyInput, Waiter},
    plan::Plan,
};
use quorate_catalog::{
    Change, NewGroup, NewRange, NewSharded, RangeChange, RangeNodes, RangePolicy, RangePolicyEdit,
    ReshardingGoal, ShardedGroup,
};
use quorate_replica::{EntryBody, Order, RangeOrder, ports::GroupLimits};
use quorate_types::{
    Bounds, CheckpointMode, ExecutionVersion, GroupId, GroupName, GroupPlacement, Level, MachineKind, NodeId,
    Partitioning, SettingsEdit,
};
use std::time::Duration;

/// The share of ticks at which the operator acts.
const ACTIONS_PER_MILLE: u64 = 400;
/// The share of actions that request a reconfiguration, in a run with tables on disk.
const RECONFIGURATIONS_PER_MILLE: u64 = 30;
const RANGES_MAX: usize = 4;
/// The event retention, short enough that retired ranges are deleted within a run.
const EVENT_RETENTION_MS: u64 = 8_000;

impl Simulation {
    pub(super) fn run_range_action(&mut self) {
        let catalog = self.ranges.catalog.clone();
        if !self.ranges.random.chance(ACTIONS_PER_MILLE) || catalog.level() < Level::RANGES {
            return;
        }
        let change = if let Some(sharded) = self.ranges.sharded() {
            self.random_reconfiguration(&sharded).or_else(|| self.random_sharded_change(&sharded))
        } else if let Some(group) = catalog.groups().next() {
            Some(Change::Ranges(RangeChange::Shard {
                name: group.name.clone(),
                edit: RangePolicyEdit::default(),
            }))
        } else if plugins().all(|plugin| catalog.plugin(&plugin.reference).is_some()) {
            self.random_creation()
        } else {
            return plugins().for_each(|plugin| self.change_catalog(Change::PublishPlugin(plugin)));
        };
        change.into_iter().for_each(|change| self.change_catalog(change));
    }

    fn pick_three_nodes(&mut self) -> Vec<NodeId> {
        let first = self.ranges.random.below(self.plan.nodes);
        (first..first + 3).map(|offset| NodeId(1 + offset % self.plan.nodes)).collect()
    }

    pub(super) fn random_new_group(&mut self, name: GroupName) -> Option<NewGroup> {
        let idempotency_bytes_max = self.draw_key_bytes_max();
        let (nodes, random) = (self.pick_three_nodes(), &mut self.ranges.random);
        let kind = random.pick(&[MachineKind::Memory, MachineKind::Store])?;
        Some(NewGroup {
            name,
            plugin: reference(if self.plan.uses_disk_tables { MachineKind::Store } else { kind }, 1),
            nodes,
            witnesses: Vec::new(),
            execution: random.pick(&ExecutionVersion::ALL)?,
            limits: GroupLimits {
                event_retention_ms: EVENT_RETENTION_MS,
                idempotency_bytes_max,
                ..Plan::limits()
            },
            freeze_after_traps: 0,
            checkpoints: random.pick(&[CheckpointMode::Inline, CheckpointMode::Background])?,
            placement: GroupPlacement::default(),
        })
    }

    /// Returns a change that creates either a sharded group with two ranges, or a plain group that is sharded
    /// later.
    fn random_creation(&mut self) -> Option<Change> {
        let name = group_name(if self.has_messages() { SHARDED_BANK } else { "counters" });
        let group = self.random_new_group(name)?;
        let Some(partitioning) =
            self.ranges.random.pick(&[None, Some(Partitioning::Ordered), Some(Partitioning::Hashed)])?
        else {
            return Some(Change::CreateGroup(group));
        };
        let boundary = partitioning.position(key(KEYS / 2).as_bytes());
        let halves =
            [Bounds { end: Some(boundary.clone()), ..Bounds::all() }, Bounds { start: boundary, end: None }];
        let ranges = halves.map(|bounds| NewRange {
            group: group.clone(),
            bounds: Some(bounds),
            generation: 1,
            is_manual: true,
        });
        Some(Change::Ranges(RangeChange::Create(NewSharded {
            partitioning,
            policy: RangePolicy::default(),
            ranges: ranges.into(),
        })))
    }

    /// Occasionally returns a change that raises or lowers a limit. After it is lowered, new ranges start with their
    /// tables in memory, and adopt slices from disk.
    fn random_reconfiguration(&mut self, sharded: &ShardedGroup) -> Option<Change> {
        let is_due = self.plan.uses_disk_tables
            && self.faults.is_enabled(FaultKind::Versions)
            && self.random.disk_tables.chance(RECONFIGURATIONS_PER_MILLE);
        is_due.then(|| {
            let limit = ("idempotency_bytes_max", self.draw_key_bytes_max());
            let edit = SettingsEdit::new(None, [limit]).expect("the limit exists");
            Change::ReconfigureGroup { name: sharded.record.name.clone(), edit }
        })
    }

    /// Returns a random change of the sharded group, which the catalog may refuse.
    fn random_sharded_change(&mut self, sharded: &ShardedGroup) -> Option<Change> {
        let (entry, name) = (self.ranges.random.pick(&sharded.ranges)?, sharded.record.name.clone());
        let (range, may_split) = (name.range(entry.group), sharded.owners().count() < RANGES_MAX);
        let goal = match self.ranges.random.below(100) {
            0..30 if may_split => {
                ReshardingGoal::At(sharded.partitioning.position(self.ranges.random_key().as_bytes()))
            }
            30..45 if may_split => ReshardingGoal::Bytes(self.ranges.random.between(30, 200)),
            45..70 => ReshardingGoal::Merge,
            70..72 => return Some(Change::Ranges(RangeChange::Stop(range))),
            72 if self.faults.is_enabled(FaultKind::Versions) => {
                let version = self.ranges.random.pick(&[1, 2, VERSIONS])?;
                return Some(Change::UpgradeGroup {
                    name,
                    plugin: Some(reference(sharded.record.kind, version)),
                });
            }
            73..83 if self.faults.is_enabled(FaultKind::Snapshots) => {
                self.enqueue_apply(
                    self.leader_of(entry.group)?,
                    entry.group,
                    ApplyInput::SnapshotRequested(Waiter::Operator),
                );
                return None;
            }
            _ => return None,
        };
        let voters = if goal == ReshardingGoal::Merge { Vec::new() } else { self.pick_three_nodes() };
        let nodes = RangeNodes { voters, witnesses: Vec::new() };
        Some(Change::Ranges(RangeChange::Begin { range, generation: entry.generation, goal, nodes }))
    }

    /// Makes the other range of a resharding lose its majority if this entry depends on a step of that range
    /// which one of its replicas still lacks. Recoveries at random times would rarely lose the release or the
    /// adoption of a slice.
    pub(super) fn maybe_lose_partner_majority(&mut self, body: &EntryBody) {
        let other = self
            .partner_range(body)
            .filter(|_| self.faults.is_enabled(FaultKind::QuorumLoss) && !self.in_final_isolation);
        let Some((other, index)) =
            other.and_then(|other| Some((other, self.ranges.model.bounds_changed_at(other)?)))
        else {
            return;
        };
        let mut logs = self.nodes.values().filter_map(|node| node.disk.log(other));
        if logs.any(|log| lock(log).entries.range(index..).next().is_none()) {
            self.push_range_event(Duration::ZERO, RangeEvent::LoseMajority(other));
        }
    }

    /// Returns the other range of a resharding, whose step caused this entry.
    fn partner_range(&self, body: &EntryBody) -> Option<GroupId> {
        let EntryBody::Order { order: Order::Range(order), .. } = body else { return None };
        match order.as_ref() {
            RangeOrder::Adopt(part) => Some(part.slice.source),
            RangeOrder::Settle { slice, .. } => Some(
                self.ranges
                    .sharded()?
                    .reshardings
                    .iter()
                    .find(|resharding| resharding.number == slice.resharding)?
                    .target,
            ),
            _ => None,
        }
    }
}
