//! Steps through an archived log, and verifies every recorded digest.

use super::{
    ReplayContext, Span,
    base::{DecodedBase, base_for, fallback_warning, older_base},
    machine::Machine,
};
use crate::{BackupError, Task, Unit, archive::LogReader};
use bytes::Bytes;
use quorate_proto::{
    entry::{EntryError, LogEntry},
    errors,
    v1::PluginIdentity,
};
use quorate_replica::{
    CommittedEntry,
    ports::{Call, StateDigest},
    replayer::ReplayedEntry,
};
use std::collections::{BTreeMap, VecDeque};

/// A copy of the group that moves forward through its history. Must be discarded after any error.
pub struct Replay<'a> {
    context: &'a ReplayContext,
    pub(super) machine: Machine,
    log: LogReader,
    pending: VecDeque<LogEntry>,
    /// The recorded digest after the last pending entry.
    digest: Option<Bytes>,
    /// The number of recorded digests that matched.
    pub(super) matched_digests: u64,
    /// Whether a digest mismatch is tolerated until a later digest is checked. The mismatching digest may
    /// have come from a diverged follower.
    awaits_later_digest: bool,
    /// The first digest mismatch that no later matching digest has overruled.
    mismatch: Option<BackupError>,
    /// The names of the plugins in the log so far, by digest.
    pub(super) references: BTreeMap<Bytes, String>,
}

impl ReplayContext {
    /// Replays from the nearest intact base to the start of `span`.
    ///
    /// # Errors
    /// Fails if the archive does not cover the span, if the base cannot be loaded, or if [`Replay::step`]
    /// fails.
    pub fn open(&self, span: Span) -> Result<Replay<'_>, BackupError> {
        let mut name = base_for(&self.history, span.after)?;
        let mut replay = loop {
            let base = self.wait(DecodedBase::read(&self.archive, &self.history, name))?;
            match base.and_then(|base| Replay::start(self, &base, span.last)) {
                Ok(replay) => break replay,
                Err(error) => {
                    name = older_base(&self.history, &error)?;
                    self.progress.warn(fallback_warning(&error, name));
                }
            }
        };
        replay.run_to(span.after)?;
        Ok(replay)
    }

    /// Answers a query as of `index`.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::open`].
    pub fn query_at(&self, index: u64, request: &Bytes) -> Result<Call, BackupError> {
        let mut replay = self.open(Span { after: index, last: index })?;
        // Release the apply instances: the query needs an instance of its own, and no more entries follow.
        replay.machine.replayer.release_instances();
        replay.query(request)
    }

    pub(super) fn progress_task(&self, verb: &str, span: Span) -> Task {
        self.progress.task(format!("{verb} {}", self.history.id.name), Unit::Entries, Some(span.entries()))
    }
}

impl<'a> Replay<'a> {
    /// Loads a base, and prepares to read the log up to index `last`.
    pub(super) fn start(
        context: &'a ReplayContext,
        base: &DecodedBase,
        last: u64,
    ) -> Result<Self, BackupError> {
        let log =
            context.archive.read_log(&context.history, base.header.point.index.saturating_add(1), last)?;
        let machine = Machine::load(context, base)?;
        Ok(Self {
            context,
            machine,
            log,
            pending: VecDeque::new(),
            digest: None,
            matched_digests: 0,
            awaits_later_digest: false,
            mismatch: None,
            references: BTreeMap::new(),
        })
    }

    /// The index of the last applied entry.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.machine.replayer.applied().index
    }

    /// Applies the next entry. Returns `None` at the end of the span.
    ///
    /// # Errors
    /// Returns `REPLAY_DIVERGED` if a recorded digest differs. Also fails if the archive or the scratch space does.
    pub fn step(&mut self) -> Result<Option<ReplayedEntry>, BackupError> {
        self.context.check_cancelled()?;
        let Some(entry) = self.next_entry()? else { return Ok(None) };
        if let Some(code) = self.machine.replayer.missing_code(&entry.body) {
            self.context.plugin(code)?;
        }
        let replayed = self.machine.apply(entry)?;
        if let Some(digest) = self.digest.take_if(|_| self.pending.is_empty()) {
            match self.check_digest(&digest) {
                Err(error) if self.awaits_later_digest && error.is(errors::REPLAY_DIVERGED) => {
                    self.mismatch.get_or_insert(error);
                }
                Err(error) => return Err(error),
                Ok(()) => self.overrule_mismatch(),
            }
        }
        Ok(Some(replayed))
    }

    /// Answers a query as of the last applied entry.
    ///
    /// # Errors
    /// Fails if the engine or the scratch space fails. A trap or a rejection is an outcome.
    pub fn query(&mut self, request: &Bytes) -> Result<Call, BackupError> {
        Ok(self.machine.replayer.query(request)?)
    }

    pub(super) fn run_to(&mut self, index: u64) -> Result<(), BackupError> {
        let task = self.context.progress_task("replaying", Span { after: self.index(), last: index });
        while self.index() < index {
            if self.step()?.is_none() {
                let message = format!("the archived log ends at index {}, before {index}", self.index());
                return Err(BackupError::new(errors::ARCHIVE_OBJECT_MISSING, message));
            }
            task.advance(1);
        }
        Ok(())
    }

    /// Like `run_to`, but tolerates a digest mismatch if a later digest matches, because each digest covers
    /// all earlier entries.
    pub(super) fn run_to_tolerating_mismatch(&mut self, index: u64) -> Result<(), BackupError> {
        self.awaits_later_digest = true;
        let result = self.run_to(index);
        self.mismatch.take().map_or(result, Err)
    }

    fn overrule_mismatch(&mut self) {
        if let Some(error) = self.mismatch.take() {
            let (name, index) = (&self.context.history.id.name, self.index());
            self.context.progress.warn(format!(
                "{name}: {error}; the digest at index {index} matches, so the earlier one came from a diverged replica"
            ));
        }
    }

    pub(super) fn check_digest(&mut self, recorded: &[u8]) -> Result<(), BackupError> {
        let recorded = recorded.try_into().map_err(|_| {
            BackupError::new(
                errors::ARCHIVE_CORRUPT,
                format!("the digest at index {} is malformed", self.index()),
            )
        })?;
        self.machine.replayer.check_digest(StateDigest(recorded))?;
        self.matched_digests += 1;
        Ok(())
    }

    fn next_entry(&mut self) -> Result<Option<CommittedEntry>, BackupError> {
        loop {
            if let Some(entry) = self.pending.pop_front() {
                return decode(&entry).map(Some);
            }
            let Some(batch) = self.context.wait(self.log.next())?? else { return Ok(None) };
            (self.pending, self.digest) = (batch.entries.into(), batch.digest);
            let named = batch.plugins.into_iter().filter(|plugin| !plugin.reference.is_empty());
            self.references.extend(named.map(|PluginIdentity { digest, reference }| (digest, reference)));
        }
    }
}

pub(super) fn decode(entry: &LogEntry) -> Result<CommittedEntry, BackupError> {
    CommittedEntry::try_from(entry).map_err(|error| {
        let kind = match error {
            EntryError::Format { .. } | EntryError::Kind { .. } => errors::ARCHIVE_FORMAT_UNSUPPORTED,
            EntryError::Damaged { .. } => errors::ARCHIVE_CORRUPT,
        };
        BackupError::new(kind, format!("cannot read entry {}: {error}", entry.index))
    })
}
