//! Measures how a noisy neighbor with many groups affects the p99 latency of a tenant with a steady load.
//! Each workload is compared with an idle cluster, and with an unrelated process that uses as much CPU and
//! disk.

mod busy;
mod load;
pub(crate) mod program;
mod steady;

use crate::figures::{line, milliseconds, ratio, say, spread};
use busy::{BusyTenant, Work};
use clap::Args;
use load::Load;
use program::{Rate, Used};
use quorate_end_to_end::{Cluster, Settings};
use std::time::{Duration, Instant};
use steady::{Pace, Round, SteadyTenant};
use tokio::time::sleep;

/// The time that a workload gets to reach full speed.
const WARM_UP: Duration = Duration::from_secs(1);
/// How long after the measured tenant stops until the noisy neighbor is no longer throttled.
const GIVES_WAY_FOR: Duration = Duration::from_millis(3_500);

#[derive(Args)]
pub(crate) struct Arguments {
    /// Workload of the noisy neighbor
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Load::ALL)]
    loads: Vec<Load>,
    /// Number of groups of the noisy neighbor
    #[arg(long, default_value_t = 64)]
    groups: usize,
    /// Commands per second of the measured tenant
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// Number of rounds for each workload, each preceded by a quiet round
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 5)]
    seconds: u16,
    /// Maximum number of seconds by which a round is extended to replace seconds with CPU steal
    #[arg(long, default_value_t = 20)]
    spare_seconds: u16,
    /// Overrides `limits.management_time_percent` on the nodes
    #[arg(long)]
    management_time_percent: Option<u32>,
}

pub(crate) async fn run(arguments: &Arguments) {
    let mut settings = Settings::default();
    if let Some(percent) = arguments.management_time_percent {
        settings.configuration = format!("[limits]\nmanagement_time_percent = {percent}\n");
    }
    let cluster = Cluster::start_with(settings).await;
    for plugin in ["kv", "faulty"] {
        cluster.upload(plugin).await;
    }
    cluster.create("steady", "kv").await;
    let steady = SteadyTenant::start(cluster.addresses()).await;
    let busy = BusyTenant::start(cluster.addresses(), arguments.groups.max(2)).await;
    let (rate, seconds) = (arguments.rate.max(1), arguments.seconds.max(1));
    let pace = Pace { rate, seconds: seconds.into(), spare_seconds: arguments.spare_seconds.into() };
    steady.measure(Pace { rate, seconds: 1, spare_seconds: 0 }).await;
    line(&format!(
        "p99 latency at {rate} commands/s, in ms: on an idle cluster, with a neighbor that has {} groups, \
         and with an unrelated process that uses as much CPU and disk; median (min to max) (goal: at most \
         twice the first, or the last)",
        arguments.groups
    ));
    for load in &arguments.loads {
        say(&format!("{load}, {} rounds", arguments.rounds));
        let (mut alone, mut beside, mut program) = (Vec::new(), Vec::new(), Vec::new());
        let mut kept = 0.0;
        for round in 0..arguments.rounds.max(1) {
            let (measured, quiet) = used_meanwhile(&cluster, steady.measure(pace)).await;
            alone.push(measured);
            let work = busy.begin(*load).await;
            sleep(WARM_UP).await;
            let ((measured, used), calls_beside) =
                calls_meanwhile(&work, used_meanwhile(&cluster, steady.measure(pace))).await;
            beside.push(measured);
            if round == 0 {
                sleep(GIVES_WAY_FOR).await;
                let ((), calls) = calls_meanwhile(&work, sleep(Duration::from_secs(seconds.into()))).await;
                kept = calls_beside / calls;
            }
            work.end().await;
            busy.settle().await;
            let mut programs = used.beyond(quiet).use_as_much(&cluster);
            sleep(WARM_UP).await;
            program.push(steady.measure(pace).await);
            for program in &mut programs {
                program.kill().and_then(|()| program.wait()).expect("the process is running");
            }
        }
        report(*load, [&alone, &beside, &program], kept);
    }
    busy.end();
    steady.end();
}

fn report(load: Load, all @ [alone, beside, program]: [&[Round]; 3], kept: f64) {
    let times =
        |rounds: &[Round]| spread(&rounds.iter().map(|round| milliseconds(round.p99)).collect::<Vec<_>>(), 1);
    let over = |others: &[Round]| {
        spread(
            &beside.iter().zip(others).map(|(one, other)| ratio(one.p99, other.p99)).collect::<Vec<_>>(),
            1,
        )
    };
    line(&format!(
        "  {load}: {}, {} and {}: {} relative to idle, {} relative to the process; the neighbor keeps \
         {kept:.2} of its throughput",
        times(alone),
        times(beside),
        times(program),
        over(alone),
        over(program)
    ));
    let medians = all
        .map(|rounds| spread(&rounds.iter().map(|round| milliseconds(round.median)).collect::<Vec<_>>(), 1));
    line(&format!("    median latency in ms, in the same order: {}", medians.join(", ")));
    let seconds = |of: fn(&Round) -> usize| all.map(|rounds| rounds.iter().map(of).sum::<usize>());
    let (left_out, disturbed) = (seconds(|round| round.left_out), seconds(|round| round.disturbed));
    if [left_out, disturbed] != [[0; 3]; 2] {
        line(&format!("    seconds with CPU steal: {left_out:?} excluded, {disturbed:?} included"));
    }
}

/// Awaits `work`, and returns its result and the noisy neighbor's completed calls per second during that
/// time.
async fn calls_meanwhile<T>(other: &Work, work: impl Future<Output = T>) -> (T, f64) {
    let (begun, before) = (Instant::now(), other.ended());
    let done = work.await;
    (done, (other.ended() - before).max(1) as f64 / begun.elapsed().as_secs_f64())
}

/// Awaits `work`, and returns its result and the nodes' resource usage per second during that time.
async fn used_meanwhile<T>(cluster: &Cluster, work: impl Future<Output = T>) -> (T, Rate) {
    let before = Used::now(cluster).await;
    let done = work.await;
    (done, Used::now(cluster).await.since(&before))
}
