//! `cargo xtask bench peers`: selects the benchmark scenarios and the systems to compare Quorate with, runs
//! them, and reports the results.

mod rounds;
mod time_slices;
pub(crate) mod warm_up;

pub(crate) use rounds::Pair;

use crate::{
    figures::print_progress,
    load::Load,
    results::{self, CpuTicks, Results},
    scenario::{self, Bulk, LOAD, Plan, THREADS, selects},
    systems::{BenchConfig, System},
};
use anyhow::{Result, ensure};
use clap::{ArgGroup, Args, builder::PossibleValuesParser, value_parser};
use std::path::{Path, PathBuf};

#[derive(Args)]
#[command(group(
    ArgGroup::new("custom")
        .args(["value_bytes", "connections", "groups"])
        .multiple(true)
        .requires("loads")
        .conflicts_with_all(["scenarios", "publish"])
))]
pub(crate) struct Arguments {
    /// Compare only with these systems. With --load, `quorate` compares Quorate with itself, which shows the noise
    #[arg(value_enum, value_name = "SYSTEM")]
    systems: Vec<System>,
    /// Scenarios or sections to run
    #[arg(long = "scenario", value_name = "SCENARIO", value_delimiter = ',', default_value = "all")]
    #[arg(value_parser = PossibleValuesParser::new(scenario::possible_values()))]
    scenarios: Vec<String>,
    /// Run key-value workloads instead of scenarios: OPERATION:callers:N, put:pipeline:N or OPERATION:rate:N (per
    /// second), where OPERATION is put, or one of the reads linearizable, lease, bounded and local. Quorate and etcd
    /// also support OPERATION:poisson:N, and all but dragonboat the operation mixed-PERCENT (linearizable reads among
    /// puts). A system that lacks a kind of read uses the next stronger one
    #[arg(long = "load", value_name = "LOAD", value_delimiter = ',', conflicts_with = "scenarios")]
    loads: Vec<Load>,
    /// Number of rounds of each comparison
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Measured time of each system in a round, in seconds
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Compare with these Quorate binaries instead of other systems. A wrapper script must `exec` its binary
    #[arg(long = "baseline", value_name = "BINARY", value_delimiter = ',', conflicts_with = "systems")]
    baselines: Vec<PathBuf>,
    /// With --baseline, also measure the latency of throughput workloads, which adds 4 seconds per round
    #[arg(long, requires = "baselines")]
    latency: bool,
    /// Run all scenarios and, if all succeed, replace benchmarks/peers/results.json and regenerate the tables of docs/performance.md
    #[arg(long, conflicts_with_all = ["systems", "scenarios", "loads", "baselines", "settings"])]
    publish: bool,
    #[command(flatten)]
    shape: BenchConfig,
    #[command(flatten)]
    bulk: Bulk,
}

/// What the current Quorate build is compared with: another system, or another Quorate binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contender<'a> {
    System(System),
    Baseline(&'a Path),
}

impl Contender<'_> {
    fn system(self) -> System {
        match self {
            Self::System(system) => system,
            Self::Baseline(_) => System::Quorate,
        }
    }

    fn title(self) -> String {
        match self {
            Self::System(system) => system.title().to_owned(),
            Self::Baseline(binary) => binary.display().to_string(),
        }
    }

    fn config(self, config: &BenchConfig) -> BenchConfig {
        match self {
            Self::System(_) => config.clone(),
            Self::Baseline(binary) => BenchConfig {
                binary: Some(Path::new(".").join(binary)),
                settings: Vec::new(),
                ..config.clone()
            },
        }
    }
}

/// Runs and reports all selected measurements, even if some fail. Returns an error at the end if any did.
pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    arguments.validate()?;
    let (mut results, initial_ticks) =
        (Results::new(arguments.rounds, arguments.seconds)?, CpuTicks::read()?);
    results.versions.insert(System::Quorate.title().to_owned(), System::Quorate.build()?);
    for plans in arguments.plans().chunk_by(Plan::shares_cluster_with) {
        for other in arguments.contenders(&plans[0]) {
            let name = format!("{} against {}", plans[0].name, other.title());
            print_progress(&format!("starting {name}"));
            let outcome = compare(arguments, plans, other, &mut results).await;
            results.ok_or_record(name, outcome);
        }
    }
    measure_alone(arguments, &mut results).await;
    results.cpu_steal_percent = CpuTicks::read()?.steal_percent_since(&initial_ticks);
    results::report(&results, arguments.publish && results.failures.is_empty())?;
    ensure!(results.failures.is_empty(), "could not measure {}", results.failures.join(", "));
    Ok(())
}

async fn compare(
    arguments: &Arguments,
    plans: &[Plan],
    other: Contender<'_>,
    results: &mut Results,
) -> Result<()> {
    let system = other.system();
    if !results.versions.contains_key(system.title()) {
        results.versions.insert(system.title().to_owned(), system.build()?);
    }
    rounds::compare(arguments, plans, other, &mut results.comparisons).await
}

/// Runs the scenarios that involve no other system, on the current Quorate build and on each `--baseline`
/// binary.
async fn measure_alone(arguments: &Arguments, results: &mut Results) {
    let quorate = Contender::System(System::Quorate);
    for contender in [quorate].into_iter().chain(arguments.baselines()) {
        let (title, config) = (contender.title(), contender.config(&arguments.shape));
        if arguments.runs_alone(THREADS) {
            let seconds = arguments.rounds.saturating_mul(arguments.seconds);
            results.ok_or_record(
                format!("{THREADS} of {title}"),
                scenario::threads::run(&title, &config, seconds).await,
            );
        }
        if arguments.runs_alone(LOAD) {
            let usage =
                results.ok_or_record(format!("{LOAD} of {title}"), arguments.bulk.run(&title, &config).await);
            if contender == quorate {
                results.disk = usage;
            }
        }
    }
}

impl Arguments {
    fn validate(&self) -> Result<()> {
        ensure!(
            self.bulk == Bulk::default() || self.runs_alone(LOAD),
            "--megabytes, --replicas and --key-order require --scenario load"
        );
        for baseline in &self.baselines {
            ensure!(baseline.is_file(), "the baseline {} is not a file", baseline.display());
        }
        let plans = self.plans();
        for plan in plans.iter().filter(|_| !self.loads.is_empty()) {
            for system in self.contenders(plan).into_iter().map(Contender::system) {
                ensure!(
                    system.supports(plan.load),
                    "{} cannot run {}: compare with etcd",
                    system.title(),
                    plan.load
                );
            }
        }
        for system in &self.systems {
            let is_compared = |plan| self.contenders(plan).contains(&Contender::System(*system));
            ensure!(plans.iter().any(is_compared), "no selected scenario compares with {}", system.title());
        }
        Ok(())
    }

    fn plans(&self) -> Vec<Plan> {
        if self.loads.is_empty() {
            let mut plans = Plan::selected(&self.scenarios, &self.shape);
            // With `--baseline`, skip scenarios that disable a feature only in the current build, unless they
            // were requested by name. Their results would look like a regression.
            let is_named =
                |plan: &Plan| self.names_scenario(&plan.name) || self.names_scenario(plan.section.name());
            plans.retain(|plan| {
                self.baselines.is_empty() || plan.config.setup.setting.is_none() || is_named(plan)
            });
            return plans;
        }
        self.loads.iter().map(|load| Plan::custom(*load, &self.shape)).collect()
    }

    /// Returns whether to run the Quorate-only scenario `name`. If the command line names systems or
    /// workloads, the scenario must be requested by name, and `all` does not select it.
    fn runs_alone(&self, name: &str) -> bool {
        self.names_scenario(name)
            || (self.loads.is_empty() && self.systems.is_empty() && selects(&self.scenarios, name))
    }

    fn names_scenario(&self, scenario: &str) -> bool {
        self.scenarios.iter().any(|named| named == scenario)
    }

    fn baselines(&self) -> impl Iterator<Item = Contender<'_>> {
        self.baselines.iter().map(|binary| Contender::Baseline(binary))
    }

    fn contenders(&self, plan: &Plan) -> Vec<Contender<'_>> {
        if !self.baselines.is_empty() {
            return self.baselines().collect();
        }
        let mut systems = if self.systems.is_empty() { plan.peers.to_vec() } else { self.systems.clone() };
        systems.retain(|system| !self.loads.is_empty() || plan.peers.contains(system));
        systems.sort();
        systems.dedup();
        systems.into_iter().map(Contender::System).collect()
    }

    fn measures_latency(&self) -> bool {
        self.latency || self.baselines.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Command, FromArgMatches};

    fn parse(command_line: &str) -> Result<Arguments> {
        let command = Arguments::augment_args(Command::new("compare").no_binary_name(true));
        let arguments =
            Arguments::from_arg_matches(&command.try_get_matches_from(command_line.split_whitespace())?)?;
        arguments.validate().map(|()| arguments)
    }

    fn comparisons(command_line: &str) -> Vec<String> {
        let arguments = parse(command_line).expect(command_line);
        let plan_comparisons = |plan: Plan| {
            let others = arguments.contenders(&plan).into_iter();
            others.map(move |other| format!("{} {}", plan.name, other.title()))
        };
        let alone = [THREADS, LOAD].into_iter().filter(|name| arguments.runs_alone(name));
        arguments.plans().into_iter().flat_map(plan_comparisons).chain(alone.map(str::to_owned)).collect()
    }

    #[test]
    fn arguments_select_expected_comparisons() {
        assert_eq!(
            comparisons("--scenario go,load,distant"),
            ["wan-50 etcd", "wan-1000 etcd", "go Restate", "load"]
        );
        assert_eq!(comparisons("--scenario put-1,go sofajraft etcd etcd"), ["put-1 etcd", "put-1 SOFAJRaft"]);
        assert_eq!(comparisons("--load put:rate:9 quorate"), ["put:rate:9 Quorate"]);
        assert_eq!(comparisons("--scenario put-1 --baseline Cargo.toml"), ["put-1 Cargo.toml"]);
        assert!(comparisons("--baseline Cargo.toml").iter().all(|name| !name.contains("-no-")));
        assert_eq!(comparisons("restate"), comparisons("--scenario typed"));
        assert_eq!(comparisons("--publish").last().map(String::as_str), Some(LOAD));
    }

    #[test]
    fn options_that_would_be_ignored_are_refused() {
        for command_line in [
            "--scenario unary --groups 2",
            "--connections 2",
            "--scenario unary --load put:callers:1",
            "--scenario unary --replicas 1",
            "--scenario unary restate",
            "--baseline Cargo.toml etcd",
            "--latency",
            "--publish --scenario typed",
            "dragonboat --load mixed-50:callers:1",
            "restate --load put:callers:1",
        ] {
            assert!(parse(command_line).is_err(), "{command_line}");
        }
        for command_line in ["--replicas 1", "etcd --load mixed-50:poisson:1 --groups 2"] {
            parse(command_line).expect(command_line);
        }
    }
}
