//! Whether a plugin does the same whatever happens around it, found out before a group runs it.
//!
//! The same commands are run through whole replicas: one that nothing disturbs, one that is restarted, asked
//! and told things in between, one that begins from a snapshot, and some whose log packs the commands into
//! entries in other ways. A plugin that migrates goes through it once more, from an earlier version of the
//! state on. All of it is a function of the plugin and the commands, so it comes to the same wherever it is
//! run.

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

/// The most commands that are tried; further ones are left out.
pub const CHECK_COMMANDS_MAX: usize = 256;
/// The most fuel that the commands of one run may burn: when it is gone, the check is over for all runs.
pub const CHECK_FUEL_MAX: u64 = 2_000_000_000;
/// Fuel for a command. A trap is charged all of it, so that it is less than groups allow lets more commands
/// be tried.
const FUEL_PER_COMMAND: u64 = 50_000_000;
/// Fuel for a save or a load, of which there are many.
const FUEL_PER_SNAPSHOT: u64 = 1_000_000_000;
/// Fuel for a query or callback: what it comes to does not matter.
const FUEL_PER_DISTURBANCE: u64 = 10_000_000;

/// What an entry of a check may give back: the most a group may allow.
const ENTRY_OUTPUT_BYTES_MAX: u64 = 1 << 30;

/// What a check that found no difference came to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeterminismReport {
    /// How many commands were tried.
    pub commands: usize,
    /// How many of them replied.
    pub replied: usize,
    /// How many of them rejected.
    pub rejected: usize,
    /// How many of them trapped.
    pub trapped: usize,
    /// What the first trap said.
    pub first_trap: Option<String>,
    /// Whether a memory machine once saved its state and went on from what it saved, or why it never did.
    pub snapshot: Option<Result<(), String>>,
    /// What the commands burnt in one run.
    pub fuel: u64,
    /// Whether a plugin that migrates took on the state of an earlier version, or why it refused.
    pub migration: Option<Result<(), String>>,
}

/// Why a check did not come to its end.
#[derive(Debug, thiserror::Error)]
pub enum DeterminismFailure {
    /// The plugin did something else under other conditions.
    #[error("the plugin is not deterministic: {0}")]
    NotDeterministic(Box<Difference>),
    /// The host failed, so nothing is known of the plugin.
    #[error("the trial run failed: {0}")]
    Host(ReplicaFault),
}

#[derive(Clone)]
struct Subject {
    plugin: Arc<dyn Plugin>,
    digest: PluginDigest,
    limits: GroupLimits,
    /// The plugins that the group may go over to.
    plugins: CompiledPlugins,
}

/// Checks whether a plugin does the same under all conditions. Takes as long as the fuel of
/// [`CHECK_FUEL_MAX`], a handful of times.
///
/// # Errors
/// With the first difference that was found, or the fault of the host that ended the check.
pub fn check_determinism(
    plugin: Arc<dyn Plugin>,
    digest: PluginDigest,
    commands: &[Bytes],
) -> Result<DeterminismReport, DeterminismFailure> {
    check_determinism_and_log(plugin, digest, commands, &mut |_| {})
}

/// Checks a plugin as [`check_determinism`] does, and tells what it printed and logged: on the replica that
/// nothing disturbs, so each line once, and last that of a migration.
///
/// # Errors
/// As [`check_determinism`]; the lines up to there were told.
pub fn check_determinism_and_log(
    plugin: Arc<dyn Plugin>,
    digest: PluginDigest,
    commands: &[Bytes],
    tell: &mut dyn FnMut(&[LogLine]),
) -> Result<DeterminismReport, DeterminismFailure> {
    let limits = GroupLimits {
        fuel_per_command: FUEL_PER_COMMAND,
        fuel_per_snapshot: FUEL_PER_SNAPSHOT,
        fuel_per_query: FUEL_PER_DISTURBANCE,
        fuel_per_callback: FUEL_PER_DISTURBANCE,
        // More than the commands of one entry can give back here: how they are packed must not show.
        entry_output_bytes_max: ENTRY_OUTPUT_BYTES_MAX,
        ..GroupLimits::default()
    };
    let commands = &commands[..commands.len().min(CHECK_COMMANDS_MAX)];
    let plugins = CompiledPlugins::default();
    let subject = Subject { plugin: plugin.clone(), digest, limits, plugins: plugins.clone() };
    let report = try_commands(&subject, commands, tell)?;
    if !plugin.migrates() {
        return Ok(report);
    }
    plugins.add(digest, plugin.clone());
    let previous = Arc::new(PreviousVersion(plugin));
    let subject = Subject { plugin: previous, digest: PreviousVersion::digest(), ..subject };
    let first = FirstRun::new(&subject, commands, Some(digest), tell)?;
    first.compare_with_disturbed()?;
    first.compare_with_newcomer()?;
    Ok(DeterminismReport { migration: first.migration(), ..report })
}

/// Runs the commands under all conditions, on groups that run one version of the plugin.
fn try_commands(
    subject: &Subject,
    commands: &[Bytes],
    tell: &mut dyn FnMut(&[LogLine]),
) -> Result<DeterminismReport, DeterminismFailure> {
    let first = FirstRun::new(subject, commands, None, tell)?;
    first.compare_with_disturbed()?;
    first.compare_with_newcomer()?;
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
            // The group of a check is never frozen or full, and has no sessions.
            Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_)
            | Outcome::Range(_) => {}
        }
        report.fuel = report.fuel.saturating_add(call.fuel);
    }
    Ok(report)
}
