//! Writes noteworthy events from applying entries, and the failures of plugin calls, to the node's log.

use crate::{
    clock,
    counters::{Metrics, TrappedCall},
    replicas::ReplicaShared,
};
use quorate_node::applying::{AppliedEntry, Notice};
use quorate_replica::{
    Command, EntryResult, MessageAction,
    ports::{LogLevel, LogLine, Outcome},
};

/// The length at which a logged error of a plugin is cut off.
const ERROR_BYTES_MAX: usize = 1 << 10;

pub(super) fn log(shared: &ReplicaShared, notice: &Notice) {
    let group = &shared.info.name;
    match notice {
        Notice::Blocked(blocked_on) => tracing::info!(%group, on = %blocked_on, "replica blocked"),
        Notice::Unblocked(_) => tracing::info!(%group, "replica unblocked"),
        Notice::Restored { index } => {
            tracing::info!(%group, index, "replica restored from a peer's snapshot");
        }
        Notice::DigestsMatch { index } => tracing::debug!(%group, index, "replica digests match"),
        Notice::Diverged { index, agreed } => {
            tracing::error!(%group, index, agreed, "replica diverged from the majority of its group");
        }
        Notice::DivergedWithoutMajority { index, agreed } => tracing::error!(
            %group, index, agreed,
            "replicas diverged and no majority agrees; cannot determine the correct state"
        ),
        Notice::Activated { plugin } => {
            tracing::info!(%group, %plugin, "group switched to another plugin version");
        }
        Notice::ActivationFailed { plugin, reason } => {
            tracing::warn!(%group, %plugin, why = reason, "upgrade failed; the group keeps its current plugin version");
        }
        Notice::Reconfigured { edit, failure: None } => {
            tracing::info!(%group, %edit, "group reconfigured");
        }
        Notice::Reconfigured { edit, failure: Some(reason) } => {
            tracing::warn!(%group, %edit, why = reason, "reconfiguration failed; the group keeps its current settings");
        }
        Notice::CheckpointFailed { failure } => {
            tracing::warn!(%group, %failure, "plugin checkpoint failed");
        }
        Notice::SaveFailed { reason } => tracing::warn!(%group, why = reason, "failed to write snapshot"),
        Notice::Synced { index } => tracing::debug!(%group, index, "state synced"),
        Notice::Measured(size) => {
            tracing::debug!(%group, index = size.index, bytes = size.bytes, "state measured");
        }
        Notice::MeasurementFailed { reason } => {
            tracing::warn!(%group, why = reason, "failed to measure the state");
        }
        Notice::Stopped { reason } => {
            tracing::error!(%group, replica = %shared.replica, why = reason, "replica stopped");
        }
    }
}

/// Adds a trap to the replica's recent log, and to the node's timeline.
pub(super) fn record_trap(shared: &ReplicaShared, metrics: &Metrics, trapped: &TrappedCall<'_>) {
    shared.log.record_trap(trapped.index, trapped.log_time_ms, trapped.call, trapped.trap);
    let plugin = shared.progress().plugin.plugin;
    metrics.events.trapped(shared.group, plugin, trapped, clock::now().wall_ms);
}

/// Records an entry's traps, except for the cached outcomes of retried commands. `call` names the kind of its calls.
pub(super) fn record_traps(
    shared: &ReplicaShared,
    metrics: &Metrics,
    call: &'static str,
    applied: &AppliedEntry,
) {
    let (index, log_time_ms) = (applied.result.index, applied.entry.body.time_ms());
    for result in &applied.result.commands {
        if let (Outcome::Trapped(trap), None) = (&result.outcome, result.duplicate_of) {
            record_trap(shared, metrics, &TrappedCall { call, index, log_time_ms, trap, logs: &result.logs });
        }
    }
}

/// Logs the traps of commands for `quorate dev`. The log level is low because the client receives the trap as
/// well.
pub(super) fn log_command_traps(shared: &ReplicaShared, result: &EntryResult) {
    for call in &result.commands {
        if let Outcome::Trapped(trap) = &call.outcome {
            tracing::debug!(group = %shared.info.name, index = result.index, %trap, "command trapped");
        }
    }
}

/// Adds the errors that `answered` returned to the plugin's log, because no client receives them.
pub(super) fn log_failed_answers(
    shared: &ReplicaShared,
    time_ms: u64,
    commands: &[Command],
    result: &EntryResult,
) {
    for (command, call) in commands.iter().zip(&result.commands) {
        if let (Some(MessageAction::Answer(_)), Outcome::Rejection(error)) =
            (command.message_action(), &call.outcome)
        {
            let error = String::from_utf8_lossy(&error[..error.len().min(ERROR_BYTES_MAX)]);
            let line = LogLine { level: LogLevel::Warn, message: format!("`answered` failed: {error}") };
            shared.log.write_lines(result.index, Some(time_ms), &[line], None);
        }
    }
}

/// Logs timers that were rejected or trapped. No client receives a timer's outcome, so the log is the only
/// place that shows it.
pub(super) fn log_timers(shared: &ReplicaShared, result: &EntryResult) {
    let (group, index) = (&shared.info.name, result.index);
    for call in &result.commands {
        match &call.outcome {
            Outcome::Reply(_)
            | Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_)
            | Outcome::Message(_)
            | Outcome::Range(_) => {}
            Outcome::Rejection(reason) => {
                let reason = String::from_utf8_lossy(reason);
                tracing::info!(%group, index, why = %reason, "plugin rejected its own timer");
            }
            Outcome::Trapped(trap) => {
                tracing::warn!(%group, index, %trap, "plugin trapped in a timer");
            }
        }
    }
}
