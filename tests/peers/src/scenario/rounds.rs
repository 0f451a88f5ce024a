//! Measures two running clusters: throughput in short alternating turns, latency one cluster at a time.

use super::{
    Contender, Plan, Run,
    report::{Round, Row},
};
use crate::{
    compare::in_turns,
    figures::{Figures, say},
    load::{Arrival, Timed},
    systems::{Generator, Started, System},
};
use anyhow::{Context, Result, ensure};
use std::time::Instant;

/// How long a JVM runs the workload alone before it is measured, so that its JIT compiler finishes.
const JVM_WARM_UP_SECONDS: u32 = 25;
/// With many regions, the compiler competes with hundreds of threads, and throughput rises for about three minutes.
const SHARDED_JVM_WARM_UP_SECONDS: u32 = 240;
const WARM_UP_SECONDS: u32 = 1;
/// The uninterrupted turn that measures the latency of a throughput workload.
const LATENCY_SECONDS: u32 = 1;
/// A round with Poisson arrivals is extended to this many operations, so that its p99 is meaningful.
const SAMPLES_MIN: u32 = 500;

/// Starts Quorate and `other` once, and appends a row for each plan.
pub(super) async fn compare(
    run: &Run<'_>,
    plans: &[Plan],
    other: Contender<'_>,
    rows: &mut Vec<Row>,
) -> Result<()> {
    let start = async |contender: Contender<'_>| {
        let begun = Instant::now();
        let started = contender.system().start(&contender.shape(&plans[0].shape)).await;
        started
            .with_context(|| format!("cannot start {}", contender.title()))
            .inspect(|_| say(&format!("started {} in {:.0?}", contender.title(), begun.elapsed())))
    };
    let clusters: [Started; 2] = tokio::try_join!(start(Contender::QUORATE), start(other))?.into();
    // Writeback of preloaded data must not slow the first round.
    rustix::fs::sync();
    for plan in plans {
        let generators = [clusters[0].generator(&plan.shape)?, clusters[1].generator(&plan.shape)?];
        let mut pair = Pair { plan, clusters: &clusters, generators };
        if matches!(other.system(), System::Sofajraft | System::Rheakv) {
            let seconds =
                plan.shape.setup.ranges.map_or(JVM_WARM_UP_SECONDS, |_| SHARDED_JVM_WARM_UP_SECONDS);
            pair.alone(1, seconds).await?;
        }
        pair.together(WARM_UP_SECONDS).await?;
        let mut rounds = Vec::new();
        for number in 1..=run.rounds {
            let round = pair.round(run, number).await?;
            say(&format!("{}, round {number} of {}: {round}", plan.name, run.rounds));
            rounds.push(round);
        }
        for cluster in &clusters {
            // Fails if a node has exited, which would have made its cluster faster.
            cluster.nodes.memory_bytes()?;
        }
        rows.push(Row { name: plan.name.clone(), other: other.title(), rounds });
    }
    Ok(())
}

/// Quorate comes first in each array.
struct Pair<'a> {
    plan: &'a Plan,
    clusters: &'a [Started; 2],
    generators: [Generator<'a>; 2],
}

impl Pair<'_> {
    async fn round(&mut self, run: &Run<'_>, number: u32) -> Result<Round> {
        let (paired, latency_seconds) = match self.plan.load.arrival {
            Arrival::Poisson(rate) => (None, Some(run.seconds.max(SAMPLES_MIN.div_ceil(rate)))),
            Arrival::Rate(_) => (None, Some(run.seconds)),
            Arrival::Callers(_) | Arrival::Pipeline(_) => {
                (Some(self.paired(run.seconds).await?), run.latency.then_some(LATENCY_SECONDS))
            }
        };
        let Some(seconds) = latency_seconds else { return Ok(Round { paired, alone: None }) };
        let first = number as usize % 2;
        let mut alone = [self.alone(first, seconds).await?, self.alone(1 - first, seconds).await?];
        alone.rotate_left(first);
        Ok(Round { paired, alone: Some(alone) })
    }

    async fn together(&mut self, seconds: u32) -> Result<[Figures; 2]> {
        let ([ours, theirs], timed) = (&mut self.generators, Timed { load: self.plan.load, seconds });
        Ok(tokio::try_join!(ours.run(timed), theirs.run(timed))?.into())
    }

    /// Gives each system the machine for `seconds` in total.
    async fn paired(&mut self, seconds: u32) -> Result<[Figures; 2]> {
        let [ours, theirs] = self.generators.each_ref().map(Generator::processes);
        let figures = in_turns([&ours, &theirs], self.together(2 * seconds)).await?;
        Ok(figures.map(Figures::of_half_the_time))
    }

    /// Loads one system while the other is idle. Fails if replication bypassed the delay proxies.
    async fn alone(&mut self, side: usize, seconds: u32) -> Result<Figures> {
        let Plan { load, shape, .. } = self.plan;
        let before = self.clusters[side].delayed_bytes();
        let figures = self.generators[side].run(Timed { load: *load, seconds }).await?;
        if let Some(round_trip) = shape.setup.round_trip {
            let delayed = self.clusters[side].delayed_bytes() - before;
            // Each value goes to two followers.
            let replicated = 2 * figures.per_second * u64::from(seconds) * u64::from(shape.value_bytes);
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
