//! Verifies a plugin version before an upgrade, by replaying the log in an in-memory copy of the group. See
//! [`quorate_replica::shadow`].

use super::Versions;
use crate::{Deadline, RequestError, plugins::PluginFailure, replicas::LocalReplica};
use bytes::Bytes;
use quorate_catalog::{Group, plugin_sources};
use quorate_consensus::Configuration;
use quorate_replica::{
    ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryStore},
    ports::{AppliedPoint, GroupLimits, NoLogSink, Outcome, Plugin, Poison, Snapshots},
    shadow::{ShadowFailure, ShadowLimits, ShadowReport, ShadowRun},
};
use quorate_transport::spawn_blocking_on;
use quorate_types::{CodeId, GroupName, MachineKind, PluginDigest, PluginReference};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

/// The size limit of the snapshot that a verification loads. It is held in memory twice, once per version.
const SHADOW_SNAPSHOT_BYTES_MAX: u64 = 256 << 20;
/// The limits of a verification's replay.
const SHADOW_LIMITS: ShadowLimits = ShadowLimits {
    entries_max: 100_000,
    bytes_max: 256 << 20,
    fuel_max: 200_000_000_000,
    differences_max: 10,
};
/// The time limit of a replay, regardless of the request's deadline.
const SHADOW_RUN_MAX: Duration = Duration::from_secs(20);
/// The time limit of a replay while another tenant is waiting. With the default deadline, that tenant waits
/// for at most 5 seconds.
const CONTENDED_REPLAY_MAX: Duration = Duration::from_secs(2);
/// Waiting in the queue and replaying may each take `1 / SHADOW_DEADLINE_DIVISOR` of the time left until the
/// deadline, which leaves time for the response.
const SHADOW_DEADLINE_DIVISOR: u32 = 2;
/// The polling interval for a plugin that is being fetched.
const FETCH_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result of [`Versions::verify`].
#[derive(Debug)]
pub struct Verification {
    /// The comparison of the replayed outcomes.
    pub report: ShadowReport,
    /// The replies of the current and the candidate plugin version to the caller's `probe` query, run on an
    /// empty state. A reply is absent if the plugin rejected the query or trapped. Plugins with in-memory
    /// state are not queried, so their replies are absent too.
    pub probe_replies: [Option<Bytes>; 2],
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
    /// Verifies a plugin version by replaying the log in a copy of the group. The group itself is unchanged.
    /// Must be called on the group's leader.
    ///
    /// Both versions of a store machine also answer the query `probe`, which only the caller interprets.
    ///
    /// # Errors
    /// If the verification could not be run.
    pub async fn verify(
        &self,
        name: &GroupName,
        reference: &PluginReference,
        probe: Bytes,
        deadline: Deadline,
    ) -> Result<Verification, RequestError> {
        let unverified = |detail: String| RequestError::UpgradeUnverified {
            name: name.clone(),
            reference: reference.to_string(),
            detail,
        };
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
        let slot = self.verifications.reserve(name.tenant()).ok_or_else(|| {
            unverified("another verification for the same tenant is in progress on this node".to_owned())
        })?;
        let next_code = CodeId { plugin: next_digest, ..replica.shared.progress().plugin };
        let next = self.load_plugin(&group, next_code, deadline).await.map_err(unverified)?;
        let permit = slot.acquire_permit(deadline.remaining() / SHADOW_DEADLINE_DIVISOR).await;
        let permit = permit.ok_or_else(|| {
            unverified("timed out waiting for other tenants' verifications on this node".to_owned())
        })?;
        let running = replica.shared.progress().plugin;
        let plugin = self.load_plugin(&group, running, deadline).await.map_err(unverified)?;
        let run = self
            .prepare_shadow_run(&group, &replica, (running.plugin, plugin), (next_digest, next))
            .map_err(unverified)?;
        let replay_deadline =
            deadline.at_most((deadline.remaining() / SHADOW_DEADLINE_DIVISOR).min(SHADOW_RUN_MAX));
        let stopping = self.stopping.clone();
        let task = spawn_blocking_on(&self.background.handle(), move || -> Result<_, ShadowFailure> {
            // Hold the permit until the replay ends, even if the request was canceled.
            let _permit = permit;
            let probe_replies = match kind {
                MachineKind::Memory => [None, None],
                MachineKind::Store => [
                    probe_reply(&run.start.plugin, run.start.plugin_digest, &run.start.limits, &probe)?,
                    probe_reply(&run.candidate, run.candidate_digest, &run.start.limits, &probe)?,
                ],
            };
            let mut started: Option<Instant> = None;
            let report = run.run(SHADOW_LIMITS, &mut || {
                let has_used_share =
                    started.get_or_insert_with(Instant::now).elapsed() >= CONTENDED_REPLAY_MAX;
                let must_stop =
                    replay_deadline.remaining().is_zero() || (has_used_share && slot.has_other_tenants());
                !must_stop && !stopping.is_cancelled()
            })?;
            Ok(Verification { report, probe_replies })
        });
        match task.await {
            Ok(Ok(verification)) => Ok(verification),
            Ok(Err(failure)) => Err(unverified(failure.to_string())),
            Err(error) => Err(unverified(format!("the verification task failed: {error}"))),
        }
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

    /// Prepares a replay up to the replica's applied index, or returns the reason why no meaningful replay is
    /// possible.
    fn prepare_shadow_run(
        &self,
        group: &Group,
        replica: &LocalReplica,
        (running, plugin): (PluginDigest, Arc<dyn Plugin>),
        (candidate_digest, candidate): (PluginDigest, Arc<dyn Plugin>),
    ) -> Result<ShadowRun, String> {
        let shared = &replica.shared;
        let base = shared.snapshots.latest();
        let bytes = base.as_ref().map_or_else(|| shared.progress().size.total_bytes(), |base| base.bytes);
        if bytes > SHADOW_SNAPSHOT_BYTES_MAX {
            return Err(format!(
                "the group's state is {bytes} bytes with its events and idempotency keys, but at most \
                {SHADOW_SNAPSHOT_BYTES_MAX} can be copied into memory"
            ));
        }
        if base.is_none() && shared.progress().durable_index > 0 {
            return Err("the group's leader keeps no local snapshot to replay from".to_owned());
        }
        let (last_index, activation) = {
            let progress = shared.progress();
            (progress.applied.index, progress.applied.activation.clone())
        };
        let base_index = base.as_ref().map_or(0, |base| base.header.point.index);
        let later_activation = activation.filter(|activation| activation.index > base_index);
        if let Some(activation) = later_activation.as_ref().filter(|activation| activation.failure.is_none())
        {
            return Err(format!(
                "log entry {}, after the group's latest snapshot, changed its plugin version or settings",
                activation.index
            ));
        }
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
        let start = ReplicaStart {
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
        };
        let failed_activations = later_activation.map(|activation| activation.index).into_iter().collect();
        Ok(ShadowRun { start, base, candidate, candidate_digest, last_index, failed_activations })
    }
}
