//! What one tenant feels of another: the p99 of its steady commands beside each thing that many groups of the
//! other can do to the same nodes, and beside a program that is no node and uses as much of the machine.

mod busy;
mod load;
pub(crate) mod program;

use crate::figures::{line, milliseconds, percentile, ratio, say, spread};
use busy::BusyTenant;
use clap::Args;
use load::Load;
use program::{Rate, Used};
use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::Cluster;
use quorate_runtime::drive_in_short_turns;
use std::time::{Duration, Instant};
use tokio::{
    runtime::{Builder, Runtime},
    task::JoinSet,
    time::sleep,
};

const GROUP: &str = "test/steady";
/// How long a client tries one command.
const DEADLINE: Duration = Duration::from_secs(60);
/// The time that a load has to become all that it can be.
const WARM_UP: Duration = Duration::from_secs(1);
/// The time behind which the other tenant gives way no longer.
const GIVES_WAY_FOR: Duration = Duration::from_millis(3_500);
/// How often commands are submitted that are due.
const TICK: Duration = Duration::from_millis(1);
const KEYS: u32 = 1_000;

#[derive(Args)]
pub(crate) struct Arguments {
    /// What the other tenant does
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Load::ALL)]
    loads: Vec<Load>,
    /// Groups of the other tenant
    #[arg(long, default_value_t = 64)]
    groups: usize,
    /// Commands a second of the tenant that is measured
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// How often each load is measured, each time behind a quiet round
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// How long a round takes, in seconds
    #[arg(long, default_value_t = 5)]
    seconds: u64,
}

pub(crate) async fn run(arguments: &Arguments) {
    let cluster = Cluster::start().await;
    for plugin in ["kv", "faulty"] {
        cluster.upload(plugin).await;
    }
    cluster.create("steady", "kv").await;
    let steady = SteadyTenant::start(cluster.addresses()).await;
    let busy = BusyTenant::start(cluster.addresses(), arguments.groups.max(2)).await;
    let (rate, time) = (arguments.rate.max(1), Duration::from_secs(arguments.seconds.max(1)));
    steady.measure(rate, WARM_UP).await;
    line(&format!(
        "p99 of {rate} commands a second, in ms: alone, beside a tenant with {} groups, and beside a program that uses \
         as much processor and disk; medians, least to most (goal: at most twice the first, or the last)",
        arguments.groups
    ));
    for load in &arguments.loads {
        say(&format!("{load}, {} rounds", arguments.rounds));
        let (mut alone, mut beside, mut program) = (Vec::new(), Vec::new(), Vec::new());
        let mut kept = 0.0;
        for round in 0..arguments.rounds.max(1) {
            let (p99, quiet) = used_meanwhile(&cluster, steady.measure(rate, time)).await;
            alone.push(p99);
            let work = busy.begin(*load).await;
            sleep(WARM_UP).await;
            let before = work.ended();
            let (p99, used) = used_meanwhile(&cluster, steady.measure(rate, time)).await;
            beside.push(p99);
            if round == 0 {
                let ended_beside = work.ended() - before;
                sleep(GIVES_WAY_FOR).await;
                let before = work.ended();
                sleep(time).await;
                kept = ended_beside as f64 / (work.ended() - before).max(1) as f64;
            }
            work.end().await;
            busy.settle().await;
            let mut programs = used.beyond(quiet).use_as_much(&cluster);
            sleep(WARM_UP).await;
            program.push(steady.measure(rate, time).await);
            for program in &mut programs {
                program.kill().and_then(|()| program.wait()).expect("it runs");
            }
        }
        let times = |rounds: &[Duration]| {
            spread(&rounds.iter().map(|round| milliseconds(*round)).collect::<Vec<_>>(), 1)
        };
        let over = |others: &[Duration]| {
            spread(&beside.iter().zip(others).map(|(one, other)| ratio(*one, *other)).collect::<Vec<_>>(), 1)
        };
        line(&format!(
            "  {load}: {}, {} and {}: {} times the first, {} times the last; the other tenant does {kept:.2} of what \
             it does alone",
            times(&alone),
            times(&beside),
            times(&program),
            over(&alone),
            over(&program)
        ));
    }
    busy.end();
    steady.runtime.shutdown_background();
}

/// What comes of this, and what the nodes use meanwhile.
async fn used_meanwhile<T>(cluster: &Cluster, work: impl Future<Output = T>) -> (T, Rate) {
    let before = Used::now(cluster).await;
    let done = work.await;
    (done, Used::now(cluster).await.since(&before))
}

/// The tenant that is measured. Its client stands for one elsewhere, which has a core as soon as an answer comes,
/// whatever the nodes do: so its threads take short turns.
struct SteadyTenant {
    runtime: Runtime,
    client: Client,
}

impl SteadyTenant {
    async fn start(addresses: Vec<String>) -> Self {
        let mut builder = Builder::new_multi_thread();
        drive_in_short_turns(&mut builder);
        let runtime = builder.enable_all().build().expect("threads");
        let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
        let connecting = runtime.spawn(Client::connect_with(addresses, config));
        let client = connecting.await.expect("it does not panic").expect("it answers");
        Self { runtime, client }
    }

    /// The p99 of so many commands a second.
    async fn measure(&self, rate: u32, time: Duration) -> Duration {
        let measuring = self.runtime.spawn(steady(self.client.clone(), rate, time));
        measuring.await.expect("it does not panic")
    }
}

/// Submits so many commands a second, whether or not others are answered, and says the p99 of their times. One
/// that is late because others take long counts from when it was due.
async fn steady(client: Client, rate: u32, time: Duration) -> Duration {
    let (begun, mut running) = (Instant::now(), JoinSet::new());
    let mut ticks = tokio::time::interval(TICK);
    for number in 0_u32.. {
        let due = begun + Duration::from_secs(1) * number / rate;
        if due >= begun + time {
            break;
        }
        while Instant::now() < due {
            ticks.tick().await;
        }
        let (client, command) = (client.clone(), format!("put key-{} value", number % KEYS));
        running.spawn(async move {
            client.submit(GROUP, command).await.expect("a neighbour is not refused");
            due.elapsed()
        });
    }
    percentile(&running.join_all().await, 99)
}
