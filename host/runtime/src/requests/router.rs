//! Finds the local replica for a request, or builds the error or redirect that the caller gets instead.

use crate::{
    Deadline, RequestError,
    cluster::{Cluster, JoinState},
    controller::ControllerHandle,
    health::StorageHealth,
    replicas::{LocalReplica, LocalWitness, Registry},
};
use quorate_consensus::Refusal;
use quorate_node::requests::Unanswered;
use quorate_replica::tables::RetentionRefusal;
use quorate_types::{GroupId, MachineKind, Member, RangeRefusal};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Finds the replica that a request is for.
pub(crate) struct Router {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) control: Arc<ControllerHandle>,
    pub(crate) stopping: CancellationToken,
}

impl Router {
    /// Returns the group's local replica, if it can serve requests.
    pub(crate) fn replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, RequestError> {
        self.health.check(self.cluster.node())?;
        if self.stopping.is_cancelled() {
            return Err(RequestError::ShuttingDown);
        }
        if let Some(witness) = self.registry.witness(group) {
            // A witness has no state, so it can only redirect the caller.
            return Err(match witness.failure() {
                Some(detail) => RequestError::ReplicaFailed { group, detail },
                None => RequestError::NotLeader {
                    group,
                    leader: self.cluster.leader_hint(self.witness_redirect(&witness)),
                },
            });
        }
        let Some(replica) = self.registry.get(group) else { return Err(self.no_replica_error(group)) };
        match replica.shared.failure() {
            Some(detail) => Err(RequestError::ReplicaFailed { group, detail }),
            None => Ok(replica),
        }
    }

    /// Waits until this node is a cluster member and its catalog replica is open.
    pub(crate) async fn wait_for_membership(&self, deadline: Deadline) -> Result<(), RequestError> {
        let mut membership = self.cluster.join_state.subscribe();
        let decided =
            membership.wait_for(|membership| *membership == JoinState::Joined || !self.health.is_intact());
        let is_decided = tokio::select! {
            biased;
            () = self.stopping.cancelled() => return Err(RequestError::ShuttingDown),
            decided = decided => decided.is_ok(),
            () = tokio::time::sleep(deadline.remaining()) => false,
        };
        self.health.check(self.cluster.node())?;
        if is_decided {
            return Ok(());
        }
        let opening = || RequestError::GroupNotReady {
            group: GroupId::CATALOG,
            detail: "its replica is being opened".to_owned(),
        };
        Err(self.cluster.not_joined_error().unwrap_or_else(opening))
    }

    /// Returns the group's local replica, if it is the leader.
    pub(crate) fn leading_replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, RequestError> {
        let replica = self.replica(group)?;
        if !replica.shared.is_leader() {
            let leader = self.cluster.leader_hint(replica.shared.raft_role().leader);
            return Err(RequestError::NotLeader { group, leader });
        }
        Ok(replica)
    }

    /// Like [`leading_replica`](Self::leading_replica), but waits until the leader may act on its state.
    pub(crate) async fn caught_up_leader(
        &self,
        group: GroupId,
        deadline: Deadline,
    ) -> Result<Arc<LocalReplica>, RequestError> {
        loop {
            let replica = self.leading_replica(group)?;
            if replica.shared.leading().is_some() {
                return Ok(replica);
            }
            if !deadline.wait_for_next_poll().await {
                return Err(RequestError::GroupNotReady {
                    group,
                    detail: "its new leader is still applying the log".to_owned(),
                });
            }
        }
    }

    /// Returns the member to which a witness redirects: the leader, or else a reachable data replica.
    fn witness_redirect(&self, witness: &LocalWitness) -> Option<Member> {
        witness.raft_role().leader.or_else(|| {
            let state = self.cluster.catalog_state();
            let group = state.group(witness.group)?;
            let mut with_data = group.members.iter().filter(|member| !member.role.is_witness());
            with_data.find(|member| self.cluster.is_reachable(member.node)).copied()
        })
    }

    /// Returns the error for a group that has no replica on this node.
    fn no_replica_error(&self, group: GroupId) -> RequestError {
        let state = self.cluster.catalog_state();
        let Some(record) = state.group(group) else {
            return RequestError::GroupNotFound { name: group.to_string() };
        };
        if record.replica_on(self.cluster.node()).is_some() {
            let detail = self.control.not_running_reason(group);
            return RequestError::GroupNotReady { group, detail };
        }
        // Redirect to a data replica, which is more likely to know the leader.
        let with_data = || record.members.iter().filter(|member| !member.role.is_witness());
        let holder = with_data().find(|member| self.cluster.is_reachable(member.node));
        let holder = holder.or(with_data().next()).copied();
        RequestError::NotLeader { group, leader: self.cluster.leader_hint(holder) }
    }

    /// Returns the error for a command to a frozen group.
    pub(super) fn frozen_error(&self, group: GroupId) -> RequestError {
        match self.registry.get(group) {
            Some(replica) => RequestError::GroupFrozen { name: replica.shared.info.name.clone() },
            None => self.no_replica_error(group),
        }
    }

    /// The error for a refusal that involves retained events, a consumer or an idempotency key.
    pub(crate) fn retention_error(&self, group: GroupId, refusal: RetentionRefusal) -> RequestError {
        let state = self.cluster.catalog_state();
        let name = state.group(group).map_or_else(|| group.to_string(), |group| group.name.to_string());
        RequestError::RetentionRefused { name, refusal }
    }

    /// Returns the error for a request that a range (one shard of a sharded group) refused without running
    /// its plugin.
    pub(crate) fn range_error(&self, group: GroupId, refusal: RangeRefusal) -> RequestError {
        match self.cluster.catalog_state().group(group) {
            // The catalog may not know yet that the group has been sharded.
            Some(record) => RequestError::RangeRefused { name: record.name.range(group), refusal },
            None => RequestError::GroupNotFound { name: group.to_string() },
        }
    }

    /// Returns the error for a command that would grow a group whose tenant has reached a quota.
    pub(super) fn quota_error(&self, group: GroupId) -> RequestError {
        let Some(replica) = self.registry.get(group) else { return self.no_replica_error(group) };
        let (name, state) = (&replica.shared.info.name, self.cluster.catalog_state());
        let tenant = name.tenant();
        let quotas = state.access().tenant(tenant).map(|tenant| &tenant.quotas);
        let stored_max = quotas.and_then(|quotas| quotas.stored_bytes_max);
        let memory_max = quotas.and_then(|quotas| quotas.per_node_max.memory_bytes);
        let is_for_memory = replica.shared.kind == MachineKind::Memory
            && (replica.shared.meter.is_memory_full() || (stored_max.is_none() && memory_max.is_some()));
        let (quota, max) =
            if is_for_memory { ("plugin_memory_bytes", memory_max) } else { ("stored_bytes", stored_max) };
        // The quota may have just been removed.
        let amount = max.map_or_default(|max| format!(" of {max}"));
        let detail = format!(
            "tenant {tenant} has reached its quota{amount} for {quota}: group {name} accepts only commands that \
             do not grow its state"
        );
        RequestError::QuotaExceeded { quota: quota.to_owned(), max, detail }
    }

    /// Returns the caller's error for a request of size `bytes` that got no answer.
    pub(crate) fn unanswered_error(
        &self,
        group: GroupId,
        bytes: usize,
        unanswered: Unanswered,
    ) -> RequestError {
        match unanswered {
            Unanswered::Refused(refusal) => self.refusal_error(group, bytes, refusal),
            Unanswered::Unknown { cause } => RequestError::OutcomeUnknown { group, detail: cause },
        }
    }

    /// Returns the caller's error for a request of size `bytes` that Raft refused without appending it.
    pub(super) fn refusal_error(&self, group: GroupId, bytes: usize, refusal: Refusal) -> RequestError {
        match refusal {
            Refusal::NotLeader { leader } => {
                RequestError::NotLeader { group, leader: self.cluster.leader_hint(leader) }
            }
            Refusal::Overloaded { .. } => RequestError::Overloaded { queue: "the group's command queue" },
            Refusal::TooManyReads { .. } => RequestError::Overloaded { queue: "the group's read queue" },
            Refusal::TooLarge { bytes: _, bytes_max } => {
                RequestError::CommandTooLarge { group, bytes, bytes_max }
            }
            Refusal::Unavailable { cause } => RequestError::GroupNotReady { group, detail: cause.to_owned() },
            Refusal::Configuration { cause } => {
                RequestError::InvalidArgument { argument: "the membership configuration", detail: cause }
            }
            Refusal::Witness => RequestError::NotLeader { group, leader: None },
            refusal @ (Refusal::NotTransferred { .. }
            | Refusal::NotCaughtUp { .. }
            | Refusal::NotRecovered { .. }) => {
                RequestError::GroupNotReady { group, detail: refusal.to_string() }
            }
            Refusal::LeadershipLost | Refusal::Closed { .. } | Refusal::NoLocalReplica => match self
                .replica(group)
            {
                Err(error) => error,
                Ok(_) => {
                    RequestError::GroupNotReady { group, detail: "its replica is being opened".to_owned() }
                }
            },
        }
    }
}
