//! The replica on this node that a request is for, or what whoever made the request is told instead.

use crate::{
    Deadline, RequestError,
    cluster::{Cluster, Standing},
    controller::Control,
    health::StorageHealth,
    replicas::{LocalReplica, LocalWitness, Registry},
};
use quorate_consensus::Refusal;
use quorate_node::requests::Unanswered;
use quorate_replica::ports::RetentionRefusal;
use quorate_types::{GroupId, MachineKind, Member, RangeRefusal};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Finds the replica that a request is for.
pub(crate) struct Router {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) control: Arc<Control>,
    pub(crate) stopping: CancellationToken,
}

impl Router {
    /// The replica of a group on this node, in working order.
    pub(crate) fn replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, RequestError> {
        self.health.check(self.cluster.node())?;
        if self.stopping.is_cancelled() {
            return Err(RequestError::ShuttingDown);
        }
        if let Some(witness) = self.registry.witness(group) {
            // It has nothing to say, and no more to do with a command than to name the leader.
            return Err(match witness.failure() {
                Some(why) => RequestError::ReplicaFailed { group, why },
                None => {
                    RequestError::NotLeader { group, leader: self.cluster.leader_hint(self.beside(&witness)) }
                }
            });
        }
        let Some(replica) = self.registry.get(group) else { return Err(self.not_here(group)) };
        match replica.shared.failure() {
            Some(why) => Err(RequestError::ReplicaFailed { group, why }),
            None => Ok(replica),
        }
    }

    /// Waits until this node belongs to a cluster and works with its catalog.
    pub(crate) async fn entered(&self, deadline: Deadline) -> Result<(), RequestError> {
        let mut standing = self.cluster.standing.subscribe();
        let decided = standing.wait_for(|standing| *standing == Standing::Inside || !self.health.is_sound());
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
            why: "its replica is being opened".to_owned(),
        };
        Err(self.cluster.outside().unwrap_or_else(opening))
    }

    /// The replica of a group on this node, if it leads.
    pub(crate) fn leading_replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, RequestError> {
        let replica = self.replica(group)?;
        if !replica.shared.leads() {
            let leader = self.cluster.leader_hint(replica.shared.lead().leader);
            return Err(RequestError::NotLeader { group, leader });
        }
        Ok(replica)
    }

    /// Whom to ask instead of a witness: the leader, or else whoever holds data.
    fn beside(&self, witness: &LocalWitness) -> Option<Member> {
        witness.lead().leader.or_else(|| {
            let state = self.cluster.catalog_state();
            let group = state.group(witness.group)?;
            let mut with_data = group.members.iter().filter(|member| !member.role.is_witness());
            with_data.find(|member| self.cluster.is_reachable(member.node)).copied()
        })
    }

    /// Why there is no replica of that group here.
    fn not_here(&self, group: GroupId) -> RequestError {
        let state = self.cluster.catalog_state();
        let Some(known) = state.group(group) else {
            return RequestError::GroupNotFound { name: group.to_string() };
        };
        if known.replica_on(self.cluster.node()).is_some() {
            let why = self.control.why_not_running(group);
            return RequestError::GroupNotReady { group, why };
        }
        // One of those that hold it knows better who leads.
        let with_data = || known.members.iter().filter(|member| !member.role.is_witness());
        let holder = with_data().find(|member| self.cluster.is_reachable(member.node));
        let holder = holder.or(with_data().next()).copied();
        RequestError::NotLeader { group, leader: self.cluster.leader_hint(holder) }
    }

    /// The error of a group that takes no commands.
    pub(super) fn frozen(&self, group: GroupId) -> RequestError {
        match self.registry.get(group) {
            Some(replica) => RequestError::GroupFrozen { name: replica.shared.info.name.clone() },
            None => self.not_here(group),
        }
    }

    /// The error for a refusal that involves retained events, a consumer or an idempotency key.
    pub(crate) fn retention_refused(&self, group: GroupId, refusal: RetentionRefusal) -> RequestError {
        let state = self.cluster.catalog_state();
        let name = state.group(group).map_or_else(|| group.to_string(), |group| group.name.to_string());
        RequestError::RetentionRefused { name, refusal }
    }

    /// The error for a request that a range did not pass to its plugin.
    pub(super) fn range_refused(&self, group: GroupId, refusal: RangeRefusal) -> RequestError {
        match self.cluster.catalog_state().group(group) {
            // The catalog may not know yet that the group has been sharded.
            Some(known) => RequestError::RangeRefused { name: known.name.range(group), refusal },
            None => RequestError::GroupNotFound { name: group.to_string() },
        }
    }

    /// The error of a command by which a full group would get fuller.
    pub(super) fn full(&self, group: GroupId) -> RequestError {
        let Some(replica) = self.registry.get(group) else { return self.not_here(group) };
        let (name, state) = (&replica.shared.info.name, self.cluster.catalog_state());
        let tenant = name.tenant();
        let quotas = state.access().tenant(tenant).map(|tenant| &tenant.quotas);
        let stored_max = quotas.and_then(|quotas| quotas.stored_bytes_max);
        let memory_max = quotas.and_then(|quotas| quotas.per_node_max.memory_bytes);
        let is_for_memory = replica.shared.kind == MachineKind::Memory
            && (replica.shared.meter.is_memory_full() || (stored_max.is_none() && memory_max.is_some()));
        let (quota, max) =
            if is_for_memory { ("plugin_memory_bytes", memory_max) } else { ("stored_bytes", stored_max) };
        // The quota may have been removed just now.
        let amount = max.map(|max| format!(" of {max}")).unwrap_or_default();
        let why = format!(
            "tenant {tenant} has reached its quota{amount} for {quota}: group {name} accepts only commands that \
             do not grow its state"
        );
        RequestError::QuotaExceeded { quota: quota.to_owned(), max, why }
    }

    /// What it means for whoever made a request of so many bytes that there is no answer.
    pub(crate) fn unanswered(&self, group: GroupId, bytes: usize, unanswered: Unanswered) -> RequestError {
        match unanswered {
            Unanswered::Refused(refusal) => self.refused(group, bytes, refusal),
            Unanswered::Unknown { why } => RequestError::OutcomeUnknown { group, why },
        }
    }

    /// What raft's refusal of a request of so many bytes, which was not appended, is to whoever made it.
    pub(super) fn refused(&self, group: GroupId, bytes: usize, refusal: Refusal) -> RequestError {
        match refusal {
            Refusal::NotLeader { leader } => {
                RequestError::NotLeader { group, leader: self.cluster.leader_hint(leader) }
            }
            Refusal::Overloaded { .. } => RequestError::Overloaded { queue: "the group's command queue" },
            Refusal::TooManyReads { .. } => RequestError::Overloaded { queue: "the group's read queue" },
            Refusal::TooLarge { bytes: _, bytes_max } => {
                RequestError::CommandTooLarge { group, bytes, bytes_max }
            }
            Refusal::Unavailable { cause } => RequestError::GroupNotReady { group, why: cause.to_owned() },
            Refusal::Configuration { cause } => {
                RequestError::InvalidArgument { what: "the membership configuration", why: cause }
            }
            Refusal::Witness => RequestError::NotLeader { group, leader: None },
            refusal @ (Refusal::NotTransferred { .. }
            | Refusal::NotCaughtUp { .. }
            | Refusal::NotRecovered { .. }) => {
                RequestError::GroupNotReady { group, why: refusal.to_string() }
            }
            Refusal::Lost | Refusal::Closed { .. } | Refusal::NotHere => match self.replica(group) {
                Err(error) => error,
                Ok(_) => RequestError::GroupNotReady { group, why: "its replica is being opened".to_owned() },
            },
        }
    }
}
