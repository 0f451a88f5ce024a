//! Tries a migration on a view of a group's current store. The changes stay in memory, and are discarded.

use super::{
    Versions,
    candidate::{Candidate, SHADOW_DEADLINE_DIVISOR, probe_replies},
    verification_queue::VerificationSlot,
};
use crate::{Deadline, RequestError, replicas::StoreState};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{HostFault, StoreView},
    try_migration,
};
use quorate_transport::spawn_blocking_on;
use quorate_types::{Bounds, GroupName, MachineKind, PluginReference};
use std::{sync::Arc, time::Instant};

/// A store machine and a version to which it may upgrade.
pub struct Trial {
    /// As in [`Verification`](super::Verification).
    pub probe_replies: [Option<Bytes>; 2],
    candidate: Arc<Candidate>,
    slot: VerificationSlot,
}

/// A store as the new version would find it.
pub struct MigratedStore<'a> {
    pub store: Overlay,
    /// The store before the migration.
    pub original: Arc<dyn StoreView>,
    /// The length of the hash with which the group's positions start.
    pub hash_bytes: usize,
    /// The positions that the range owns.
    pub bounds: Bounds,
    /// Whether there is time left to read more.
    pub should_continue: &'a dyn Fn() -> bool,
}

impl Versions {
    /// Lets the running version and `reference` answer the query `probe`. Returns `None` for a memory machine. Must be
    /// called on the group's leader.
    ///
    /// # Errors
    /// If the group cannot run that version, or a version cannot be loaded.
    pub async fn begin_trial(
        &self,
        name: &GroupName,
        reference: &PluginReference,
        probe: Bytes,
        deadline: Deadline,
    ) -> Result<Option<Trial>, RequestError> {
        if self.catalog.find_record(name, deadline).await?.kind == MachineKind::Memory {
            return Ok(None);
        }
        let candidate = Arc::new(self.load_candidate(name, reference, deadline).await?);
        // Every upgrade has a trial, so concurrent ones wait for each other instead of failing.
        let slot = self.reserve_slot(&candidate, deadline.remaining() / SHADOW_DEADLINE_DIVISOR).await?;
        let probed = candidate.clone();
        let task =
            spawn_blocking_on(&self.background.handle(), move || (probe_replies(&probed, &probe), slot));
        let (replies, slot) = task.await.map_err(|error| candidate.unverified(&error))?;
        Ok(Some(Trial {
            probe_replies: replies.map_err(|fault| candidate.unverified(&fault))?,
            candidate,
            slot,
        }))
    }

    /// Migrates a view of the store, and passes the result to `read`. The inner error says why the migration failed.
    /// A trial takes turns with the verifications of this node.
    ///
    /// # Errors
    /// If the trial could not be run.
    pub async fn run_trial<T: Send + 'static>(
        &self,
        Trial { candidate, slot, .. }: Trial,
        deadline: Deadline,
        read: impl FnOnce(MigratedStore<'_>) -> Result<T, HostFault> + Send + 'static,
    ) -> Result<Result<T, String>, RequestError> {
        let turn = self.take_turn(&candidate, slot, deadline).await?;
        let StoreState { point, view } = candidate.replica.view_store(deadline).await?;
        if point.plugin(candidate.group.initial_plugin) != candidate.running.0 {
            return Err(candidate.unverified(&"the group was upgraded meanwhile"));
        }
        let (start, (digest, plugin)) = (self.copy_start(&candidate), candidate.next.clone());
        let read_deadline = deadline.at_most(deadline.remaining() / SHADOW_DEADLINE_DIVISOR);
        let task = spawn_blocking_on(&self.background.handle(), move || -> Result<_, String> {
            let store = match try_migration(&start, &point, view.clone(), plugin, digest) {
                Ok(Ok(store)) => store,
                Ok(Err(failure)) => return Ok(Err(failure)),
                Err(fault) => return Err(fault.to_string()),
            };
            let hash_bytes = point.range.as_ref().map_or(0, |range| range.partitioning.position(b"").len());
            let bounds = point.range.as_ref().map_or_else(Bounds::all, |range| range.bounds.clone());
            let started = Instant::now();
            let should_continue = &|| turn.may_continue(started, read_deadline);
            read(MigratedStore { store, original: view, hash_bytes, bounds, should_continue })
                .map(Ok)
                .map_err(|fault| fault.to_string())
        });
        let result = task.await.map_err(|error| candidate.unverified(&error))?;
        result.map_err(|detail| candidate.unverified(&detail))
    }
}
