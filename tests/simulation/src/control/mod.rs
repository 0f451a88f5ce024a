//! Runs each node's controller, which reconciles the node's replicas with the catalog. The simulator gives it
//! the node's view of the cluster, and executes its effects in place of the runtime.

mod convergence;
mod decisions;
mod hosting;
mod requests;

pub(crate) use hosting::ReplicaOperation;
pub(crate) use requests::{CatalogRefresh, ControlRequest};

use crate::cluster::Simulation;
use quorate_catalog::{CatalogState, Change, ReplacementPlan};
use quorate_consensus::{Configuration, Input, ReplicaStatus, Request};
use quorate_node::{
    LeadingReplica,
    control::{BrokenReplica, ChangeId, ControlEffect, ControlInput, Notice, View},
};
use quorate_placement::same_members;
use quorate_replica::ports::AppliedPoint;
use quorate_types::{Admission, GroupId, NodeId};
use requests::ControlRequestKind;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The fingerprint that identifies the plugin engine on every simulated node.
pub(crate) const ENGINE: &str = "native";

impl Simulation {
    /// Runs one pass of a node's controller. Returns the delay until the next pass, or `None` if the node is
    /// down. `is_fresh` means that the node has just confirmed that its catalog is current.
    pub(crate) fn run_controller(&mut self, id: NodeId, is_fresh: bool) -> Option<Duration> {
        let (catalog, mut leading) = (self.node_catalog(id), self.leading_replicas(id));
        let reachable = self.reachable(id);
        let supported_levels =
            reachable.iter().map(|other| (*other, self.nodes[other].supported_level)).collect();
        let statuses = leading.iter().filter(|_| is_fresh);
        let statuses: BTreeMap<GroupId, ReplicaStatus> =
            statuses.filter_map(|replica| Some((replica.group, self.status(id, replica.group)?))).collect();
        let now = self.now;
        let node = self.node(id);
        let (now, wall_ms) = (node.clock.monotonic(now), node.clock.wall_ms(now));
        let running = node.running.as_mut()?;
        let groups = running.controller.work_set(now, &catalog);
        leading.retain(|replica| groups.contains(&replica.group));
        let view = View {
            node: id,
            wall_ms,
            catalog: &catalog,
            is_fresh,
            groups: &groups,
            leading: &leading,
            statuses: &statuses,
            reachable: &reachable,
            supported_levels: &supported_levels,
            cluster: node.cluster,
            stored_level: node.stored_level,
            plugins: &node.plugins,
        };
        let mut effects = Vec::new();
        let delay = running.controller.decide(now, &view, &mut effects);
        let delay = node.clock.true_time(delay);
        for effect in effects {
            self.execute_control_effect(id, effect);
        }
        Some(delay)
    }

    /// Passes an input to a node's controller, which acts on it in its next pass.
    pub(crate) fn notify_controller(&mut self, id: NodeId, input: ControlInput) {
        let now = self.now;
        let node = self.node(id);
        let now = node.clock.monotonic(now);
        if let Some(running) = &mut node.running {
            running.controller.handle(now, input);
        }
    }

    fn execute_control_effect(&mut self, id: NodeId, effect: ControlEffect) {
        if self.trace.keeps_lines() {
            self.trace.log(format_args!("    node {id}: {effect:?}"));
        }
        match effect {
            ControlEffect::Refresh { .. } => self.refresh_catalog(id),
            ControlEffect::Change { id: change, change: proposed } => {
                self.coverage.member_changes_completed += u64::from(matches!(change, ChangeId::Members(_)));
                self.coverage.replacements_requested +=
                    u64::from(matches!(proposed, Change::RecordBrokenReplica { .. }));
                if let ChangeId::Members(group) = change {
                    self.check_completion(id, group);
                }
                self.coverage.levels_raised += u64::from(change == ChangeId::Level);
                let leader = self.leader_of(GroupId::CATALOG);
                let handshake = leader.map(|leader| self.handshake_result(leader, id));
                if handshake == Some(Admission::Removed) {
                    return self.shut_down_removed_node(id);
                }
                let is_accepted = handshake == Some(Admission::Accepted);
                let request = if is_accepted { self.propose_to_catalog(proposed) } else { None };
                self.track_control_request(id, request, ControlRequestKind::Change(change));
            }
            ControlEffect::Request { group, request: proposed } => {
                if let Request::ProposeOrder(order) = &proposed {
                    self.check_activation(id, group, order);
                }
                self.coverage.leader_transfers_requested +=
                    u64::from(matches!(proposed, Request::TransferLeader { .. }));
                let request = self.register_request(id);
                self.notify_raft(id, [Input::request(group, request, proposed)]);
            }
            ControlEffect::ProposeMembers { group, change_number, members, replacing } => {
                self.coverage.member_steps += 1;
                self.check_promotion(id, group, &members);
                let request = self.register_request(id);
                let change = Request::ChangeMembers { members, promote_when_caught_up: false, replacing };
                self.notify_raft(id, [Input::request(group, request, change)]);
                self.track_control_request(
                    id,
                    Some(request),
                    ControlRequestKind::Members { group, change_number },
                );
            }
            ControlEffect::StoreClusterId(cluster) => {
                self.node(id).cluster = Some(cluster);
                self.notify_controller(id, ControlInput::ClusterStored { is_stored: true });
            }
            ControlEffect::StoreLevel(level) => {
                self.node(id).stored_level = level;
                self.announce_snapshot_policy(id);
                self.notify_controller(id, ControlInput::ClusterStored { is_stored: true });
            }
            ControlEffect::Create { group, replica } => {
                self.schedule_replica_operation(id, group, replica, ReplicaOperation::Create);
            }
            ControlEffect::Open { group, replica, plugin } => {
                self.schedule_replica_operation(id, group, replica, ReplicaOperation::Open(plugin));
            }
            ControlEffect::Remove { group, replica } => {
                self.check_retained(id, group, replica);
                if !self.remove_replica(id, group, replica) {
                    let result = Err("another operation on the group is in progress".to_owned());
                    self.notify_controller(id, ControlInput::Removed { group, result });
                }
            }
            ControlEffect::Fetch { plugin, from } => self.fetch_plugin(id, plugin, from),
            ControlEffect::Compile(plugin) => self.compile(id, plugin),
            ControlEffect::ReleasePlugin(plugin) => self.release_plugin(id, plugin),
            ControlEffect::ProvidePlugin { group, plugin } => self.provide_plugin(id, group, plugin),
            ControlEffect::RemovePlugins(plugins) => {
                self.node(id).plugins.retain(|plugin| !plugins.contains(plugin));
            }
            // The simulator never inspects a broken replica's data, so it keeps no copy for diagnosis.
            ControlEffect::PreserveEvidence { group, .. } => {
                self.notify_controller(id, ControlInput::EvidencePreserved(group));
            }
            ControlEffect::Notice(Notice::Broken { group, plan, .. }) => {
                let catalog = self.node_catalog(id);
                let is_changing = catalog.group(group).is_some_and(|group| group.pending_change.is_some());
                match plan {
                    ReplacementPlan::ReplaceJoining => self.coverage.joining_replicas_replaced += 1,
                    ReplacementPlan::ReplaceMember if is_changing => {
                        self.coverage.member_changes_reverted += 1;
                    }
                    _ => {}
                }
            }
            ControlEffect::Notice(_) => {}
        }
    }

    /// Stops the node's replica, and reports it to the controller as broken.
    pub(crate) fn discard_replica(&mut self, id: NodeId, group: GroupId, reason: String) {
        let Some(replica) = self.local_replica(id, group).map(|local| local.replica_id) else { return };
        self.coverage.replicas_abandoned += 1;
        let broken = BrokenReplica { group, replica: Some(replica), reason, has_evidence: true };
        self.notify_controller(id, ControlInput::ReplicaBroken(broken));
        self.close_failed_replica(id, group);
    }

    /// Returns the node's replicas that lead their groups.
    fn leading_replicas(&mut self, id: NodeId) -> Vec<LeadingReplica> {
        let (catalog, by_catalog) = (self.node_catalog(id), self.plan.catalog_manages_members);
        let Some(running) = self.running(id) else { return Vec::new() };
        let facts = running.replicas.iter().filter_map(|(group, local)| {
            let mut leader = local.leading(*group)?;
            if !by_catalog {
                leader.applied = with_catalog_members(&catalog, *group, leader.applied);
            }
            Some(leader)
        });
        facts.collect()
    }

    /// Returns the running nodes that can exchange messages with this node, including itself.
    pub(crate) fn reachable(&self, id: NodeId) -> BTreeSet<NodeId> {
        let is_reachable = |other: &NodeId| {
            self.nodes[other].running.is_some()
                && self.can_deliver(id, *other)
                && self.can_deliver(*other, id)
        };
        self.nodes.keys().copied().filter(is_reachable).collect()
    }

    pub(crate) fn node_catalog(&mut self, id: NodeId) -> Arc<CatalogState> {
        self.running(id).map_or_default(|running| running.catalog.state())
    }

    pub(crate) fn status(&mut self, id: NodeId, group: GroupId) -> Option<ReplicaStatus> {
        let status = self.running(id)?.raft_workers.status(group)?;
        status.failure.is_none().then_some(status)
    }
}

/// Returns `applied` with its members replaced by those that the catalog expects. In runs that change members
/// directly through Raft, this keeps the controller from reverting those changes.
fn with_catalog_members(
    catalog: &CatalogState,
    group: GroupId,
    applied: Arc<AppliedPoint>,
) -> Arc<AppliedPoint> {
    let Some(group) = catalog.group(group) else { return applied };
    let current = &applied.configuration;
    if !current.is_joint() && same_members(&current.members, group.desired_members()) {
        return applied;
    }
    let configuration = Configuration::new(group.desired_members().to_vec());
    Arc::new(AppliedPoint { configuration, ..AppliedPoint::clone(&applied) })
}
