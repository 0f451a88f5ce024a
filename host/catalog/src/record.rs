//! The catalog's records of nodes, plugins, groups, upgrades and audit events.

use crate::{Drain, DrivenMove, ImportOrigin, Phase, RangeOrigin, Requester};
use quorate_replica::ports::{GroupInfo, GroupLimits};
use quorate_types::{
    CheckpointMode, CodeId, Declarations, DirectoryId, ExecutionVersion, GroupId, GroupName, GroupPlacement,
    GroupSettings, Labels, MachineKind, Member, MemberRole, NodeId, PluginDigest, PluginReference, Position,
    RangeState, ReplicaId, SettingsEdit,
};
use std::{cmp::Ordering, sync::Arc};

/// The catalog's record of a registered node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: NodeId,
    /// The address at which clients and peers reach the node.
    pub address: String,
    /// Identifies the node's WebAssembly engine and its configuration. All data replicas of a group need the
    /// same fingerprint if the group uses version 1 of the deterministic execution rules, which depends on
    /// the engine.
    pub engine_fingerprint: String,
    /// Whether the node accepts new replicas.
    pub status: NodeStatus,
    /// The ID of the node's data directory.
    pub directory: DirectoryId,
    /// The labels in the node's configuration.
    pub configured_labels: Labels,
    /// The labels that an operator set.
    pub assigned_labels: Labels,
    /// Set while an operator wants all replicas moved off the node. The status is then
    /// [`NodeStatus::Draining`].
    pub drain: Option<Drain>,
}

impl Node {
    /// The labels in effect. An assigned label overrides a configured one with the same key.
    #[must_use]
    pub fn labels(&self) -> Labels {
        self.configured_labels.overridden_by(&self.assigned_labels)
    }
}

/// Whether a node accepts new replicas. The catalog does not track liveness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NodeStatus {
    /// The node accepts new replicas.
    Active,
    /// The node accepts no new replicas, but keeps its existing ones unless [`Node::drain`] is set.
    Draining,
}

/// A published version of a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishedPlugin {
    /// The plugin's name and version.
    pub reference: PluginReference,
    /// The hash of the plugin's file.
    pub digest: PluginDigest,
    /// The size of the plugin's file.
    pub bytes: u64,
    /// Whether the plugin keeps its state in its own memory or in the node's key-value store.
    pub kind: MachineKind,
    /// Whether the plugin exports `lifecycle`.
    pub has_lifecycle: bool,
    /// Whether the plugin exports `timers`.
    pub has_timers: bool,
    /// `None` if they were not recorded. Use [`CatalogState::declarations`](crate::CatalogState::declarations).
    pub declarations: Option<Declarations>,
    /// The version of `quorate:machine` that the plugin was built against.
    pub contract_version: String,
    /// The nodes that had stored the plugin's file at publication, sorted by ID.
    pub stored_on: Vec<NodeId>,
    /// The publication time, in milliseconds since the Unix epoch.
    pub published_ms: u64,
}

/// The catalog's record of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The group's ID, which is never reused.
    pub id: GroupId,
    /// The group's name, which has the form `tenant/name~ID` unless the phase is [`Phase::Active`].
    pub name: GroupName,
    pub plugin: PluginReference,
    /// The digest of the current plugin.
    pub digest: PluginDigest,
    /// Whether the plugin keeps its state in its own memory or in the node's key-value store.
    pub kind: MachineKind,
    /// The fingerprint of the WebAssembly engine that the group's data replicas need. It applies only under
    /// version 1 of the deterministic execution rules, which depends on the engine.
    pub engine_fingerprint: String,
    /// The membership at the start of the group's log.
    pub initial_members: Vec<Member>,
    /// The membership as of the last completed change.
    pub members: Vec<Member>,
    /// The number of membership changes requested so far, which is also the sequence number of the latest.
    pub membership_changes: u64,
    /// The latest membership change, until it completes.
    pub pending_change: Option<MembersChange>,
    /// The number of times the group was recovered from quorum loss.
    pub epoch: u64,
    /// The digest of the plugin that the group was created with.
    pub initial_plugin: PluginDigest,
    /// The number of upgrades and reconfigurations requested so far, which is also the sequence number of the
    /// latest.
    pub upgrades_requested: u64,
    /// The most recent upgrades and reconfigurations, oldest first. Only the last can be in progress.
    pub upgrades: Vec<Upgrade>,
    /// The most recent alarms about broken replicas, oldest first.
    pub alarms: Vec<Alarm>,
    /// The version of the deterministic execution rules, such as fuel costs, as of the last settings change
    /// that was reported as applied in the group's log.
    pub execution: ExecutionVersion,
    /// The group's resource limits, as of the last settings change that was reported as applied in the
    /// group's log.
    pub limits: GroupLimits,
    /// The settings that the group was created with, or `None` until it is reconfigured. See
    /// [`Group::initial_settings()`].
    pub initial_settings: Option<Arc<GroupSettings>>,
    /// The number of consecutive trapped commands after which the group freezes (refuses commands), as set at
    /// its creation. 0 disables freezing.
    pub freeze_after_traps: u32,
    pub checkpoints: CheckpointMode,
    /// When the group was created or its import finished, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    pub phase: Phase,
    /// Set if the group was restored or forked.
    pub origin: Option<Arc<ImportOrigin>>,
    pub placement: GroupPlacement,
    /// When the placement driver last started or finished moving one of the group's replicas, in milliseconds
    /// since the Unix epoch; 0 if never.
    pub moved_ms: u64,
    /// Set if the group is a range of a sharded group.
    pub range: Option<Arc<RangeOrigin>>,
}

impl Group {
    /// Whether this is the [record](crate::ShardedGroup::record) that describes a sharded group as a whole,
    /// and not a Raft group.
    #[must_use]
    pub fn is_sharded(&self) -> bool {
        self.members.is_empty()
    }

    /// If the group is a range of a sharded group, its state as a range, such as its key bounds, at the start
    /// of its log.
    #[must_use]
    pub fn initial_range(&self) -> Option<Arc<RangeState>> {
        let origin = self.range.as_ref()?;
        Some(Arc::new(RangeState::new(origin.partitioning, origin.initial.clone()?)))
    }

    /// The target of the pending membership change, or the current members if there is none.
    #[must_use]
    pub fn desired_members(&self) -> &[Member] {
        self.pending_change.as_ref().map_or(&self.members, |change| &change.desired)
    }

    /// The nodes of the desired members that have this role.
    pub fn desired_nodes(&self, role: MemberRole) -> impl Iterator<Item = NodeId> + Clone {
        self.desired_members().iter().filter(move |member| member.role == role).map(|member| member.node)
    }

    /// Compares the number of desired voters with [`GroupPlacement::replicas`]. Returns `Equal` if that is
    /// not set.
    #[must_use]
    pub fn compare_replicas(&self) -> Ordering {
        let count = |replicas: u32| self.desired_nodes(MemberRole::Voter).count().cmp(&(replicas as usize));
        self.placement.replicas.map_or(Ordering::Equal, count)
    }

    /// The membership change in flight, if the placement driver started it to move a replica.
    #[must_use]
    pub fn driven_move(&self) -> Option<DrivenMove> {
        self.pending_change.as_ref()?.driven
    }

    /// Returns every replica that must currently exist: the members, the joining replicas, and the leaving
    /// replicas that may have joined in an earlier change. A node hosts at most one of them.
    pub fn placed_members(&self) -> impl Iterator<Item = &Member> {
        let change = self.pending_change.iter();
        let others = change.flat_map(|change| change.desired.iter().chain(&change.leaving));
        let known = |member: &&Member| self.members.iter().any(|known| known.replica == member.replica);
        self.members.iter().chain(others.filter(move |member| !known(member)))
    }

    /// The current settings.
    #[must_use]
    pub fn settings(&self) -> GroupSettings {
        GroupSettings { execution: self.execution, limits: self.limits.clone() }
    }

    /// The settings that apply to the group's log before its first reconfiguration.
    #[must_use]
    pub fn initial_settings(&self) -> Arc<GroupSettings> {
        self.initial_settings.clone().unwrap_or_else(|| Arc::new(self.settings()))
    }

    /// The plugin that the group currently runs, and its version of the deterministic execution rules.
    #[must_use]
    pub fn code(&self) -> CodeId {
        CodeId { plugin: self.digest, execution: self.execution }
    }

    /// The plugin and the version of the deterministic execution rules that the group will use once the
    /// pending upgrade or reconfiguration, if any, has succeeded.
    #[must_use]
    pub fn desired_code(&self) -> CodeId {
        let Some(upgrade) = self.pending_upgrade() else { return self.code() };
        let execution = upgrade.edit.as_ref().and_then(SettingsEdit::execution).unwrap_or(self.execution);
        CodeId { plugin: upgrade.digest, execution }
    }

    /// The engine fingerprint that a node needs to host a data replica, or `None` if any node can.
    #[must_use]
    pub fn required_engine(&self) -> Option<&str> {
        let is_bound =
            self.execution.depends_on_engine() || self.desired_code().execution.depends_on_engine();
        is_bound.then_some(&self.engine_fingerprint)
    }

    /// Whether a node with this engine fingerprint can host a data replica.
    #[must_use]
    pub fn supports_engine(&self, engine_fingerprint: &str) -> bool {
        self.required_engine().is_none_or(|required| required == engine_fingerprint)
    }

    /// The upgrade or reconfiguration that is in progress.
    #[must_use]
    pub fn pending_upgrade(&self) -> Option<&Upgrade> {
        self.upgrades.last().filter(|upgrade| upgrade.outcome.is_none())
    }

    /// Returns the version that a rollback would return to, or `None` if the retained history has none.
    #[must_use]
    pub fn rollback_target(&self) -> Option<&PluginReference> {
        self.previous_plugins().pop()
    }

    /// The versions that successive rollbacks return to, oldest first. A restored group inherits those of its source.
    #[must_use]
    pub fn previous_plugins(&self) -> Vec<&PluginReference> {
        let mut previous: Vec<_> =
            self.origin.iter().flat_map(|origin| &origin.source.previous_plugins).collect();
        for upgrade in
            self.upgrades.iter().filter(|upgrade| upgrade.has_succeeded() && upgrade.edit.is_none())
        {
            if upgrade.is_rollback {
                previous.pop();
            } else if !self.is_sharded() || upgrade.from != upgrade.to {
                previous.push(&upgrade.from);
            }
        }
        previous
    }

    /// Whether a plugin must stay published, because the group runs it, is upgrading to it, or may be rolled
    /// back to it.
    ///
    /// A deleted group releases its own tenant's plugins, but not shared ones: another tenant must not be
    /// able to prevent an undelete.
    #[must_use]
    pub fn needs_plugin(&self, plugin: &PluginReference) -> bool {
        let target = self.pending_upgrade().map(|upgrade| &upgrade.to);
        let is_released = self.phase.is_deleted() && plugin.name.tenant() == self.name.tenant();
        !is_released
            && (self.plugin == *plugin || target == Some(plugin) || self.rollback_target() == Some(plugin))
    }

    /// Returns the group's replica on a node, including one that is joining or leaving.
    #[must_use]
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        self.placed_members().find(|member| member.node == node).map(|member| member.replica)
    }

    /// Whether this replica is a witness, which stores no commands and no state.
    #[must_use]
    pub fn is_witness(&self, replica: ReplicaId) -> bool {
        self.placed_members().any(|member| member.replica == replica && member.role.is_witness())
    }

    /// Whether this replica is a member at the start of the group's log. All other replicas join a running
    /// group.
    #[must_use]
    pub fn is_initial_member(&self, replica: ReplicaId) -> bool {
        self.initial_members.iter().any(|member| member.replica == replica)
    }

    /// For a restored or forked group, how far its first log index, interpreted as a time in microseconds,
    /// was ahead of the catalog's clock. 0 for other groups.
    #[must_use]
    pub fn clock_lead_ms(&self) -> u64 {
        self.origin.as_ref().map_or(0, |origin| origin.clock_lead_ms)
    }

    /// Returns the group's ID and name as its plugin sees them.
    #[must_use]
    pub fn info(&self) -> GroupInfo {
        GroupInfo { id: self.id, name: self.name.logical() }
    }
}

/// A membership change in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersChange {
    /// The change's sequence number within the group.
    pub number: u64,
    /// The target membership.
    pub desired: Vec<Member>,
    /// Replicas added by a superseded change, which may already have joined and must be removed.
    pub leaving: Vec<Member>,
    /// The time of the request, in milliseconds since the Unix epoch.
    pub started_ms: u64,
    /// The node and role of a new replica to add once this change completes, as the replacement for a broken
    /// one.
    pub replacement: Option<(NodeId, MemberRole)>,
    /// Set if the placement driver started this change to move a replica. A change that supersedes this one
    /// does not inherit the value.
    pub driven: Option<DrivenMove>,
}

/// The record of a broken replica: one that has diverged, or whose data is corrupt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    pub node: NodeId,
    pub replica: ReplicaId,
    /// A description of the fault.
    pub description: String,
    /// When the alarm was raised, in milliseconds since the Unix epoch.
    pub raised_ms: u64,
    /// When the replica was replaced or removed, in milliseconds since the Unix epoch. 0 while the alarm is
    /// active.
    pub ended_ms: u64,
}

/// The desired membership of the catalog's own Raft group. Every registered node that is neither a voter nor
/// lost is a learner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogMembers {
    /// Sorted by ID. Empty while the voters are still the cluster's initial nodes.
    pub voters: Vec<NodeId>,
    /// The number of times the voters were changed.
    pub changes: u64,
    /// The nodes that a recovery of the catalog excluded. Their catalog replicas are invalid.
    pub lost: Vec<NodeId>,
    /// Whether an operator chose the voters. If so, the placement driver changes them only for repair or to
    /// drain a node.
    pub is_pinned: bool,
}

/// One change of a group's plugin version or settings, requested or done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The upgrade's sequence number within the group.
    pub number: u64,
    /// The version that the group ran at the time of the request.
    pub from: PluginReference,
    /// The target version.
    pub to: PluginReference,
    /// The digest of the target version.
    pub digest: PluginDigest,
    /// Whether the upgrade returns to the previous version.
    pub is_rollback: bool,
    /// The settings that change, if this is a reconfiguration. `from` and `to` are then the same.
    pub edit: Option<SettingsEdit>,
    /// The name of the requester.
    pub actor: String,
    /// The time of the request, in milliseconds since the Unix epoch.
    pub requested_ms: u64,
    /// The nodes that have compiled the target version, sorted by ID.
    pub prepared: Vec<NodeId>,
    /// `None` while the upgrade is in progress.
    pub outcome: Option<UpgradeOutcome>,
}

impl Upgrade {
    /// Creates the record of the group's next upgrade, initially with the current plugin as its target.
    pub(crate) fn next(group: &Group, actor: &str, requested_ms: u64) -> Self {
        Self {
            number: group.upgrades_requested.saturating_add(1),
            from: group.plugin.clone(),
            to: group.plugin.clone(),
            digest: group.digest,
            is_rollback: false,
            edit: None,
            actor: actor.to_owned(),
            requested_ms,
            prepared: Vec::new(),
            outcome: None,
        }
    }

    /// Describes the target plugin version, or the changed settings.
    #[must_use]
    pub fn target(&self) -> String {
        self.edit.as_ref().map_or_else(|| self.to.to_string(), ToString::to_string)
    }

    /// Whether the upgrade was activated successfully.
    #[must_use]
    pub fn has_succeeded(&self) -> bool {
        self.outcome.as_ref().is_some_and(|outcome| outcome.failure.is_none())
    }
}

/// The result of a finished upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeOutcome {
    /// The index of the entry that activates the upgrade in the group's log, or `None` if the upgrade was
    /// abandoned before that.
    pub index: Option<u64>,
    /// The log time of the activation, or the time at which the upgrade was abandoned, in milliseconds since
    /// the Unix epoch.
    pub time_ms: u64,
    /// The reason why the group kept its previous version, or `None` if the upgrade succeeded.
    pub failure: Option<String>,
}

/// The record of a deleted group whose data has been purged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tombstone {
    pub id: GroupId,
    pub name: GroupName,
    /// The deletion time, in milliseconds since the Unix epoch.
    pub deleted_ms: u64,
    /// The group's [`Group::clock_lead_ms`].
    pub clock_lead_ms: u64,
}

/// An audit log record of one catalog change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// The command's position in the catalog's log: an entry index and an ordinal within the entry. Positions
    /// are unique: each placement decision in a batch gets its own ordinal, which increases the ordinals of
    /// the entry's later records.
    pub position: Position,
    /// The name of the client or node that requested the change.
    pub actor: String,
    /// The stored description of the change. Display it with [`wording::description`](crate::wording::description).
    pub description: String,
    /// The client on whose behalf the change was made. `None` if a node acted on its own, or for a client
    /// without a token while the cluster's protocol level was below `Level::ROLE_CHANGES`.
    pub requester: Option<Requester>,
    /// The affected tenant. Empty if there is none, or if the change has no requester and is not a placement
    /// decision.
    pub tenant: String,
}
