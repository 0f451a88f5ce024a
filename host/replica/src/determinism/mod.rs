//! Checks that a plugin is deterministic, before any group runs it.
//!
//! The same commands run on several in-memory replicas: an undisturbed one, one that is restarted, queried
//! and sent lifecycle events between entries, one that starts from a snapshot, and some whose logs batch the
//! commands differently. A plugin that migrates is checked a second time, starting from an earlier state
//! version. The result depends only on the plugin and the commands, so it is the same on every node.

mod checked_replica;
mod commands;
mod difference;
mod first_run;
mod log;
mod previous_version;
#[cfg(test)]
mod tests;

pub use crate::random::Random;
pub use commands::derived_commands;
pub use difference::{Conditions, Difference};

use crate::{
    ReplicaFault,
    in_memory::CompiledPlugins,
    ports::{GroupLimits, LogLine, Outcome, Plugin},
};
use bytes::Bytes;
use first_run::FirstRun;
use previous_version::PreviousVersion;
use quorate_types::PluginDigest;
use std::sync::Arc;

/// The maximum number of commands that the check runs. Further commands are ignored.
pub const CHECK_COMMANDS_MAX: usize = 256;
/// The total fuel for the commands of one run. All runs end at the entry that exhausts it.
pub const CHECK_FUEL_MAX: u64 = 2_000_000_000;
/// The fuel limit per command. A trap is charged all of it, so a limit below the groups' default lets more
/// commands run.
const FUEL_PER_COMMAND: u64 = 50_000_000;
/// The fuel limit for one save or load. The check performs many of them.
const FUEL_PER_SNAPSHOT: u64 = 1_000_000_000;
/// The fuel limit for a query or callback, whose result the check ignores.
const FUEL_PER_DISTURBANCE: u64 = 10_000_000;

/// The output limit per entry: the highest value that a group may configure.
const ENTRY_OUTPUT_BYTES_MAX: u64 = 1 << 30;

/// The summary of a check that found no difference.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeterminismReport {
    /// The number of commands that were run.
    pub commands: usize,
    /// The number of commands that returned a reply.
    pub replied: usize,
    /// The number of commands that the plugin rejected.
    pub rejected: usize,
    /// The number of commands that trapped.
    pub trapped: usize,
    /// The message of the first trap.
    pub first_trap: Option<String>,
    /// For a memory machine, `Ok` if it saved and reloaded its state at least once, or else the reason why it
    /// failed.
    pub snapshot: Option<Result<(), String>>,
    /// The fuel that the commands consumed in one run.
    pub fuel: u64,
    /// For a plugin that migrates, `Ok` if it migrated a state of an earlier version, or else the reason why
    /// it failed.
    pub migration: Option<Result<(), String>>,
}

/// Why a determinism check did not pass.
#[derive(Debug, thiserror::Error)]
pub enum DeterminismFailure {
    /// The plugin behaved differently under different conditions.
    #[error("the plugin is not deterministic: {0}")]
    NotDeterministic(Box<Difference>),
    /// The host failed, so the check is inconclusive.
    #[error("the trial run failed: {0}")]
    Host(ReplicaFault),
}

#[derive(Clone)]
struct CheckSubject {
    plugin: Arc<dyn Plugin>,
    digest: PluginDigest,
    limits: GroupLimits,
    /// The plugins that the group can be upgraded to.
    plugins: CompiledPlugins,
}

/// Checks that a plugin behaves the same under all conditions. Consumes at most a few times
/// [`CHECK_FUEL_MAX`] of fuel.
///
/// # Errors
/// Returns the first difference that was found, or the host fault that ended the check.
pub fn check_determinism(
    plugin: Arc<dyn Plugin>,
    digest: PluginDigest,
    commands: &[Bytes],
) -> Result<DeterminismReport, DeterminismFailure> {
    check_determinism_and_log(plugin, digest, commands, &mut |_| {})
}

/// Like [`check_determinism`], but passes the plugin's output and log lines to `on_logs`. They come from the
/// undisturbed replica, so each line appears once. The lines of a migration come last.
///
/// # Errors
/// As for [`check_determinism`]. The lines logged before the failure have been passed on.
pub fn check_determinism_and_log(
    plugin: Arc<dyn Plugin>,
    digest: PluginDigest,
    commands: &[Bytes],
    on_logs: &mut dyn FnMut(&[LogLine]),
) -> Result<DeterminismReport, DeterminismFailure> {
    let limits = GroupLimits {
        fuel_per_command: FUEL_PER_COMMAND,
        fuel_per_snapshot: FUEL_PER_SNAPSHOT,
        fuel_per_query: FUEL_PER_DISTURBANCE,
        fuel_per_callback: FUEL_PER_DISTURBANCE,
        // The limit exceeds what one entry's commands can output in this check, so that batching cannot
        // affect the results.
        entry_output_bytes_max: ENTRY_OUTPUT_BYTES_MAX,
        ..GroupLimits::default()
    };
    let commands = &commands[..commands.len().min(CHECK_COMMANDS_MAX)];
    let plugins = CompiledPlugins::default();
    let subject = CheckSubject { plugin: plugin.clone(), digest, limits, plugins: plugins.clone() };
    let report = check_commands(&subject, commands, on_logs)?;
    if !plugin.migrates() {
        return Ok(report);
    }
    plugins.add(digest, plugin.clone());
    let previous = Arc::new(PreviousVersion(plugin));
    let subject = CheckSubject { plugin: previous, digest: PreviousVersion::digest(), ..subject };
    let first = FirstRun::new(&subject, commands, Some(digest), on_logs)?;
    first.compare_with_disturbed()?;
    first.compare_with_snapshot_start()?;
    Ok(DeterminismReport { migration: first.migration(), ..report })
}

/// Runs the commands under all conditions, without a plugin upgrade.
fn check_commands(
    subject: &CheckSubject,
    commands: &[Bytes],
    on_logs: &mut dyn FnMut(&[LogLine]),
) -> Result<DeterminismReport, DeterminismFailure> {
    let first = FirstRun::new(subject, commands, None, on_logs)?;
    first.compare_with_disturbed()?;
    first.compare_with_snapshot_start()?;
    first.compare_with_repacked(1)?;
    first.compare_with_repacked(log::CHUNK_COMMANDS)?;
    let mut report = DeterminismReport {
        commands: first.commands(),
        snapshot: first.snapshot(),
        ..DeterminismReport::default()
    };
    for call in first.calls() {
        match &call.outcome {
            Outcome::Reply(_) => report.replied += 1,
            Outcome::Rejection(_) => report.rejected += 1,
            Outcome::Trapped(trap) => {
                report.trapped += 1;
                report.first_trap.get_or_insert_with(|| trap.to_string());
            }
            // Of these, only a full outbox can occur, because the check delivers no messages. Its group is never
            // frozen by traps or at its storage quota, and has no sessions.
            Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_)
            | Outcome::Message(_)
            | Outcome::Range(_) => {}
        }
        report.fuel = report.fuel.saturating_add(call.fuel);
    }
    Ok(report)
}
