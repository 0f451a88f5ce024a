//! The summary that `submit --lines` prints.

use super::{Answer, AnswerKind};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    output::{Report, count},
};
use serde::Serialize;
use std::time::Duration;

/// The number of submitted commands by outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Summary {
    /// The number of input lines that contained a command.
    pub(crate) commands: u64,
    /// Commands that the plugin applied and replied to.
    pub(crate) replies: u64,
    /// Commands that the plugin rejected.
    pub(crate) rejections: u64,
    /// Commands on which the plugin trapped.
    pub(crate) trapped: u64,
    /// Commands that were not applied and never will be.
    pub(crate) failures: u64,
    /// Commands that may or may not have been applied.
    pub(crate) unknown: u64,
    pub(crate) elapsed_ms: u64,
}

impl Summary {
    /// Counts the outcome of one command.
    pub(crate) fn count(&mut self, answer: &Answer) {
        self.commands += 1;
        *match answer.kind {
            AnswerKind::Reply { .. } => &mut self.replies,
            AnswerKind::Rejection { .. } => &mut self.rejections,
            AnswerKind::Trapped { .. } => &mut self.trapped,
            AnswerKind::Failed { .. } => &mut self.failures,
            AnswerKind::Unknown { .. } => &mut self.unknown,
        } += 1;
    }

    pub(crate) fn set_elapsed(&mut self, elapsed: Duration) {
        self.elapsed_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
    }

    /// Returns the exit status for the most severe outcome.
    #[must_use]
    pub(crate) fn exit(&self) -> Exit {
        if self.unknown > 0 {
            Exit::Unknown
        } else if self.failures > 0 {
            Exit::Failed
        } else if self.trapped > 0 {
            Exit::Trapped
        } else if self.rejections > 0 {
            Exit::Rejected
        } else {
            Exit::Success
        }
    }

    /// Adds the counts to a failure to print the outcomes. As for [`Answer::unprinted`], the exit code is not 1 if a
    /// command was applied.
    pub(crate) fn unprinted(&self, failure: Failure) -> Failure {
        let exit = if self.replies > 0 { Exit::Unknown } else { self.exit().or_failed() };
        let message = format!("failed to print the results of {}", self.human());
        Failure::new(failure.reason, message).cause(failure.message).exit(exit)
    }
}

impl Report for Summary {
    fn human(&self) -> String {
        let rate = self.commands.saturating_mul(1000) / self.elapsed_ms.max(1);
        format!(
            "{}: {}, {}, {} trapped, {}, {} unknown ({}.{:03} s, {rate}/s)",
            count(self.commands, "command", "commands"),
            count(self.replies, "reply", "replies"),
            count(self.rejections, "rejection", "rejections"),
            self.trapped,
            count(self.failures, "failure", "failures"),
            self.unknown,
            self.elapsed_ms / 1000,
            self.elapsed_ms % 1000,
        )
    }
}
