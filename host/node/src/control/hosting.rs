//! The replicas that a node holds: created when the catalog says so, opened, and removed when they are
//! members no longer.

use super::{ControlEffect, HeldReplica, Look, NodeIdentity, View, attempts::Attempts, plugins::Plugins};
use crate::{opening::NotOpened, planted::planted};
use quorate_catalog::{Group, Hosted, Instruction, reconcile};
use quorate_types::{CodeId, GroupId, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// Of a replica whose records are damaged so that its number cannot be read. None has it.
const UNKNOWN: ReplicaId = ReplicaId(0);

/// Whether a replica works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaState {
    /// It waits for its plugin, or reads its state.
    Starting {
        /// What it waits for.
        why: String,
    },
    /// It applies what is committed.
    Running,
    /// It met the host's own failure and has stopped.
    Failed {
        /// What it met.
        why: String,
    },
}

/// The replicas on a node's disk, without the catalog's own, and what is being done about them.
#[derive(Debug, Default)]
pub struct Hosting {
    /// None: the records are damaged, and nobody has told the number yet.
    held: BTreeMap<GroupId, Option<ReplicaId>>,
    states: BTreeMap<GroupId, ReplicaState>,
    tasks: Attempts<GroupId>,
    /// The plugins that states on disk are of, where that is not what the catalog says.
    state_plugins: BTreeMap<GroupId, CodeId>,
    /// Until when nothing is done, unless the catalog is known by then.
    patience_ends: Option<Duration>,
    has_caught_up: bool,
}

impl Hosting {
    pub(super) fn new(held: BTreeMap<GroupId, HeldReplica>) -> Self {
        let failed = |(group, held): (&GroupId, &HeldReplica)| {
            Some((*group, ReplicaState::Failed { why: held.damage.clone()? }))
        };
        let states = held.iter().filter_map(failed).collect();
        let held = held.into_iter().map(|(group, held)| (group, held.replica)).collect();
        Self { held, states, ..Self::default() }
    }

    /// Whether the replica of a group works that the node holds, or is to hold.
    #[must_use]
    pub fn state(&self, group: GroupId) -> ReplicaState {
        let starting = || ReplicaState::Starting { why: "it is about to be started".to_owned() };
        self.states.get(&group).cloned().unwrap_or_else(starting)
    }

    /// The replicas that are on disk; none: nobody can tell the number.
    #[must_use]
    pub fn held(&self) -> &BTreeMap<GroupId, Option<ReplicaId>> {
        &self.held
    }

    /// Whether this replica is on disk and will not run again. One whose number is not known is whichever is
    /// asked for.
    #[must_use]
    pub fn has_stopped(&self, group: GroupId, replica: ReplicaId) -> bool {
        let is_it = self.held.get(&group).is_some_and(|held| held.is_none_or(|held| held == replica));
        is_it && matches!(self.states.get(&group), Some(ReplicaState::Failed { .. }))
    }

    pub(super) fn created(&mut self, group: GroupId, created: Result<ReplicaId, String>, retry_at: Duration) {
        match created {
            Ok(replica) => {
                self.held.insert(group, Some(replica));
                self.states.remove(&group);
                self.tasks.end(group, None);
            }
            Err(why) => self.try_again(group, why, retry_at),
        }
    }

    pub(super) fn opened(
        &mut self,
        group: GroupId,
        opened: Result<(), NotOpened>,
        now: Duration,
        retry_pause: Duration,
    ) {
        match opened {
            Ok(()) => {
                self.states.insert(group, ReplicaState::Running);
                self.tasks.end(group, None);
            }
            // The state is of another plugin than the one that was named.
            Err(NotOpened::Lacks(plugin)) if self.state_plugins.get(&group) != Some(&plugin) => {
                self.state_plugins.insert(group, plugin);
                self.tasks.end(group, None);
            }
            Err(NotOpened::Never(fault)) => {
                self.states.insert(group, ReplicaState::Failed { why: fault.to_string() });
                self.tasks.end(group, None);
            }
            Err(NotOpened::Refused(why)) => {
                self.states.insert(group, ReplicaState::Starting { why });
                self.tasks.fail(group, now, retry_pause);
            }
            Err(later) => self.try_again(group, later.to_string(), now + retry_pause),
        }
    }

    pub(super) fn removed(&mut self, group: GroupId, removed: Result<(), String>, retry_at: Duration) {
        match removed {
            Ok(()) => {
                if !planted!(KeepRemoved) {
                    self.held.remove(&group);
                }
                self.states.remove(&group);
                self.state_plugins.remove(&group);
                self.tasks.end(group, None);
            }
            Err(why) => self.try_again(group, why, retry_at),
        }
    }

    fn try_again(&mut self, group: GroupId, why: String, retry_at: Duration) {
        self.states.insert(group, ReplicaState::Starting { why });
        self.tasks.end(group, Some(retry_at));
    }

    pub(super) fn decide(
        &mut self,
        view: &View<'_>,
        identity: &NodeIdentity,
        plugins: &mut Plugins,
        look: &mut Look<'_>,
    ) {
        self.tasks.forget_until(look.now);
        if self.catch_up(view, look) {
            self.reconcile(view, identity, plugins, look);
            self.open(view, plugins, look);
        }
        look.unsettled.extend(view.groups.iter().filter(|group| !self.is_settled(view, **group)));
        look.look_at(self.tasks.next_retry());
    }

    /// Whether a group needs no attention until its record changes or an input arrives.
    fn is_settled(&self, view: &View<'_>, id: GroupId) -> bool {
        let wanted = view.catalog.group(id).and_then(|group| Some((group, group.replica_on(view.node)?)));
        let Some((group, replica)) = wanted else { return !self.held.contains_key(&id) };
        let has_started = self.held.get(&id) == Some(&Some(replica))
            && matches!(self.states.get(&id), Some(ReplicaState::Running | ReplicaState::Failed { .. }));
        (has_started || self.tasks.is_in_flight(id))
            && (group.is_witness(replica) || view.plugins.contains(&group.digest))
            && group.change.is_none()
            && group.upgrade().is_none()
    }

    /// Whether the catalog is known well enough. Groups may have been deleted, or be elsewhere, since the
    /// node last ran: two nodes that come back together must not lead one for a moment that is gone. But
    /// where nobody leads the catalog, its groups are served all the same.
    fn catch_up(&mut self, view: &View<'_>, look: &mut Look<'_>) -> bool {
        let patience_ends = *self.patience_ends.get_or_insert(look.now + look.policy.catalog_patience);
        self.has_caught_up = self.has_caught_up
            || self.held.is_empty()
            || look.now >= patience_ends
            || look.ensure_fresh(view);
        if !self.has_caught_up {
            look.look_at(Some(patience_ends));
        }
        self.has_caught_up
    }

    fn reconcile(
        &mut self,
        view: &View<'_>,
        identity: &NodeIdentity,
        plugins: &mut Plugins,
        look: &mut Look<'_>,
    ) {
        let hosted = Hosted {
            engine_fingerprint: identity.engine_fingerprint.clone(),
            replicas: self.replicas(view),
            plugins: view.plugins.clone(),
        };
        for instruction in reconcile(view.catalog, view.node, &hosted, view.groups.iter().copied()) {
            match instruction {
                Instruction::Remove { group, replica } => self.remove(view, group, replica, look),
                Instruction::Fetch { digest, from } => plugins.fetch(digest, from, look),
                Instruction::Prepare { group, number, code } => {
                    plugins.prepare(view, (group, number), code, look);
                }
                Instruction::Create { group, replica } => self.create(view, &group, replica, look),
                Instruction::Mismatch { group, engine_fingerprint, .. } => {
                    self.mismatch(group, &engine_fingerprint);
                }
            }
        }
    }

    /// What is on disk, as far as it is to be compared with this catalog. A damaged replica whose number is
    /// not known passes for the one that its group has here when that is first known for certain: to make it
    /// anew under its old number would forget how it voted.
    fn replicas(&mut self, view: &View<'_>) -> BTreeMap<GroupId, ReplicaId> {
        let number = |group: &GroupId| {
            let held = self.held.get_mut(group)?;
            if held.is_none() && view.is_fresh {
                *held = view.catalog.group(*group).and_then(|group| group.replica_on(view.node));
            }
            Some((*group, held.unwrap_or(UNKNOWN)))
        };
        view.groups.iter().filter_map(number).collect()
    }

    /// A catalog that is old names no replica that is wanted: numbers ascend, so it is known which are from
    /// later. Of a replica without a number that cannot be known.
    fn remove(&mut self, view: &View<'_>, group: GroupId, replica: ReplicaId, look: &mut Look<'_>) {
        let is_sure = replica != UNKNOWN || look.ensure_fresh(view);
        if is_sure && self.tasks.may_begin(group) {
            self.tasks.begin(group);
            look.push(ControlEffect::Remove { group, replica });
        }
    }

    /// What this node knows of the catalog may be old: the group may be deleted by now, or be elsewhere.
    fn create(&mut self, view: &View<'_>, group: &Group, replica: ReplicaId, look: &mut Look<'_>) {
        let is_free = self.tasks.may_begin(group.id) && !self.held.contains_key(&group.id);
        if is_free && look.ensure_fresh(view) {
            self.tasks.begin(group.id);
            look.push(ControlEffect::Create { group: group.clone(), replica });
        }
    }

    /// The group runs on another engine, on which its commands may have other results.
    fn mismatch(&mut self, group: GroupId, engine_fingerprint: &str) {
        if self.states.get(&group) != Some(&ReplicaState::Running) {
            let why = format!(
                "the group requires engine {engine_fingerprint}, but this node has a different engine: run the \
                same version of Quorate on all nodes"
            );
            self.states.insert(group, ReplicaState::Failed { why });
        }
    }

    /// Opens what is on disk, is wanted here and does not run.
    fn open(&mut self, view: &View<'_>, plugins: &mut Plugins, look: &mut Look<'_>) {
        for (id, held) in view.groups.iter().filter_map(|id| self.held.get_key_value(id)) {
            let group = view.catalog.group(*id).filter(|group| *held == group.replica_on(view.node));
            let (Some(group), Some(replica)) = (group, held) else { continue };
            if planted!(RemoveDeletedEarly) && group.phase.is_deleted() {
                look.push(ControlEffect::Remove { group: *id, replica: *replica });
            }
            let is_idle = matches!(self.states.get(id), None | Some(ReplicaState::Starting { .. }));
            if !is_idle || !self.tasks.may_begin(*id) {
                continue;
            }
            let plugin = self.state_plugins.get(id).copied().unwrap_or_else(|| group.code());
            let plugin = (!group.is_witness(*replica)).then_some(plugin);
            let why = if group.phase.awaits_state() {
                "waiting for the imported state"
            } else if plugin.is_none_or(|code| plugins.is_here(view, group, code.plugin, look)) {
                self.tasks.begin(*id);
                look.push(ControlEffect::Open { group: group.clone(), replica: *replica, plugin });
                "its plugin is being compiled"
            } else {
                "its plugin is being fetched"
            };
            self.states.insert(*id, ReplicaState::Starting { why: why.to_owned() });
        }
    }
}
