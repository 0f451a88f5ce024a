//! Replays a history with a candidate plugin and with the recorded plugin, and compares the results.

use super::{ReplayContext, Span};
use crate::BackupError;
use bytes::Bytes;
use quorate_proto::errors;
use quorate_replica::replayer::{Difference, ReplayedEntry};
use quorate_types::CodeId;

/// The totals of a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// The number of recorded commands and timers, excluding commands that only manage sessions or consumers.
    pub commands: u64,
    /// The number of commands and timers whose results differ.
    pub differences: u64,
}

impl ReplayContext {
    /// Migrates the state at the start of `span` to the component `plugin`, replays the span with both plugins, and
    /// calls `report` with each difference and its recorded entry.
    ///
    /// # Errors
    /// Fails if the component is invalid or cannot migrate the state, if the replay fails, or if `report` does.
    pub fn compare<E: From<BackupError>>(
        &self,
        span: Span,
        plugin: &Bytes,
        mut report: impl FnMut(&ReplayedEntry, Difference) -> Result<(), E>,
    ) -> Result<Comparison, E> {
        let checked = self.compiler.engine.check(plugin).map_err(|refusal| {
            BackupError::new(refusal.kind(), refusal.to_string()).with_remedy(refusal.remedy())
        })?;
        let compile_candidate = |code| self.compiler.get_or_compile(code, || Ok(plugin.clone()));
        let mut candidate = self.open(Span { last: span.after, ..span })?.machine;
        compile_candidate(CodeId { plugin: checked.digest, ..candidate.replayer.code() })?;
        candidate.replayer.switch_plugin(checked.digest).map_err(BackupError::from)?;

        let mut recorded = self.open(span)?;
        let (mut totals, mut task) = (Comparison::default(), Some(self.progress_task("comparing", span)));
        while let Some(original) = recorded.step()? {
            let entry = original.for_candidate(&candidate.replayer);
            if let Some(code) = candidate.replayer.missing_code(&entry.body) {
                compile_candidate(code)?;
            }
            let replayed = candidate.apply(entry)?;
            if let Some(failure) = replayed.failure().filter(|_| original.failure().is_none()) {
                let index = original.entry.index;
                let message = format!(
                    "the checkpoint or reconfiguration at index {index} fails with the candidate plugin"
                );
                return Err(BackupError::new(errors::REPLAY_FAILED, message)
                    .with_cause(format!("{failure:?}"))
                    .into());
            }
            totals.commands += original.plugin_calls().count() as u64;
            for difference in original.differences(&replayed) {
                // Hide the progress bar, which would overwrite the caller's output.
                task = None;
                totals.differences += 1;
                report(&original, difference)?;
            }
            task.iter().for_each(|task| task.advance(1));
        }
        Ok(totals)
    }
}
