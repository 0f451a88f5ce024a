//! Measures the throughput of each client library. They take turns incrementing the same counter on three
//! nodes.

use super::{
    Arguments, CALLERS,
    drivers::{self, Load},
    order, ratios,
};
use crate::{
    figures::{format_spread, log_progress, median, print_line},
    table::{Goal, Table},
};
use quorate_client_conformance::Client;
use quorate_end_to_end::Cluster;
use serde_json::json;
use std::time::Duration;

const RUST: &str = "Rust";
const ASYNCIO: &str = "Python asyncio";
const ASYNCIO_UNARY: &str = "Python asyncio, unary";
const HALF_OF_RUST: Goal = Goal::RatioAtLeast(0.5);
const BATCH_SPEEDUP_MIN: f64 = 3.0;

struct Variant {
    name: &'static str,
    driver: &'static str,
    session: bool,
    batch: bool,
    /// The number of unmeasured runs of the load before the first round. A JIT compiler shares the cores with
    /// the nodes, and needs several runs to finish.
    warm_up_turns: u32,
    goal: Goal,
}

impl Variant {
    const fn new(name: &'static str, driver: &'static str) -> Self {
        Self { name, driver, session: true, batch: true, warm_up_turns: 1, goal: Goal::None }
    }
}

const VARIANTS: [Variant; 9] = [
    Variant { session: false, ..Variant::new("Rust, no session", "RUST") },
    Variant { goal: HALF_OF_RUST, ..Variant::new("Go", "GO") },
    Variant::new(RUST, "RUST"),
    Variant { goal: HALF_OF_RUST, warm_up_turns: 8, ..Variant::new("Java", "JAVA") },
    Variant { goal: Goal::RatioAtLeast(0.3), warm_up_turns: 3, ..Variant::new("TypeScript", "TYPESCRIPT") },
    Variant { batch: false, ..Variant::new("TypeScript, over HTTP", "TYPESCRIPT") },
    Variant::new("Python, threads", "PYTHON"),
    Variant::new(ASYNCIO, "PYTHON_ASYNCIO"),
    Variant { batch: false, ..Variant::new(ASYNCIO_UNARY, "PYTHON_ASYNCIO") },
];

struct RunningVariant {
    variant: Variant,
    client: Client,
    /// Commands per second in each round.
    rates: Vec<f64>,
}

impl RunningVariant {
    /// Runs the load for `duration`, and returns the commands per second. Asserts that the counter has
    /// increased by the number of replies that the client reports.
    async fn measure_throughput(&self, duration: Duration) -> f64 {
        let counter = async || self.client.query("get").await.number();
        let before = counter().await;
        let completed =
            Load::new(&["add 1"], CALLERS, self.variant.session).run(&self.client, duration).await;
        assert_eq!(
            counter().await - before,
            completed.replies,
            "{}: each reply counts once",
            self.variant.name
        );
        completed.per_second
    }
}

pub(super) async fn run(arguments: &Arguments) {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("counter", "counter").await;
    let mut all = Vec::new();
    for variant in VARIANTS {
        let Some(driver) = drivers::start(variant.driver).await else {
            print_line(&format!(
                "{}: skipped, because QUORATE_DRIVER_{} is not set",
                variant.name, variant.driver
            ));
            continue;
        };
        log_progress(&format!("warming up {}", variant.name));
        let options = json!({"batch": variant.batch});
        let client = Client::connect(&driver, &cluster.addresses(), "test/counter", options).await;
        let running = RunningVariant { variant, client, rates: Vec::new() };
        for _ in 0..running.variant.warm_up_turns {
            running.measure_throughput(arguments.duration()).await;
        }
        all.push(running);
    }
    for round in 0..arguments.rounds {
        log_progress(&format!("throughput: round {} of {}", round + 1, arguments.rounds));
        for index in order(round, all.len()) {
            let rate = all[index].measure_throughput(arguments.duration()).await;
            all[index].rates.push(rate);
        }
    }
    report(&all);
}

fn report(all: &[RunningVariant]) {
    let rates = |name| all.iter().find(|running| running.variant.name == name).map(|running| &running.rates);
    let rust = rates(RUST).expect("`cargo xtask bench clients` provides the Rust driver");
    let mut table = Table::new(
        &format!("{CALLERS} callers increment one counter on three nodes, exactly once; median (min to max)"),
        &["client", "commands/s", "relative to Rust", "goal"],
    );
    for RunningVariant { variant, rates, .. } in all {
        let relative = ratios(rates, rust);
        let cells = [variant.name.to_owned(), format_spread(rates, 0)];
        table.row_with_goal(cells, median(&relative), format_spread(&relative, 2), variant.goal);
    }
    table.print();
    if let Some((batched, unary)) = rates(ASYNCIO).zip(rates(ASYNCIO_UNARY)) {
        let speedup = format_spread(&ratios(batched, unary), 1);
        print_line(&format!(
            "{ASYNCIO}, batched relative to unary: {speedup} (goal: at least {BATCH_SPEEDUP_MIN})"
        ));
    }
}
