//! Builds status views of the replicas on this node.

use super::{LocalReplica, LocalWitness, Registry};
use crate::{
    blocking::run_blocking,
    cluster::Cluster,
    controller::ControllerHandle,
    health::StorageHealth,
    view::{MemberView, ReplicaRole, ReplicaState, ReplicaView, RetainedEventsView},
};
use bytes::Bytes;
use quorate_catalog::Group;
use quorate_consensus::{MemberProgress, ReplicaStatus, Role};
use quorate_replica::ports::Poison;
use quorate_storage::DataDirectory;
use quorate_types::{GroupId, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeMap, convert::Infallible, path::PathBuf, sync::Arc, time::Duration};
use tokio::time::timeout;

/// Disk information that takes longer than this to read is omitted, because the disk may be stalled.
const DISK_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Describes the replicas that this node holds, or is assigned to hold.
pub(crate) struct ReplicaViews {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) control: Arc<ControllerHandle>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) health: Arc<StorageHealth>,
}

impl ReplicaViews {
    /// Returns the views of all replicas by group, including the Raft workers' `statuses`.
    pub(crate) fn all(&self, statuses: &BTreeMap<GroupId, ReplicaStatus>) -> BTreeMap<GroupId, ReplicaView> {
        let mut replicas: BTreeMap<GroupId, ReplicaView> = self
            .registry
            .all()
            .into_iter()
            .map(|replica| {
                let group = replica.shared.group;
                (group, self.replica_view(&replica, statuses.get(&group)))
            })
            .collect();
        for witness in self.registry.witnesses() {
            replicas.insert(witness.group, self.witness_view(&witness, statuses.get(&witness.group)));
        }
        for (group, replica, state) in self.not_running() {
            replicas
                .entry(group)
                .or_insert_with(|| not_running_view(group, replica, self.cluster.node(), state));
        }
        replicas.values_mut().for_each(|replica| self.apply_node_failure(replica));
        replicas
    }

    /// Marks a running replica as failed if the node is unavailable, because then no replica works.
    fn apply_node_failure(&self, replica: &mut ReplicaView) {
        if replica.state == ReplicaState::Running
            && let Err(failure) = self.health.check(self.cluster.node())
        {
            replica.state = ReplicaState::Failed { reason: failure.to_string() };
        }
    }

    /// Returns the view of the local catalog replica.
    pub(crate) fn catalog_view(&self, statuses: &BTreeMap<GroupId, ReplicaStatus>) -> Option<ReplicaView> {
        let replica = self.registry.get(GroupId::CATALOG)?;
        let mut view = self.replica_view(&replica, statuses.get(&GroupId::CATALOG));
        self.apply_node_failure(&mut view);
        Some(view)
    }

    /// Returns the view of a group's local replica, including information about its files on disk.
    pub(crate) async fn group_view(
        &self,
        group: &Group,
        statuses: &BTreeMap<GroupId, ReplicaStatus>,
    ) -> Option<ReplicaView> {
        let status = statuses.get(&group.id);
        let witness = || self.registry.witness(group.id).map(|witness| self.witness_view(&witness, status));
        let not_running = || {
            let state = self.control.replica_state(group.id);
            group
                .replica_on(self.cluster.node())
                .map(|replica| not_running_view(group.id, replica, self.cluster.node(), state))
        };
        let replica = self.registry.get(group.id).map(|replica| self.replica_view(&replica, status));
        let mut view = replica.or_else(witness).or_else(not_running)?;
        self.apply_node_failure(&mut view);
        let (log_bytes, evidence_paths) = self.read_disk_info(group.id).await;
        Some(ReplicaView { log_bytes, evidence_paths, ..view })
    }

    /// Returns the size of a group's log, and the directories in which the snapshots of its faulty replicas
    /// were preserved for diagnosis. Omits unreadable information, because disk failures are reported
    /// elsewhere.
    async fn read_disk_info(&self, group: GroupId) -> (Option<u64>, Vec<PathBuf>) {
        let directory = self.directory.clone();
        let read = move || {
            Ok::<_, Infallible>((directory.raft().log_bytes(group).ok(), directory.evidence_paths(group)))
        };
        timeout(DISK_READ_TIMEOUT, run_blocking(read)).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Returns the replicas that this node holds or is assigned, but that are not running.
    pub(crate) fn not_running(&self) -> Vec<(GroupId, ReplicaId, ReplicaState)> {
        let state = self.cluster.catalog_state();
        let local_replica =
            |group: &Group| group.replica_on(self.cluster.node()).map(|replica| (group.id, replica));
        let mut not_running: BTreeMap<GroupId, ReplicaId> =
            state.groups().filter_map(local_replica).collect();
        let held = self.control.lock().hosting().held().clone();
        // A replica with damaged records may have no known ID. It is then listed only if the catalog assigns
        // it.
        not_running.extend(held.into_iter().filter_map(|(group, replica)| Some((group, replica?))));
        not_running
            .into_iter()
            .filter(|(group, _)| self.registry.replica_id(*group).is_none())
            .map(|(group, replica)| (group, replica, self.control.replica_state(group)))
            .collect()
    }

    fn replica_view(&self, replica: &LocalReplica, status: Option<&ReplicaStatus>) -> ReplicaView {
        let shared = &replica.shared;
        let raft_role = shared.raft_role();
        let progress = shared.progress().clone();
        let own_role = shared.location().member(&progress.applied.configuration).role;
        let role = match raft_role.role {
            Role::Leader => ReplicaRole::Leader,
            Role::Candidate | Role::PreCandidate => ReplicaRole::Candidate,
            Role::Follower if own_role == MemberRole::Learner => ReplicaRole::Learner,
            Role::Follower => ReplicaRole::Follower,
        };
        let state = match status.and_then(|status| status.failure.clone()) {
            Some(cause) if progress.state == ReplicaState::Running => {
                ReplicaState::Failed { reason: raft_failure_message(&cause) }
            }
            _ => progress.state,
        };
        let (change_waits_for, upgrade_waits_for) = {
            let controller = self.control.lock();
            (controller.members_wait_reason(shared.group), controller.upgrade_wait_reason(shared.group))
        };
        ReplicaView {
            group: shared.group,
            replica: shared.replica,
            node: self.cluster.node(),
            state,
            is_hibernating: status.is_some_and(|status| status.is_hibernating),
            role,
            term: raft_role.term,
            leader: raft_role.leader,
            // The Raft status was read earlier, so the applied index may be ahead of its commit index.
            commit: status.map_or(0, |status| status.commit).max(progress.applied.index),
            applied: progress.applied.index,
            log_first: status.map_or(0, |status| status.truncated.index + 1),
            log_last: status.map_or(0, |status| status.last.index),
            log_bytes: None,
            log_lines_dropped: shared.log.dropped(),
            evidence_paths: Vec::new(),
            snapshot_index: progress.durable_index,
            snapshot_bytes: progress.snapshot_bytes,
            digest: Bytes::copy_from_slice(&progress.applied.digest.0),
            leaders_seen: progress.leaders_seen,
            sessions: progress.applied.tables.sessions.len(),
            sessions_reply_bytes: progress.applied.tables.sessions.reply_bytes(),
            retained_events: progress.applied.tables.events.as_ref().map(|stream| RetainedEventsView {
                events: stream.count(),
                bytes: stream.bytes(),
                oldest_ms: stream.oldest_ms(),
                consumers: stream.consumer_count(),
                pending_bytes: stream.pending_bytes(),
            }),
            idempotency_keys: progress.applied.tables.keys.count(),
            idempotency_bytes: progress.applied.tables.keys.bytes(),
            timers_pending: u64::try_from(progress.applied.timers.len()).unwrap_or(u64::MAX),
            timer_next_ms: progress.applied.timers.next_ms(),
            trapped_timers: progress
                .timer_traps
                .report(&progress.applied.timers, progress.findings.resolved_timers),
            members: status.map_or_default(|status| self.member_views(status)),
            member_change_blocker: change_waits_for.unwrap_or_default(),
            plugin: Some(progress.plugin),
            state_version: progress.state_version,
            upgrade_blocker: upgrade_waits_for.unwrap_or_default(),
            poison: progress.applied.poison,
        }
    }

    fn witness_view(&self, witness: &LocalWitness, status: Option<&ReplicaStatus>) -> ReplicaView {
        let state = match witness.failure().or_else(|| status.and_then(|status| status.failure.clone())) {
            Some(reason) => ReplicaState::Failed { reason },
            None => ReplicaState::Running,
        };
        let raft_role = witness.raft_role();
        ReplicaView {
            role: ReplicaRole::Witness,
            term: raft_role.term,
            leader: raft_role.leader,
            is_hibernating: status.is_some_and(|status| status.is_hibernating),
            commit: status.map_or(0, |status| status.commit),
            log_first: status.map_or(0, |status| status.truncated.index + 1),
            log_last: status.map_or(0, |status| status.last.index),
            ..not_running_view(witness.group, witness.replica, self.cluster.node(), state)
        }
    }

    /// Returns the members as the leader tracks them; empty on other replicas. A member on an unreachable
    /// node never counts as alive, because Raft's own activity flags are stale while the group hibernates.
    fn member_views(&self, status: &ReplicaStatus) -> Vec<MemberView> {
        let view = |progress: &MemberProgress| MemberView {
            member: progress.member,
            alive: progress.recently_active && self.cluster.is_reachable(progress.member.node),
            matched: progress.matched,
            lag: status.last.index.saturating_sub(progress.matched),
            awaits_snapshot: progress.awaits_snapshot,
            priority: status.configuration.priority(progress.member.replica),
        };
        status.progress.iter().map(view).collect()
    }
}

fn not_running_view(group: GroupId, replica: ReplicaId, node: NodeId, state: ReplicaState) -> ReplicaView {
    ReplicaView {
        group,
        replica,
        node,
        state,
        is_hibernating: false,
        role: ReplicaRole::Follower,
        term: 0,
        leader: None,
        commit: 0,
        applied: 0,
        log_first: 0,
        log_last: 0,
        log_bytes: None,
        log_lines_dropped: 0,
        evidence_paths: Vec::new(),
        snapshot_index: 0,
        snapshot_bytes: 0,
        digest: Bytes::new(),
        leaders_seen: Vec::new(),
        sessions: 0,
        sessions_reply_bytes: 0,
        retained_events: None,
        idempotency_keys: 0,
        idempotency_bytes: 0,
        timers_pending: 0,
        timer_next_ms: None,
        trapped_timers: Vec::new(),
        members: Vec::new(),
        member_change_blocker: String::new(),
        plugin: None,
        state_version: 0,
        upgrade_blocker: String::new(),
        poison: Poison::default(),
    }
}

/// Explains why Raft cannot continue with a replica. The usual cause is that its disk has lost acknowledged
/// entries.
pub(crate) fn raft_failure_message(cause: &str) -> String {
    format!(
        "raft cannot continue from this replica's log ({cause}): if this recurs after a node restart, the \
         data on disk is incomplete or corrupt; remove the replica with `quorate group members remove` and \
         add a new one with `quorate group members add`; for a catalog replica, start the node with an \
         empty data directory and a new node ID"
    )
}
