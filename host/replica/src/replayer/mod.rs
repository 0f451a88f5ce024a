//! Replays an exported group outside its cluster, for restore, verification and debugging.
//!
//! A [`Replayer`] is an ordinary [`Replica`] with the group's original ID, name and settings. Its plugin therefore
//! sees the same positions, times and random numbers as in the cluster, and produces the same digests.

mod base;
mod candidate;
mod entry;
mod fault;
mod partial;
mod state;
#[cfg(test)]
mod tests;

pub use base::{ReplayIdentity, ReplayPorts};
pub use candidate::Difference;
pub use entry::{CallInput, ReplayedCall, ReplayedEntry, is_same_outcome};
pub use fault::ReplayFault;
pub use partial::{AnswerChange, answer_changes};
pub use state::{StateReader, StateSummary};

use crate::{
    CommittedEntry, EntryBody, Observer, Order, RangeOrder, ReadPoint, Replica, ReplicaFault,
    execution::{self, PAGE_BYTES_MAX},
    in_memory::MemoryLog,
    ports::{AppliedPoint, Call, SnapshotHeader, StateDigest},
};
use bytes::Bytes;
use quorate_types::{CodeId, GroupLimits, MachineKind, SettingsEdit, Verdict};
use std::{io::Read, sync::Arc};

/// Applies a group's recorded entries to a copy of its state. Must be discarded after any error.
pub struct Replayer {
    replica: Replica,
    observer: Observer,
    identity: ReplayIdentity,
    ports: ReplayPorts,
    logs: MemoryLog,
    /// The last index at which the digest was verified against the recorded digest.
    verified_index: u64,
    /// The index and digest of the last recorded entry. Set once the replayer has applied a synthetic entry
    /// after it.
    last_recorded: Option<(u64, StateDigest)>,
}

impl Replayer {
    /// Loads a base into empty ports. `state` has the format of an export: raw pairs for a store machine, and the
    /// snapshot for a memory machine. It is absent if the header describes the start of the log.
    ///
    /// # Errors
    /// Fails if the base is malformed, if its plugin is missing or cannot load it, or if a port fails.
    pub fn open(
        identity: &ReplayIdentity,
        header: &SnapshotHeader,
        state: Option<&mut dyn Read>,
        ports: ReplayPorts,
    ) -> Result<Self, ReplayFault> {
        let logs = MemoryLog::default();
        let replica = base::open(identity, header, state, &ports, Arc::new(logs.clone()))?;
        // Drop the log lines from loading the base state, because they belong to no entry.
        drop(logs.take());
        let (observer, verified_index) = (replica.observer(), header.point.index);
        Ok(Self {
            replica,
            observer,
            identity: identity.clone(),
            ports,
            logs,
            verified_index,
            last_recorded: None,
        })
    }

    /// Returns the position and the host's replicated state after the last applied entry.
    #[must_use]
    pub fn applied(&self) -> &AppliedPoint {
        self.replica.applied()
    }

    /// Returns the running plugin and execution version.
    #[must_use]
    pub fn code(&self) -> CodeId {
        self.replica.code()
    }

    /// Returns the code that must be added to [`ReplayPorts::plugins`] before this entry can be applied, if
    /// any.
    #[must_use]
    pub fn missing_code(&self, body: &EntryBody) -> Option<CodeId> {
        self.replica.missing_code_for(body)
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// Fails if the entry does not continue the log, if it records another digest, or if the replica fails.
    pub fn apply(&mut self, entry: CommittedEntry) -> Result<ReplayedEntry, ReplayFault> {
        if entry.term < self.applied().term {
            return Err(ReplayFault::invalid(
                entry.index,
                "the term is lower than that of the previous entry",
            ));
        }
        match entry.body {
            EntryBody::Withheld { .. } => {
                return Err(ReplayFault::invalid(entry.index, "the entry has no content"));
            }
            // These entries build a new instance. Dropping the old ones first keeps one copy of the state in memory.
            EntryBody::TakeOver { .. } => self.release_instances(),
            EntryBody::Checkpoint { .. } => self.observer.drop_instances(),
            _ => {}
        }
        let timers = self.applied().timers.clone();
        let result = self.replica.apply(&entry).map_err(|fault| match fault {
            ReplicaFault::Outvoted { index, .. } => {
                ReplayFault::Diverged { verified: self.verified_index.min(index), index }
            }
            fault => fault.into(),
        })?;
        let replayed = ReplayedEntry::new(entry, self.applied().time_ms, &timers, result, self.logs.take());
        Ok(ReplayedEntry { trap: self.logs.take_trap(), ..replayed })
    }

    /// Applies the entries of [`ReplayPorts::history`] up to and including `last`.
    ///
    /// # Errors
    /// Fails if an entry is missing, and otherwise as [`Self::apply`].
    pub fn run_to(&mut self, last: u64) -> Result<(), ReplayFault> {
        while self.applied().index < last {
            let next = self.applied().index + 1;
            let page = self.ports.history.entries(next, last, PAGE_BYTES_MAX);
            let page = page.map_err(ReplicaFault::context("reading the log"))?;
            if page.is_empty() {
                return Err(execution::missing_entry_fault(next).into());
            }
            for entry in page {
                self.apply(entry)?;
            }
        }
        Ok(())
    }

    /// Compares the digest with the one that the cluster recorded for the last applied entry.
    ///
    /// # Errors
    /// Returns [`ReplayFault::Diverged`] if they differ.
    pub fn check_digest(&mut self, recorded: StateDigest) -> Result<(), ReplayFault> {
        let index = self.applied().index;
        if self.applied().digest != recorded {
            return Err(ReplayFault::Diverged { verified: self.verified_index, index });
        }
        self.verified_index = index;
        Ok(())
    }

    /// Answers a query on a separate instance, so that it cannot affect later entries.
    ///
    /// # Errors
    /// Fails if the host fails. A trap or a rejection is an outcome.
    pub fn query(&mut self, request: &Bytes) -> Result<Call, ReplayFault> {
        let point = self.read_point()?;
        Ok(self.observer.query(&point, request)?)
    }

    /// Captures the current state, for [`answer_changes`].
    ///
    /// # Errors
    /// Fails if the store fails.
    pub fn read_point(&self) -> Result<ReadPoint, ReplayFault> {
        Ok(self.replica.read_point()?)
    }

    /// Frees the memory of all instances. They are rebuilt from the last checkpoint on demand.
    pub fn release_instances(&mut self) {
        self.replica.release_instance();
        self.observer.drop_instances();
    }

    /// Returns the state that an export at this index would contain. For a memory machine, that exists only
    /// directly after a checkpoint.
    ///
    /// # Errors
    /// Fails if a port fails.
    pub fn exported_state(&self) -> Result<Option<StateReader>, ReplayFault> {
        if let Some(snapshot) = self.replica.current_state()? {
            return Ok(Some(StateReader::from_store(snapshot.into_stream())));
        }
        let index = self.applied().index;
        if self.replica.newest_snapshot()?.is_none_or(|newest| newest.header.point.index != index) {
            return Ok(None);
        }
        let (_, source) =
            self.ports.snapshots.open(index).map_err(ReplicaFault::context("opening a snapshot"))?;
        Ok(Some(StateReader::from_snapshot(source)))
    }

    /// Makes a range re-adopt its outgoing slice, if it has one. Only [`Self::into_state`] or
    /// [`Self::into_state_under`] may be called afterward, and their summary keeps the recorded index and
    /// digest.
    ///
    /// # Errors
    /// Fails if the plugin cannot adopt the slice, or if a port fails.
    pub fn readopt_outgoing_slice(&mut self) -> Result<(), ReplayFault> {
        let &AppliedPoint { index, term, time_ms, digest, .. } = self.applied();
        let Some(part) = self.applied().outgoing_part(0) else { return Ok(()) };
        let verdict = Verdict::Refused("it is restored to an earlier state".to_owned());
        let order = RangeOrder::Settle { slice: part.slice.id, verdict }.into();
        self.apply(CommittedEntry { index: index + 1, term, body: EntryBody::Order { time_ms, order } })?;
        self.last_recorded = Some((index, digest));
        match self.applied().range.as_ref().and_then(|range| range.stuck_slice_failure()) {
            Some(failure) => Err(ReplayFault::Save { index, failure: failure.to_string() }),
            None => Ok(()),
        }
    }

    /// Ends the replay, and returns the state in the format of an import.
    ///
    /// A memory machine saves its state first. The result never has a tail of entries, because the importing group
    /// would execute them under its own identity.
    ///
    /// # Errors
    /// Fails if the plugin cannot save its state and load it again, or if a port fails.
    pub fn into_state(self) -> Result<(StateSummary, StateReader), ReplayFault> {
        let limits = self.replica.limits().clone();
        self.into_state_under(&limits)
    }

    /// Like [`Self::into_state`], but first raises the group's limits to `limits`, which rescues a state that has
    /// outgrown them. The summary still has the recorded settings.
    ///
    /// # Errors
    /// As [`Self::into_state`].
    pub fn into_state_under(
        mut self,
        limits: &GroupLimits,
    ) -> Result<(StateSummary, StateReader), ReplayFault> {
        let state_version = self.replica.plugin().state_version();
        let mut summary =
            StateSummary::new(&self.identity, self.applied(), self.replica.kind(), state_version);
        let StateSummary { index, term, time_ms, .. } = summary;
        (summary.index, summary.digest) = self.last_recorded.unwrap_or((index, summary.digest));
        if summary.kind == MachineKind::Memory {
            let raised = GroupLimits::BOUNDS.iter().filter_map(|(name, _)| {
                let value = limits.get(name)?;
                (value > summary.settings.limits.get(name)?).then_some((*name, value))
            });
            let edit = SettingsEdit::new(None, raised).expect("the names are those of limits");
            // A reconfiguration takes a checkpoint under the new limits. Its activation number must exceed
            // all recorded ones.
            let body = if edit.is_empty() {
                EntryBody::Checkpoint { time_ms }
            } else {
                EntryBody::Order { time_ms, order: Order::Reconfigure { number: u64::MAX, edit } }
            };
            if let Some(failure) = self.apply(CommittedEntry { index: index + 1, term, body })?.failure() {
                return Err(ReplayFault::Save { index, failure });
            }
        }
        let state = self.exported_state()?;
        Ok((summary, state.ok_or(ReplayFault::invalid(index, "the checkpoint left no snapshot"))?))
    }
}
