//! Implements `quorate simulate`, which searches for an application's bugs without a cluster.

mod plugins;
mod report;

use crate::{
    plugin::local::{spinner, trial_engine_for},
    shared::profile::ProfileArguments,
};
use clap::{Args, value_parser};
use indicatif::ProgressBar;
use plugins::Loader;
use quorate_command::{
    failure::Failure,
    lines::read_text,
    output::{Output, note},
};
use quorate_machine::{Diagnostics, Profiled};
use quorate_proto::reason;
use quorate_script::simulation::{Config, Progress, Simulation, SimulationError};
use quorate_server::quotes::quotes_remedy;
use report::{SimulationReport, printable_lines};
use std::{
    fs,
    num::NonZeroUsize,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

const CONFIG_FILE: &str = "simulation.toml";
const FAILURE_FILE: &str = "simulation-failure.toml";
const CONFIG_BYTES_MAX: usize = 1 << 20;
/// The number of groups on all threads together. Each reserves address space and memory maps for its instances.
const CONCURRENT_GROUPS_MAX: usize = 256;
/// The time between progress lines, if standard error is not a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

const EXAMPLES: &str = "Examples:
  quorate simulate
  quorate simulate shop --seeds 10000
  quorate simulate shop --upgrade-from ../released/shop
  quorate simulate shop --seed 17 --trace

The exit code is 0 if all seeds pass, 1 if one fails or a plugin does not build, and 2 if the configuration is invalid.";

/// The arguments of `quorate simulate`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SimulateArguments {
    /// A typed plugin's source directory, or an application's .toml file or directory (see `quorate deploy`).
    #[arg(value_name = "PLUGIN_DIR|FILE", default_value = ".")]
    path: PathBuf,
    /// The number of seeds to run. Each determines one sequence of calls and faults.
    #[arg(long, value_name = "NUMBER", default_value_t = 200, value_parser = value_parser!(u64).range(1..))]
    seeds: u64,
    /// The seed to start with.
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    first_seed: u64,
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "first_seed"])]
    seed: Option<u64>,
    /// With --seed: also print all of its steps, without shrinking.
    #[arg(long, requires = "seed", conflicts_with_all = ["seeds", "first_seed"])]
    trace: bool,
    /// The workload, endpoints and invariants. [default: simulation.toml in the directory, if it exists]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The previous version of the plugin or application. Half of the seeds start on it, and upgrade with work in flight.
    #[arg(long, value_name = "PLUGIN_DIR|FILE")]
    upgrade_from: Option<PathBuf>,
    /// Where to save a failure as a test script. [default: simulation-failure.toml in the directory]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// The maximum number of threads, which does not affect the result. [default: the number of cores]
    #[arg(long, value_name = "NUMBER")]
    jobs: Option<NonZeroUsize>,
    #[command(flatten)]
    profile: ProfileArguments,
}

/// Runs `quorate simulate`.
pub(crate) fn run(arguments: &SimulateArguments, output: Output) -> Result<(), Failure> {
    let directory = if arguments.path.is_dir() { &arguments.path } else { parent(&arguments.path) };
    let out = arguments.out.clone().unwrap_or_else(|| directory.join(FAILURE_FILE));
    let diagnostics = arguments.profile.start(Profiled::Everything)?;
    let spinner = spinner();
    let result = simulate(arguments, directory, &out, diagnostics.clone(), &spinner, output);
    spinner.finish_and_clear();
    let mut report = arguments.profile.finish(&diagnostics, result, output)?;
    let Some(failure) = &report.totals.failure else { return output.print(&report) };
    let saved = fs::write(&out, &failure.script);
    let remedy = match &saved {
        Ok(()) => format!("fix the bug, and repeat these steps with `quorate plugin test {}`", out.display()),
        Err(error) => {
            format!("set --out to save these steps, because writing {} failed: {error}", out.display())
        }
    };
    report.script = saved.is_ok().then(|| out.display().to_string());
    output.print(&report)?;
    let message = format!("seed {}: {}", failure.seed, printable_lines(&failure.violation.message));
    Err(crate::plugin::test::test_failure(message, &remedy))
}

fn simulate(
    arguments: &SimulateArguments,
    directory: &Path,
    out: &Path,
    diagnostics: Diagnostics,
    spinner: &ProgressBar,
    output: Output,
) -> Result<SimulationReport, Failure> {
    let (first, count) = arguments.seed.map_or((arguments.first_seed, arguments.seeds), |seed| (seed, 1));
    let last = first
        .checked_add(count - 1)
        .ok_or_else(|| Failure::usage("the last seed exceeds 64 bits").remedy("lower --first-seed"))?;
    let file = arguments.config.clone().unwrap_or_else(|| directory.join(CONFIG_FILE));
    let has_config = arguments.config.is_some() || file.exists();
    let text = if has_config { read_text(&file, CONFIG_BYTES_MAX)? } else { String::new() };
    let failed = |error| to_failure(&error, if has_config { &file } else { &arguments.path }, &text);
    let config = Config::parse(&text).map_err(failed)?;

    let mut loader = Loader::new(parent(out), spinner)?;
    let mut application = loader.application(&arguments.path)?;
    let configured = config.upgrade_from.as_ref().map(|path| parent(&file).join(path));
    if let Some(path) = arguments.upgrade_from.as_ref().or(configured.as_ref()) {
        loader.add_previous(&mut application, path)?;
    }
    application.checker =
        config.checker.as_ref().map(|path| loader.checker(parent(&file), path)).transpose()?;
    let groups = application.groups.len() + usize::from(application.checker.is_some());
    let threads = arguments
        .jobs
        .or(thread::available_parallelism().ok())
        .min(NonZeroUsize::new(CONCURRENT_GROUPS_MAX / groups));
    let threads = threads.unwrap_or(NonZeroUsize::MIN);
    let engine = trial_engine_for((groups * threads.get()).min(CONCURRENT_GROUPS_MAX), Some(diagnostics))
        .map_err(|failure| failure.remedy("lower --jobs, because each job reserves address space"))?;
    application.plugins = loader.compile(&engine)?;

    let simulation = Simulation::new(application, config).map_err(failed)?;
    let started = Instant::now();
    let mut last_line = started;
    let mut show = |progress| {
        let text = match progress {
            Progress::Searching { seeds } => format!("{seeds} of {count} seeds passed"),
            Progress::Shrinking { steps } => format!("shrinking a failure: {steps} steps"),
        };
        if spinner.is_hidden() && !output.is_json() && last_line.elapsed() >= PROGRESS_INTERVAL {
            note(&text);
            last_line = Instant::now();
        }
        spinner.set_message(text);
    };
    let totals = simulation.search(first..=last, threads, &mut show).map_err(failed)?;
    let elapsed_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    let trace = arguments.trace.then(|| simulation.trace(first)).transpose().map_err(failed)?;
    Ok(SimulationReport { totals, elapsed_ms, script: None, trace })
}

fn parent(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn to_failure(error: &SimulationError, file: &Path, text: &str) -> Failure {
    let message = printable_lines(&error.to_string());
    let remedy = match error {
        SimulationError::Syntax(syntax) => quotes_remedy(text, syntax),
        SimulationError::Invalid { .. } | SimulationError::Script(_) => None,
        SimulationError::Untyped => {
            return Failure::new(reason::PLUGIN_NOT_TYPED, message)
                .remedy("use a typed plugin, or write a script for `quorate plugin test`");
        }
        SimulationError::Unrepeatable(_) | SimulationError::Host(_) => {
            return Failure::new(reason::INTERNAL, message)
                .remedy("retry with --jobs 1, in case the machine is overloaded");
        }
    };
    Failure::usage(format!("{}: {message}", file.display()))
        .remedy(remedy.unwrap_or("see docs/plugins/simulate.md for the format"))
}
