//! Measures the overhead of metrics: CPU time per command, and the cost of scraping a node with many groups.

use crate::{
    figures::{line, milliseconds, percentile, say, spread},
    groups,
    loaded_cluster::{Callers, Loaded},
};
use clap::Args;
use futures::{FutureExt, future};
use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::{Cluster, Settings, binary, plain_http::ask};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// The duration of the load on each node before the measurement.
const WARM_UP: Duration = Duration::from_secs(2);
const VALUE_BYTES: usize = 256;
/// The client's deadline for one request, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
const SCRAPES: usize = 20;
/// How long command latency is measured without scrapes.
const QUIET: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of concurrent callers, each waiting for a reply before its next command
    #[arg(long, default_value_t = 256)]
    callers: usize,
    /// Number of alternating rounds with and without metrics
    #[arg(long, default_value_t = 10)]
    rounds: usize,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Number of groups on the scraped node; 0 skips the scrape
    #[arg(long, default_value_t = 10_000)]
    groups: usize,
}

pub(crate) async fn run(arguments: &Arguments) {
    commands(arguments).await;
    if arguments.groups > 0 {
        scrapes(arguments.groups).await;
    }
}

fn one_node(configuration: &str) -> Settings {
    Settings { nodes: 1, configuration: configuration.to_owned(), ..Settings::default() }
}

async fn commands(arguments: &Arguments) {
    let mut nodes = Vec::new();
    for configuration in ["", "[limits]\nmetrics_of_requests = false\n"] {
        let callers = Callers::Waiting(arguments.callers);
        let mut loaded = Loaded::start_with(&one_node(configuration), &binary(), callers, VALUE_BYTES).await;
        loaded.run(WARM_UP).await;
        nodes.push(loaded);
    }
    let (mut with, mut without, mut added) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..arguments.rounds.max(1) {
        say(&format!("round {} of {}", round + 1, arguments.rounds));
        let mut used = [0.0; 2];
        // Alternate which node goes first.
        for turn in 0..2 {
            let which = (round + turn) % 2;
            used[which] = nodes[which].run(Duration::from_secs(arguments.seconds.max(1))).await.nodes_us();
        }
        with.push(used[0]);
        without.push(used[1]);
        added.push((used[0] / used[1] - 1.0) * 100.0);
    }
    line(&format!(
        "CPU time per command in µs, median (min to max): with metrics {}, without {}",
        spread(&with, 1),
        spread(&without, 1)
    ));
    line(&format!("metrics add {} percent (goal: 2)", spread(&added, 1)));
}

async fn scrapes(groups: usize) {
    let cluster = Cluster::start_with(one_node("")).await;
    cluster.upload("kv").await;
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("valid addresses");
    say(&format!("creating {groups} groups"));
    let names = (0..groups).map(|number| format!("test/scraped-{number}"));
    groups::create(&client, "test/kv@1", names).await;
    let (mut took, mut bytes) = (Vec::new(), 0);
    let alone = replies_during(&client, sleep(QUIET)).await;
    let scrapes = async {
        for _ in 0..SCRAPES {
            let begun = Instant::now();
            let told = ask(cluster.node(1).address(), "GET /metrics", "", b"").await;
            took.push(begun.elapsed());
            assert_eq!(told.status, 200, "{}", told.head);
            bytes = told.body.len();
        }
    };
    let beside = replies_during(&client, scrapes).await;
    let [median, most] = [50, 100].map(|percent| milliseconds(percentile(&took, percent)));
    line(&format!(
        "a scrape of a node with {groups} groups: {median:.1} ms, at most {most:.1} ms (goal: 100), {bytes} bytes"
    ));
    let [beside, alone] = [beside, alone].map(|replies| milliseconds(percentile(&replies, 99)));
    line(&format!("p99 command latency: {beside:.1} ms during scrapes, {alone:.1} ms without"));
}

/// Submits commands from one caller until `work` completes, and returns their latencies.
async fn replies_during(client: &Client, work: impl Future<Output = ()>) -> Vec<Duration> {
    let is_done = Cell::new(false);
    let calls = async {
        let mut took = Vec::new();
        while !is_done.get() {
            let sent = Instant::now();
            client.submit("test/scraped-0", "put key value").await.expect("a reply");
            took.push(sent.elapsed());
        }
        took
    };
    future::join(work.map(|()| is_done.set(true)), calls).await.1
}
