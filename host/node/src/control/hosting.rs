//! Reconciles a node's replicas with the catalog: creates and opens the replicas that are assigned to the
//! node, and removes those that are no longer members.

use super::{ControlEffect, HeldReplica, NodeIdentity, Pass, View, attempts::Attempts, plugins::Plugins};
use crate::{opening::ReplicaOpenError, planted::planted};
use quorate_catalog::{Group, Instruction, NodeInventory, reconcile};
use quorate_types::{CodeId, GroupId, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// The placeholder for a replica whose ID cannot be read from its damaged records. No real replica has this
/// ID.
const UNKNOWN_REPLICA: ReplicaId = ReplicaId(0);

/// The status of a replica on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaState {
    /// The replica is waiting for its plugin, or loading its state.
    Starting {
        /// A description of what the replica is waiting for.
        reason: String,
    },
    /// The replica is applying committed entries.
    Running,
    /// The replica has stopped because of a host fault.
    Failed {
        /// The error message.
        reason: String,
    },
}

/// Tracks the replicas on a node's disk, except the catalog's, and the operations in flight on them.
#[derive(Debug, Default)]
pub struct Hosting {
    /// The ID of each group's replica on disk. It is `None` if the replica's records are damaged, and the
    /// catalog has not supplied the ID yet.
    held: BTreeMap<GroupId, Option<ReplicaId>>,
    states: BTreeMap<GroupId, ReplicaState>,
    tasks: Attempts<GroupId>,
    /// The plugin that a state on disk requires, where it differs from the plugin in the catalog.
    state_plugins: BTreeMap<GroupId, CodeId>,
    /// The time until which a starting node waits for a fresh catalog before it touches its replicas.
    catalog_deadline: Option<Duration>,
    has_caught_up: bool,
}

impl Hosting {
    pub(super) fn new(held: BTreeMap<GroupId, HeldReplica>) -> Self {
        let failed = |(group, held): (&GroupId, &HeldReplica)| {
            Some((*group, ReplicaState::Failed { reason: held.damage.clone()? }))
        };
        let states = held.iter().filter_map(failed).collect();
        let held = held.into_iter().map(|(group, held)| (group, held.replica)).collect();
        Self { held, states, ..Self::default() }
    }

    /// Returns the status of the group's replica that this node hosts, or is about to host.
    #[must_use]
    pub fn state(&self, group: GroupId) -> ReplicaState {
        let starting = || ReplicaState::Starting { reason: "it is about to be started".to_owned() };
        self.states.get(&group).cloned().unwrap_or_else(starting)
    }

    /// Returns the replicas on disk. The ID is `None` if it cannot be read.
    #[must_use]
    pub fn held(&self) -> &BTreeMap<GroupId, Option<ReplicaId>> {
        &self.held
    }

    /// Returns whether this replica is on disk and has failed permanently. A replica with an unknown ID
    /// matches any ID.
    #[must_use]
    pub fn has_stopped(&self, group: GroupId, replica: ReplicaId) -> bool {
        let is_same_replica =
            self.held.get(&group).is_some_and(|held| held.is_none_or(|held| held == replica));
        is_same_replica && matches!(self.states.get(&group), Some(ReplicaState::Failed { .. }))
    }

    pub(super) fn on_created(
        &mut self,
        group: GroupId,
        result: Result<ReplicaId, String>,
        retry_at: Duration,
    ) {
        match result {
            Ok(replica) => {
                self.held.insert(group, Some(replica));
                self.states.remove(&group);
                self.tasks.end(group, None);
            }
            Err(reason) => self.retry_later(group, reason, retry_at),
        }
    }

    pub(super) fn on_opened(
        &mut self,
        group: GroupId,
        result: Result<(), ReplicaOpenError>,
        now: Duration,
        retry_delay: Duration,
    ) {
        match result {
            Ok(()) => {
                self.states.insert(group, ReplicaState::Running);
                self.tasks.end(group, None);
            }
            // The state on disk requires a different plugin from the one that was supplied.
            Err(ReplicaOpenError::PluginMissing(plugin))
                if self.state_plugins.get(&group) != Some(&plugin) =>
            {
                self.state_plugins.insert(group, plugin);
                self.tasks.end(group, None);
            }
            Err(ReplicaOpenError::Permanent(fault)) => {
                self.states.insert(group, ReplicaState::Failed { reason: fault.to_string() });
                self.tasks.end(group, None);
            }
            Err(ReplicaOpenError::PluginRefused(reason)) => {
                self.states.insert(group, ReplicaState::Starting { reason });
                self.tasks.fail_with_backoff(group, now, retry_delay);
            }
            Err(error) => self.retry_later(group, error.to_string(), now + retry_delay),
        }
    }

    pub(super) fn on_removed(&mut self, group: GroupId, result: Result<(), String>, retry_at: Duration) {
        match result {
            Ok(()) => {
                if !planted!(KeepRemovedReplica) {
                    self.held.remove(&group);
                }
                self.states.remove(&group);
                self.state_plugins.remove(&group);
                self.tasks.end(group, None);
            }
            Err(reason) => self.retry_later(group, reason, retry_at),
        }
    }

    fn retry_later(&mut self, group: GroupId, reason: String, retry_at: Duration) {
        self.states.insert(group, ReplicaState::Starting { reason });
        self.tasks.end(group, Some(retry_at));
    }

    pub(super) fn decide(
        &mut self,
        view: &View<'_>,
        identity: &NodeIdentity,
        plugins: &mut Plugins,
        pass: &mut Pass<'_>,
    ) {
        self.tasks.expire(pass.now);
        if self.catch_up(view, pass) {
            self.reconcile(view, identity, plugins, pass);
            self.open(view, plugins, pass);
        }
        pass.unsettled.extend(view.groups.iter().filter(|group| !self.is_settled(view, **group)));
        pass.next_pass_by(self.tasks.next_retry());
    }

    /// Whether a group needs no attention until its record changes or an input arrives.
    fn is_settled(&self, view: &View<'_>, id: GroupId) -> bool {
        let wanted = view.catalog.group(id).and_then(|group| Some((group, group.replica_on(view.node)?)));
        let Some((group, replica)) = wanted else { return !self.held.contains_key(&id) };
        let has_started = self.held.get(&id) == Some(&Some(replica))
            && matches!(self.states.get(&id), Some(ReplicaState::Running | ReplicaState::Failed { .. }));
        (has_started || self.tasks.is_in_flight(id))
            && (group.is_witness(replica) || view.plugins.contains(&group.digest))
            && group.pending_change.is_none()
            && group.pending_upgrade().is_none()
    }

    /// Returns whether the local catalog is recent enough to open replicas. Groups may have been deleted or
    /// moved while the node was down, and two nodes that restart together must not briefly revive such a
    /// group. After a timeout, the groups are served anyway, because the catalog may have no leader.
    fn catch_up(&mut self, view: &View<'_>, pass: &mut Pass<'_>) -> bool {
        let catalog_deadline = *self.catalog_deadline.get_or_insert(pass.now + pass.policy.catalog_timeout);
        self.has_caught_up = self.has_caught_up
            || self.held.is_empty()
            || pass.now >= catalog_deadline
            || pass.ensure_fresh(view);
        if !self.has_caught_up {
            pass.next_pass_by(Some(catalog_deadline));
        }
        self.has_caught_up
    }

    fn reconcile(
        &mut self,
        view: &View<'_>,
        identity: &NodeIdentity,
        plugins: &mut Plugins,
        pass: &mut Pass<'_>,
    ) {
        let hosted = NodeInventory {
            engine_fingerprint: identity.engine_fingerprint.clone(),
            replicas: self.resolve_replicas(view),
            plugins: view.plugins.clone(),
        };
        for instruction in reconcile(view.catalog, view.node, &hosted, view.groups.iter().copied()) {
            match instruction {
                Instruction::Remove { group, replica } => self.remove(view, group, replica, pass),
                Instruction::Fetch { digest, from } => plugins.fetch(digest, from, pass),
                Instruction::Prepare { group, number, code } => {
                    plugins.prepare(view, (group, number), code, pass);
                }
                Instruction::Create { group, replica } => self.create(view, &group, replica, pass),
                Instruction::EngineMismatch { group, engine_fingerprint, .. } => {
                    self.fail_engine_mismatch(group, &engine_fingerprint);
                }
            }
        }
    }

    /// Returns the replicas on disk for the groups in this reconciliation pass. A damaged replica with an
    /// unknown ID takes the ID that the first up-to-date catalog lists for this node, because recreating the
    /// replica under that ID would lose its Raft vote.
    fn resolve_replicas(&mut self, view: &View<'_>) -> BTreeMap<GroupId, ReplicaId> {
        let resolve_id = |group: &GroupId| {
            let held = self.held.get_mut(group)?;
            if held.is_none() && view.is_fresh {
                *held = view.catalog.group(*group).and_then(|group| group.replica_on(view.node));
            }
            Some((*group, held.unwrap_or(UNKNOWN_REPLICA)))
        };
        view.groups.iter().filter_map(resolve_id).collect()
    }

    /// Removes a replica. This is safe even with a stale catalog: replica IDs only increase, so a replica
    /// that is newer than the catalog can be recognized. Only a replica with an unknown ID needs an
    /// up-to-date catalog.
    fn remove(&mut self, view: &View<'_>, group: GroupId, replica: ReplicaId, pass: &mut Pass<'_>) {
        let is_safe = replica != UNKNOWN_REPLICA || pass.ensure_fresh(view);
        if is_safe && self.tasks.may_begin(group) {
            self.tasks.begin(group);
            pass.push(ControlEffect::Remove { group, replica });
        }
    }

    /// Creates a replica. This needs a fresh catalog, because the group may have been deleted or moved.
    fn create(&mut self, view: &View<'_>, group: &Group, replica: ReplicaId, pass: &mut Pass<'_>) {
        let is_free = self.tasks.may_begin(group.id) && !self.held.contains_key(&group.id);
        if is_free && pass.ensure_fresh(view) {
            self.tasks.begin(group.id);
            pass.push(ControlEffect::Create { group: group.clone(), replica });
        }
    }

    /// Fails a replica whose group requires a different engine, on which commands may have different results.
    fn fail_engine_mismatch(&mut self, group: GroupId, engine_fingerprint: &str) {
        if self.states.get(&group) != Some(&ReplicaState::Running) {
            let reason = format!(
                "the group requires engine {engine_fingerprint}, but this node has a different engine: run the \
                same version of Quorate on all nodes"
            );
            self.states.insert(group, ReplicaState::Failed { reason });
        }
    }

    /// Opens the replicas that are on disk and assigned to this node, but not running yet.
    fn open(&mut self, view: &View<'_>, plugins: &mut Plugins, pass: &mut Pass<'_>) {
        for (id, held) in view.groups.iter().filter_map(|id| self.held.get_key_value(id)) {
            let group = view.catalog.group(*id).filter(|group| *held == group.replica_on(view.node));
            let (Some(group), Some(replica)) = (group, held) else { continue };
            if planted!(RemoveDeletedEarly) && group.phase.is_deleted() {
                pass.push(ControlEffect::Remove { group: *id, replica: *replica });
            }
            let is_idle = matches!(self.states.get(id), None | Some(ReplicaState::Starting { .. }));
            if !is_idle || !self.tasks.may_begin(*id) {
                continue;
            }
            let plugin = self.state_plugins.get(id).copied().unwrap_or_else(|| group.code());
            let plugin = (!group.is_witness(*replica)).then_some(plugin);
            let reason = if group.phase.awaits_state() {
                "waiting for the imported state"
            } else if plugin.is_none_or(|code| plugins.ensure_fetched(view, group, code.plugin, pass)) {
                self.tasks.begin(*id);
                pass.push(ControlEffect::Open { group: group.clone(), replica: *replica, plugin });
                "its plugin is being compiled"
            } else {
                "its plugin is being fetched"
            };
            self.states.insert(*id, ReplicaState::Starting { reason: reason.to_owned() });
        }
    }
}
