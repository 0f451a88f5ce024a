//! Assesses the health of a group from the reports of its replicas.

use super::{
    FailedMessages, Findings, LimitUsage, OutboxReport, ThrottleCause, TimerObstacles, is_nearly_full,
};
use quorate_catalog::Group;
use quorate_replica::Obstacle;
use quorate_types::{GroupId, Member, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// A group is reported once this many consecutive calls have trapped. A few bad commands are the client's
/// problem.
const TRAPS_IN_A_ROW_MIN: u32 = 5;

/// The run state of a replica, which determines whether it applies entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplicaRunState {
    Starting,
    #[default]
    Running,
    Failed,
}

/// A node's summary of one of its replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaReport {
    pub run_state: ReplicaRunState,
    pub term: u64,
    /// The leader as known to the replica. A leader that has lost its quorum reports none.
    pub leader: Option<NodeId>,
    pub applied: u64,
    pub is_frozen: bool,
    pub has_trapped_timer: bool,
    pub has_failed_snapshot: bool,
    pub state_bytes: u64,
    /// The size of the events that the slowest consumer has not acknowledged.
    pub pending_bytes: u64,
    /// The number of consecutive commands and timers that trapped.
    pub traps_in_a_row: u32,
    pub near_limits: Vec<LimitUsage>,
    /// Whether the range holds a slice that neither it nor its neighbor can adopt.
    pub has_stuck_slice: bool,
    /// Whether the replica leads a range that is far above its split threshold, and is not being split.
    pub is_oversized: bool,
    /// `None` unless the replica leads, and has pending messages.
    pub outbox: Option<OutboxReport>,
    pub findings: Findings,
    pub failed_messages: Vec<FailedMessages>,
    pub timers: TimerObstacles,
    pub throttled_by: Option<ThrottleCause>,
}

impl ReplicaReport {
    /// Returns whether the plugin keeps trapping, and the group has not been frozen for that.
    #[must_use]
    pub fn is_trapping(&self) -> bool {
        self.traps_in_a_row >= TRAPS_IN_A_ROW_MIN && !self.is_frozen
    }
}

/// The reports of all nodes.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// The replicas of each node that reported.
    pub reports: BTreeMap<NodeId, BTreeMap<GroupId, ReplicaReport>>,
    /// The nodes that are unreachable or have failed. Any other node without a report may be working.
    pub down: BTreeSet<NodeId>,
}

/// A group's health, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    #[default]
    Healthy,
    /// The nodes that host the group did not report, or the group is not in service.
    Unknown,
    /// The group accepts commands, but needs attention.
    Degraded,
    /// The group does not accept commands.
    Unavailable,
}

/// A reason why a group is not healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthIssue {
    /// Half or more of the voters are down or have failed, but a replica with data is left.
    NoQuorum,
    /// Every replica with data is down or has failed.
    NoReplica,
    /// There is no leader yet, because replicas are starting.
    Starting,
    /// A majority of the voters is running, but has not elected a leader.
    Electing,
    Frozen,
    NodeDown(NodeId),
    ReplicaFailed(NodeId),
    /// The replica on this node has diverged or is corrupt.
    Alarm(NodeId),
    SnapshotFailed(NodeId),
    TimerTrapped,
    /// `timers_max` is too low for a typed plugin's scheduler.
    TooFewTimers,
    /// A full group has used up its reserve.
    TimersHeld,
    Trapping,
    /// Scheduled calls or callbacks keep failing, the oldest for at least `age_ms`.
    CallsFailing {
        calls: u64,
        age_ms: u64,
    },
    /// Indexes have this many violations.
    IndexViolated(u64),
    ConsumerBacklog,
    /// The backlog of unacknowledged events has reached its limit.
    StreamFull,
    Limit(LimitUsage),
    SliceStuck,
    Oversized,
    Throttled(ThrottleCause),
    /// A message has been pending for too long.
    OutboxBacklog(Option<Obstacle>),
    /// The outbox refuses the messages of clients' commands.
    OutboxFull {
        holds_timers: bool,
        obstacle: Option<Obstacle>,
    },
}

impl HealthIssue {
    /// Returns the issue's stable name in the API.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Self::NoQuorum | Self::NoReplica | Self::Electing => "no_leader",
            Self::Starting => "starting",
            Self::Frozen => "frozen",
            Self::NodeDown(_) => "node_unreachable",
            Self::ReplicaFailed(_) => "replica_failed",
            Self::Alarm(_) | Self::SnapshotFailed(_) => "group_alarm",
            Self::TimersHeld => "timers_held",
            Self::TimerTrapped | Self::TooFewTimers => "timer_trapped",
            Self::CallsFailing { .. } => "calls_failing",
            Self::IndexViolated(_) => "index_violated",
            Self::Trapping => "commands_trap",
            Self::ConsumerBacklog | Self::StreamFull => "consumer_backlog",
            Self::Limit(_) => "group_limit",
            Self::SliceStuck => "slice_stuck",
            Self::Throttled(_) => "throttled",
            Self::Oversized => "range_oversized",
            Self::OutboxBacklog(_) => "outbox_backlog",
            Self::OutboxFull { .. } => "outbox_full",
        }
    }

    fn health(self) -> Health {
        match self {
            Self::NoQuorum | Self::NoReplica | Self::Starting | Self::Electing | Self::Frozen => {
                Health::Unavailable
            }
            _ => Health::Degraded,
        }
    }

    /// Returns whether requests fail until an operator acts. A start or an election ends by itself.
    pub(super) fn is_critical(self) -> bool {
        match self {
            Self::NoQuorum
            | Self::NoReplica
            | Self::Frozen
            | Self::StreamFull
            | Self::SliceStuck
            | Self::TooFewTimers
            | Self::TimersHeld
            | Self::OutboxFull { .. } => true,
            Self::Limit(usage) => usage.used >= usage.max,
            _ => false,
        }
    }
}

/// The cluster-wide status of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupStatus {
    pub leader: Option<NodeId>,
    pub health: Health,
    pub issues: Vec<HealthIssue>,
    pub state_bytes: u64,
}

impl GroupStatus {
    /// Adds a range to the status of its sharded group. A range that a merge has emptied can block only
    /// watches and consumers, so it makes the group degraded at worst.
    pub fn add_range(&mut self, range: &Self, is_emptied: bool) {
        self.health =
            self.health.max(if is_emptied { range.health.min(Health::Degraded) } else { range.health });
        self.issues.extend(&range.issues);
        self.state_bytes = self.state_bytes.saturating_add(range.state_bytes);
    }

    fn add(&mut self, issue: HealthIssue) {
        self.health = self.health.max(issue.health());
        self.issues.push(issue);
    }
}

impl Observations {
    /// Returns the status of a group or range. A group that is not in service has no issues.
    #[must_use]
    pub fn status(&self, group: &Group) -> GroupStatus {
        let mut status = self.assess(group.id, &group.members, group.limits.event_retention_bytes_max);
        if !group.phase.is_active() {
            return GroupStatus { health: Health::Unknown, issues: Vec::new(), ..status };
        }
        for alarm in group.alarms.iter().filter(|alarm| alarm.ended_ms == 0) {
            status.add(HealthIssue::Alarm(alarm.node));
        }
        status
    }

    pub(super) fn assess(&self, group: GroupId, members: &[Member], retention_bytes_max: u64) -> GroupStatus {
        // During a membership change, the leader may not be among the recorded members.
        let reports: Vec<_> = (self.reports.iter())
            .filter(|(node, _)| !self.down.contains(node))
            .filter_map(|(node, replicas)| Some((*node, replicas.get(&group)?)))
            .collect();
        let mut status = GroupStatus { leader: self.leader(&reports), ..GroupStatus::default() };
        if status.leader.is_none() {
            let is_unknown = reports.is_empty() && members.iter().any(|member| self.is_silent(member.node));
            if is_unknown {
                status.health = Health::Unknown;
            } else {
                status.add(self.diagnose_no_leader(group, members));
            }
        }
        for member in members.iter().filter(|member| self.down.contains(&member.node)) {
            status.add(HealthIssue::NodeDown(member.node));
        }
        for &(node, report) in &reports {
            status.state_bytes = status.state_bytes.max(report.state_bytes);
            if report.run_state == ReplicaRunState::Failed {
                status.add(HealthIssue::ReplicaFailed(node));
            } else if report.has_failed_snapshot {
                status.add(HealthIssue::SnapshotFailed(node));
            }
        }
        if reports.iter().any(|(_, report)| report.is_oversized) {
            status.add(HealthIssue::Oversized);
        }
        if let Some(cause) = reports.iter().filter_map(|(_, report)| report.throttled_by).min() {
            status.add(HealthIssue::Throttled(cause));
        }
        let leader = reports.iter().find(|(node, _)| Some(*node) == status.leader);
        // Quotas and splits use the leader's count.
        status.state_bytes = leader.map_or(status.state_bytes, |(_, report)| report.state_bytes);
        if let Some(issue) = leader.and_then(|(_, report)| report.outbox?.issue()) {
            status.add(issue);
        }
        let newest = reports.iter().max_by_key(|(_, report)| report.applied);
        // Each replica is inspected at its own time. The metrics also have the leader's findings.
        if let Some((_, report)) = leader.or(newest) {
            report.findings.issues().for_each(|issue| status.add(issue));
        }
        if let Some((_, newest)) = newest {
            let is_full = newest.pending_bytes >= retention_bytes_max;
            let backlog = if is_full { HealthIssue::StreamFull } else { HealthIssue::ConsumerBacklog };
            let checks = [
                (newest.is_frozen, HealthIssue::Frozen),
                (newest.has_trapped_timer && !newest.timers.are_too_few, HealthIssue::TimerTrapped),
                (newest.timers.are_too_few, HealthIssue::TooFewTimers),
                (newest.timers.are_held, HealthIssue::TimersHeld),
                (is_nearly_full(newest.pending_bytes, retention_bytes_max), backlog),
                (newest.is_trapping(), HealthIssue::Trapping),
                (newest.has_stuck_slice, HealthIssue::SliceStuck),
            ];
            checks.into_iter().filter(|(applies, _)| *applies).for_each(|(_, issue)| status.add(issue));
            newest.near_limits.iter().for_each(|usage| status.add(HealthIssue::Limit(*usage)));
        }
        status
    }

    /// Diagnoses why a group has no leader. Recovery can lose data, so it is advised only if a majority is
    /// known to be gone.
    fn diagnose_no_leader(&self, group: GroupId, members: &[Member]) -> HealthIssue {
        // A node that reports no replica of the group has yet to create it.
        let run_state =
            |member: &Member| match self.reports.get(&member.node).map(|replicas| replicas.get(&group)) {
                _ if self.down.contains(&member.node) => ReplicaRunState::Failed,
                Some(report) => report.map_or(ReplicaRunState::Starting, |report| report.run_state),
                None => ReplicaRunState::Running,
            };
        let is_alive = |member: &&Member| run_state(member) != ReplicaRunState::Failed;
        let mut voters = members.iter().filter(|member| member.role.is_voting());
        if members.iter().filter(is_alive).all(|member| member.role.is_witness()) {
            HealthIssue::NoReplica
        } else if voters.clone().filter(is_alive).count() * 2 <= voters.clone().count() {
            HealthIssue::NoQuorum
        } else if voters.any(|member| run_state(member) == ReplicaRunState::Starting) {
            HealthIssue::Starting
        } else {
            HealthIssue::Electing
        }
    }

    /// Determines the leader from the reports. An idle follower may remember a leader that is gone, so its
    /// report is trusted only if that leader's own state is unknown.
    fn leader(&self, reports: &[(NodeId, &ReplicaReport)]) -> Option<NodeId> {
        let claims = reports.iter().filter(|(node, report)| {
            report.run_state != ReplicaRunState::Failed
                && report.leader.is_some_and(|leader| leader == *node || self.is_silent(leader))
        });
        claims.max_by_key(|(_, report)| report.term)?.1.leader
    }

    fn is_silent(&self, node: NodeId) -> bool {
        !self.down.contains(&node) && !self.reports.contains_key(&node)
    }
}
