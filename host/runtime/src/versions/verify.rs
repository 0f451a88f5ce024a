//! Verifies a plugin version before an upgrade, by replaying the log in an in-memory copy of the group. See
//! [`quorate_replica::shadow`].

use super::{
    Versions,
    candidate::{Candidate, SHADOW_DEADLINE_DIVISOR, probe_replies},
};
use crate::{Deadline, RequestError};
use bytes::Bytes;
use quorate_replica::shadow::{ShadowFailure, ShadowLimits, ShadowReport, ShadowRun};
use quorate_transport::spawn_blocking_on;
use quorate_types::{GroupName, PluginReference};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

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

impl Versions {
    /// Verifies a plugin version by replaying the log in a copy of the group. The group itself is unchanged.
    /// Must be called on the group's leader, which first takes a snapshot if it has none to replay from.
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
        let candidate = Arc::new(self.load_candidate(name, reference, deadline).await?);
        if let Some(verification) = self.replay(&candidate, probe.clone(), deadline).await? {
            return Ok(verification);
        }
        // The slot limits a tenant to one such snapshot at a time. Other tenants keep their turns meanwhile.
        let slot = self.reserve_slot(&candidate, Duration::ZERO).await?;
        check_size(&candidate, candidate.replica.shared.progress().size.total_bytes())?;
        self.requests.snapshot(candidate.group.id, deadline).await?;
        drop(slot);
        let verification = self.replay(&candidate, probe, deadline).await?;
        verification
            .ok_or_else(|| candidate.unverified(&"the group changed while a snapshot of it was taken"))
    }

    /// Replays the log after the latest snapshot. Returns `None` if that needs a new snapshot: the leader keeps none,
    /// or the version or the settings have changed since, and a replay can run only one of each.
    async fn replay(
        &self,
        candidate: &Arc<Candidate>,
        probe: Bytes,
        deadline: Deadline,
    ) -> Result<Option<Verification>, RequestError> {
        let slot = self.reserve_slot(candidate, Duration::ZERO).await?;
        let turn = self.take_turn(candidate, slot, deadline).await?;
        let Some(run) = self.prepare_shadow_run(candidate)? else { return Ok(None) };
        let replay_deadline =
            deadline.at_most((deadline.remaining() / SHADOW_DEADLINE_DIVISOR).min(SHADOW_RUN_MAX));
        let probed = candidate.clone();
        let task = spawn_blocking_on(&self.background.handle(), move || -> Result<_, ShadowFailure> {
            let probe_replies = probe_replies(&probed, &probe)?;
            let mut started: Option<Instant> = None;
            let report = run.run(SHADOW_LIMITS, &mut || {
                turn.may_continue(*started.get_or_insert_with(Instant::now), replay_deadline)
            })?;
            Ok(Verification { report, probe_replies })
        });
        match task.await {
            Ok(Ok(verification)) => Ok(Some(verification)),
            // The replica remembers only the latest change, and a failed one can hide this earlier one.
            Ok(Err(ShadowFailure::Activated { .. })) => Ok(None),
            Ok(Err(failure)) => Err(candidate.unverified(&failure)),
            Err(error) => Err(candidate.unverified(&format!("the verification task failed: {error}"))),
        }
    }

    /// Prepares a replay up to the replica's applied index, unless it is known to need a new snapshot.
    fn prepare_shadow_run(&self, candidate: &Candidate) -> Result<Option<ShadowRun>, RequestError> {
        let shared = &candidate.replica.shared;
        let base = shared.snapshots.latest();
        let (last_index, activation, durable_index, state_bytes) = {
            let progress = shared.progress();
            let applied = &progress.applied;
            (applied.index, applied.activation.clone(), progress.durable_index, progress.size.total_bytes())
        };
        let base_index = base.as_ref().map_or(0, |base| base.header.point.index);
        let has_changed =
            activation.as_ref().is_some_and(|last| last.index > base_index && last.failure.is_none());
        if has_changed || (base.is_none() && durable_index > 0) {
            return Ok(None);
        }
        check_size(candidate, base.as_ref().map_or(state_bytes, |base| base.bytes))?;
        // A duplicate leaves no record, and the latest record is either a failure or part of the base.
        let ineffective_from = activation.map(|activation| activation.index);
        let (start, (candidate_digest, candidate)) = (self.copy_start(candidate), candidate.next.clone());
        Ok(Some(ShadowRun { start, base, candidate, candidate_digest, last_index, ineffective_from }))
    }
}

fn check_size(candidate: &Candidate, bytes: u64) -> Result<(), RequestError> {
    if bytes <= SHADOW_SNAPSHOT_BYTES_MAX {
        return Ok(());
    }
    Err(candidate.unverified(&format!(
        "the group's state is {bytes} bytes with its events and idempotency keys, but at most \
        {SHADOW_SNAPSHOT_BYTES_MAX} can be copied into memory"
    )))
}
