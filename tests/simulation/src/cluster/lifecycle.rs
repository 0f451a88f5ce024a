//! Starts, ticks and crashes nodes.

use super::Simulation;
use crate::{
    Scenario,
    actions::plugins,
    checks::Invariant,
    clock::Clock,
    control::ENGINE,
    disk::{Disk, LogQueue, WriteFate},
    events::Event,
    faults::FaultKind,
    node::{ApplyInput, Node, NodeProcess, RaftWorkers, draw_snapshot_settings},
    planted::Bug,
};
use quorate_consensus::Input;
use quorate_node::{
    control::{Controller, HeldReplica, NodeIdentity},
    placement::Reporter,
};
use quorate_types::{DirectoryId, GroupId, Labels, Level, MachineKind, NodeId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The share of crashes that tear the writes in flight.
const TORN_PER_MILLE: u64 = 600;

impl Simulation {
    /// Adds a node with an empty disk, and starts it.
    pub(crate) fn add_node(&mut self, id: NodeId) {
        let clock = Clock::draw(&mut self.random.clocks, &self.faults);
        let disk = Disk::new(self.plan.snapshots_retained, self.settings.bug);
        // Plugins are uploaded to the first node.
        let uploaded = plugins().map(|plugin| plugin.digest).filter(|_| id == NodeId(1));
        let plugins = uploaded.collect();
        let is_old = self.plan.starts_on_old_release
            && self.plan.initial_node_ids().any(|initial_node| initial_node == id);
        self.nodes.insert(
            id,
            Node {
                id,
                incarnation: 0,
                clock,
                suspended_until: None,
                disk,
                stalled_until: Duration::ZERO,
                cluster: None,
                supported_level: if is_old { Level::FIRST } else { Level::SUPPORTED_MAX },
                stored_level: Level::FIRST,
                snapshot_settings: draw_snapshot_settings(&mut self.random.states),
                plugins,
                ever_compiled: BTreeSet::new(),
                running: None,
            },
        );
        self.start_node(id);
    }

    /// Returns the replicas on a node's disk, except for the catalog's. The IDs of damaged replicas may be
    /// unknown.
    fn held_replicas(&mut self, id: NodeId) -> BTreeMap<GroupId, HeldReplica> {
        let has_ids = self.random.disk.chance(500);
        let disk = &self.nodes[&id].disk;
        let held = |(group, replica): (GroupId, ReplicaId)| {
            let is_damaged = disk.damaged().contains_key(&group);
            let replica = (has_ids || !is_damaged).then_some(replica);
            (group, HeldReplica { replica, damage: is_damaged.then(|| "its log is damaged".to_owned()) })
        };
        disk.replicas().into_iter().filter(|(group, _)| !group.is_catalog()).map(held).collect()
    }

    /// Starts a node that is down.
    pub(crate) fn start_node(&mut self, id: NodeId) {
        let now = self.now;
        if self.node(id).running.is_some() || self.is_kept_down(id) {
            return;
        }
        self.last_disruption = now;
        self.choose_release(id);
        let (incarnation, mut config) =
            (self.node(id).incarnation, self.plan.raft_worker(id, self.nodes[&id].incarnation));
        if self.settings.bug == Some(Bug::StallUndetected) {
            config.disk_stall_timeout = Duration::MAX;
        }
        let raft_workers = match RaftWorkers::new(config, self.plan.partition(id, incarnation)) {
            Ok(raft_workers) => raft_workers,
            Err(error) => return self.checks.violate(Invariant::Panic, error.to_string()),
        };
        let identity = NodeIdentity {
            node: id,
            address: format!("10.0.0.{id}:7600"),
            engine_fingerprint: ENGINE.into(),
            // A simulated node never loses its data directory, so the directory ID is constant.
            directory: DirectoryId(id.0),
            cluster: "simulated".to_owned(),
            configured_nodes: self.plan.configured_nodes(),
            labels: match self.settings.scenario {
                Scenario::General
                | Scenario::Ranges
                | Scenario::Messages
                | Scenario::Live
                | Scenario::Quotas => Labels::default(),
                Scenario::Placement => self.placement.profile.labels(id),
            },
        };
        let log = LogQueue::new(self.plan.log_write_bytes());
        let controller = Controller::new(identity, self.plan.control.clone(), self.held_replicas(id));
        let node = self.node(id);
        node.clock.reset(now);
        node.disk.remove_orphaned_directories();
        node.running = Some(NodeProcess {
            raft_workers,
            inbox: Vec::new(),
            duplicates: None,
            is_step_scheduled: false,
            log,
            catalog: Default::default(),
            replicas: BTreeMap::new(),
            witnesses: BTreeMap::new(),
            pending_removals: Vec::new(),
            busy_groups: BTreeSet::new(),
            failed_groups: BTreeSet::new(),
            controller,
            reporter: Reporter::new(incarnation + 1),
            quotas: Default::default(),
            access: Default::default(),
            driver: None,
            is_disk_stalled: false,
            refresh: None,
            holds: Default::default(),
            clock_report: Default::default(),
            compile_failures: BTreeMap::new(),
            compiled: Default::default(),
            is_at_capacity: Default::default(),
            disk_error_groups: BTreeSet::new(),
        });
        self.open_catalog(id);
        let first_delay = Duration::from_millis(self.random.clocks.below(100));
        self.schedule(first_delay, Event::Tick { node: id, incarnation });
        self.schedule(first_delay, Event::Reconcile { node: id, incarnation });
    }

    /// Ticks the node's Raft workers, and schedules the next tick.
    pub(super) fn tick(&mut self, id: NodeId) {
        let heartbeat = self.plan.heartbeat();
        let node = self.node(id);
        let (incarnation, next) = (node.incarnation, node.clock.true_time(heartbeat));
        self.schedule(next, Event::Tick { node: id, incarnation });
        let Some(running) = self.running(id) else { return };
        running.inbox.push(Input::Tick);
        let hibernating = running.raft_workers.work().hibernating;
        self.coverage.hibernating_ticks += u64::try_from(hibernating).unwrap_or(0);
        self.step_raft_workers(id);
        self.check_isolated_watches(id);
    }

    /// Crashes a node, which loses everything that is not on disk.
    pub(crate) fn crash_node(&mut self, id: NodeId) {
        self.last_disruption = self.now;
        let survives = self.random.disk.chance(500);
        let mid_load = self.random.disk.chance(500);
        let is_torn =
            self.faults.is_enabled(FaultKind::Tear) && self.random.torn_writes.chance(TORN_PER_MILLE);
        let tears = is_torn.then(|| self.random.torn_writes.next());
        let write_fate = match (survives, is_torn) {
            (true, _) => WriteFate::Complete,
            (false, true) => WriteFate::Torn,
            (false, false) => WriteFate::Lost,
        };
        let node = self.node(id);
        let Some(mut running) = node.running.take() else { return };
        node.incarnation += 1;
        node.suspended_until = None;
        let buffered: usize = running.replicas.values().map(|local| local.state.buffered_commits()).sum();
        let states_torn = node.disk.crash(tears);
        for local in running.replicas.values() {
            let loading = matches!(local.apply_queue.front(), Some(ApplyInput::Restore(_)));
            if loading && mid_load && local.kind == MachineKind::Store {
                local.state.crash_while_loading();
            }
        }
        let is_writing = !running.log.groups().is_empty();
        let written = running.log.crash(&mut node.disk, write_fate);
        if self.check_written(id, written).is_some_and(|written| !written.appended.is_empty()) {
            self.coverage.crashes_after_write += 1;
        }
        self.coverage.writes_torn += u64::from(is_writing && write_fate == WriteFate::Torn);
        self.coverage.buffered_commits_lost += buffered as u64;
        self.coverage.states_torn += states_torn;
        self.coverage.crashes += 1;
        self.history.on_node_crashed(id);
    }
}
