use crate::{Drain, DrivenMove, Origin, Phase, RangeOrigin, Requester};
use quorate_replica::ports::{GroupInfo, GroupLimits};
use quorate_types::{
    CheckpointMode, CodeId, ExecutionVersion, FolderId, GroupId, GroupName, GroupPlacement, GroupSettings,
    Labels, MachineKind, Member, MemberRole, NodeId, PluginDigest, PluginReference, Position, RangeState,
    ReplicaId, SettingsEdit,
};
use std::{cmp::Ordering, sync::Arc};

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: NodeId,
    /// Where it is reached, by clients and peers.
    pub address: String,
    /// What its engine is and how it is set: groups run only where it is the same.
    pub engine_fingerprint: String,
    /// What it is to be used for.
    pub status: NodeStatus,
    /// The data folder it lives in.
    pub folder: FolderId,
    /// The labels in its configuration.
    pub configured_labels: Labels,
    /// The labels that an operator set.
    pub assigned_labels: Labels,
    /// Set while an operator wants the node emptied. The status is then [`NodeStatus::Draining`].
    pub drain: Option<Drain>,
}

impl Node {
    /// The labels in effect. An assigned label overrides a configured one with the same key.
    #[must_use]
    pub fn labels(&self) -> Labels {
        self.configured_labels.overridden_by(&self.assigned_labels)
    }
}

/// What a node is to be used for. Whether it lives is not the catalog's to say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NodeStatus {
    /// New replicas may be placed on it.
    Active,
    /// It is given no new replicas, and keeps its own unless [`Node::drain`] is set.
    Draining,
}

/// A published version of a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishedPlugin {
    /// Its name and version.
    pub reference: PluginReference,
    /// What its bytes are known by.
    pub digest: PluginDigest,
    /// How many they are.
    pub bytes: u64,
    /// Where its machines keep their state.
    pub kind: MachineKind,
    /// Whether it exports `lifecycle`.
    pub has_lifecycle: bool,
    /// Whether it exports `timers`.
    pub has_timers: bool,
    /// The version of `quorate:machine` it was built against.
    pub contract_version: String,
    /// The nodes that held the bytes when it was published, in order.
    pub held_by: Vec<NodeId>,
    /// When it was published, in milliseconds since the Unix epoch.
    pub published_ms: u64,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Its number, never used again.
    pub id: GroupId,
    /// Its name, which has the form `tenant/name~ID` unless the phase is [`Phase::Active`].
    pub name: GroupName,
    pub plugin: PluginReference,
    /// The digest of what it runs.
    pub digest: PluginDigest,
    /// Where its machine keeps its state.
    pub kind: MachineKind,
    /// The engine that its replicas need on execution version 1.
    pub engine_fingerprint: String,
    /// With whom its log begins.
    pub founders: Vec<Member>,
    /// Its replicas, in order, as of the last change that was carried out.
    pub members: Vec<Member>,
    /// How many changes of its members were asked for.
    pub changes: u64,
    /// The last of them, until it is carried out.
    pub change: Option<MembersChange>,
    /// How many times it was recovered after it had lost a majority of its voters.
    pub epoch: u64,
    /// The digest of what it began to run.
    pub initial_plugin: PluginDigest,
    /// How many upgrades were asked for.
    pub upgrades_asked: u64,
    /// The last of them, the newest last; only that one may be under way.
    pub upgrades: Vec<Upgrade>,
    /// Replicas that were found to be broken, the newest last; bounded.
    pub alarms: Vec<Alarm>,
    /// The execution version, as of the last reconfiguration that the group's log has reported.
    pub execution: ExecutionVersion,
    /// The limits, likewise.
    pub limits: GroupLimits,
    /// The settings that it was created with; none until it is reconfigured. See [`Group::initial_settings()`].
    pub initial_settings: Option<Arc<GroupSettings>>,
    /// How it began: it freezes once so many commands have trapped in a row; 0: never.
    pub freeze_after_traps: u32,
    /// How its checkpoints are taken.
    pub checkpoints: CheckpointMode,
    /// When it was created or its import finished, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    pub phase: Phase,
    /// Set if the group was restored or forked.
    pub origin: Option<Arc<Origin>>,
    pub placement: GroupPlacement,
    /// When a move by the placement driver last started or finished, in milliseconds since the Unix epoch; 0 if never.
    pub moved_ms: u64,
    /// Set if it is a range of a sharded group.
    pub range: Option<Arc<RangeOrigin>>,
}

impl Group {
    /// Whether this is the [record](crate::ShardedGroup::record) of a sharded group, and not a Raft group.
    #[must_use]
    pub fn is_sharded(&self) -> bool {
        self.members.is_empty()
    }

    /// The range state with which its log begins.
    #[must_use]
    pub fn initial_range(&self) -> Option<Arc<RangeState>> {
        let origin = self.range.as_ref()?;
        Some(Arc::new(RangeState::new(origin.partitioning, origin.initial.clone()?)))
    }

    /// The members it should have.
    #[must_use]
    pub fn wanted(&self) -> &[Member] {
        self.change.as_ref().map_or(&self.members, |change| &change.wanted)
    }

    /// The nodes of the wanted members that have this role.
    pub fn wanted_nodes(&self, role: MemberRole) -> impl Iterator<Item = NodeId> + Clone {
        self.wanted().iter().filter(move |member| member.role == role).map(|member| member.node)
    }

    /// Compares the number of its wanted voters with [`GroupPlacement::replicas`]; equal if that is not set.
    #[must_use]
    pub fn compare_replicas(&self) -> Ordering {
        let count = |replicas: u32| self.wanted_nodes(MemberRole::Voter).count().cmp(&(replicas as usize));
        self.placement.replicas.map_or(Ordering::Equal, count)
    }

    /// The membership change in flight, if it is a move by the placement driver.
    #[must_use]
    pub fn driven_move(&self) -> Option<DrivenMove> {
        self.change.as_ref()?.driven
    }

    /// Every replica that has to be on a node now: its members, those that are to become members, and those
    /// that may have become members and are to go. A node holds at most one of them.
    pub fn placed(&self) -> impl Iterator<Item = &Member> {
        let change = self.change.iter();
        let others = change.flat_map(|change| change.wanted.iter().chain(&change.leaving));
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

    /// The code that it runs.
    #[must_use]
    pub fn code(&self) -> CodeId {
        CodeId { plugin: self.digest, execution: self.execution }
    }

    /// The code that it runs once the pending upgrade or reconfiguration, if any, has succeeded.
    #[must_use]
    pub fn wanted_code(&self) -> CodeId {
        let Some(upgrade) = self.upgrade() else { return self.code() };
        let execution = upgrade.edit.as_ref().and_then(SettingsEdit::execution).unwrap_or(self.execution);
        CodeId { plugin: upgrade.digest, execution }
    }

    /// The engine fingerprint that a node needs to hold a replica with data; none if any node can.
    #[must_use]
    pub fn required_engine(&self) -> Option<&str> {
        let is_bound = self.execution.depends_on_engine() || self.wanted_code().execution.depends_on_engine();
        is_bound.then_some(&self.engine_fingerprint)
    }

    /// Whether a node with this engine fingerprint can hold a replica with data.
    #[must_use]
    pub fn runs_on(&self, engine_fingerprint: &str) -> bool {
        self.required_engine().is_none_or(|required| required == engine_fingerprint)
    }

    /// The upgrade or reconfiguration that is in progress.
    #[must_use]
    pub fn upgrade(&self) -> Option<&Upgrade> {
        self.upgrades.last().filter(|upgrade| upgrade.outcome.is_none())
    }

    /// What it ran before the last upgrade that was not rolled back; none: nothing, or what is no longer
    /// remembered.
    #[must_use]
    pub fn before(&self) -> Option<&PluginReference> {
        self.previous_plugins().pop()
    }

    /// The versions that successive rollbacks return to, oldest first. A restored group inherits those of its source.
    #[must_use]
    pub fn previous_plugins(&self) -> Vec<&PluginReference> {
        let mut before: Vec<_> =
            self.origin.iter().flat_map(|origin| &origin.source.previous_plugins).collect();
        for upgrade in self.upgrades.iter().filter(|upgrade| upgrade.is_done() && upgrade.edit.is_none()) {
            if upgrade.is_rollback {
                before.pop();
            } else if !self.is_sharded() || upgrade.from != upgrade.to {
                before.push(&upgrade.from);
            }
        }
        before
    }

    /// Whether a plugin must stay published, because the group runs it, is to run it, or may be rolled back to it.
    /// A deleted group releases its own tenant's plugins. Another tenant must not be able to prevent an undelete.
    #[must_use]
    pub fn needs(&self, plugin: &PluginReference) -> bool {
        let wanted = self.upgrade().map(|upgrade| &upgrade.to);
        let is_released = self.phase.is_deleted() && plugin.name.tenant() == self.name.tenant();
        !is_released && (self.plugin == *plugin || wanted == Some(plugin) || self.before() == Some(plugin))
    }

    /// Its replica on a node.
    #[must_use]
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        self.placed().find(|member| member.node == node).map(|member| member.replica)
    }

    /// Whether this replica holds no commands and no state.
    #[must_use]
    pub fn is_witness(&self, replica: ReplicaId) -> bool {
        self.placed().any(|member| member.replica == replica && member.role.is_witness())
    }

    /// Whether its log begins with this replica as a member. Any other joins when the group runs already.
    #[must_use]
    pub fn is_founder(&self, replica: ReplicaId) -> bool {
        self.founders.iter().any(|member| member.replica == replica)
    }

    /// How far the first index of an imported group was ahead of the catalog's clock; 0 for other groups.
    #[must_use]
    pub fn lead_ms(&self) -> u64 {
        self.origin.as_ref().map_or(0, |origin| origin.lead_ms)
    }

    /// What its plugin is told of it.
    #[must_use]
    pub fn info(&self) -> GroupInfo {
        GroupInfo { id: self.id, name: self.name.logical() }
    }
}

/// A change of a group's members that is under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersChange {
    /// Which change of this group.
    pub number: u64,
    /// The members from then on, by node.
    pub wanted: Vec<Member>,
    /// Replicas of an earlier change that may have become members and are to go.
    pub leaving: Vec<Member>,
    /// When it was asked for, in milliseconds since the Unix epoch.
    pub began_ms: u64,
    /// What is to be added, as a new replica, when this is carried out: in place of one that was broken.
    pub renews: Option<(NodeId, MemberRole)>,
    /// Set if this is a move by the placement driver. A change that supersedes the move does not inherit it.
    pub driven: Option<DrivenMove>,
}

/// A replica was found to be broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    pub node: NodeId,
    pub replica: ReplicaId,
    /// What is wrong with it.
    pub what: String,
    /// When that was noted, in milliseconds since the Unix epoch.
    pub raised_ms: u64,
    /// When the node had a new replica; 0: it has none yet.
    pub ended_ms: u64,
}

/// Who is to vote in the catalog's own group. Every other registered node follows it, but for those that are
/// lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnMembers {
    /// The nodes, in order. Empty: as it began, with those that founded the cluster.
    pub voters: Vec<NodeId>,
    /// How often that was changed.
    pub changes: u64,
    /// Nodes that the catalog was recovered without: what they hold of it is void.
    pub lost: Vec<NodeId>,
    /// An operator chose the voters, so the placement driver changes them only for repair or a drain.
    pub is_pinned: bool,
}

/// One change of a group's plugin version or settings, requested or done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// Which one of this group.
    pub number: u64,
    /// What the group ran when it was asked for.
    pub from: PluginReference,
    /// What it was to run.
    pub to: PluginReference,
    /// The digest of that.
    pub digest: PluginDigest,
    /// Whether it goes back to what ran before.
    pub is_rollback: bool,
    /// The settings that change, if this is a reconfiguration. `from` and `to` are then the same.
    pub edit: Option<SettingsEdit>,
    /// Who asked for it.
    pub actor: String,
    /// When, in milliseconds since the Unix epoch.
    pub asked_ms: u64,
    /// The nodes that have compiled it, in order.
    pub prepared: Vec<NodeId>,
    /// What came of it; none: it is under way.
    pub outcome: Option<UpgradeOutcome>,
}

impl Upgrade {
    /// The group's next upgrade, which so far changes nothing.
    pub(crate) fn next(group: &Group, actor: &str, asked_ms: u64) -> Self {
        Self {
            number: group.upgrades_asked.saturating_add(1),
            from: group.plugin.clone(),
            to: group.plugin.clone(),
            digest: group.digest,
            is_rollback: false,
            edit: None,
            actor: actor.to_owned(),
            asked_ms,
            prepared: Vec::new(),
            outcome: None,
        }
    }

    /// The plugin version or the settings that it leads to, as text.
    #[must_use]
    pub fn target(&self) -> String {
        self.edit.as_ref().map_or_else(|| self.to.to_string(), ToString::to_string)
    }

    /// Whether the group ran the new version from there on.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.outcome.as_ref().is_some_and(|outcome| outcome.failure.is_none())
    }
}

/// What came of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeOutcome {
    /// Where the activation stands in the group's log; none: it never got there.
    pub index: Option<u64>,
    /// The stamp of that entry, or when it was given up, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Why the group went on with what it ran; none: it runs the new version from there on.
    pub failure: Option<String>,
}

/// A group that was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tombstone {
    pub id: GroupId,
    pub name: GroupName,
    /// When it was deleted, in milliseconds since the Unix epoch.
    pub deleted_ms: u64,
    /// The group's [`Group::lead_ms`].
    pub lead_ms: u64,
}

/// One line of the audit trail: a change that was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// Where its command stands in the log of the catalog. Unique: each placement decision takes an ordinal, which
    /// shifts the later records of its entry.
    pub position: Position,
    /// Who asked for it.
    pub actor: String,
    /// What was changed, in words.
    pub change: String,
    /// By whose right; none: a node did it by itself, or somebody without a token.
    pub requester: Option<Requester>,
    /// The tenant that it is about; empty: none, or neither a token nor the placement driver asked.
    pub tenant: String,
}
