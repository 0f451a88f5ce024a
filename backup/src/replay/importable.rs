//! Reconstructs the state that a restore uploads.

use super::{Replay, ReplayContext, ReplayOptions, Scratch, base::DecodedBase, error::scratch_error, run};
use crate::{
    BackupError, Progress,
    archive::{self, Archive},
    limits,
    plan::History,
};
use bytes::Bytes;
use quorate_proto::v1::ExportDescription;
use quorate_replica::{
    replayer::{StateReader, StateSummary},
    tables::RowFilter,
};
use quorate_types::SettingsEdit;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::task::spawn_blocking;

/// The size limit of `UploadStateRequest.state`.
const CHUNK_BYTES_MAX: usize = 1 << 20;

/// A group's state at one index, in the format of an import. Dropping it removes its scratch directory.
pub struct ImportableState {
    /// The position, plugin, settings, timers and trap policy.
    pub summary: StateSummary,
    /// The description of the base from which the state was derived.
    pub description: ExportDescription,
    /// The plugin's name in the source cluster, as `tenant/name@version`; empty if unknown.
    pub plugin_reference: String,
    /// The size of the base's state, in bytes.
    pub bytes_estimate: u64,
    /// Removes the events or idempotency keys on disk that the new group does not inherit.
    pub(crate) filter: Option<RowFilter>,
    source: StateSource,
    buffer: Bytes,
}

enum StateSource {
    Archive(Box<archive::StateReader>),
    Replayed(Arc<ReplayedState>),
}

struct ReplayedState {
    reader: Mutex<StateReader>,
    _scratch: Scratch,
}

/// Reconstructs the state at `index`. If no log entries need to be replayed, the base is streamed from the
/// archive without running the plugin. Otherwise, a memory machine saves its state under any limits that
/// `overrides` raises. With `returns_outgoing`, a range takes its outgoing slice back.
///
/// # Errors
/// Fails if the archive does not cover the index or is damaged, if the last recorded digest differs, or if
/// the plugin cannot save its state.
pub async fn state_at(
    archive: &Archive,
    history: &History,
    index: u64,
    returns_outgoing: bool,
    overrides: &SettingsEdit,
    options: &ReplayOptions,
    progress: &Progress,
) -> Result<ImportableState, BackupError> {
    let base = DecodedBase::for_index(archive, history, index).await?;
    if base.header.point.index == index
        && !returns_outgoing
        && base.stored.description.has_state
        && let Some(summary) = StateSummary::from_base(&base.identity, &base.header)
    {
        let source = StateSource::Archive(Box::new(base.stored.read_state()));
        return Ok(ImportableState::new(&base, summary, None, source));
    }
    let overrides = overrides.clone();
    run(archive, history, options, progress, move |context| {
        replay_state(context, &base, index, returns_outgoing, &overrides)
    })
    .await
}

fn replay_state(
    context: &ReplayContext,
    base: &DecodedBase,
    index: u64,
    returns_outgoing: bool,
    overrides: &SettingsEdit,
) -> Result<ImportableState, BackupError> {
    let mut replay = Replay::start(context, base, index)?;
    replay.run_to_tolerating_mismatch(index)?;
    if returns_outgoing {
        replay.machine.replayer.readopt_outgoing_slice()?;
    }
    let settings =
        limits::apply_overrides(base.identity.settings_at(replay.machine.replayer.applied()), overrides)?;
    let (summary, reader) = replay.machine.replayer.into_state_under(&settings.limits)?;
    let reference = replay.references.remove(summary.plugin.as_bytes().as_slice());
    let state = ReplayedState { reader: Mutex::new(reader), _scratch: replay.machine.scratch };
    Ok(ImportableState::new(base, summary, reference, StateSource::Replayed(Arc::new(state))))
}

impl ImportableState {
    fn new(
        base: &DecodedBase,
        summary: StateSummary,
        reference: Option<String>,
        source: StateSource,
    ) -> Self {
        let description = base.stored.description.clone();
        let in_base =
            description.plugins.iter().find(|plugin| plugin.digest[..] == summary.plugin.as_bytes()[..]);
        let plugin_reference = reference.or_else(|| Some(in_base?.reference.clone())).unwrap_or_default();
        let bytes_estimate = base.stored.name.state_bytes;
        Self {
            summary,
            description,
            plugin_reference,
            bytes_estimate,
            filter: None,
            source,
            buffer: Bytes::new(),
        }
    }

    /// Returns the size of the whole state, in bytes. An unchanged base is not downloaded.
    pub(crate) async fn measure(mut self) -> Result<u64, BackupError> {
        if matches!(self.source, StateSource::Archive(_)) && self.filter.is_none() {
            return Ok(self.bytes_estimate);
        }
        let mut bytes = 0;
        while let Some(chunk) = self.next_chunk().await? {
            bytes += chunk.len() as u64;
        }
        Ok(bytes)
    }

    /// Returns up to 1 MiB of the state, or `None` at the end. Not cancel safe.
    ///
    /// # Errors
    /// Fails if a chunk is missing or damaged, or if the scratch space cannot be read.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, BackupError> {
        while self.buffer.is_empty() {
            let next = match &mut self.source {
                StateSource::Archive(reader) => reader.next().await?,
                StateSource::Replayed(state) => {
                    let state = state.clone();
                    let read =
                        move || state.reader.lock().unwrap_or_else(PoisonError::into_inner).next_chunk();
                    spawn_blocking(read).await?.map_err(scratch_error)?
                }
            };
            self.buffer = match (next, &mut self.filter) {
                (Some(chunk), Some(filter)) => filter.push(&chunk),
                (Some(chunk), None) => chunk,
                (None, _) => {
                    return Ok(self.filter.take().map(RowFilter::finish).filter(|rest| !rest.is_empty()));
                }
            };
        }
        Ok(Some(self.buffer.split_to(self.buffer.len().min(CHUNK_BYTES_MAX))))
    }
}
