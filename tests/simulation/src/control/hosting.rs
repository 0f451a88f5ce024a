//! Carries out the requests of a node's controller to create, open and remove replicas, and to fetch and
//! compile plugins.

use crate::{
    checks::Invariant, cluster::Simulation, disk::lock, events::Event, network::delay, node::ApplyInput,
};
use quorate_catalog::Group;
use quorate_consensus::{Input, RaftState};
use quorate_node::{
    control::{CompileError, ControlInput},
    opening::{ReplicaOpenError, new_log},
};
use quorate_replica::{ReplicaFault, ports::HostFault};
use quorate_types::{CodeId, GroupId, Level, NodeId, PluginDigest, ReplicaId};
use std::time::Duration;

/// The longest time that compiling a plugin takes.
const COMPILE_US_MAX: u64 = 1_500_000;

/// An operation on a replica on a node's disk.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReplicaOperation {
    Create,
    /// Opens the replica with this plugin. `None` for a witness, or for a replica that was created without
    /// the catalog.
    Open(Option<CodeId>),
}

impl Simulation {
    /// Runs a node's periodic reconciliation pass, and schedules the next.
    pub(crate) fn reconcile(&mut self, id: NodeId) {
        self.expire_catalog_refresh(id);
        self.learn_cluster_id(id);
        self.limit_holds(id);
        let Some(interval) = self.run_controller(id, false) else { return };
        let incarnation = self.node(id).incarnation;
        self.schedule(interval, Event::Reconcile { node: id, incarnation });
        if self.random.work.chance(100) {
            self.trigger_digest_comparisons(id);
        }
        if !self.plan.catalog_manages_members {
            self.open_uncataloged_replicas(id);
        }
    }

    /// Opens the replicas that were added directly through Raft, and that are therefore not in the catalog.
    fn open_uncataloged_replicas(&mut self, id: NodeId) {
        let catalog = self.node_catalog(id);
        for (group, replica) in self.node(id).disk.replicas() {
            let Some(record) = catalog.group(group) else { continue };
            let is_idle = self.running(id).is_some_and(|running| {
                let is_running =
                    running.replicas.contains_key(&group) || running.witnesses.contains_key(&group);
                !is_running && !running.failed_groups.contains(&group)
            });
            if record.replica_on(id) != Some(replica) && is_idle {
                self.schedule_replica_operation(id, record.clone(), replica, ReplicaOperation::Open(None));
            }
        }
    }

    /// Schedules an operation on a replica. The operation fails if another operation on its group is in
    /// progress.
    pub(crate) fn schedule_replica_operation(
        &mut self,
        id: NodeId,
        group: Group,
        replica: ReplicaId,
        operation: ReplicaOperation,
    ) {
        let after = delay(&mut self.random.disk, self.faults.disk_delay_us_max * 2);
        let incarnation = self.node(id).incarnation;
        if self.running(id).is_some_and(|running| running.busy_groups.insert(group.id)) {
            self.schedule(
                after,
                Event::RunReplicaOperation {
                    node: id,
                    incarnation,
                    group: Box::new(group),
                    replica,
                    operation,
                },
            );
        } else {
            let (group, reason) = (group.id, "another operation on the group is in progress");
            self.notify_controller(
                id,
                match operation {
                    ReplicaOperation::Create => {
                        ControlInput::Created { group, result: Err(reason.to_owned()) }
                    }
                    ReplicaOperation::Open(_) => {
                        let fault = HostFault::from_message(reason);
                        let fault = ReplicaFault::Host { operation: "opening it", fault };
                        ControlInput::Opened { group, result: Err(ReplicaOpenError::Transient(fault)) }
                    }
                },
            );
        }
    }

    /// Creates or opens the replica, and reports the result to the controller.
    pub(crate) fn run_replica_operation(
        &mut self,
        id: NodeId,
        group: &Group,
        replica: ReplicaId,
        operation: ReplicaOperation,
    ) {
        if let Some(running) = self.running(id) {
            running.busy_groups.remove(&group.id);
        }
        let answer = match operation {
            ReplicaOperation::Create => {
                let result = self.create_replica(id, group, replica);
                ControlInput::Created { group: group.id, result }
            }
            ReplicaOperation::Open(plugin) => match self.open_replica(id, group, plugin) {
                // The controller does not manage a replica that is not in the catalog, so retry here with the
                // plugin that its state needs.
                Err(ReplicaOpenError::PluginMissing(plugin)) if group.replica_on(id) != Some(replica) => {
                    return self.schedule_replica_operation(
                        id,
                        group.clone(),
                        replica,
                        ReplicaOperation::Open(Some(plugin)),
                    );
                }
                opened => ControlInput::Opened { group: group.id, result: opened },
            },
        };
        self.notify_controller(id, answer);
    }

    fn create_replica(&mut self, id: NodeId, group: &Group, replica: ReplicaId) -> Result<ReplicaId, String> {
        let new = RaftState {
            is_witness: group.is_witness(replica),
            ..new_log(&self.with_planted_origin(group), replica)
        };
        let is_created = self.node(id).disk.create(&new);
        is_created
            .then_some(replica)
            .ok_or_else(|| "the replica was removed, or the node has another replica of the group".to_owned())
    }

    fn open_replica(
        &mut self,
        id: NodeId,
        group: &Group,
        plugin: Option<CodeId>,
    ) -> Result<(), ReplicaOpenError> {
        if self.node(id).disk.log(group.id).is_some_and(|log| lock(log).is_witness) {
            self.open_witness(id, group.id);
            return Ok(());
        }
        self.coverage.replicas_opened += 1;
        let code = plugin.unwrap_or_else(|| group.code());
        self.record_compiled(id, code);
        self.open_group(id, group, code)
    }

    /// Starts to remove a replica permanently: closes it in Raft, replaces its log with a tombstone, and then
    /// deletes its other data. Returns `false` if another operation on its group is in progress.
    pub(crate) fn remove_replica(&mut self, id: NodeId, group: GroupId, replica: ReplicaId) -> bool {
        // The node may not know the ID of a damaged replica.
        let replica = self.node(id).disk.damaged().get(&group).copied().unwrap_or(replica);
        let Some(running) = self.running(id) else { return false };
        if !running.busy_groups.insert(group) {
            return false;
        }
        running.failed_groups.remove(&group);
        running.pending_removals.push((group, replica));
        self.close_replica(id, group);
        self.coverage.replicas_removed += 1;
        self.checks.forget_corrupted(group, replica);
        self.notify_raft(id, [Input::Close { group }]);
        true
    }

    /// Finishes the removal of a replica whose log has been deleted, and notifies the controller.
    pub(crate) fn on_replica_removed(&mut self, id: NodeId, group: GroupId) {
        self.coverage.states_replaced += u64::from(self.nodes[&id].disk.has_lost_state(group));
        self.node(id).disk.remove_directory(group);
        if let Some(running) = self.running(id) {
            running.busy_groups.remove(&group);
        }
        self.notify_controller(id, ControlInput::Removed { group, result: Ok(()) });
    }

    pub(super) fn fetch_plugin(&mut self, id: NodeId, plugin: PluginDigest, from: Vec<NodeId>) {
        let after = delay(&mut self.random.network, self.faults.message_delay_us_max * 10);
        let incarnation = self.node(id).incarnation;
        self.schedule(after, Event::PluginFetched { node: id, incarnation, plugin, from });
    }

    /// Completes a plugin fetch, which succeeds if a reachable node in `from` has the plugin.
    pub(crate) fn on_plugin_fetched(&mut self, id: NodeId, plugin: PluginDigest, from: &[NodeId]) {
        let reachable = self.reachable(id);
        let has_plugin =
            |node: &NodeId| reachable.contains(node) && self.nodes[node].plugins.contains(&plugin);
        let is_stored = from.iter().any(has_plugin);
        if is_stored {
            self.coverage.plugins_fetched += 1;
            self.node(id).plugins.insert(plugin);
        }
        self.notify_controller(id, ControlInput::Fetched { plugin, is_stored });
    }

    pub(super) fn compile(&mut self, id: NodeId, plugin: CodeId) {
        let (now, retry_delay) = (self.clocks(id).monotonic, self.plan.control.retry_delay);
        let last_failure = self.running(id).and_then(|running| running.compile_failures.remove(&plugin));
        if last_failure.is_some_and(|failed| now < failed + retry_delay) {
            let description =
                format!("node {id} retries the failed compilation of {plugin:?} without a backoff");
            self.checks.violate(Invariant::RetryBackoff, description);
        }
        let after = Duration::from_micros(1 + self.random.versions.below(COMPILE_US_MAX));
        let incarnation = self.node(id).incarnation;
        self.schedule(after, Event::PluginCompiled { node: id, incarnation, plugin });
    }

    /// Completes a compilation, which occasionally fails.
    pub(crate) fn on_plugin_compiled(&mut self, id: NodeId, plugin: CodeId) {
        let fails = !self.is_healing && self.random.versions.chance(30);
        let result = if fails && self.random.versions.chance(500) {
            let now = self.clocks(id).monotonic;
            if let Some(running) = self.running(id) {
                running.compile_failures.insert(plugin, now);
            }
            Err(CompileError::Unreadable)
        } else if fails {
            Err(CompileError::Refused("it does not compile here".to_owned()))
        } else {
            self.record_compiled(id, plugin);
            Ok(Level::FIRST)
        };
        self.notify_controller(id, ControlInput::Compiled { plugin, result });
    }

    fn record_compiled(&mut self, id: NodeId, plugin: CodeId) {
        let node = self.node(id);
        node.ever_compiled.insert(plugin);
        if let Some(running) = &node.running {
            lock(&running.compiled).insert(plugin);
        }
    }

    /// Drops a compiled plugin, unless a replica on the node still runs it.
    pub(super) fn release_plugin(&mut self, id: NodeId, plugin: CodeId) {
        let Some(running) = self.running(id) else { return };
        if !running.replicas.values().any(|local| local.replica().code() == plugin) {
            lock(&running.compiled).remove(&plugin);
        }
    }

    pub(super) fn provide_plugin(&mut self, id: NodeId, group: GroupId, plugin: CodeId) {
        self.enqueue_apply(id, group, ApplyInput::PluginReady(plugin));
    }
}
