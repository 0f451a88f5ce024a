//! Quorate against other systems, in rounds of the same loads.

mod apart;
mod paired;
mod table;
mod turns;

use crate::{
    load::{Arrival, Load, Operation, Timed},
    systems::{Shape, System},
};
use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use table::Measured;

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
    /// Number of times to start and measure each system
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Measured duration of each workload, in seconds
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Workload: OPERATION:callers:N, put:pipeline:N or OPERATION:rate:N (per second), where OPERATION is put, or one
    /// of the reads linearizable, lease, bounded and local
    #[arg(long = "load", value_name = "LOAD", value_delimiter = ',', default_values = LOADS)]
    loads: Vec<Load>,
    /// Run Quorate together with one other system, pausing them alternately for short intervals. Ratios then stay
    /// valid when the machine's speed drifts, but latency is not reported. Compare with `quorate` itself to see the
    /// noise
    #[arg(long)]
    paired: bool,
    #[command(flatten)]
    shape: Shape,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    arguments.check()?;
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
        let has_rate = self.loads.iter().any(|load| matches!(load.arrival, Arrival::Rate(_)));
        ensure!(
            !(self.paired && has_rate),
            "a fixed-rate workload measures latency, which is meaningless while systems are suspended \
             alternately: omit --paired"
        );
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
    fn a_fixed_rate_is_not_measured_in_pairs() {
        assert!(given("--paired --load put:callers:1,put:rate:100").check().is_err());
        assert!(given("--load put:rate:100").check().is_ok() && given("--paired").check().is_ok());
    }
}
