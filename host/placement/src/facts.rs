//! The planner's input. It contains no timestamps, so equal facts need not be planned twice.

use quorate_types::{
    GroupId, GroupPlacement, Label, Labels, Member, NodeId, PlacementRule, PlacementSettings,
};

/// A state occupies up to this multiple of its size on disk, because of its snapshots.
pub(crate) const DISK_BYTES_PER_STATE_BYTE: u64 = 3;

/// The cluster state from which the planner works. The order of nodes and groups does not affect any result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterFacts {
    pub settings: PlacementSettings,
    /// The registered nodes. A member on any other node counts as dead.
    pub nodes: Vec<NodeFacts>,
    /// All groups except the catalog.
    pub groups: Vec<GroupFacts>,
    pub catalog: CatalogFacts,
}

/// Whether a node responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeHealth {
    Live,
    /// The node does not report, but is not dead yet. It keeps its replicas and receives none.
    Silent,
    /// No reporting node has had contact with the node for [`PlacementSettings::dead_after_ms`].
    Dead,
}

/// The operator's setting for whether a node accepts, keeps or sheds replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeIntent {
    /// The node accepts new replicas.
    Open,
    /// The node keeps its replicas and accepts no new ones.
    Closed,
    /// The node's replicas are moved off it, at most `concurrent_moves_max` at a time.
    Drain { concurrent_moves_max: u32 },
}

/// The file system of a node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskFacts {
    pub capacity_bytes: u64,
    pub used_bytes: u64,
}

impl DiskFacts {
    /// Returns `percent` of the capacity, in bytes.
    pub(crate) fn limit(self, percent: u32) -> u64 {
        u64::try_from(u128::from(self.capacity_bytes) * u128::from(percent) / 100).unwrap_or(u64::MAX)
    }

    /// Returns the usage in percent, rounded up so that a disk over a limit never appears to be at the limit.
    pub(crate) fn used_percent(self) -> u64 {
        self.used_bytes.saturating_mul(100).div_ceil(self.capacity_bytes.max(1))
    }

    /// Returns the size of the largest state that keeps the disk usage within `percent`, or `None` if the
    /// usage is already higher.
    #[must_use]
    pub fn headroom(self, percent: u32) -> Option<u64> {
        Some(self.limit(percent).checked_sub(self.used_bytes)? / DISK_BYTES_PER_STATE_BYTE)
    }
}

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    pub id: NodeId,
    pub labels: Labels,
    pub health: NodeHealth,
    pub intent: NodeIntent,
    pub engine_fingerprint: String,
    /// `None` if the disk usage is unknown, in which case no disk limit applies.
    pub disk: Option<DiskFacts>,
    /// The node has applied its logs and has a correct clock.
    pub can_lead: bool,
    /// The node has been up for [`PlacementSettings::warm_up_ms`]. A requested rebalance or drain ignores this.
    pub is_warm: bool,
    /// The node has been up for [`PlacementSettings::settle_ms`].
    pub is_settled: bool,
}

impl NodeFacts {
    /// Creates a live, open, warm and settled node without labels.
    #[must_use]
    pub fn new(id: NodeId) -> Self {
        Self {
            id,
            labels: Labels::default(),
            health: NodeHealth::Live,
            intent: NodeIntent::Open,
            engine_fingerprint: String::new(),
            disk: None,
            can_lead: true,
            is_warm: true,
            is_settled: true,
        }
    }

    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key)
    }

    pub(crate) fn has_label(&self, label: &Label) -> bool {
        self.labels.contains(label)
    }

    pub(crate) fn is_live(&self) -> bool {
        self.health == NodeHealth::Live
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.health == NodeHealth::Dead
    }

    pub(crate) fn is_draining(&self) -> bool {
        matches!(self.intent, NodeIntent::Drain { .. })
    }

    pub(crate) fn accepts_replicas(&self) -> bool {
        self.is_live() && self.intent == NodeIntent::Open
    }
}

/// The lifecycle phase of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupPhase {
    Active,
    /// The group is being restored or forked. Its replicas move only for repair or a drain.
    Importing,
    /// The group's data is retained. Its replicas move only for repair or a drain, after those of other groups.
    Deleted,
}

/// Which rules may transfer a group's leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderHold {
    /// Any rule may transfer the leadership.
    Free,
    /// Only the leader preference and a requested rebalance may transfer the leadership, because an operator
    /// chose the leader, or may have.
    Manual,
    /// No rule may transfer the leadership, because a transfer is in flight or failed recently.
    Busy,
}

/// A membership change in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeFacts {
    /// The members once the change is done.
    pub wanted: Vec<Member>,
    /// The nodes with a replica from a superseded change, which is yet to be removed.
    pub leaving: Vec<NodeId>,
    /// The rule that started the change, if it is a move by the placement driver. Only such moves count
    /// against the limits on concurrent moves.
    pub rule: Option<PlacementRule>,
    /// The driver has abandoned the move, so the planner cancels it. The planner also cancels a move whose
    /// target is dead.
    pub is_stalled: bool,
}

/// A group other than the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupFacts {
    pub id: GroupId,
    /// The number of membership changes requested so far.
    pub changes: u64,
    /// The members as of the last completed change.
    pub members: Vec<Member>,
    pub change: Option<ChangeFacts>,
    pub phase: GroupPhase,
    pub placement: GroupPlacement,
    /// The engine that the group's data replicas need, or `None` if any engine is acceptable.
    pub engine_fingerprint: Option<String>,
    /// The leader's node, or the target of a transfer in flight. `None` if no live node reports that it leads.
    pub leader: Option<NodeId>,
    pub leader_hold: LeaderHold,
    /// The voters that may not lead because of explicit priorities: their priority is 0, or lower than that
    /// of another live voter.
    pub outranked: Vec<NodeId>,
    /// The members that do not respond to the leader, or that are far behind it.
    pub lagging: Vec<NodeId>,
    /// The targets of recently canceled moves. They are chosen last, and only for repair or a drain.
    pub failed_targets: Vec<NodeId>,
    /// A replica moved within [`PlacementSettings::cooldown_ms`].
    pub is_cooling_down: bool,
    /// The size of one replica's state.
    pub bytes: u64,
    /// The time that each data replica spends on commands, in microseconds per second. It should be averaged
    /// over about a minute.
    pub command_load: u64,
    /// The time that the leader spends on queries, in microseconds per second, averaged like `command_load`.
    pub query_load: u64,
}

impl GroupFacts {
    /// Creates an active, empty and idle group without preferences or a known leader.
    #[must_use]
    pub fn new(id: GroupId, members: Vec<Member>) -> Self {
        Self {
            id,
            changes: 0,
            members,
            change: None,
            phase: GroupPhase::Active,
            placement: GroupPlacement::default(),
            engine_fingerprint: None,
            leader: None,
            leader_hold: LeaderHold::Free,
            outranked: Vec::new(),
            lagging: Vec::new(),
            failed_targets: Vec::new(),
            is_cooling_down: false,
            bytes: 0,
            command_load: 0,
            query_load: 0,
        }
    }

    /// Returns the members that the group will have once the change in flight, if any, is done.
    #[must_use]
    pub fn wanted(&self) -> &[Member] {
        self.change.as_ref().map_or(&self.members, |change| &change.wanted)
    }
}

/// The catalog's own group, which has a replica on every node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogFacts {
    /// The voters in the catalog's log. If empty, the planner makes no decision for the catalog.
    pub voters: Vec<NodeId>,
    /// The requested voters, while they differ from `voters`.
    pub wanted: Option<Vec<NodeId>>,
    /// The number of voter changes requested so far.
    pub changes: u64,
    pub leader: Option<NodeId>,
    /// An operator chose the voters, so they change only for repair or a drain.
    pub is_pinned: bool,
    /// The nodes that can never vote, because the catalog was recovered without them.
    pub lost: Vec<NodeId>,
}
