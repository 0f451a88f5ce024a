//! Measures two running clusters: throughput in short alternating time slices, and latency one cluster at a
//! time.

use super::{Arguments, Contender, time_slices::alternate_during, warm_up};
use crate::{
    figures::{Figures, print_progress},
    load::{Arrival, Load, TimedLoad},
    results::{Comparison, Round},
    scenario::Plan,
    systems::{BenchConfig, Generator, RunningSystem, System},
};
use anyhow::{Context, Result, ensure};
use std::{mem, time::Duration};

const WARM_UP_SECONDS: u32 = 1;
/// The length of the uninterrupted run that measures the latency of a throughput workload.
const LATENCY_SECONDS: u32 = 1;
/// A round with Poisson arrivals is extended to this many operations, so that its p99 is meaningful.
const SAMPLES_MIN: u32 = 500;

/// Starts Quorate and `other` once, and appends a comparison for each plan.
pub(super) async fn compare(
    arguments: &Arguments,
    plans: &[Plan],
    other: Contender<'_>,
    comparisons: &mut Vec<Comparison>,
) -> Result<()> {
    // Start the clusters sequentially, because building a plugin blocks this thread.
    let ours = System::Quorate.start(&plans[0].measured_config()).await.context("cannot start Quorate")?;
    let theirs = other.system().start(&other.config(&plans[0].config)).await;
    let clusters = [ours, theirs.with_context(|| format!("cannot start {}", other.title()))?];
    // Writeback of preloaded data must not slow the first round.
    rustix::fs::sync();
    let mut warm_up_min = warm_up::cold_min(&plans[0].config);
    for plan in plans {
        let generators = [clusters[0].generator(&plan.config)?, clusters[1].generator(&plan.config)?];
        let systems = [System::Quorate, other.system()];
        let mut pair =
            Pair { load: plan.load, config: &plan.config, systems, clusters: &clusters, generators };
        let warm_up_seconds = pair.warm_up(mem::take(&mut warm_up_min)).await?;
        let mut rounds = Vec::new();
        for number in 1..=arguments.rounds {
            let round = pair.run_round(arguments, number).await?;
            print_progress(&format!("{}, round {number} of {}: {round}", plan.name, arguments.rounds));
            rounds.push(round);
        }
        if plan.config.tpcb.is_some() {
            // These generators check the stored data when their input ends.
            for generator in pair.generators {
                generator.finish().await?;
            }
        }
        comparisons.push(Comparison {
            scenario: plan.name.clone(),
            title: plan.title.clone(),
            section: plan.section,
            other: other.title(),
            warm_up_seconds,
            // Fails if a node has exited, which would have made its cluster faster.
            memory_bytes: [clusters[0].nodes.memory_bytes()?, clusters[1].nodes.memory_bytes()?],
            rounds,
        });
    }
    Ok(())
}

/// The two systems of a comparison. Quorate comes first in each array.
pub(crate) struct Pair<'a> {
    pub(crate) load: Load,
    pub(crate) config: &'a BenchConfig,
    pub(crate) systems: [System; 2],
    pub(crate) clusters: &'a [RunningSystem; 2],
    pub(crate) generators: [Generator<'a>; 2],
}

impl Pair<'_> {
    /// Warms up both systems. One with a JIT compiler first runs alone, for at least `jit_min`. Returns the
    /// seconds that this took.
    pub(crate) async fn warm_up(&mut self, jit_min: Duration) -> Result<u64> {
        let mut seconds = 0;
        if self.systems[1].has_jit() {
            let load = self.systems[1].nearest_supported(self.load);
            seconds = warm_up::run_until_stable(&mut self.generators[1], load, jit_min).await?;
        }
        self.run_concurrently(WARM_UP_SECONDS).await?;
        Ok(seconds)
    }

    async fn run_round(&mut self, arguments: &Arguments, number: u32) -> Result<Round> {
        let (paired, latency_seconds) = match self.load.arrival {
            Arrival::Poisson(rate) => (None, Some(arguments.seconds.max(SAMPLES_MIN.div_ceil(rate)))),
            Arrival::Rate(_) => (None, Some(arguments.seconds)),
            Arrival::Callers(_) | Arrival::Pipeline(_) => (
                Some(self.run_alternating(arguments.seconds).await?),
                arguments.measures_latency().then_some(LATENCY_SECONDS),
            ),
        };
        let Some(seconds) = latency_seconds else { return Ok(Round { paired, alone: None }) };
        Ok(Round { paired, alone: Some(self.run_each_alone(number, seconds).await?) })
    }

    /// Runs one system after the other. The round's `number` decides which is first.
    pub(crate) async fn run_each_alone(&mut self, number: u32, seconds: u32) -> Result<[Figures; 2]> {
        let first = number as usize % 2;
        let mut alone = [self.run_alone(first, seconds).await?, self.run_alone(1 - first, seconds).await?];
        alone.rotate_left(first);
        Ok(alone)
    }

    fn timed_load(&self, side: usize, seconds: u32) -> TimedLoad {
        TimedLoad { load: self.systems[side].nearest_supported(self.load), seconds }
    }

    async fn run_concurrently(&mut self, seconds: u32) -> Result<[Figures; 2]> {
        let (timed, [ours, theirs]) =
            ([0, 1].map(|side| self.timed_load(side, seconds)), &mut self.generators);
        Ok(tokio::try_join!(ours.run(timed[0]), theirs.run(timed[1]))?.into())
    }

    /// Runs both systems in alternating time slices, until each has had `seconds` in total.
    pub(crate) async fn run_alternating(&mut self, seconds: u32) -> Result<[Figures; 2]> {
        let [ours, theirs] = self.generators.each_ref().map(Generator::processes);
        let figures = alternate_during([&ours, &theirs], self.run_concurrently(2 * seconds)).await?;
        Ok(figures.map(Figures::corrected_for_suspension))
    }

    /// Loads one system while the other is idle. Fails if replication bypassed the delay proxies.
    async fn run_alone(&mut self, side: usize, seconds: u32) -> Result<Figures> {
        let (config, timed) = (self.config, self.timed_load(side, seconds));
        let before = self.clusters[side].delayed_bytes();
        let figures = self.generators[side].run(timed).await?;
        if let Some(round_trip) = config.setup.round_trip {
            let delayed = self.clusters[side].delayed_bytes() - before;
            // Each value goes to two followers.
            let replicated = 2 * figures.per_second * u64::from(seconds) * u64::from(config.value_bytes);
            ensure!(delayed >= replicated, "only {delayed} of {replicated} replicated bytes were delayed");
            let median = figures.p50_us;
            ensure!(
                u128::from(median) >= round_trip.as_micros(),
                "the median latency of {median} µs is less than one round trip"
            );
        }
        Ok(figures)
    }
}
