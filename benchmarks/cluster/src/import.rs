//! Measures `quorate table import`, and compares it with a command of the plugin that writes the same rows.

use crate::{figures::print_line, goals::Goals};
use clap::{Args, value_parser};
use quorate_client::{ClientConfig, Outcome};
use quorate_end_to_end::Cluster;
use serde_json::json;
use std::{
    fs,
    process::ExitCode,
    time::{Duration, Instant},
};

const CITIES: u64 = 100;
const ROWS_PER_COMMAND: u64 = 500;
/// The goal for a million rows.
const SECONDS_MAX: f64 = 60.0;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The number of rows, in thousands
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(1..))]
    thousands: u64,
}

pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let rows = arguments.thousands * 1_000;
    let cluster = Cluster::start().await;
    cluster.upload("probe-rust").await;
    let city = |id: u64| format!("city{}", id / ROWS_PER_COMMAND % CITIES);
    let csv =
        (0..rows).map(|id| format!("{id},{},s{},{id},{},c{id}\n", city(id), id % 10, id.is_multiple_of(2)));
    let indexed = import(&cluster, "orders", "key,routing_key,status,total,paid,code\n", csv).await;
    let lines = (0..rows).map(|id| {
        format!(
            "{}\n",
            json!({"routing_key": city(id), "key": ["name", id], "value": {"value": format!("{id:0100}")}})
        )
    });
    let plain = import(&cluster, "rows", "", lines).await;

    cluster.create("filled", "probe-rust").await;
    let config = ClientConfig { deadline: Duration::from_secs(60), ..ClientConfig::default() };
    let (group, start) = (cluster.client(config).expect("a client").group("test/filled"), Instant::now());
    for first in (0..rows / ROWS_PER_COMMAND).map(|command| command * ROWS_PER_COMMAND) {
        let args = json!({"route": city(first), "start": first, "count": ROWS_PER_COMMAND});
        let filled = group.submit(json!({"method": "fillOrders", "args": args}).to_string()).await;
        assert!(matches!(filled.expect("acknowledged").outcome, Outcome::Reply(_)));
    }
    let filled = start.elapsed().as_secs_f64();

    print_line(&format!(
        "the import with indexes takes {:.2} times as long as a command that generates the rows ({filled:.1} s)",
        indexed / filled
    ));
    let mut goals = Goals::default();
    for (label, seconds) in [("JSON Lines without indexes", plain), ("CSV with three indexes", indexed)] {
        let label = format!("seconds for a million rows, from {label}");
        goals.require_at_most(&label, seconds * 1e6 / rows as f64, SECONDS_MAX, 1);
    }
    goals.finish()
}

/// Imports the lines into a new group, and returns the seconds that it took.
async fn import(cluster: &Cluster, table: &str, header: &str, lines: impl Iterator<Item = String>) -> f64 {
    let mut text = header.to_owned();
    let rows = lines.map(|line| text += &line).count();
    let file = cluster.directory().join(table);
    fs::write(&file, text).expect("the directory is writable");
    cluster.create(table, "probe-rust").await;
    let start = Instant::now();
    let output = cluster.quorate(&[
        "table",
        "import",
        &format!("test/{table}"),
        table,
        &file.to_string_lossy(),
        "--output=json",
    ]);
    assert_eq!(output.json()["added"], rows);
    start.elapsed().as_secs_f64()
}
