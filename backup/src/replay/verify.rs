//! Verifies that each base and the log after it reproduce the next base.

use super::{Replay, ReplayContext, ReplayOptions, base::DecodedBase, error::scratch_error, run};
use crate::{
    BackupError, Progress, Unit,
    archive::Archive,
    plan::{History, RestorableRange},
};
use bytes::Bytes;
use quorate_proto::errors;
use ring::digest::{Context, Digest, SHA256};

/// The totals of a successful verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplayVerification {
    /// The number of entries that were replayed.
    pub entries: u64,
    /// The number of recorded digests that matched.
    pub digests: u64,
    /// The number of bases that were reproduced byte for byte.
    pub bases: u64,
}

/// Replays every restorable range from its oldest base. Compares all recorded digests and all later bases, and checks
/// that the final state can be saved for a restore.
///
/// # Errors
/// Returns `REPLAY_DIVERGED` at the first difference. Also fails if the archive is damaged.
pub async fn verify_history(
    archive: &Archive,
    history: &History,
    options: &ReplayOptions,
    progress: &Progress,
) -> Result<ReplayVerification, BackupError> {
    run(archive, history, options, progress, |context| {
        let mut verified = ReplayVerification::default();
        for range in context.history.ranges() {
            verify_range(context, range, &mut verified)?;
        }
        Ok(verified)
    })
    .await
}

fn verify_range(
    context: &ReplayContext,
    range: RestorableRange,
    verified: &mut ReplayVerification,
) -> Result<(), BackupError> {
    let ReplayContext { archive, history, .. } = context;
    let oldest = context.wait(DecodedBase::for_index(archive, history, range.first))??;
    let mut replay = Replay::start(context, &oldest, range.last)?;
    let start = replay.index();
    for name in history.bases.iter().filter(|name| start < name.index && name.index <= range.last) {
        replay.run_to(name.index)?;
        let base = context.wait(DecodedBase::read(archive, history, *name))??;
        replay.check_digest(&base.header.point.digest.0)?;
        if !matches_base(context, &replay, &base)? {
            let message = format!(
                "the base at index {} differs from the state replayed from index {start}",
                name.index
            );
            return Err(BackupError::new(errors::REPLAY_DIVERGED, message));
        }
        verified.bases += 1;
    }
    replay.run_to(range.last)?;
    verified.entries += range.last - start;
    verified.digests += replay.matched_digests;
    replay.machine.replayer.into_state()?;
    Ok(())
}

/// Whether the replayed state equals the base byte for byte. The rolling digest covers only changes, so it
/// would miss a state that was corrupted on the exporting node.
fn matches_base(
    context: &ReplayContext,
    replay: &Replay<'_>,
    base: &DecodedBase,
) -> Result<bool, BackupError> {
    let replayer = &replay.machine.replayer;
    let Some(mut state) = replayer.exported_state()? else { return Ok(false) };
    let label = format!("comparing {} at index {}", context.history.id.name, replay.index());
    let task = context.progress.task(label, Unit::Bytes, Some(base.stored.name.state_bytes));
    let replayed = hash(|| {
        context.check_cancelled()?;
        state.next_chunk().map_err(scratch_error)
    })?;
    let mut chunks = base.stored.read_state();
    let archived =
        hash(|| Ok(context.wait(chunks.next())??.inspect(|chunk| task.advance(chunk.len() as u64))))?;
    let (point, stored) = (replayer.applied(), &base.header.point);
    Ok(replayed.as_ref() == archived.as_ref()
        && point.timers == stored.timers
        && point.tables == stored.tables)
}

fn hash(mut next_chunk: impl FnMut() -> Result<Option<Bytes>, BackupError>) -> Result<Digest, BackupError> {
    let mut hash = Context::new(&SHA256);
    while let Some(chunk) = next_chunk()? {
        hash.update(&chunk);
    }
    Ok(hash.finish())
}
