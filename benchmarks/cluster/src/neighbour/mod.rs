//! Measures how a noisy neighbor with many groups affects the p99 latency of a tenant with a steady load.
//! Each workload is compared with an idle cluster, and with an unrelated process that uses as much CPU and
//! disk. [`fairness`] measures end users instead.

mod busy;
mod fairness;
mod load;
pub(crate) mod program;
mod runtimes;
mod steady;

use crate::figures::{format_spread, log_progress, milliseconds, print_line, ratio};
use busy::{BusyTenant, RunningLoad};
use clap::Args;
use load::Load;
use program::{ClusterUsage, UsageRate};
use quorate_end_to_end::{Cluster, Settings};
use std::{
    process::ExitCode,
    time::{Duration, Instant},
};
use steady::{Round, Schedule, SteadyTenant};
use tokio::time::sleep;

/// The time that a workload gets to reach full speed.
const WARM_UP: Duration = Duration::from_secs(1);
/// The time that the nodes need to stop throttling the noisy neighbor once the measured tenant's load has
/// ended.
const THROTTLE_RELEASE_TIME: Duration = Duration::from_millis(3_500);

#[derive(Args)]
pub(crate) struct Arguments {
    /// Workloads of a noisy neighbor, under which a tenant is measured. Without this and --scenarios, everything runs
    #[arg(long, value_enum, value_delimiter = ',', conflicts_with_all = ["scenarios", "window_seconds"])]
    loads: Vec<Load>,
    /// Number of groups of the noisy neighbor
    #[arg(long, default_value_t = 64)]
    groups: usize,
    /// Commands per second of the measured tenant
    #[arg(long, default_value_t = 200, conflicts_with = "scenarios")]
    rate: u32,
    /// Number of rounds for each workload, each preceded by a quiet round
    #[arg(long, default_value_t = 3, conflicts_with = "scenarios")]
    rounds: usize,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 5, conflicts_with = "scenarios")]
    seconds: u16,
    /// Maximum number of seconds by which a round is extended to replace seconds with CPU steal
    #[arg(long, default_value_t = 20, conflicts_with = "scenarios")]
    spare_seconds: u16,
    /// Overrides `limits.management_time_percent` on the nodes
    #[arg(long)]
    management_time_percent: Option<u32>,
    #[command(flatten)]
    fairness: fairness::Arguments,
}

pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let runs_all = arguments.loads.is_empty() && !arguments.fairness.names_scenarios();
    let loads = if runs_all { &Load::ALL[..] } else { &arguments.loads };
    if !loads.is_empty() {
        measure_tenant(arguments, loads).await;
    }
    if runs_all || arguments.fairness.names_scenarios() {
        return fairness::run(&start_cluster(arguments).await, &arguments.fairness, arguments.groups).await;
    }
    ExitCode::SUCCESS
}

async fn start_cluster(arguments: &Arguments) -> Cluster {
    let mut settings = Settings::default();
    if let Some(percent) = arguments.management_time_percent {
        settings.configuration = format!("[limits]\nmanagement_time_percent = {percent}\n");
    }
    Cluster::start_with(settings).await
}

async fn measure_tenant(arguments: &Arguments, loads: &[Load]) {
    let cluster = start_cluster(arguments).await;
    for plugin in ["kv", "faulty"] {
        cluster.upload(plugin).await;
    }
    cluster.create("steady", "kv").await;
    let steady = SteadyTenant::start(cluster.addresses()).await;
    let busy = BusyTenant::start(cluster.addresses(), arguments.groups.max(2)).await;
    let (rate, seconds) = (arguments.rate.max(1), arguments.seconds.max(1));
    let schedule = Schedule { rate, seconds: seconds.into(), spare_seconds: arguments.spare_seconds.into() };
    steady.measure(Schedule { rate, seconds: 1, spare_seconds: 0 }).await;
    print_line(&format!(
        "p99 latency at {rate} commands/s, in ms: on an idle cluster, with a neighbor that has {} groups, \
         and with an unrelated process that uses as much CPU and disk; median (min to max) (goal: at most \
         twice the first, or the last)",
        arguments.groups
    ));
    for load in loads {
        log_progress(&format!("{load}, {} rounds", arguments.rounds));
        let (mut idle, mut with_neighbor, mut program) = (Vec::new(), Vec::new(), Vec::new());
        let mut throughput_fraction = 0.0;
        for round in 0..arguments.rounds.max(1) {
            let (measured, idle_usage) = with_usage_rate(&cluster, steady.measure(schedule)).await;
            idle.push(measured);
            let work = busy.start_load(*load).await;
            sleep(WARM_UP).await;
            let ((measured, usage), throttled_calls) =
                with_call_rate(&work, with_usage_rate(&cluster, steady.measure(schedule))).await;
            with_neighbor.push(measured);
            if round == 0 {
                sleep(THROTTLE_RELEASE_TIME).await;
                let ((), calls) = with_call_rate(&work, sleep(Duration::from_secs(seconds.into()))).await;
                throughput_fraction = throttled_calls / calls;
            }
            work.stop().await;
            busy.wait_until_idle().await;
            let mut programs = usage.excess_over(idle_usage).spawn_imitators(&cluster);
            sleep(WARM_UP).await;
            program.push(steady.measure(schedule).await);
            for program in &mut programs {
                program.kill().and_then(|()| program.wait()).expect("the process is running");
            }
        }
        report(*load, [&idle, &with_neighbor, &program], throughput_fraction);
    }
    busy.shut_down();
    steady.shut_down();
}

fn report(load: Load, all @ [idle, with_neighbor, program]: [&[Round]; 3], throughput_fraction: f64) {
    let p99_spread = |rounds: &[Round]| {
        format_spread(&rounds.iter().map(|round| milliseconds(round.p99)).collect::<Vec<_>>(), 1)
    };
    let relative_to = |others: &[Round]| {
        format_spread(
            &with_neighbor
                .iter()
                .zip(others)
                .map(|(loaded, reference)| ratio(loaded.p99, reference.p99))
                .collect::<Vec<_>>(),
            1,
        )
    };
    print_line(&format!(
        "  {load}: {}, {} and {}: {} relative to idle, {} relative to the process; the neighbor keeps \
         {throughput_fraction:.2} of its throughput",
        p99_spread(idle),
        p99_spread(with_neighbor),
        p99_spread(program),
        relative_to(idle),
        relative_to(program)
    ));
    let medians = all.map(|rounds| {
        format_spread(&rounds.iter().map(|round| milliseconds(round.median)).collect::<Vec<_>>(), 1)
    });
    print_line(&format!("    median latency in ms, in the same order: {}", medians.join(", ")));
    let seconds = |count: fn(&Round) -> usize| all.map(|rounds| rounds.iter().map(count).sum::<usize>());
    let (excluded, disturbed) = (seconds(|round| round.excluded), seconds(|round| round.disturbed));
    if [excluded, disturbed] != [[0; 3]; 2] {
        print_line(&format!("    seconds with CPU steal: {excluded:?} excluded, {disturbed:?} included"));
    }
}

/// Awaits `work`, and returns its result and the noisy neighbor's completed calls per second during that
/// time.
async fn with_call_rate<T>(neighbor: &RunningLoad, work: impl Future<Output = T>) -> (T, f64) {
    let (start, before) = (Instant::now(), neighbor.completed());
    let result = work.await;
    (result, (neighbor.completed() - before).max(1) as f64 / start.elapsed().as_secs_f64())
}

/// Awaits `work`, and returns its result and the nodes' resource usage per second during that time.
async fn with_usage_rate<T>(cluster: &Cluster, work: impl Future<Output = T>) -> (T, UsageRate) {
    let before = ClusterUsage::sample(cluster).await;
    let result = work.await;
    (result, ClusterUsage::sample(cluster).await.since(&before))
}
