//! Hibernation: a group in which nothing happens is ticked by nobody.
//!
//! A leader that has been idle for a while, and whose members have all there is, says so on its heartbeats. A
//! follower that sees it the same way agrees on its answer and hibernates; the leader does once all have
//! agreed that are on nodes that live, and a majority with itself. Whatever else comes for a group, request
//! or message, wakes it. That a node lives is shown by the coalesced heartbeats between nodes, for all its
//! groups at once.
//!
//! Nothing here can cost safety: a replica that hibernates says and does nothing, terms and votes are as they
//! were, and a leader that wakes has no lease. What it must not cost is that a leader is missed: so a
//! follower that is awake and hears nothing calls its leader before it campaigns.

use super::{Replica, by_replica::ByReplica, election_ticks};
use crate::{Effect, GroupInput, RaftMessage, RaftMessageType, peers::Peers};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use raft::StateRole;

/// Divides the first idle time of a new group on a crowded shard.
const HURRIED_DIVISOR: u32 = 10;

#[derive(Default)]
pub(super) struct Hibernation {
    is_hibernating: bool,
    /// Whether the replica has founded its group in this run, and has not hibernated since.
    is_new: bool,
    /// Whether the idle time is divided by [`HURRIED_DIVISOR`].
    is_hurried: bool,
    /// As leader: the ticks in which nothing happened.
    idle_ticks: usize,
    /// As leader: whether its heartbeats propose to hibernate.
    is_proposed: bool,
    /// As leader: the members that have agreed.
    agreed: ByReplica<()>,
    /// As follower: whether it agrees with the last heartbeat.
    agrees: bool,
}

/// What the shard must know of a replica that hibernates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HibernatedGroup {
    /// The node of its leader; this node, if the replica leads itself. None if it knows no leader: then it
    /// hibernates only until it is its turn to wake.
    pub(crate) leader: Option<NodeId>,
    /// The nodes of the other members.
    pub(crate) others: Vec<NodeId>,
    /// The nodes among `others` whose members do not vote.
    pub(crate) learners: Vec<NodeId>,
    /// As leader: those of them on which a member has not agreed, because its node seemed dead.
    pub(crate) absent: Vec<NodeId>,
}

/// Whether this wakes a group that hibernates: what is asked of the group does, and what becomes of its own
/// work does not.
pub(crate) fn wakes(event: &GroupInput) -> bool {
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
        | GroupInput::SnapshotSendable(_) => false,
    }
}

impl Hibernation {
    /// The state of a replica as it is opened. One of an old group hibernates until somebody says something
    /// to it or its turn has come: a node that begins anew with thousands of them must neither tick all at
    /// once nor campaign for all at once.
    pub(super) fn opened(is_hibernating: bool, is_new: bool) -> Self {
        Self { is_hibernating, is_new, ..Self::default() }
    }
}

impl Replica {
    pub(crate) fn is_hibernating(&self) -> bool {
        self.hibernation.is_hibernating
    }

    /// Whether this leader hibernates, and that member agreed to it.
    pub(super) fn hibernates_with(&self, member: ReplicaId) -> bool {
        self.hibernation.is_hibernating && self.hibernation.agreed.contains(member)
    }

    /// What to know of this replica while it hibernates.
    pub(crate) fn hibernated(&self) -> Option<HibernatedGroup> {
        if !self.hibernation.is_hibernating {
            return None;
        }
        let leader = self.leader().map(|leader| leader.node);
        let others = || self.configuration.members.iter().filter(|member| member.replica != self.replica);
        let has_agreed =
            |member: &&Member| !self.is_leader() || self.hibernation.agreed.contains(member.replica);
        Some(HibernatedGroup {
            leader,
            others: others().map(|member| member.node).collect(),
            learners: others().filter(|member| !member.role.votes()).map(|member| member.node).collect(),
            absent: others().filter(|member| !has_agreed(member)).map(|member| member.node).collect(),
        })
    }

    /// Whether this message wakes the group. Those by which its members agree to hibernate do not, nor do
    /// late ones of them.
    pub(crate) fn is_woken_by(&self, message: &RaftMessage) -> bool {
        match message.r#type() {
            RaftMessageType::Heartbeat | RaftMessageType::HeartbeatResponse => !message.sleep,
            // A replica that was removed may call for ever.
            RaftMessageType::Wake => {
                self.configuration.member(ReplicaId(message.from_replica)).is_some() && self.is_leader()
            }
            // News of another, which this one may need when it is asked to go on without it.
            RaftMessageType::Stopped => false,
            _ => true,
        }
    }

    /// Something has come for the group, or its leader's node is gone.
    pub(crate) fn wake(&mut self, peers: &Peers) {
        self.note_activity();
        if !std::mem::take(&mut self.hibernation.is_hibernating) {
            return;
        }
        (self.hibernation.is_new, self.hibernation.is_hurried) = (false, false);
        self.hibernation.agrees = false;
        let leader = self.leader();
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Leader {
            // A full timeout for the others to answer, beginning with a heartbeat that wakes them.
            raft.election_elapsed = 0;
            raft.ping();
        } else if leader.is_none_or(|leader| peers.is_alive(leader.node)) {
            raft.election_elapsed = 0;
        } else {
            // The leader has been gone for a timeout: this replica is free to vote for others, and to
            // campaign after what is drawn beyond.
            raft.election_elapsed = election_ticks(&self.config);
        }
    }

    /// Shortens the first idle time of a new group, because its shard is so crowded that replicas are ticked in turns.
    /// After a burst of creations, the heartbeats of unused groups would otherwise cost more than creating them.
    pub(super) fn hurry_first_hibernation(&mut self) {
        if self.hibernation.is_new && !std::mem::replace(&mut self.hibernation.is_hurried, true) {
            // Restarts the idle time, so that its midpoint is not skipped.
            self.note_activity();
        }
    }

    /// Something happens: the group is not idle.
    pub(super) fn note_activity(&mut self) {
        self.hibernation.idle_ticks = 0;
        self.hibernation.is_proposed = false;
        self.hibernation.agreed.clear();
    }

    /// Nothing of this replica waits for anything, and all of its log is committed, on disk and with apply.
    fn is_idle(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let last = log.last_index();
        (log.committed, log.persisted, self.applying.handed) == (last, last, last)
            && self.restoring.is_none()
            && self.recovery.is_none()
            && self.reads.is_empty()
            && self.proposals.is_empty()
            && self.disk.is_empty()
            && !self.configuration.is_joint()
            && !self.raw.raft.has_pending_conf()
    }

    /// Whether this member has all there is, and knows it.
    fn has_all(&self, replica: ReplicaId) -> bool {
        let last = self.raw.raft.raft_log.last_index();
        self.follows(replica)
            .is_some_and(|progress| (progress.matched, progress.committed_index) == (last, last))
    }

    /// The members that must agree before this leader hibernates: all on nodes that live. None if they are
    /// too few.
    fn must_agree(&self, peers: &Peers) -> Option<Vec<ReplicaId>> {
        let others = self.configuration.members.iter().filter(|member| member.replica != self.replica);
        let living = others.filter(|member| peers.is_alive(member.node)).map(|member| member.replica);
        let living: Vec<ReplicaId> = living.collect();
        let voters: Vec<ReplicaId> = self.configuration.voters().collect();
        let counted = voters.iter().filter(|voter| **voter == self.replica || living.contains(voter)).count();
        (counted > voters.len() / 2 && living.iter().all(|replica| self.has_all(*replica))).then_some(living)
    }

    /// Time passes: a leader finds that it is idle, a follower that it has not heard of its leader for a
    /// while.
    pub(super) fn tick_hibernation(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let Some(mut hibernate_after) = self.config.hibernate_after else { return };
        if self.hibernation.is_hurried {
            hibernate_after = (hibernate_after / HURRIED_DIVISOR).max(self.config.election_timeout);
        }
        if !self.is_leader() {
            self.call_leader(effects);
            return;
        }
        let is_idle = self.announced.established
            && self.transfer.is_none()
            && self.promotion.is_none()
            && self.snapshot_wanted.is_none()
            && self.is_idle()
            && !self.awaits_preferred_voter()
            && self.better_leader().is_none();
        let must_agree = if is_idle { self.must_agree(peers) } else { None };
        let Some(must_agree) = must_agree else {
            self.note_activity();
            return;
        };
        self.hibernation.idle_ticks += 1;
        let idle_for = |ticks| self.config.heartbeat_interval.saturating_mul(saturated(ticks));
        let ticks = self.hibernation.idle_ticks;
        let (before, idle) = (idle_for(ticks - 1), idle_for(ticks));
        self.hibernation.is_proposed = idle >= hibernate_after;
        // Told once in every idle time.
        if before < hibernate_after / 2 && idle >= hibernate_after / 2 {
            effects.push(Effect::HibernatesSoon { group: self.group });
        }
        if self.hibernation.is_proposed
            && must_agree.iter().all(|replica| self.hibernation.agreed.contains(*replica))
        {
            self.hibernation.is_hibernating = true;
            self.lease.restart();
            self.raw.raft.maybe_free_inflight_buffers();
        }
    }

    /// Calls the leader, or whoever could lead. A follower that hears nothing may have woken alone: its
    /// leader is to wake, too, before it campaigns. One that never campaigns, since it does not vote, asks
    /// all that could lead when a timeout has passed: the group may have hibernated without it, under a
    /// leader it does not know.
    fn call_leader(&self, effects: &mut Vec<Effect>) {
        let (raft, ticks) = (&self.raw.raft, election_ticks(&self.config));
        let elapsed = raft.election_elapsed;
        let votes = self.configuration.voters().any(|voter| voter == self.replica);
        let called: Vec<Member> = if votes || elapsed < ticks {
            let is_due = elapsed >= ticks / 2 && elapsed.is_multiple_of(2);
            self.leader().into_iter().filter(|_| is_due).collect()
        } else {
            let is_due = elapsed.is_multiple_of((ticks / 2).max(1));
            let members = self.configuration.members.iter().filter(|member| member.role == MemberRole::Voter);
            members.filter(|_| is_due).copied().collect()
        };
        for member in called {
            let mut call = RaftMessage {
                group: self.group.0,
                from_replica: self.replica.0,
                to_replica: member.replica.0,
                from_node: self.config.node.0,
                to_node: member.node.0,
                term: raft.term,
                ..RaftMessage::default()
            };
            call.set_type(RaftMessageType::Wake);
            effects.push(Effect::Send(call));
        }
    }

    /// What to put on a heartbeat, or on the answer to one: whether this replica would hibernate, and where
    /// its log ends.
    pub(super) fn hibernation_mark(&self) -> (bool, u64) {
        let would = if self.is_leader() { self.hibernation.is_proposed } else { self.hibernation.agrees };
        (would, self.raw.raft.raft_log.last_index())
    }

    /// raft has taken in a message with this mark.
    pub(super) fn note_hibernation_mark(
        &mut self,
        kind: RaftMessageType,
        from: u64,
        term: u64,
        mark: (bool, u64),
    ) {
        let raft = &self.raw.raft;
        let (would, last) = mark;
        let fits = would && term == raft.term && last == raft.raft_log.last_index();
        match kind {
            RaftMessageType::Heartbeat => self.hibernation.agrees = fits && raft.leader_id == from,
            RaftMessageType::HeartbeatResponse if self.hibernation.is_hibernating => {}
            RaftMessageType::HeartbeatResponse if fits && self.hibernation.is_proposed => {
                self.hibernation.agreed.insert(ReplicaId(from), ());
            }
            RaftMessageType::HeartbeatResponse => {
                self.hibernation.agreed.remove(ReplicaId(from));
            }
            _ => {
                self.hibernation.agrees = false;
                self.note_activity();
            }
        }
    }

    /// Makes up a follower's mind before it answers: it does not agree to hibernate while it has something to
    /// do.
    pub(super) fn decide_to_hibernate(&mut self) {
        if self.is_leader() {
            return;
        }
        self.hibernation.agrees &= self.config.hibernate_after.is_some()
            && self.raw.raft.state == StateRole::Follower
            && self.leader().is_some()
            && self.is_idle();
        self.hibernation.is_hibernating = self.hibernation.agrees;
    }
}

pub(crate) fn saturated(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
