//! Implements hibernation, in which no replica of an idle group is ticked.
//!
//! A leader that has been idle for a while, and whose members are fully caught up, proposes hibernation in
//! its heartbeats. An idle follower agrees in its response and hibernates. The leader hibernates once all
//! members on live nodes have agreed, provided that they form a majority with it. Any other request or
//! message wakes the group. Meanwhile, the coalesced heartbeats between nodes show that a node is alive, for
//! all of its groups.
//!
//! Hibernation cannot affect safety: a hibernating replica does nothing, terms and votes are unchanged, and a
//! leader wakes without a lease. To avoid needless elections, an awake follower that receives no heartbeats
//! sends `Wake` to its leader before it campaigns.

use super::{Replica, election_ticks, replica_map::ReplicaMap};
use crate::{Effect, GroupInput, RaftMessage, RaftMessageType, peers::Peers};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use raft::StateRole;

/// The factor by which the idle time before a new group's first hibernation is shortened if its Raft worker
/// has so many awake replicas that ticks are batched.
const EXPEDITED_DIVISOR: u32 = 10;

#[derive(Default)]
pub(super) struct Hibernation {
    is_hibernating: bool,
    /// Whether the replica bootstrapped its group in this process, and has not hibernated since.
    is_new: bool,
    /// Whether the idle time required before hibernation is divided by [`EXPEDITED_DIVISOR`].
    is_expedited: bool,
    /// On the leader, the number of consecutive idle ticks.
    idle_ticks: usize,
    /// On the leader, whether heartbeats propose hibernation.
    is_proposed: bool,
    /// On the leader, the members that have agreed to hibernate.
    agreed_members: ReplicaMap<()>,
    /// On a follower, whether it accepts the last heartbeat's proposal to hibernate.
    accepts_proposal: bool,
}

/// The information that a Raft worker needs in order to decide when to wake a hibernating replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HibernatedGroup {
    /// The leader's node, which may be this node. `None` if no leader is known, in which case the replica is
    /// queued to wake.
    pub(crate) leader: Option<NodeId>,
    /// The nodes of the other members.
    pub(crate) other_nodes: Vec<NodeId>,
    /// The nodes among `other_nodes` whose members do not vote.
    pub(crate) learner_nodes: Vec<NodeId>,
    /// On the leader, the nodes among `other_nodes` whose members have not agreed to hibernate because the
    /// node seemed dead.
    pub(crate) absent_nodes: Vec<NodeId>,
}

/// Whether `event` wakes a hibernating group. New requests do, but completions of the replica's own work do
/// not.
pub(crate) fn wakes_group(event: &GroupInput) -> bool {
    match event {
        GroupInput::Request { .. }
        | GroupInput::Commands { .. }
        | GroupInput::ProposeCheckpoint
        | GroupInput::ProposeTimers
        | GroupInput::ProposeEntry(_) => true,
        GroupInput::Persisted { .. }
        | GroupInput::Applied { .. }
        | GroupInput::Restored { .. }
        | GroupInput::Fetched { .. }
        | GroupInput::SnapshotSent { .. }
        | GroupInput::HoldLog { .. }
        | GroupInput::SnapshotTaken(_)
        | GroupInput::SnapshotStreamable(_) => false,
    }
}

impl Hibernation {
    /// Returns the state of a newly opened replica. A replica of an existing group hibernates until it
    /// receives input or reaches the front of the wake queue, so that a node that restarts with thousands of
    /// groups does not tick them or campaign for them all at once.
    pub(super) fn on_open(is_hibernating: bool, is_new: bool) -> Self {
        Self { is_hibernating, is_new, ..Self::default() }
    }
}

impl Replica {
    pub(crate) fn is_hibernating(&self) -> bool {
        self.hibernation.is_hibernating
    }

    /// Whether this leader is hibernating with the agreement of `member`.
    pub(super) fn hibernates_with(&self, member: ReplicaId) -> bool {
        self.hibernation.is_hibernating && self.hibernation.agreed_members.contains(member)
    }

    /// Returns the replica's wake conditions, or `None` if it is awake.
    pub(crate) fn hibernation_info(&self) -> Option<HibernatedGroup> {
        if !self.hibernation.is_hibernating {
            return None;
        }
        let leader = self.leader().map(|leader| leader.node);
        let others = || self.configuration.members.iter().filter(|member| member.replica != self.replica);
        let has_agreed =
            |member: &&Member| !self.is_leader() || self.hibernation.agreed_members.contains(member.replica);
        Some(HibernatedGroup {
            leader,
            other_nodes: others().map(|member| member.node).collect(),
            learner_nodes: others()
                .filter(|member| !member.role.is_voting())
                .map(|member| member.node)
                .collect(),
            absent_nodes: others().filter(|member| !has_agreed(member)).map(|member| member.node).collect(),
        })
    }

    /// Whether `message` wakes the group. Messages of the hibernation handshake do not, even if they arrive
    /// late.
    pub(crate) fn is_woken_by(&self, message: &RaftMessage) -> bool {
        match message.r#type() {
            RaftMessageType::Heartbeat | RaftMessageType::HeartbeatResponse => !message.sleep,
            // Only current members may wake the leader, because a removed replica may send `Wake` forever.
            RaftMessageType::Wake => {
                self.configuration.member(ReplicaId(message.from_replica)).is_some() && self.is_leader()
            }
            // A `Stopped` message is only recorded, for a later request to recover the group without the
            // sender.
            RaftMessageType::Stopped => false,
            _ => true,
        }
    }

    /// Wakes the replica, because it has input or its leader's node has failed.
    pub(crate) fn wake(&mut self, peers: &Peers) {
        self.record_activity();
        if !std::mem::take(&mut self.hibernation.is_hibernating) {
            return;
        }
        (self.hibernation.is_new, self.hibernation.is_expedited) = (false, false);
        self.hibernation.accepts_proposal = false;
        let leader = self.leader();
        let raft = &mut self.raw_node.raft;
        if raft.state == StateRole::Leader {
            // Allow the followers a full election timeout to respond, and wake them with a heartbeat.
            raft.election_elapsed = 0;
            raft.ping();
        } else if leader.is_none_or(|leader| peers.is_alive(leader.node)) {
            raft.election_elapsed = 0;
        } else {
            // The leader has been silent for an election timeout. This replica may vote immediately, and
            // campaigns after the random part of its timeout.
            raft.election_elapsed = election_ticks(&self.config);
        }
    }

    /// Shortens the idle time before a new group's first hibernation, because its Raft worker has so many
    /// awake replicas that ticks are batched. After many groups are created in a burst, the heartbeats of the
    /// unused groups would otherwise cost more than creating them.
    pub(super) fn expedite_first_hibernation(&mut self) {
        if self.hibernation.is_new && !std::mem::replace(&mut self.hibernation.is_expedited, true) {
            // Restart the idle time, so that `HibernationImminent`, which is emitted at its midpoint, is not
            // skipped.
            self.record_activity();
        }
    }

    /// Restarts the idle time, and withdraws any proposal to hibernate.
    pub(super) fn record_activity(&mut self) {
        self.hibernation.idle_ticks = 0;
        self.hibernation.is_proposed = false;
        self.hibernation.agreed_members.clear();
    }

    /// Whether the replica has no pending work, and its whole log is committed, durable and dispatched to
    /// apply.
    fn is_idle(&self) -> bool {
        let log = &self.raw_node.raft.raft_log;
        let last = log.last_index();
        (log.committed, log.persisted, self.apply_progress.dispatched) == (last, last, last)
            && self.pending_restore.is_none()
            && self.recovery.is_none()
            && self.reads.is_empty()
            && self.proposals.is_empty()
            && self.disk.is_empty()
            && !self.configuration.is_joint()
            && !self.raw_node.raft.has_pending_conf()
    }

    /// Whether the member has the whole log and knows that it is committed.
    fn is_caught_up(&self, replica: ReplicaId) -> bool {
        let last = self.raw_node.raft.raft_log.last_index();
        self.replicating_progress(replica)
            .is_some_and(|progress| (progress.matched, progress.committed_index) == (last, last))
    }

    /// Returns the members that must agree before this leader hibernates, which are those on live nodes.
    /// Returns `None` if they do not form a majority with the leader, or one of them is not caught up.
    fn required_members(&self, peers: &Peers) -> Option<Vec<ReplicaId>> {
        let others = self.configuration.members.iter().filter(|member| member.replica != self.replica);
        let live = others.filter(|member| peers.is_alive(member.node)).map(|member| member.replica);
        let live: Vec<ReplicaId> = live.collect();
        let voters: Vec<ReplicaId> = self.configuration.voters().collect();
        let counted = voters.iter().filter(|voter| **voter == self.replica || live.contains(voter)).count();
        (counted > voters.len() / 2 && live.iter().all(|replica| self.is_caught_up(*replica))).then_some(live)
    }

    /// Advances the idle time of a leader. On a follower, sends `Wake` if the leader has been silent.
    pub(super) fn tick_hibernation(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let Some(mut hibernate_after) = self.config.hibernate_after else { return };
        if self.hibernation.is_expedited {
            hibernate_after = (hibernate_after / EXPEDITED_DIVISOR).max(self.config.election_timeout);
        }
        if !self.is_leader() {
            self.send_wake(effects);
            return;
        }
        let is_idle = self.announced_role.established
            && self.transfer.is_none()
            && self.promotion.is_none()
            && self.snapshot_wanted.is_none()
            && self.is_idle()
            && !self.awaits_preferred_voter()
            && self.preferred_leader().is_none();
        let required_members = if is_idle { self.required_members(peers) } else { None };
        let Some(required_members) = required_members else {
            self.record_activity();
            return;
        };
        self.hibernation.idle_ticks += 1;
        let idle_for = |ticks| self.config.heartbeat_interval.saturating_mul(saturating_u32(ticks));
        let ticks = self.hibernation.idle_ticks;
        let (before, idle) = (idle_for(ticks - 1), idle_for(ticks));
        self.hibernation.is_proposed = idle >= hibernate_after;
        // `HibernationImminent` is emitted once per idle period, halfway to hibernation.
        if before < hibernate_after / 2 && idle >= hibernate_after / 2 {
            effects.push(Effect::HibernationImminent { group: self.group });
        }
        if self.hibernation.is_proposed
            && required_members.iter().all(|replica| self.hibernation.agreed_members.contains(*replica))
        {
            self.hibernation.is_hibernating = true;
            self.lease.reset();
            self.raw_node.raft.maybe_free_inflight_buffers();
        }
    }

    /// Sends `Wake` to a silent leader. A follower may have woken alone, and must wake its leader before it
    /// campaigns. A non-voter never campaigns, so after an election timeout it sends `Wake` to all voters
    /// that could lead: the group may have hibernated without it, under a leader that it does not know.
    fn send_wake(&self, effects: &mut Vec<Effect>) {
        let (raft, ticks) = (&self.raw_node.raft, election_ticks(&self.config));
        let elapsed = raft.election_elapsed;
        let is_voter = self.configuration.voters().any(|voter| voter == self.replica);
        let recipients: Vec<Member> = if is_voter || elapsed < ticks {
            let is_due = elapsed >= ticks / 2 && elapsed.is_multiple_of(2);
            self.leader().into_iter().filter(|_| is_due).collect()
        } else {
            let is_due = elapsed.is_multiple_of((ticks / 2).max(1));
            let members = self.configuration.members.iter().filter(|member| member.role == MemberRole::Voter);
            members.filter(|_| is_due).copied().collect()
        };
        for member in recipients {
            let mut message = RaftMessage {
                group: self.group.0,
                from_replica: self.replica.0,
                to_replica: member.replica.0,
                from_node: self.config.node.0,
                to_node: member.node.0,
                term: raft.term,
                ..RaftMessage::default()
            };
            message.set_type(RaftMessageType::Wake);
            effects.push(Effect::Send(message));
        }
    }

    /// Returns the fields for a heartbeat or its response: whether this replica is willing to hibernate, and
    /// its last index.
    pub(super) fn hibernation_fields(&self) -> (bool, u64) {
        let is_willing =
            if self.is_leader() { self.hibernation.is_proposed } else { self.hibernation.accepts_proposal };
        (is_willing, self.raw_node.raft.raft_log.last_index())
    }

    /// Records the hibernation fields of a message that raft-rs has just processed.
    pub(super) fn record_hibernation_fields(
        &mut self,
        kind: RaftMessageType,
        from: u64,
        term: u64,
        fields: (bool, u64),
    ) {
        let raft = &self.raw_node.raft;
        let (is_willing, last) = fields;
        let is_acceptable = is_willing && term == raft.term && last == raft.raft_log.last_index();
        match kind {
            RaftMessageType::Heartbeat => {
                self.hibernation.accepts_proposal = is_acceptable && raft.leader_id == from;
            }
            RaftMessageType::HeartbeatResponse if self.hibernation.is_hibernating => {}
            RaftMessageType::HeartbeatResponse if is_acceptable && self.hibernation.is_proposed => {
                self.hibernation.agreed_members.insert(ReplicaId(from), ());
            }
            RaftMessageType::HeartbeatResponse => {
                self.hibernation.agreed_members.remove(ReplicaId(from));
            }
            _ => {
                self.hibernation.accepts_proposal = false;
                self.record_activity();
            }
        }
    }

    /// Decides whether a follower accepts its leader's proposal to hibernate, before it responds to the
    /// heartbeat. It does not accept while it has pending work.
    pub(super) fn decide_to_hibernate(&mut self) {
        if self.is_leader() {
            return;
        }
        self.hibernation.accepts_proposal &= self.config.hibernate_after.is_some()
            && self.raw_node.raft.state == StateRole::Follower
            && self.leader().is_some()
            && self.is_idle();
        self.hibernation.is_hibernating = self.hibernation.accepts_proposal;
    }
}

pub(crate) fn saturating_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
