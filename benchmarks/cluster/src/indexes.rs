//! Measures the secondary indexes of the Rust probe: their build on existing rows, and the fuel of lookups.

use crate::{
    figures::{log_progress, milliseconds, percentile, print_line, ratio},
    goals::Goals,
};
use clap::{Args, value_parser};
use quorate_client::{Client, ClientConfig, Consistency, Outcome};
use quorate_end_to_end::{Cluster, quorate};
use quorate_guests::typed_store;
use serde_json::{Value, json};
use std::{
    cell::Cell,
    process::ExitCode,
    time::{Duration, Instant},
};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

const SMALL_GROUP: &str = "test/small";
const LARGE_GROUP: &str = "test/large";
const SMALL_ROWS: i64 = 1_000;
/// The routing key of all rows.
const ROUTE: &str = "r";
const ROWS_PER_COMMAND: u16 = 2_000;
/// The client's deadline for one request, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// How long command latency is measured before and after the build.
const BASELINE_DURATION: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The goal for the fuel of a lookup in the large table, relative to the small one.
const FUEL_RATIO_MAX: f64 = 1.1;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The number of rows in the large table
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(i64).range(SMALL_ROWS..))]
    rows: i64,
    /// How long to wait for a build, in seconds
    #[arg(long, default_value_t = 900, value_parser = value_parser!(u64).range(1..))]
    build_seconds_max: u64,
}

/// The plugin that a group runs before or after its upgrade.
#[derive(Clone, Copy)]
enum Plugin {
    Editor,
    Probe,
}

pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let Arguments { rows, build_seconds_max } = *arguments;
    let cluster = Cluster::start().await;
    cluster.upload("probe-rust").await;
    cluster.upload_bytes(1, "test/editor@1", &typed_store::editor()).await.expect("uploaded");
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("valid addresses");
    log_progress(&format!("writing {rows} rows"));
    for (group, rows) in [(SMALL_GROUP, SMALL_ROWS), (LARGE_GROUP, rows)] {
        cluster.create(group.trim_start_matches("test/"), "editor").await;
        write_rows(&client, group, rows).await;
    }
    upgrade(&cluster, SMALL_GROUP).await;
    timeout(DEADLINE, wait_for_build(&client, SMALL_GROUP)).await.expect("the small table's build ends");
    let ((), before) = with_commands(&client, SMALL_GROUP, Plugin::Probe, sleep(BASELINE_DURATION)).await;

    log_progress("building the indexes");
    let start = Instant::now();
    let build = async {
        upgrade(&cluster, LARGE_GROUP).await;
        timeout(Duration::from_secs(build_seconds_max), wait_for_build(&client, LARGE_GROUP)).await
    };
    let (built, during) = with_commands(&client, LARGE_GROUP, Plugin::Editor, build).await;
    let seconds = start.elapsed().as_secs_f64();
    print_line(&format!(
        "p99 command latency during the upgrade and the build, relative to before: {:.1}",
        ratio(percentile(&during, 99), percentile(&before, 99))
    ));
    print_phase("before", &before);
    print_phase("during the upgrade and the build", &during);
    if built.is_err() {
        print_line(&format!("the build did not end within {build_seconds_max} s: raise --build-seconds-max"));
        return ExitCode::FAILURE;
    }
    let ((), after) = with_commands(&client, LARGE_GROUP, Plugin::Probe, sleep(BASELINE_DURATION)).await;
    print_phase("after", &after);
    print_line(&format!(
        "building three indexes on {rows} rows took {seconds:.1} s, at {:.0} rows per second",
        rows as f64 / seconds
    ));

    print_line(&format!("fuel of a lookup in {rows} rows, relative to {SMALL_ROWS} rows:"));
    let small = lookup_fuel(&client, SMALL_GROUP, SMALL_ROWS).await;
    let large = lookup_fuel(&client, LARGE_GROUP, rows).await;
    let mut goals = Goals::default();
    for ((label, small), (_, large)) in small.into_iter().zip(large) {
        let label = format!("{label} ({large} and {small})");
        goals.require_at_most(&label, large as f64 / small as f64, FUEL_RATIO_MAX, 2);
    }
    goals.finish()
}

/// Writes rows without index entries to a group that runs the editor.
async fn write_rows(client: &Client, group: &str, rows: i64) {
    for start in (0..rows).step_by(ROWS_PER_COMMAND.into()) {
        let ids = start..rows.min(start + i64::from(ROWS_PER_COMMAND));
        submit(client, group, typed_store::fill_orders(ROUTE.as_bytes(), ids)).await;
    }
}

async fn submit(client: &Client, group: &str, command: Vec<u8>) {
    let submitted = client.submit(group, command).await.expect("acknowledged");
    assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
}

fn request(method: &str, mut args: Value) -> Vec<u8> {
    args["route"] = json!(ROUTE);
    json!({"method": method, "args": args}).to_string().into_bytes()
}

async fn upgrade(cluster: &Cluster, group: &'static str) {
    let servers = cluster.addresses().join(",");
    let arguments = ["group", "upgrade", group, "test/probe-rust@1", "--timeout", "60s"];
    let output = spawn_blocking(move || quorate(&servers, &arguments, "")).await.expect("the command runs");
    assert_eq!(output.code, 0, "{output:?}");
}

/// Returns the result and the fuel of a lookup, or `None` while its index is being built.
async fn look_up(client: &Client, group: &str, method: &str, args: Value) -> Option<(Value, u64)> {
    let queried =
        client.query(group, request(method, args), Consistency::Linearizable).await.expect("answered");
    let parse = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).expect("JSON");
    match &queried.outcome {
        Outcome::Reply(result) => Some((parse(result), queried.fuel)),
        Outcome::Rejection(rejection) if parse(rejection)["code"] == "INDEX_BUILDING" => None,
        other => panic!("{method}: {other:?}"),
    }
}

async fn wait_for_build(client: &Client, group: &str) {
    while look_up(client, group, "orderByCode", json!({"code": "c1"})).await.is_none() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the label and the fuel of each kind of lookup, in the middle of a table of this size.
async fn lookup_fuel(client: &Client, group: &str, rows: i64) -> Vec<(&'static str, u64)> {
    let id = rows / 2;
    let by_code = json!({"code": format!("c{id}")});
    let by_status = json!({"status": format!("s{}", id % 10), "gte": id.to_string(), "limit": 10});
    let mut fuels = Vec::new();
    for (label, method, args, pointer) in [
        ("one row by a unique index", "orderByCode", by_code, "/total"),
        ("a page of 10 rows from a bound", "ordersByStatus", by_status, "/rows/0/value/total"),
    ] {
        let (result, fuel) = look_up(client, group, method, args).await.expect("the index is built");
        assert_eq!(result.pointer(pointer), Some(&json!(id.to_string())), "{result}");
        fuels.push((label, fuel));
    }
    fuels
}

/// Runs `work` while one caller keeps writing the first row, with the commands of `plugin` until the group is
/// upgraded. The probe's commands change an indexed field. Returns the result of `work`, and each command's latency.
async fn with_commands<T>(
    client: &Client,
    group: &str,
    mut plugin: Plugin,
    work: impl Future<Output = T>,
) -> (T, Vec<Duration>) {
    let is_done = Cell::new(false);
    let work = async {
        let result = work.await;
        is_done.set(true);
        result
    };
    let commands = async {
        let mut latencies = Vec::new();
        while !is_done.get() {
            let order =
                json!({"status": "open", "total": latencies.len().to_string(), "paid": true, "code": "c0"});
            let command = match plugin {
                Plugin::Editor => typed_store::fill_orders(ROUTE.as_bytes(), 0..1),
                Plugin::Probe => request("putOrder", json!({"id": 0, "order": order})),
            };
            let sent = Instant::now();
            let outcome = client.submit(group, command).await.expect("acknowledged").outcome;
            latencies.push(sent.elapsed());
            match (outcome, plugin) {
                (Outcome::Reply(_), _) => {}
                // This is the first command after the upgrade's entry.
                (Outcome::Rejection(_), Plugin::Editor) => plugin = Plugin::Probe,
                (other, _) => panic!("{other:?}"),
            }
        }
        latencies
    };
    tokio::join!(work, commands)
}

fn print_phase(label: &str, latencies: &[Duration]) {
    let [p50, p99, worst] = [50, 99, 100].map(|percent| milliseconds(percentile(latencies, percent)));
    print_line(&format!(
        "  {label}: {} commands, p50 {p50:.1} ms, p99 {p99:.1} ms, worst {worst:.1} ms",
        latencies.len()
    ));
}
