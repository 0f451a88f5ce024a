//! Benchmarks idle groups: creation time, CPU and memory while they hibernate, and wake-up latency.

use crate::{
    figures::{line, milliseconds, percentile, ratio, say},
    groups, process,
};
use clap::{Args, ValueEnum};
use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::Cluster;
use std::time::{Duration, Instant};

/// The client's deadline for one request, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The maximum number of groups whose wake-up latency is measured.
const WOKEN: u64 = 300;
/// The interval between polls of the replica counts.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// How long to wait for all replicas to start, or to hibernate.
const SLEEP_PATIENCE: Duration = Duration::from_secs(120);

/// The kind of plugin that the groups run.
#[derive(Clone, Copy, Default, ValueEnum)]
enum Machine {
    /// A store machine, `kv`: holds no instance while it is idle
    #[default]
    Store,
    /// A memory machine, `counter`: its state is in the memory of an instance
    Memory,
}

impl Machine {
    fn plugin(self) -> &'static str {
        match self {
            Self::Store => "kv",
            Self::Memory => "counter",
        }
    }

    fn command(self) -> &'static str {
        match self {
            Self::Store => "put key value",
            Self::Memory => "add 1",
        }
    }
}

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of groups, each with a replica on all three nodes
    #[arg(long, default_value_t = 1000)]
    groups: u64,
    /// Plugin that the groups run
    #[arg(long, value_enum, default_value_t)]
    machine: Machine,
    /// How long to measure the nodes while all groups hibernate, in seconds
    #[arg(long, default_value_t = 10)]
    idle_seconds: u64,
}

pub(crate) async fn run(arguments: &Arguments) {
    let cluster = Cluster::start().await;
    let machine = arguments.machine;
    cluster.upload(machine.plugin()).await;
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("valid addresses");
    // Create and use one group first, so that one-time costs are part of the baseline.
    cluster.create("first", machine.plugin()).await;
    cluster.reply("first", machine.command()).await;
    let processes: Vec<u32> = cluster.nodes().iter().filter_map(quorate_end_to_end::Node::process).collect();
    let resident = || processes.iter().map(|process| process::resident_bytes(*process)).collect::<Vec<_>>();
    let cpu = || processes.iter().map(|process| process::cpu_time(*process)).collect::<Vec<_>>();
    let empty = resident();

    say(&format!("creating {} groups", arguments.groups));
    let (begun, cpu_before) = (Instant::now(), cpu());
    let names = (0..arguments.groups).map(|number| format!("test/idle-{number}"));
    groups::create(&client, &format!("test/{}@1", machine.plugin()), names).await;
    let created = begun.elapsed();
    let all = usize::try_from(arguments.groups).expect("the group count fits in usize");
    let running = until(&client, &cluster, "replicas are running", |counts| counts.running >= all).await;
    let ready = begun.elapsed();
    let spent: Vec<String> =
        cpu().iter().zip(&cpu_before).map(|(now, then)| cores(*now - *then, ready)).collect();
    line(&format!(
        "creating {} groups: {:.1} s until the last response, {:.1} s until all replicas were running; \
         cores used: {}",
        arguments.groups,
        created.as_secs_f64(),
        ready.as_secs_f64(),
        spent.join(", ")
    ));
    if !running {
        return line("not all replicas started; skipping the remaining measurements");
    }
    let asleep = until(&client, &cluster, "replicas are hibernating", |counts| counts.asleep >= all).await;
    if !asleep {
        line("not all replicas are hibernating; the following results include active ones");
    }

    let (watched, cpu_before) = (Instant::now(), cpu());
    tokio::time::sleep(Duration::from_secs(arguments.idle_seconds)).await;
    let watched = watched.elapsed();
    let idle: Vec<String> =
        cpu().iter().zip(&cpu_before).map(|(now, then)| cores(*now - *then, watched)).collect();
    line(&format!("cores used per node while all groups hibernate: {} (goal: 0.020)", idle.join(", ")));
    let held: Vec<String> = resident()
        .iter()
        .zip(&empty)
        .map(|(now, then)| format!("{:.1}", now.saturating_sub(*then) as f64 / 1024.0 / all as f64))
        .collect();
    line(&format!("memory per hibernating replica on each node, in KiB: {} (goal: 16)", held.join(", ")));
    replies(&client, machine, arguments.groups).await;
}

/// Formats the CPU time `used` during `elapsed` as a number of cores.
fn cores(used: Duration, of: Duration) -> String {
    format!("{:.3}", ratio(used, of))
}

/// Replica counts, each the minimum over all nodes.
pub(crate) struct Counts {
    running: usize,
    pub(crate) asleep: usize,
}

/// Counts the replicas of the groups named `test/idle-*`.
pub(crate) async fn counts(client: &Client, cluster: &Cluster) -> Counts {
    let mut counts = Counts { running: usize::MAX, asleep: usize::MAX };
    for address in cluster.addresses() {
        let status = client.node_status_at(&address).await.expect("the node answers");
        let idle = || status.replicas.iter().filter(|replica| replica.group_name.starts_with("test/idle-"));
        let running = idle().filter(|replica| replica.applied > 0).count();
        let asleep = idle().filter(|replica| replica.asleep).count();
        counts = Counts { running: counts.running.min(running), asleep: counts.asleep.min(asleep) };
    }
    counts
}

/// Polls the replica counts until `is_done` accepts them. Returns `false` after `WAIT_TIMEOUT`.
async fn until(client: &Client, cluster: &Cluster, what: &str, is_done: impl Fn(&Counts) -> bool) -> bool {
    let begun = Instant::now();
    loop {
        let counts = counts(client, cluster).await;
        if is_done(&counts) {
            return true;
        }
        say(&format!("waiting until all {what}: {} running, {} hibernating", counts.running, counts.asleep));
        if begun.elapsed() > SLEEP_PATIENCE {
            return false;
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

/// Measures the latency of the first request to hibernating groups, and compares it with that of the second.
async fn replies(client: &Client, machine: Machine, groups: u64) {
    let (mut first, mut second) = (Vec::new(), Vec::new());
    let step = groups.div_ceil(WOKEN).max(1);
    for number in (0..groups).step_by(usize::try_from(step).expect("the step fits in usize")) {
        for times in [&mut first, &mut second] {
            let asked = Instant::now();
            client.submit(&format!("test/idle-{number}"), machine.command()).await.expect("a reply");
            times.push(asked.elapsed());
        }
    }
    let [p50, p99] = [50, 99].map(|percent| percentile(&first, percent));
    line(&format!(
        "latency of the first request to {} hibernating groups: p50 {:.1} ms, p99 {:.1} ms (goal: 20); \
         {:.2} and {:.2} times that of the second",
        first.len(),
        milliseconds(p50),
        milliseconds(p99),
        ratio(p50, percentile(&second, 50)),
        ratio(p99, percentile(&second, 99))
    ));
}
