//! Implements one replica: a raft-rs node together with its pending requests, writes and timers.

mod announce;
mod apply_backlog;
mod apply_lag;
mod apply_progress;
mod commit_notices;
mod disk;
mod election;
mod group_time;
mod hibernation;
mod invariants;
mod lease;
mod membership;
mod memory;
mod open;
mod preference;
mod progress;
mod promotion;
mod proposals;
mod reads;
mod ready;
mod receive;
mod recovery;
mod replica_map;
mod snapshot_transfers;
mod snapshots;
mod stall;
mod ticks;
mod transfer;
mod witness;

use crate::{
    ClockReport, Command, Configuration, Effect, GroupInput, Now, RaftWorkerConfig, ReadMode, Refusal,
    ReplicaStatus, Request, RequestId, Role, log_window::LogWindow, peers::Peers,
};
pub(crate) use hibernation::{HibernatedGroup, saturating_u32, wakes_group};
pub(crate) use proposals::refuse;
#[cfg(test)]
pub(crate) use recovery::TERMS_SKIPPED;
pub use recovery::stopped_response;
pub use stall::STALL_ELECTION_TIMEOUTS;

use apply_lag::ApplyLag;
use apply_progress::ApplyProgress;
use commit_notices::CommitNotices;
use disk::DiskState;
use election::ElectionTimer;
use group_time::GroupTime;
use hibernation::Hibernation;
use lease::Lease;
use preference::LeaderPreference;
use promotion::Promotion;
use proposals::Proposals;
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use raft::{RawNode, StateRole, eraftpb::Message};
use reads::Reads;
use recovery::{Contacts, Recovery};
use snapshots::PendingRestore;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use transfer::LeaderTransfer;
use witness::WitnessReplication;

/// The error that stopped a replica.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ReplicaFault(pub(crate) String);

/// The role, term and leader that were last reported to the host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct AnnouncedRole {
    /// The role in raft-rs.
    role: Role,
    /// The role that was reported to the host.
    visible_role: Role,
    term: u64,
    leader: Option<Member>,
    /// Whether the replica is the leader, and the first entry of its term is committed and dispatched to
    /// apply.
    established: bool,
}

/// One replica of a group. Any method may panic if an invariant is violated; the Raft worker catches the
/// panic.
pub(crate) struct Replica {
    group: GroupId,
    replica: ReplicaId,
    is_witness: bool,
    pub(crate) config: Arc<RaftWorkerConfig>,
    raw_node: RawNode<LogWindow>,
    /// The configuration as of the last entry dispatched to apply.
    configuration: Configuration,
    /// The nodes of replicas that have sent messages but are not in the configuration (yet).
    addresses: BTreeMap<ReplicaId, NodeId>,
    election: ElectionTimer,
    disk: DiskState,
    apply_progress: ApplyProgress,
    pending_restore: Option<PendingRestore>,
    /// A snapshot message that is deferred until the state machine has applied all entries already dispatched
    /// to it.
    deferred_snapshot: Option<Box<Message>>,
    snapshot_transfers: Vec<snapshot_transfers::InFlightSnapshot>,
    stall: stall::StallDetector,
    transfer: Option<LeaderTransfer>,
    promotion: Option<Promotion>,
    witnesses: WitnessReplication,
    recovery: Option<Box<Recovery>>,
    contacts: Contacts,
    lease: Lease,
    preference: LeaderPreference,
    apply_lag: ApplyLag,
    /// Whether the log's disk has stopped completing writes.
    is_disk_stalled: bool,
    /// The latest report on wall clock skew in the cluster.
    clocks: Arc<ClockReport>,
    hibernation: Hibernation,
    /// The monotonic time of the current step.
    now: Duration,
    /// The wall clock time of the current step, in milliseconds since the Unix epoch.
    wall_ms: u64,
    group_time: GroupTime,
    proposals: Proposals,
    reads: Reads,
    announced_role: AnnouncedRole,
    /// The commit index at the last invariant check.
    checked_commit: u64,
    commit_notices: CommitNotices,
    /// The minimum index of the snapshot requested from the host, and the ticks since that request.
    snapshot_wanted: Option<(u64, usize)>,
    /// The entries after this index must not be compacted.
    log_held_after: Option<u64>,
    /// The size in bytes of the entries that are retained only because of `log_held_after`.
    pub(crate) held_log_bytes: u64,
    /// Whether to campaign as soon as this step's inputs are processed.
    should_campaign: bool,
}

/// Returns the minimum election timeout in ticks.
pub(crate) fn election_ticks(config: &RaftWorkerConfig) -> usize {
    let ticks = config.election_timeout.as_nanos().div_ceil(config.heartbeat_interval.as_nanos().max(1));
    // raft-rs requires the election timeout to exceed the heartbeat interval.
    usize::try_from(ticks).unwrap_or(usize::MAX / 4).clamp(2, usize::MAX / 4)
}

fn role(state: StateRole) -> Role {
    match state {
        StateRole::Follower => Role::Follower,
        StateRole::PreCandidate => Role::PreCandidate,
        StateRole::Candidate => Role::Candidate,
        StateRole::Leader => Role::Leader,
    }
}

impl Replica {
    pub(crate) fn handle(
        &mut self,
        event: GroupInput,
        peers: &Peers,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        match event {
            GroupInput::Request { id, request } => return self.handle_request(id, request, peers, effects),
            GroupInput::Commands { first, commands } => self.propose(first, commands, effects),
            GroupInput::ProposeCheckpoint if self.is_leader() => self.proposals.push_checkpoint(),
            GroupInput::ProposeTimers if self.is_leader() => self.proposals.push_timers(),
            GroupInput::ProposeEntry(body) if self.is_leader() => self.proposals.push_host_entry(body),
            GroupInput::ProposeCheckpoint | GroupInput::ProposeTimers | GroupInput::ProposeEntry(_) => {}
            GroupInput::Persisted { sequence } => self.on_persisted(sequence, effects),
            GroupInput::Applied { index } => self.on_applied(index, effects),
            GroupInput::Restored { index, time_ms } => self.on_restored(index, time_ms),
            GroupInput::Fetched { first, entries } => self.on_fetched(first, entries)?,
            GroupInput::SnapshotSent { id, delivered } => self.on_snapshot_sent(id, delivered),
            GroupInput::SnapshotTaken(point) => self.on_snapshot_taken(point, effects),
            GroupInput::SnapshotStreamable(point) => self.on_snapshot_streamable(point),
            GroupInput::HoldLog { after } => self.hold_log(after, effects),
        }
        Ok(())
    }

    /// Accepts or refuses a request.
    fn handle_request(
        &mut self,
        id: RequestId,
        request: Request,
        peers: &Peers,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        let accepted = match request {
            Request::ProposeOrder(order) => {
                self.check_leader().and_then(|()| self.proposals.push_order(id, order))
            }
            Request::ChangeMembers { members, promote_when_caught_up, replacing } => self
                .check_leader()
                .and_then(|()| self.change_members(id, &members, promote_when_caught_up, replacing)),
            Request::ChangePriorities(priorities) => {
                self.check_leader().and_then(|()| self.propose_priorities(id, &priorities))
            }
            Request::TransferLeader { to } => self.transfer_leader(id, to, effects),
            Request::Recover { survivors, is_range } => {
                return self.recover(id, &survivors, is_range, peers, effects);
            }
            Request::Read(_) if self.is_witness => Err(Refusal::Witness),
            Request::Read(ReadMode::Lease) if self.holds_lease() => {
                let index = self.raw_node.raft.raft_log.committed;
                effects.push(Effect::ReadReady { group: self.group, request: id, index });
                Ok(())
            }
            Request::Read(_) => self.reads.push(id, self.config.waiting_reads_max),
        };
        self.refuse_on_error(id, accepted, effects);
        Ok(())
    }

    /// Queues a batch of commands, and refuses those that exceed the limits.
    fn propose(&mut self, first: RequestId, commands: Vec<Command>, effects: &mut Vec<Effect>) {
        let leader_check = self.check_leader();
        for (request, command) in (first.0..).map(RequestId).zip(commands) {
            let push = |()| self.proposals.push(&self.config, request, command);
            let accepted = leader_check.clone().and_then(push);
            self.refuse_on_error(request, accepted, effects);
        }
    }

    /// Sets the time of the current step.
    pub(crate) fn set_now(&mut self, now: Now) {
        (self.now, self.wall_ms) = (now.monotonic, now.wall_ms);
    }

    /// Returns the nodes that host the group's members.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.configuration.members.iter().map(|member| member.node).collect()
    }

    /// Updates the report on wall clock skew.
    pub(crate) fn set_clocks(&mut self, clocks: Arc<ClockReport>) {
        self.clocks = clocks;
    }

    /// Records whether the log's disk is stalled.
    pub(crate) fn set_disk_stalled(&mut self, is_stalled: bool) {
        self.is_disk_stalled = is_stalled;
        if is_stalled {
            // Reset the backoff: earlier leadership transfers were attempted for a different reason.
            self.preference.reset(election_ticks(&self.config));
        }
    }

    fn refuse_on_error(&self, request: RequestId, accepted: Result<(), Refusal>, effects: &mut Vec<Effect>) {
        if let Err(reason) = accepted {
            refuse(self.group, [request], &reason, effects);
        }
    }

    fn is_leader(&self) -> bool {
        self.raw_node.raft.state == StateRole::Leader
    }

    fn check_leader(&self) -> Result<(), Refusal> {
        if self.recovery.is_some() {
            return Err(Refusal::Unavailable { cause: "it is being recovered" });
        }
        if self.is_leader() { Ok(()) } else { Err(Refusal::NotLeader { leader: self.leader() }) }
    }

    fn leader(&self) -> Option<Member> {
        self.configuration.member(ReplicaId(self.raw_node.raft.leader_id)).copied()
    }

    /// Whether the replica must not campaign now, nor receive any input that would make it campaign.
    fn is_campaign_blocked(&self) -> bool {
        let raft = &self.raw_node.raft;
        // raft-rs panics if it campaigns before a snapshot is persisted. The replica must also not lead
        // before its state machine has loaded that snapshot.
        self.pending_restore.is_some()
            // A sole voter wins as soon as it campaigns, and raft-rs panics if a new leader's log is not
            // fully persisted.
            || (!self.is_leader()
                && raft.prs().is_singleton()
                && raft.raft_log.persisted < raft.raft_log.last_index())
    }

    fn campaign(&mut self) {
        if !self.is_leader()
            && self.raw_node.raft.promotable()
            && !self.is_campaign_blocked()
            && !self.is_witness
        {
            // Campaigning fails while a committed configuration is unapplied. It is then retried after the
            // election timeout.
            let _ = self.raw_node.campaign();
        }
    }

    pub(crate) fn on_unreachable(&mut self, node: NodeId) {
        if !self.is_leader() {
            return;
        }
        let members = self.configuration.members.iter().chain(&self.configuration.outgoing);
        let unreachable_replicas: Vec<ReplicaId> =
            members.filter(|member| member.node == node).map(|member| member.replica).collect();
        for replica in unreachable_replicas {
            self.raw_node.report_unreachable(replica.0);
        }
        self.mark_out_of_sync(node);
    }

    /// Refuses all pending requests. Does not touch raft-rs, which may have panicked.
    pub(crate) fn close(&mut self, effects: &mut Vec<Effect>) {
        self.proposals.close(self.group, effects);
        self.reads.close(self.group, effects);
        self.cancel_all_snapshots(effects);
        self.end_transfer(&Refusal::Closed { appended: false }, effects);
        self.end_promotion(&Refusal::Closed { appended: true }, effects);
        self.end_recovery(&Refusal::Closed { appended: false }, effects);
    }

    pub(crate) fn status(&self) -> ReplicaStatus {
        let raft = &self.raw_node.raft;
        let log = self.raw_node.store();
        ReplicaStatus {
            group: self.group,
            replica: self.replica,
            is_witness: self.is_witness,
            role: self.visible_role(),
            term: raft.term,
            leader: self.visible_leader(),
            configuration: self.configuration.clone(),
            commit: raft.raft_log.committed,
            applied: self.apply_progress.applied,
            last: log.last(),
            truncated: log.truncated(),
            snapshot: log.snapshot_point(),
            waiting_bytes: self.proposals.bytes(),
            progress: self.progress(),
            is_hibernating: self.is_hibernating(),
            failure: None,
        }
    }
}
