//! Verifies a plugin version before an upgrade, by replaying the log in an in-memory copy of the group. See
//! [`quorate_replica::shadow`].

use super::{
    Versions,
    candidate::{Candidate, SHADOW_DEADLINE_DIVISOR, probe_replies},
};
use crate::{Deadline, RequestError};
use bytes::Bytes;
use quorate_replica::{
    ports::{ActivationRecord, SnapshotInfo},
    shadow::{ShadowFailure, ShadowLimits, ShadowReport, ShadowRun},
};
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
    /// Must be called on the group's leader. A replay runs one version with one set of settings, so the leader first
    /// takes a snapshot if either has changed since its latest one.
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
        let slot = self.reserve_slot(&candidate, Duration::ZERO).await?;
        let turn = self.take_turn(&candidate, slot, deadline).await?;
        if needs_snapshot(&candidate) {
            self.requests.snapshot(candidate.group.id, deadline).await?;
        }
        let run = self.prepare_shadow_run(&candidate).map_err(|detail| candidate.unverified(&detail))?;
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
            Ok(verified) => verified.map_err(|failure| candidate.unverified(&failure)),
            Err(error) => Err(candidate.unverified(&format!("the verification task failed: {error}"))),
        }
    }

    /// Prepares a replay up to the replica's applied index, or returns the reason why no meaningful replay is
    /// possible.
    fn prepare_shadow_run(&self, candidate: &Candidate) -> Result<ShadowRun, String> {
        let replica = &candidate.replica;
        let shared = &replica.shared;
        let base = shared.snapshots.latest();
        let (last_index, activation) = {
            let progress = shared.progress();
            (progress.applied.index, progress.applied.activation.clone())
        };
        let changed_at = effective_after(activation.as_deref(), base.as_ref());
        let usable = base.as_ref().filter(|_| changed_at.is_none());
        let bytes = usable.map_or_else(|| shared.progress().size.total_bytes(), |base| base.bytes);
        if bytes > SHADOW_SNAPSHOT_BYTES_MAX {
            return Err(format!(
                "the group's state is {bytes} bytes with its events and idempotency keys, but at most \
                {SHADOW_SNAPSHOT_BYTES_MAX} can be copied into memory"
            ));
        }
        if base.is_none() && shared.progress().durable_index > 0 {
            return Err("the group's leader keeps no local snapshot to replay from".to_owned());
        }
        if let Some(index) = changed_at {
            return Err(format!("log entry {index} has just changed the group's plugin version or settings"));
        }
        // A duplicate leaves no record, and the latest record is either a failure or part of the base.
        let ineffective_from = activation.map(|activation| activation.index);
        let (start, (candidate_digest, candidate)) = (self.copy_start(candidate), candidate.next.clone());
        Ok(ShadowRun { start, base, candidate, candidate_digest, last_index, ineffective_from })
    }
}

/// Returns the index of `activation` if it took effect after the snapshot `base`.
fn effective_after(activation: Option<&ActivationRecord>, base: Option<&SnapshotInfo>) -> Option<u64> {
    let index = activation.filter(|activation| activation.failure.is_none())?.index;
    (index > base.map_or(0, |base| base.header.point.index)).then_some(index)
}

/// Whether a replay needs a new snapshot, and the state is small enough for one to be of use.
fn needs_snapshot(candidate: &Candidate) -> bool {
    let shared = &candidate.replica.shared;
    let base = shared.snapshots.latest();
    let progress = shared.progress();
    effective_after(progress.applied.activation.as_deref(), base.as_ref()).is_some()
        && progress.size.total_bytes() <= SHADOW_SNAPSHOT_BYTES_MAX
}
