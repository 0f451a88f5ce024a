//! Measures how one careless user of the same group, or a careless tenant, affects the p99 latency of end users'
//! commands and live updates.

mod careless_tenant;
mod careless_user;
mod measured;
mod scenario;

use super::{THROTTLE_RELEASE_TIME, runtimes};
use crate::{
    figures::{milliseconds, percentile, print_line, ratio},
    goals::Goals,
    process::stolen_time,
};
use careless_tenant::CarelessTenant;
use careless_user::CarelessUser;
use clap::{Args, ValueEnum};
use measured::{DEADLINE, MeasuredUsers, Sample};
use quorate_end_to_end::{
    Cluster,
    careless::{self, GROUP, User, steps_for},
};
use scenario::{Scenario, Work};
use std::{collections::BTreeSet, process::ExitCode, time::Duration};
use tokio::{runtime::Runtime, task::block_in_place, time::sleep};

const P99_RATIO_MAX: f64 = 3.0;

#[derive(Args)]
#[group(id = "fairness")]
pub(super) struct Arguments {
    /// Loads of a careless user or tenant, under which end users are measured. Without a value, all of them
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0..)]
    scenarios: Option<Vec<Scenario>>,
    /// Duration of a scenario, in seconds. Those with long commands take twice as long.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    window_seconds: u64,
}

impl Arguments {
    pub(super) fn names_scenarios(&self) -> bool {
        self.scenarios.is_some()
    }
}

/// The samples of one period, and its CPU steal.
struct Window {
    samples: Vec<Sample>,
    stolen: Duration,
}

pub(super) async fn run(cluster: &Cluster, arguments: &Arguments, groups: usize) -> ExitCode {
    careless::deploy(cluster).await;
    let (prompt, background) = (runtimes::prompt(), runtimes::low_priority());
    let connect = || run_on(&prompt, MeasuredUsers::connect(cluster));
    let measure = |users: MeasuredUsers, window| {
        let stolen_before = stolen_time();
        Window { samples: run_on(&prompt, users.measure(window)), stolen: stolen_time() - stolen_before }
    };
    let (window, mut goals) = (Duration::from_secs(arguments.window_seconds), Goals::default());
    print_line("end users' latency in ms, as median / p99 / max, without and with a careless user or tenant");
    measure(connect(), THROTTLE_RELEASE_TIME);
    let mut before = measure(connect(), window / 2);
    let scenarios = arguments
        .scenarios
        .as_deref()
        .filter(|named| !named.is_empty())
        .unwrap_or(Scenario::value_variants());
    for (number, scenario) in scenarios.iter().enumerate() {
        let duration = if scenario.has_long_commands() { window * 2 } else { window };
        let name = scenario.to_possible_value().expect("every scenario has a name");
        print_line(&format!("{}, {duration:?}", name.get_name()));
        let users = connect();
        let (loaded, (runs, throughput)) = match scenario.work() {
            Work::User { request, fuel, callers } => {
                let steps = steps_for(cluster, GROUP, fuel).await;
                // A new user has no debt, and starts in the fast lane.
                let user = run_on(&background, User::connect(cluster, &format!("careless-{number}")));
                let careless = CarelessUser::start(background.handle(), &user, request, steps, callers);
                (measure(users, duration), careless.stop().await)
            }
            Work::Tenant { uses_messages } => {
                let careless = CarelessTenant::start(cluster, groups, uses_messages).await;
                (measure(users, duration), careless.stop().await)
            }
        };
        // Work that is left over would inflate the baseline.
        sleep(THROTTLE_RELEASE_TIME).await;
        let after = measure(connect(), window / 2);
        report(&mut goals, [&before, &loaded, &after]);
        // A load that fails would meet every other goal.
        goals.require(&throughput, runs > 1);
        before = after;
    }
    prompt.shutdown_background();
    background.shutdown_background();
    goals.finish()
}

/// Runs `work` so that its connections and tasks belong to `runtime`.
fn run_on<T>(runtime: &Runtime, work: impl Future<Output = T>) -> T {
    block_in_place(|| runtime.block_on(work))
}

fn report(goals: &mut Goals, all @ [before, loaded, after]: [&Window; 3]) {
    for (kind, label) in ["commands", "live updates"].into_iter().enumerate() {
        let latencies = |windows: &[&Window]| -> Vec<Duration> {
            let samples = windows.iter().flat_map(|window| &window.samples);
            samples.map(|sample| sample[kind].clone().unwrap_or(DEADLINE)).collect()
        };
        let summary = |latencies: &[Duration]| {
            [50, 99, 100]
                .map(|percent| format!("{:.1}", milliseconds(percentile(latencies, percent))))
                .join(" / ")
        };
        let (quiet, busy) = (latencies(&[before, after]), latencies(&[loaded]));
        let label = format!("{label}: {} and {}; ratio of p99", summary(&quiet), summary(&busy));
        goals.require_at_most(&label, ratio(percentile(&busy, 99), percentile(&quiet, 99)), P99_RATIO_MAX, 2);
    }
    let results = all.iter().flat_map(|window| &window.samples).flatten();
    let failures: Vec<_> = results.filter_map(|result| result.as_ref().err()).collect();
    goals.require_zero("failed commands and updates", failures.len());
    if !failures.is_empty() {
        print_line(&format!("  reasons: {:?}", BTreeSet::from_iter(failures)));
    }
    let (samples, stolen) = (all.map(|window| window.samples.len()), all.map(|window| window.stolen));
    print_line(&format!("  before, during and after: {samples:?} samples, {stolen:?} of CPU steal"));
}
