//! Runs simulations: many seeds, one seed with its trace, or searches for deliberately planted bugs.
//! `cargo xtask sim` starts it.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool prints its results")]

use clap::Parser;
use quorate_simulation::{
    Bug, BugSearch, Campaign, FaultKind, Outcome, Scenario, Settings, catch, run, run_seeds, shrink,
};
use std::{
    io::{IsTerminal, Write},
    num::NonZero,
    process::ExitCode,
    sync::Mutex,
    thread,
    time::Instant,
};

/// The number of trace lines that are printed without `--trace`.
const TRACE_LINES: usize = 60;

/// The minimum number of seeds to try for each planted bug. The rarest bugs show up in one seed of 500, and
/// any change to the nodes' behavior changes which seeds those are.
const PLANTED_SEEDS_MIN: u64 = 3_000;

#[derive(Parser)]
#[command(name = "simulation", about = "Simulates whole clusters on one thread, each determined by a seed")]
struct Arguments {
    /// What the runs exercise; by default the general scenario, or the one that exposes --bug
    #[arg(long, value_enum, conflicts_with = "planted")]
    scenario: Option<Scenario>,
    /// How many seeds to run
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed to run
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// How many steps each run takes before the faults stop
    #[arg(long, default_value_t = 10_000)]
    steps: u64,
    /// Also fail if a coverage counter stays at zero in all seeds
    #[arg(long, conflicts_with_all = ["seed", "planted"])]
    everywhere: bool,
    /// Run this one seed, and print the end of its trace
    #[arg(long)]
    seed: Option<u64>,
    /// With --seed: print the whole trace
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Do not search for a smaller run that also fails
    #[arg(long)]
    no_shrink: bool,
    /// Plant every bug in turn, and show how each is caught
    #[arg(long)]
    planted: bool,
    /// Plant this bug
    #[arg(long)]
    bug: Option<Bug>,
    /// Disable these kinds of faults
    #[arg(long, value_delimiter = ',')]
    without: Vec<FaultKind>,
    /// How many seeds to run in parallel; by default one per core
    #[arg(long)]
    threads: Option<usize>,
}

impl Arguments {
    fn settings(&self) -> Settings {
        let mut settings = Settings::new(self.seed.unwrap_or(self.first), self.steps);
        settings.bug = self.bug;
        settings.scenario = self.scenario.or(self.bug.map(Bug::scenario)).unwrap_or_default();
        settings.disabled_faults = self.without.iter().copied().collect();
        settings
    }

    fn threads(&self) -> usize {
        self.threads.unwrap_or_else(|| thread::available_parallelism().map_or(1, NonZero::get))
    }
}

fn main() -> ExitCode {
    // Silence the panic hook: a panic is reported with its seed, and Raft's panics are caught where they
    // happen.
    std::panic::set_hook(Box::new(|_| {}));
    let arguments = Arguments::parse();
    let passed = match (arguments.planted, arguments.seed) {
        (true, _) => planted(&arguments),
        (false, Some(_)) => run_single_seed(&arguments),
        (false, None) => run_campaign(&arguments),
    };
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn run_single_seed(arguments: &Arguments) -> bool {
    let settings = Settings { keeps_trace: true, ..arguments.settings() };
    let outcome = run(&settings);
    let skipped = if arguments.trace { 0 } else { outcome.trace.len().saturating_sub(TRACE_LINES) };
    for line in &outcome.trace[skipped..] {
        println!("{line}");
    }
    println!("\n{}trace hash {:016x}", outcome.coverage, outcome.trace_hash);
    if outcome.violation.is_some() {
        report_violation(&settings, &outcome, !arguments.no_shrink);
    }
    outcome.violation.is_none()
}

fn run_campaign(arguments: &Arguments) -> bool {
    let started = Instant::now();
    let seeds = arguments.seeds;
    let progress = |campaign: &Campaign| {
        let (done, failures) = (campaign.seeds, campaign.failures.len());
        show_progress(&format!(
            "{done} of {seeds} seeds, {failures} failed, {} s",
            started.elapsed().as_secs()
        ));
    };
    let campaign = run_seeds(&arguments.settings(), arguments.first, seeds, arguments.threads(), &progress);
    show_progress("");
    println!("{}", campaign.coverage);
    for (index, (settings, outcome)) in campaign.failures.iter().enumerate() {
        // Shrink only the first failure, which is enough to start debugging.
        report_violation(settings, outcome, index == 0 && !arguments.no_shrink);
    }
    let (failed, elapsed) = (campaign.failures.len(), started.elapsed().as_secs_f64());
    println!("{} seeds of {} steps, {failed} failed, {elapsed:.1} s", campaign.seeds, arguments.steps);
    let missed = if arguments.everywhere {
        campaign.unreached_counters(arguments.settings().scenario)
    } else {
        Vec::new()
    };
    for name in &missed {
        println!("no seed reached the coverage counter: {name}");
    }
    failed == 0 && missed.is_empty()
}

fn planted(arguments: &Arguments) -> bool {
    let started = Instant::now();
    let bugs: Vec<Bug> = arguments.bug.map_or_else(|| Bug::ALL.to_vec(), |bug| vec![bug]);
    // Start with the last bugs, which are the rarest, so that no thread begins a long search when the others
    // have finished.
    let queue = Mutex::new(bugs);
    let caught = Mutex::new(Vec::new());
    let next = || queue.lock().ok().and_then(|mut queue| queue.pop());
    let work = || {
        while let Some(bug) = next() {
            show_progress(&format!("planting {bug}"));
            let result = catch(bug, arguments.first, arguments.seeds.max(PLANTED_SEEDS_MIN), arguments.steps);
            if let Ok(mut caught) = caught.lock() {
                caught.push(result);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..arguments.threads() {
            scope.spawn(work);
        }
    });
    show_progress("");
    let mut caught = caught.into_inner().unwrap_or_default();
    caught.sort_by_key(|result: &BugSearch| result.bug);
    println!("{:<28} {:>5}  {:<34} reproduce with", "bug", "seeds", "caught by");
    for result in &caught {
        let BugSearch { bug, caught_by } = result;
        match caught_by {
            Some((seeds, settings, outcome)) => {
                let step = outcome.violation.as_ref().map_or(settings.steps, |violation| violation.step);
                let reproduction = Settings { steps: step.min(settings.steps), ..settings.clone() }.command();
                let invariant = result.invariant().map_or_default(|invariant| invariant.to_string());
                println!("{:<28} {seeds:>5}  {invariant:<34} {reproduction}", bug.name());
            }
            None => println!("{:<28}     -  NOT CAUGHT", bug.name()),
        }
    }
    let missed = caught.iter().filter(|result| result.caught_by.is_none()).count();
    println!("{} bugs, {missed} not caught, {:.1} s", caught.len(), started.elapsed().as_secs_f64());
    missed == 0
}

fn report_violation(settings: &Settings, outcome: &Outcome, shrinks: bool) {
    let Some(violation) = &outcome.violation else { return };
    println!(
        "seed {}, step {}: {}: {}",
        settings.seed, violation.step, violation.invariant, violation.description
    );
    let reproduction = Settings { steps: violation.step.min(settings.steps), ..settings.clone() };
    println!("  reproduce with: {}", reproduction.command());
    if shrinks {
        let (smaller, violation) = shrink(settings, violation);
        println!("  smaller: {}\n  {}: {}", smaller.command(), violation.invariant, violation.description);
    }
}

/// Shows a progress line that replaces the previous line. Prints nothing if stderr is not a terminal.
fn show_progress(line: &str) {
    let mut output = std::io::stderr();
    if output.is_terminal() {
        eprint!("\r\x1b[2K{line}");
        // Failing to show progress is harmless.
        let _ = output.flush();
    }
}
