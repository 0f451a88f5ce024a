//! Loads the two versions of a verification or a trial, and lets the tenants take turns in running them.

use super::{Versions, verification_queue::VerificationSlot};
use crate::{Deadline, RequestError, plugins::PluginFailure, replicas::LocalReplica};
use bytes::Bytes;
use quorate_catalog::{Group, plugin_sources};
use quorate_consensus::Configuration;
use quorate_replica::{
    ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryStore},
    ports::{AppliedPoint, GroupLimits, NoLogSink, Outcome, Plugin, Poison, Snapshots},
};
use quorate_types::{CodeId, GroupName, MachineKind, PluginDigest, PluginReference};
use std::{
    fmt::Display,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// The time limit of a replay while another tenant is waiting. With the default deadline, that tenant waits
/// for at most 5 seconds.
const CONTENDED_REPLAY_MAX: Duration = Duration::from_secs(2);
/// Waiting in the queue and replaying may each take `1 / SHADOW_DEADLINE_DIVISOR` of the time left until the
/// deadline, which leaves time for the response.
pub(super) const SHADOW_DEADLINE_DIVISOR: u32 = 2;
/// The polling interval for a plugin that is being fetched.
const FETCH_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A group with its leading replica, and a version to which it may upgrade.
pub(super) struct Candidate {
    name: GroupName,
    reference: String,
    pub(super) group: Group,
    pub(super) replica: Arc<LocalReplica>,
    pub(super) running: (PluginDigest, Arc<dyn Plugin>),
    pub(super) next: (PluginDigest, Arc<dyn Plugin>),
}

impl Candidate {
    pub(super) fn unverified(&self, detail: &dyn Display) -> RequestError {
        let (name, reference) = (self.name.clone(), self.reference.clone());
        RequestError::UpgradeUnverified { name, reference, detail: detail.to_string() }
    }
}

/// The right to run a verification. The work holds it until it ends, even if the request was canceled.
pub(super) struct Turn {
    _permit: OwnedSemaphorePermit,
    slot: VerificationSlot,
    stopping: CancellationToken,
}

impl Turn {
    pub(super) fn may_continue(&self, started: Instant, deadline: Deadline) -> bool {
        let must_yield = started.elapsed() >= CONTENDED_REPLAY_MAX && self.slot.has_other_tenants();
        !deadline.remaining().is_zero() && !must_yield && !self.stopping.is_cancelled()
    }
}

pub(super) fn probe_replies(
    candidate: &Candidate,
    probe: &Bytes,
) -> Result<[Option<Bytes>; 2], ReplicaFault> {
    let Candidate { group, running, next, .. } = candidate;
    let reply = |(digest, plugin): &(_, _)| probe_reply(plugin, *digest, &group.limits, probe);
    Ok(if group.kind == MachineKind::Memory { [None, None] } else { [reply(running)?, reply(next)?] })
}

/// Runs a query on an empty state, and returns the reply if there is one.
fn probe_reply(
    plugin: &Arc<dyn Plugin>,
    digest: PluginDigest,
    limits: &GroupLimits,
    probe: &Bytes,
) -> Result<Option<Bytes>, ReplicaFault> {
    // If the query traps, retry with the default limits, because the group's own limits may be too low for a
    // query that its clients never send.
    for limits in [limits.clone(), GroupLimits::default()] {
        let call = InMemoryReplica::open(plugin.clone(), digest, limits)?.query(probe)?;
        match call.outcome {
            Outcome::Reply(reply) => return Ok(Some(reply)),
            Outcome::Trapped(_) => {}
            _ => break,
        }
    }
    Ok(None)
}

impl Versions {
    /// Finds the group's leading replica, and loads both versions.
    pub(super) async fn load_candidate(
        &self,
        name: &GroupName,
        reference: &PluginReference,
        deadline: Deadline,
    ) -> Result<Candidate, RequestError> {
        self.catalog.find_record(name, deadline).await?;
        // For a sharded group, verify on the first range (shard), because that is the one that an upgrade
        // starts with.
        let first_range = self
            .cluster
            .catalog_state()
            .sharded_named(name)
            .map(|sharded| name.range(sharded.ranges[0].group));
        let group = self.catalog.find_group(first_range.as_ref().unwrap_or(name), deadline).await?;
        let replica = self.router.caught_up_leader(group.id, deadline).await?;
        let published = self.catalog.find(deadline, |state| {
            state.plugin(reference).map(|published| (published.kind, published.digest))
        });
        let (kind, next_digest) = published
            .await?
            .ok_or_else(|| RequestError::PluginNotFound { reference: reference.to_string() })?;
        if kind != group.kind {
            let detail =
                format!("it is a {kind} machine, and the group has the state of a {} machine", group.kind);
            let (name, reference) = (name.clone(), reference.to_string());
            return Err(RequestError::UpgradeRefused { name, reference, detail });
        }
        let (name, reference) = (name.clone(), reference.to_string());
        let unverified = |detail| RequestError::UpgradeUnverified {
            name: name.clone(),
            reference: reference.clone(),
            detail,
        };
        let code = replica.shared.progress().plugin;
        let next = self.load_plugin(&group, CodeId { plugin: next_digest, ..code }, deadline).await;
        let next = (next_digest, next.map_err(unverified)?);
        let running = (code.plugin, self.load_plugin(&group, code, deadline).await.map_err(unverified)?);
        Ok(Candidate { name, reference, group, replica, running, next })
    }

    /// Reserves the tenant's slot, which bounds the plugin code that a tenant runs on the background threads.
    pub(super) async fn reserve_slot(
        &self,
        candidate: &Candidate,
        wait_max: Duration,
    ) -> Result<VerificationSlot, RequestError> {
        self.verifications.reserve_within(candidate.name.tenant(), wait_max).await.ok_or_else(|| {
            candidate.unverified(&"another verification for the same tenant is in progress on this node")
        })
    }

    pub(super) async fn take_turn(
        &self,
        candidate: &Candidate,
        slot: VerificationSlot,
        deadline: Deadline,
    ) -> Result<Turn, RequestError> {
        let permit = slot.acquire_permit(deadline.remaining() / SHADOW_DEADLINE_DIVISOR).await;
        let permit = permit.ok_or_else(|| {
            candidate.unverified(&"timed out waiting for other tenants' verifications on this node")
        })?;
        Ok(Turn { _permit: permit, slot, stopping: self.stopping.clone() })
    }

    /// Loads the plugin, and fetches it from another node first if necessary. Returns the reason on failure.
    async fn load_plugin(
        &self,
        group: &Group,
        code: CodeId,
        deadline: Deadline,
    ) -> Result<Arc<dyn Plugin>, String> {
        let digest = code.plugin;
        loop {
            match self.plugins.get(code).await {
                Ok(plugin) => return Ok(plugin),
                Err(error @ PluginFailure::Missing(_)) => {
                    if deadline.remaining() <= FETCH_POLL_INTERVAL {
                        return Err(error.to_string());
                    }
                    let state = self.cluster.catalog_state();
                    let sources = plugin_sources(&state, self.cluster.node(), state.group(group.id), digest);
                    // The fetch continues after a timeout, so that the next verification finds the plugin.
                    let bytes = self.plugin_bytes.clone();
                    let fetching = self.tasks.spawn(async move { bytes.fetch(digest, &sources).await });
                    let _ = timeout(deadline.remaining(), fetching).await;
                }
                Err(error) => return Err(error.to_string()),
            }
            sleep(FETCH_POLL_INTERVAL).await;
        }
    }

    /// Returns the parts of a replica with the running version, an empty store, and no log of its plugin.
    pub(super) fn copy_start(&self, Candidate { group, replica, running, .. }: &Candidate) -> ReplicaStart {
        let (shared, (running, plugin)) = (&replica.shared, running.clone());
        let initial = if group.is_initial_member(shared.replica) {
            AppliedPoint {
                poison: Poison::freezing_after(group.freeze_after_traps),
                range: group.initial_range(),
                ..AppliedPoint::initial(Configuration::new(group.initial_members.clone()))
            }
        } else {
            AppliedPoint::joining()
        };
        let snapshots: Arc<dyn Snapshots> = shared.snapshots.clone();
        ReplicaStart {
            group: shared.info.clone(),
            limits: group.limits.clone(),
            initial_settings: group.initial_settings(),
            plugin,
            plugin_digest: running,
            initial_plugin: group.initial_plugin,
            plugins: self.plugins.clone(),
            state: Arc::new(MemoryStore::default()),
            snapshots,
            history: shared.history.clone(),
            log_sink: Arc::new(NoLogSink),
            initial,
            checkpoint_policy: self.checkpoints,
        }
    }
}
