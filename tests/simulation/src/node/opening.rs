//! Opens the replicas on a node's disk.

use super::{ApplyInput, LocalReplica, LogTerms};
use crate::{
    checks::{Invariant, pairs_fingerprint},
    cluster::Simulation,
    disk::{GroupLog, ReplicaStores, lock},
    events::Event,
    machine::{PluginVersions, SimulatedPlugin, find_by_digest},
    planted::Bug,
    ranges::{LiveHost, PLUGIN_FLAW},
};
use quorate_catalog::{CatalogPlugin, Group, catalog_digest, catalog_group};
use quorate_consensus::{RaftState, Role};
use quorate_node::{
    ObserverDriver,
    applying::{Applier, ReplicaLocation},
    opening::{OpenedReplica, ReplicaOpenError, ReplicaSpec, open},
    quotas::Limiter,
};
use quorate_replica::{
    ReplicaFault,
    ports::{NoLogSink, NoOtherPlugins},
};
use quorate_types::{CheckpointMode, CodeId, GroupId, MachineKind, Member, MemberRole, NodeId, ReplicaId};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

impl Simulation {
    /// Opens a starting node's replica of the catalog. On the first start, an initial node bootstraps the
    /// catalog, and any other node joins it.
    pub(crate) fn open_catalog(&mut self, id: NodeId) {
        let group = GroupId::CATALOG;
        let member = |node: NodeId| Member { replica: ReplicaId(node.0), node, role: MemberRole::Voter };
        let members: Vec<Member> = self.plan.initial_node_ids().map(member).collect();
        let is_initial_node = members.iter().any(|member| member.node == id);
        let start = if is_initial_node {
            RaftState::bootstrap(group, ReplicaId(id.0), members)
        } else {
            RaftState::joining(group, ReplicaId(id.0))
        };
        let node = self.node(id);
        if node.disk.log(group).is_none() {
            node.disk.create(&start);
        }
        let Some(running) = &node.running else { return };
        let plugin = Arc::new(CatalogPlugin::new(running.catalog.clone()));
        let spec = ReplicaSpec {
            info: catalog_group(),
            initial_settings: Arc::default(),
            checkpoint_mode: CheckpointMode::Inline,
            plugin,
            plugin_digest: catalog_digest(),
            initial_plugin: catalog_digest(),
            plugins: Arc::new(NoOtherPlugins),
            freeze_after_traps: 0,
            range: None,
        };
        if let Err(error) = self.open_with_spec(id, spec, None) {
            self.checks.violate(Invariant::ReplicasRun, format!("node {id}, the catalog: {error}"));
        }
    }

    /// Opens a replica that is on disk, and whose group is in the catalog.
    pub(crate) fn open_group(
        &mut self,
        id: NodeId,
        group: &Group,
        code: CodeId,
    ) -> Result<(), ReplicaOpenError> {
        let wanted = find_by_digest(code.plugin).map(|(_, version)| version);
        let forced_version = wanted.filter(|_| self.settings.bug == Some(Bug::VersionFromCatalog));
        let forced_execution =
            (self.settings.bug == Some(Bug::ExecutionFromCatalog)).then_some(group.execution);
        let has_ranges = self.has_ranges();
        // After a refused slice, the placement driver would wait for longer than a run lasts.
        let counter_flaw = (!self.has_quotas()).then_some(PLUGIN_FLAW);
        let Some(running) = self.running(id) else { return Ok(()) };
        let mut versions = PluginVersions::new(
            running.compiled.clone(),
            running.is_at_capacity.clone(),
            forced_version,
            forced_execution,
        );
        versions.uses_counter_plugin = has_ranges;
        versions.counter_flaw = counter_flaw;
        let Some(plugin) = versions.plugin_for(code) else { return Ok(()) };
        let spec = ReplicaSpec {
            info: group.info(),
            initial_settings: group.initial_settings(),
            checkpoint_mode: group.checkpoints,
            plugin: Arc::new(plugin.clone()),
            plugin_digest: code.plugin,
            initial_plugin: group.initial_plugin,
            plugins: Arc::new(versions),
            freeze_after_traps: group.freeze_after_traps,
            range: group.initial_range(),
        };
        self.open_with_spec(id, spec, Some(plugin))
    }

    fn open_with_spec(
        &mut self,
        id: NodeId,
        spec: ReplicaSpec,
        plugin: Option<SimulatedPlugin>,
    ) -> Result<(), ReplicaOpenError> {
        let (group, kind, checkpoint_mode) = (spec.info.id, spec.plugin.kind(), spec.checkpoint_mode);
        let checkpoints = self.plan.checkpoints;
        spec.check_capacity()?;
        let node = self.node(id);
        let Some((log, stores)) = node.disk.load(group) else { return Ok(()) };
        let (replica_id, truncated) = (log.replica, log.truncated);
        let log_terms = |log: &GroupLog| LogTerms::new(log.truncated, log.entries.values());
        let Some(log_terms) = node.disk.log(group).map(|log| log_terms(&lock(log))) else { return Ok(()) };
        let OpenedReplica { replica, inputs, .. } =
            match open(log, &stores, spec, checkpoints, Arc::new(NoLogSink)) {
                Ok(opened) => opened,
                Err(error) => {
                    if let ReplicaOpenError::Transient(fault) | ReplicaOpenError::Permanent(fault) = &error {
                        self.on_open_failed(id, group, replica_id, fault);
                    }
                    return Err(error);
                }
            };
        let applied = replica.applied().clone();
        let ReplicaStores { state, snapshots, history } = stores;
        let state_fingerprint =
            if kind == MachineKind::Store { pairs_fingerprint(&state.pairs()) } else { None };
        let observer = ObserverDriver::new(replica.observer());
        let location = ReplicaLocation { group, replica: replica_id, node: id };
        let meter =
            self.running(id).filter(|_| !group.is_catalog()).map(|running| running.quotas.meter.clone());
        let limiter = Arc::new(Limiter::new(meter.unwrap_or_default(), kind));
        let local = LocalReplica {
            replica_id,
            kind,
            plugin,
            applier: Applier::new(location, self.plan.apply_policy(), replica, limiter.clone()),
            limiter,
            key_sample: Default::default(),
            replay_end: self.checks.applied_up_to(group),
            observer,
            feed: Default::default(),
            apply_queue: VecDeque::from([
                ApplyInput::CheckpointMode(checkpoint_mode),
                ApplyInput::LocalSnapshots(self.nodes[&id].snapshot_policy()),
            ]),
            observe_queue: VecDeque::new(),
            live: LiveHost::default(),
            expected_callbacks: VecDeque::new(),
            timer_generations: BTreeMap::new(),
            role: Role::Follower,
            term: 0,
            is_established: false,
            freshness: Default::default(),
            log_time: (0, Duration::ZERO),
            pending_snapshot: None,
            pending_sync: None,
            pending_measurement: None,
            pending_checkpoint: None,
            dispatched_index: applied.index.max(truncated.index),
            log_terms,
            history,
            state,
            snapshots,
        };
        let incarnation = self.node(id).incarnation;
        for _ in &local.apply_queue {
            self.schedule(Duration::ZERO, Event::Apply { node: id, incarnation, group });
        }
        self.coverage.opened_without_snapshot += u64::from(!self.nodes[&id].disk.can_rebuild_state(group));
        if let Some(running) = self.running(id) {
            running.replicas.insert(group, local);
        }
        if !self.is_exempt_from_checks(id, group) {
            self.checks.check_loaded_state(group, &format!("node {id}"), &applied, state_fingerprint);
            self.check_host_pairs(id, group);
        }
        self.notify_raft(id, inputs);
        Ok(())
    }

    /// Handles a replica that cannot be opened. This is a violation unless the replica was corrupted or has
    /// lost its state.
    fn on_open_failed(&mut self, id: NodeId, group: GroupId, replica: ReplicaId, fault: &ReplicaFault) {
        if !self.checks.is_corrupted(group, replica) && !self.nodes[&id].disk.has_lost_state(group) {
            let description = format!("node {id}, group {group}, opening: {fault}");
            return self.checks.violate(Invariant::ReplicasRun, description);
        }
        self.coverage.replicas_abandoned += 1;
        if let Some(running) = self.running(id) {
            running.failed_groups.insert(group);
        }
    }
}
