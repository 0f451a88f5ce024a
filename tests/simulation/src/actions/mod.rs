//! Generates random client requests, operator actions and faults.

mod backups;
mod clients;
mod corruption;
mod freezing;
mod members;
mod quotas;
mod reads;
mod recovery;
mod recreation;
mod releases;
mod removal;
mod retained_watches;
mod retention;
mod sessions;
mod stalls;
mod states;
mod stops;
mod versions;
mod watches;

pub(crate) use backups::Backups;
pub(crate) use corruption::DATA_VOTERS_MIN;
pub(crate) use reads::Reads;
pub(crate) use recovery::QuorumLoss;
pub(crate) use recreation::Recreation;
pub(crate) use retained_watches::RetainedWatchers;
pub(crate) use sessions::Sessions;
pub(crate) use watches::{Feed, Watcher};

use crate::{
    cluster::Simulation,
    control::ENGINE,
    events::Event,
    faults::FaultKind,
    machine::{VERSIONS, digest, reference},
    node::{ApplyInput, LocalReplica, NodeProcess, ObserveWork, Waiter},
    planted::Bug,
};
use quorate_catalog::{Change, NewGroup, Phase, PluginToPublish};
use quorate_consensus::{Input, Request};
use quorate_node::placement::creation_facts;
use quorate_placement::{Requirements, place, place_witnesses};
use quorate_types::{
    CheckpointMode, ExecutionVersion, GroupId, GroupPlacement, Level, MachineKind, NodeId, ReplicaId,
};
use std::{collections::BTreeSet, time::Duration};

/// The share of fault injections that also suspend a node.
const SUSPENSIONS_PER_MILLE: u64 = 60;
/// The share of fault injections that also start or stop throttling on a node.
const THROTTLING_PER_MILLE: u64 = 100;

/// The share of fault injections that also stall a disk.
const STALLS_PER_MILLE: u64 = 60;
/// The share of fault injections that also exhaust a node's capacity for plugin instances.
const CAPACITY_FAULTS_PER_MILLE: u64 = 60;
/// The share of network partitions that isolate every node.
const TOTAL_PARTITIONS_PER_MILLE: u64 = 250;
/// The share of actions that also advance the removal of a node, in runs that remove nodes.
const REMOVALS_PER_MILLE: u64 = 60;
/// The share of actions that also exercise watches.
const WATCHES_PER_MILLE: u64 = 200;

/// Returns the plugins that groups run: every version of the memory machine and of the store machine.
pub(crate) fn plugins() -> impl Iterator<Item = PluginToPublish> {
    let versions = |kind| (1..=VERSIONS).map(move |version| (kind, version));
    let all = [MachineKind::Memory, MachineKind::Store].into_iter().flat_map(versions);
    all.map(|(kind, version)| PluginToPublish {
        reference: reference(kind, version),
        digest: digest(kind, version),
        bytes: 1,
        kind,
        has_lifecycle: true,
        has_timers: true,
        declarations: None,
        contract_version: "0.1.0".into(),
        stored_on: vec![NodeId(1)],
    })
}

impl Simulation {
    /// Performs a random client or operator action, and schedules the next.
    pub(crate) fn run_action(&mut self) {
        if self.is_healing {
            return;
        }
        let delay_us = 1 + self.random.actions.below(self.plan.action_interval_us_max);
        self.schedule(Duration::from_micros(delay_us), Event::RunAction);
        if self.random.operators.chance(REMOVALS_PER_MILLE) {
            self.if_enabled(FaultKind::Members, Self::advance_node_removal);
        }
        let (roll, node, group) = (self.random.actions.below(1_000), self.random_node(), self.random_group());
        self.maybe_check_quota(group);
        self.maybe_finalize();
        self.if_enabled(FaultKind::Snapshots, |simulation| simulation.maintain_states(node));
        if self.random.watches.chance(WATCHES_PER_MILLE) {
            self.use_watch(group);
        }
        self.use_retention(group);
        self.use_old_session(group);
        self.if_enabled(FaultKind::Groups, Self::change_tenant);
        match roll {
            0..550 => {
                self.submit_random_batch(group);
                if self.random.sessions.chance(400) {
                    self.use_session(group);
                }
            }
            550..780 => self.read_at_random_node(group),
            780..830 => self.run_untracked_query(node, group),
            830..860 => self.if_enabled(FaultKind::Snapshots, |simulation| {
                simulation.enqueue_apply(node, group, ApplyInput::SnapshotRequested(Waiter::Operator));
            }),
            860..890 => {
                self.if_enabled(FaultKind::Observers, |simulation| simulation.fail_observer(node, group));
            }
            890..920 if !self.plan.catalog_manages_members => self.destroy_removed_replicas(),
            920..930 => {
                self.if_enabled(FaultKind::Versions, |simulation| simulation.request_version_change(group));
            }
            930..950 => self.unfreeze(group),
            950..956 => {
                self.if_enabled(FaultKind::Versions, |simulation| simulation.request_settings_change(group));
            }
            _ => self.change_groups(),
        }
    }

    /// Injects a random fault, and schedules the next.
    pub(crate) fn inject_fault(&mut self) {
        if self.is_healing || self.in_final_isolation {
            return;
        }
        // Sometimes the next fault follows quickly, because faults do the most harm to operations that are
        // half done.
        let divisor = if self.random.disruptions.chance(300) { 20 } else { 1 };
        let delay_us = 1 + self.random.disruptions.below(self.plan.fault_interval_us_max) / divisor;
        self.schedule(Duration::from_micros(delay_us), Event::InjectFault);
        if self.random.operators.chance(CAPACITY_FAULTS_PER_MILLE) {
            self.if_enabled(FaultKind::InstanceCapacity, Self::exhaust_instance_capacity);
        }
        if self.random.stalls.chance(STALLS_PER_MILLE) {
            self.if_enabled(FaultKind::Stall, Self::stall_random_disk);
        }
        if self.random.suspensions.chance(SUSPENSIONS_PER_MILLE) {
            self.if_enabled(FaultKind::Suspend, Self::suspend);
        }
        if self.random.throttling.chance(THROTTLING_PER_MILLE) {
            self.toggle_throttling();
        }
        self.if_enabled(FaultKind::Damage, Self::maybe_damage_states);
        let (roll, node) =
            (self.random.disruptions.below(100), self.random.disruptions.between(1, self.plan.nodes));
        let (node, group) = (NodeId(node), self.random_group());
        match roll {
            0..26 => self.if_enabled(FaultKind::Crash, |simulation| {
                if simulation.random.operators.chance(300) {
                    simulation.stop_gracefully(node);
                } else {
                    simulation.crash_and_restart(node);
                }
            }),
            26..28 => self.if_enabled(FaultKind::Crash, |simulation| {
                for node in simulation.plan.node_ids() {
                    simulation.crash_and_restart(node);
                }
            }),
            28..36 => self.if_enabled(FaultKind::Partition, Self::partition_network),
            36..44 => self.if_enabled(FaultKind::OneWay, Self::partition_one_way),
            44..64 => {
                self.last_disruption = self.now;
                self.network.heal();
                self.slow_leader_clocks(false);
            }
            64..69 => self.if_enabled(FaultKind::ClockJump, |simulation| simulation.jump_wall_clock(node)),
            69..72 => self.if_enabled(FaultKind::QuorumLoss, |simulation| {
                let groups: Vec<GroupId> = simulation.catalog().groups().map(|group| group.id).collect();
                for group in groups {
                    if simulation.plan.catalog_manages_members {
                        simulation.lose_majority(group);
                    }
                }
            }),
            72..74 => self.recover_needlessly(group),
            74..79 => {
                self.if_enabled(FaultKind::Transfer, |simulation| simulation.transfer_to_random_voter(group));
            }
            79..82 => {
                self.if_enabled(FaultKind::Priorities, |simulation| simulation.change_priorities(group));
            }
            82..84 => {
                let other = self.random_node();
                self.notify_raft(node, [Input::Unreachable { node: other }]);
            }
            84..87 => {
                self.if_enabled(FaultKind::Corrupt, |simulation| simulation.corrupt_random_voter(group));
            }
            87..89 => self.if_enabled(FaultKind::Damage, |simulation| simulation.damage_random_member(group)),
            _ => self.if_enabled(FaultKind::Members, |simulation| {
                if simulation.plan.catalog_manages_members {
                    simulation.change_members_via_catalog(group);
                } else {
                    simulation.change_members_via_raft(group);
                }
                simulation.if_enabled(FaultKind::Crash, Self::crash_during_change);
            }),
        }
    }

    /// Throttles all groups on a random node as if they belonged to one busy tenant, or stops throttling
    /// them.
    fn toggle_throttling(&mut self) {
        let node = NodeId(self.random.throttling.between(1, self.plan.nodes));
        let is_throttled = self.random.throttling.chance(700);
        let groups =
            self.catalog().groups().filter(|_| is_throttled).map(|group| (group.id, "busy".into())).collect();
        self.notify_raft(node, [Input::Throttle(groups)]);
    }

    /// Suspends a random node for a while, like a paused virtual machine. Its events are deferred until it
    /// resumes.
    fn suspend(&mut self) {
        let id = NodeId(self.random.suspensions.between(1, self.plan.nodes));
        self.suspend_node(id);
    }

    pub(crate) fn suspend_node(&mut self, id: NodeId) {
        let duration = Duration::from_millis(self.random.suspensions.between(50, 5_000));
        let (since, until) = (self.now, self.now + duration);
        let node = self.node(id);
        if node.running.is_none() || node.suspended_until.is_some() {
            return;
        }
        node.suspended_until = Some(until);
        let incarnation = node.incarnation;
        (self.last_disruption, self.coverage.suspensions) = (since, self.coverage.suspensions + 1);
        self.schedule(duration, Event::Resume { node: id, incarnation, since });
    }

    /// Resumes a node that has been suspended since the time `since`.
    pub(crate) fn resume(&mut self, id: NodeId, since: Duration) {
        let (now, bug, is_healing) = (self.now, self.settings.bug, self.is_healing);
        self.last_disruption = now;
        let node = self.node(id);
        node.suspended_until = None;
        if bug == Some(Bug::SuspensionUndetected) {
            node.clock.skip_interval(since, now);
        }
        // Waiting clients immediately read from the groups that the node led, which may have other leaders by
        // now.
        let Some(running) = self.running(id).filter(|_| !is_healing) else { return };
        let led = running.replicas.iter().filter(|(group, local)| !group.is_catalog() && local.is_leader());
        let led: Vec<GroupId> = led.map(|(group, _)| *group).collect();
        led.into_iter().for_each(|group| self.start_read(id, group));
    }

    /// For `Bug::LeaseOutlivesTimeout`: slows down the clocks of all leaders, or restores all clocks to their
    /// normal speed.
    fn slow_leader_clocks(&mut self, slow: bool) {
        if self.settings.bug != Some(Bug::LeaseOutlivesTimeout) {
            return;
        }
        let now = self.now;
        for node in self.nodes.values_mut() {
            let leads = |running: &NodeProcess| running.replicas.values().any(LocalReplica::is_leader);
            if !slow || node.running.as_ref().is_some_and(leads) {
                node.clock.set_slow(now, slow);
            }
        }
    }

    fn jump_wall_clock(&mut self, node: NodeId) {
        self.coverage.clock_jumps += 1;
        let (now, bug) = (self.now, self.settings.bug);
        let mut random = self.random.clocks.clone();
        let clock = &mut self.node(node).clock;
        let before = clock.wall_ms(now);
        clock.jump(&mut random);
        if bug == Some(Bug::MonotonicClockJumps) {
            clock.set_ahead(now, clock.wall_ms(now).saturating_sub(before));
        }
        self.random.clocks = random;
    }

    fn if_enabled(&mut self, kind: FaultKind, action: impl FnOnce(&mut Self)) {
        if self.faults.is_enabled(kind) {
            action(self);
        }
    }

    fn random_node(&mut self) -> NodeId {
        NodeId(1 + self.random.actions.below(self.plan.nodes))
    }

    /// Picks a random group from the catalog, or occasionally the catalog itself.
    fn random_group(&mut self) -> GroupId {
        let groups: Vec<GroupId> = self.catalog().groups().map(|group| group.id).collect();
        let is_catalog = self.random.actions.chance(50);
        let group = self.random.actions.pick(&groups);
        group.filter(|_| !is_catalog).unwrap_or(GroupId::CATALOG)
    }

    /// Sometimes schedules node crashes that interrupt a membership change.
    fn crash_during_change(&mut self) {
        let crashes = self.random.disruptions.chance(500);
        for node in self.plan.node_ids() {
            let (is_chosen, after) =
                (self.random.disruptions.chance(400), self.random.disruptions.between(5, 400));
            let incarnation = self.node(node).incarnation;
            if crashes && is_chosen {
                self.schedule(Duration::from_millis(after), Event::Crash { node, incarnation });
            }
        }
    }

    pub(crate) fn crash_and_restart(&mut self, node: NodeId) {
        self.crash_node(node);
        let incarnation = self.node(node).incarnation;
        let downtime_ms = 1 + self.random.disruptions.below(2_000);
        self.schedule(Duration::from_millis(downtime_ms), Event::Start { node, incarnation });
    }

    fn partition_network(&mut self) {
        let all: Vec<NodeId> = self.plan.node_ids().collect();
        let side: BTreeSet<NodeId> =
            all.iter().copied().filter(|_| self.random.disruptions.chance(400)).collect();
        self.network.partition(&side, &all);
        if self.random.disruptions.chance(TOTAL_PARTITIONS_PER_MILLE) {
            self.isolate_all_nodes();
        }
        self.coverage.partitions += 1;
        self.slow_leader_clocks(true);
    }

    /// Isolates every node, so that leaders step down. The same replicas are then likely to be elected again.
    pub(crate) fn isolate_all_nodes(&mut self) {
        let all: Vec<NodeId> = self.plan.node_ids().collect();
        all.iter().for_each(|node| self.network.partition(&[*node].into(), &all));
    }

    fn partition_one_way(&mut self) {
        let all: Vec<NodeId> = self.plan.node_ids().collect();
        let (node, other) = (self.random_node(), self.random_node());
        match self.random.disruptions.below(3) {
            0 => self.network.cut(node, other),
            1 => self.network.partition_one_way(node, &all, true),
            _ => self.network.partition_one_way(node, &all, false),
        }
        self.coverage.one_way_partitions += 1;
        self.slow_leader_clocks(true);
    }

    fn transfer_to_random_voter(&mut self, group: GroupId) {
        let Some(leader) = self.leader_of(group) else { return };
        let Some(local) = self.local_replica(leader, group) else { return };
        let voters: Vec<_> = local.applied().configuration.voters().collect();
        let to = self.random.disruptions.pick(&voters);
        self.move_leader(group, to);
    }

    pub(crate) fn move_leader(&mut self, group: GroupId, to: Option<ReplicaId>) {
        let Some(leader) = self.leader_of(group) else { return };
        self.coverage.leader_transfers_requested += 1;
        let now = self.clocks(leader).monotonic;
        if let Some(running) = self.running(leader) {
            running.reporter.record_manual_transfer(now, group);
        }
        let request = self.register_request(leader);
        self.notify_raft(leader, [Input::request(group, request, Request::TransferLeader { to })]);
    }

    /// Runs a query that no client waits for. The query may burn fuel or trap.
    fn run_untracked_query(&mut self, node: NodeId, group: GroupId) {
        let request = match self.random.actions.below(4) {
            0 if self.faults.is_enabled(FaultKind::Trap) => "trap".to_owned(),
            1 => format!("burn {}", self.random.actions.below(9_900)),
            _ => "sum".to_owned(),
        };
        let Some(local) = self.local_replica(node, group).filter(|local| local.plugin.is_some()) else {
            return;
        };
        if let Ok(point) = local.replica().read_point() {
            self.enqueue_observe(
                node,
                group,
                ObserveWork::Query { point, request: None, query: request.into() },
            );
        }
    }

    /// Publishes missing plugins, creates groups, and occasionally deletes a group.
    pub(crate) fn change_groups(&mut self) {
        let catalog = self.catalog();
        let unpublished: Vec<PluginToPublish> =
            plugins().filter(|plugin| catalog.plugin(&plugin.reference).is_none()).collect();
        if !unpublished.is_empty() {
            return unpublished
                .into_iter()
                .for_each(|plugin| self.change_catalog(Change::PublishPlugin(plugin)));
        }
        let deletes = self.random.actions.chance(40);
        let count = catalog.groups().filter(|group| group.phase == Phase::Active).count() as u64;
        if deletes && self.faults.is_enabled(FaultKind::Groups) && count > 1 {
            let names: Vec<_> = catalog.groups().map(|group| group.name.clone()).collect();
            if let Some(name) = self.random.actions.pick(&names) {
                self.coverage.groups_deleted += 1;
                self.recreation.deleted.push(name.base());
                self.change_catalog(Change::DeleteGroup { name });
            }
        } else if count < self.plan.groups {
            self.create_group();
        }
    }

    fn create_group(&mut self) {
        let catalog = self.catalog();
        let live = self.nodes.values().filter(|node| node.running.is_some()).map(|node| node.id).collect();
        let facts = creation_facts(&catalog, &live, &[]);
        let (replicas, witnesses) = match self.random.actions.below(100) {
            0..35 if self.expects_deaths() => (3, 0),
            0..10 => (1, 0),
            10..35 => (2, 1),
            35..45 => (3, 1),
            _ => (3, 0),
        };
        let wanted = Requirements {
            replicas,
            engine_fingerprint: Some(ENGINE),
            placement: &GroupPlacement::default(),
            bytes: 0,
            disk_fill_percent: catalog.placement_settings().disk_fill_percent,
        };
        let Ok(nodes) = place(&facts, &[], wanted) else { return };
        let Ok(witnesses) = place_witnesses(&facts, &nodes, Requirements { replicas: witnesses, ..wanted })
        else {
            return;
        };
        self.groups_created += 1;
        let is_memory = self.random.actions.chance(500) && !self.plan.uses_disk_tables;
        let kind = if is_memory { MachineKind::Memory } else { MachineKind::Store };
        let freeze_after_traps = self.draw_freeze_threshold();
        let execution = if catalog.level() >= Level::EXECUTION {
            self.random_execution_version()
        } else {
            ExecutionVersion::V1
        };
        self.coverage.groups_created += 1;
        let name =
            self.recreation.deleted.pop().unwrap_or_else(|| {
                format!("acme/group-{}", self.groups_created).parse().expect("a valid name")
            });
        // In runs with backups, the first group uses background checkpoints, because only those produce
        // snapshots with a tail: log entries that follow the plugin's saved state.
        let has_background_checkpoints = self.groups_created.is_multiple_of(2) != self.plan.backups.is_some();
        let limits = self.new_group_limits();
        self.change_catalog(Change::CreateGroup(NewGroup {
            name,
            plugin: reference(kind, 1),
            nodes,
            witnesses,
            execution,
            limits,
            freeze_after_traps,
            checkpoints: if has_background_checkpoints {
                CheckpointMode::Background
            } else {
                CheckpointMode::Inline
            },
            placement: GroupPlacement::default(),
        }));
    }
}
