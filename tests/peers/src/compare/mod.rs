//! Quorate against other systems, in rounds of the same loads.

mod apart;
mod paired;
mod table;
mod turns;

use crate::{
    load::{Arrival, Load, Operation, Timed},
    scenario::{self, Scenario},
    systems::{Shape, System},
};
use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use std::path::PathBuf;
use table::Measured;

pub(crate) use table::table;
pub(crate) use turns::in_turns;

/// What every system does before it counts: a JVM is slow until its compiler is done.
const WARM_UP: Timed =
    Timed { load: Load { operation: Operation::Put, arrival: Arrival::Callers(64) }, seconds: 10 };
/// What is measured when nothing else is asked for.
const LOADS: [&str; 7] = [
    "put:callers:1",
    "put:callers:64",
    "put:callers:256",
    "put:pipeline:1000",
    "linearizable:callers:256",
    "lease:callers:256",
    "local:callers:256",
];

#[derive(Args)]
pub(crate) struct Arguments {
    /// Systems to compare Quorate with; all by default
    #[arg(value_enum, value_name = "SYSTEM")]
    systems: Vec<System>,
    /// Number of times to measure each system
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Measured duration of each workload, in seconds
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Workload: OPERATION:callers:N, put:pipeline:N or OPERATION:rate:N (per second), where OPERATION is put, or one
    /// of the reads linearizable, lease, bounded and local. Quorate and etcd also support OPERATION:poisson:N, and
    /// all but dragonboat the operation mixed-PERCENT (linearizable reads among puts)
    #[arg(long = "load", value_name = "LOAD", value_delimiter = ',', default_values = LOADS)]
    loads: Vec<Load>,
    /// Run Quorate together with one other system, pausing them alternately for short intervals. Ratios then stay
    /// valid when the machine's speed drifts, but latency is not reported. Compare with `quorate` itself to see the
    /// noise
    #[arg(long)]
    paired: bool,
    #[command(flatten)]
    shape: Shape,
    /// Run named scenarios, each of which fixes the workload, the cluster, the other system and the method
    #[arg(long = "scenario", value_enum, value_name = "SCENARIO", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["systems", "loads", "paired", "value_bytes", "connections", "groups"])]
    scenarios: Vec<Scenario>,
    /// Compare with these Quorate binaries instead of other systems. A wrapper script must `exec` its binary
    #[arg(long = "baseline", value_name = "BINARY", value_delimiter = ',', conflicts_with = "systems")]
    baselines: Vec<PathBuf>,
    /// With --baseline, also measure the latency of throughput workloads, which adds 4 seconds per round
    #[arg(long, requires = "baselines")]
    latency: bool,
    #[command(flatten)]
    bulk: scenario::Bulk,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    arguments.check()?;
    let Arguments { rounds, seconds, latency, ref baselines, ref shape, .. } = *arguments;
    let run = scenario::Run { rounds, seconds, baselines, shape, latency: latency || baselines.is_empty() };
    if !arguments.scenarios.is_empty() {
        return run.scenarios(&arguments.scenarios, &arguments.bulk).await;
    }
    if !baselines.is_empty() {
        return run.loads(&arguments.loads).await;
    }
    let quorate = Measured::new(System::Quorate, System::Quorate.build()?);
    let (mut others, mut left_out) = (Vec::new(), Vec::new());
    for system in arguments.others() {
        match system.build() {
            Ok(version) => others.push(Measured::new(system, version)),
            Err(error) => left_out.push((system, error)),
        }
    }
    if arguments.paired {
        paired::run(arguments, &quorate, others, left_out).await
    } else {
        apart::run(arguments, quorate, others, left_out).await
    }
}

impl Arguments {
    fn check(&self) -> Result<()> {
        let has_rate = self.loads.iter().any(|load| load.arrival.is_open_loop());
        ensure!(
            !(self.paired && has_rate),
            "a fixed-rate workload measures latency, which is meaningless while systems are suspended \
             alternately: omit --paired"
        );
        ensure!(
            self.bulk == scenario::Bulk::default()
                || Scenario::expand(&self.scenarios).contains(&Scenario::Load),
            "--megabytes, --replicas and --key-order require --scenario load"
        );
        for baseline in &self.baselines {
            ensure!(baseline.is_file(), "the baseline {} is not a file", baseline.display());
        }
        if self.baselines.is_empty() {
            for system in self.others() {
                for load in &self.loads {
                    ensure!(
                        system.supports(*load),
                        "{} cannot run {load}: compare with etcd",
                        system.title()
                    );
                }
            }
        }
        Ok(())
    }

    /// What Quorate is held against.
    fn others(&self) -> Vec<System> {
        let peers = [System::Etcd, System::Sofajraft, System::Rheakv, System::Dragonboat];
        if self.systems.is_empty() {
            return peers.into();
        }
        let itself = self.paired.then_some(System::Quorate);
        itself.into_iter().chain(peers).filter(|system| self.systems.contains(system)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Command, FromArgMatches};

    fn given(words: &str) -> Arguments {
        let command = Arguments::augment_args(Command::new("compare").no_binary_name(true));
        let matches = command.try_get_matches_from(words.split_whitespace()).expect("arguments");
        Arguments::from_arg_matches(&matches).expect("arguments")
    }

    #[test]
    fn all_are_measured_unless_some_are_named() {
        assert_eq!(given("").others().len(), 4);
        assert_eq!(given("--paired").others().len(), 4);
        assert_eq!(given("rheakv etcd etcd").others(), [System::Etcd, System::Rheakv]);
        assert!(given("quorate").others().is_empty(), "it is always measured");
        assert_eq!(given("--paired quorate").others(), [System::Quorate]);
    }

    #[test]
    fn options_that_would_be_ignored_are_refused() {
        for words in ["--scenario unary --groups 2", "--scenario all etcd", "--baseline x etcd", "--latency"]
        {
            let command = Arguments::augment_args(Command::new("compare").no_binary_name(true));
            assert!(command.try_get_matches_from(words.split(' ')).is_err(), "{words}");
        }
        for words in ["--scenario unary --replicas 1", "dragonboat --load mixed-50:callers:1"] {
            assert!(given(words).check().is_err(), "{words}");
        }
        for words in ["--scenario all --replicas 1", "etcd --load mixed-50:poisson:1"] {
            given(words).check().expect(words);
        }
    }

    #[test]
    fn a_fixed_rate_is_not_measured_in_pairs() {
        assert!(given("--paired --load put:callers:1,put:rate:100").check().is_err());
        assert!(given("--load put:rate:100").check().is_ok() && given("--paired").check().is_ok());
    }
}
