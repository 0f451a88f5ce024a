//! Renders the manual's picture of the dashboard, from the metrics of a cluster in which a node is killed and
//! restarted.

mod load;
mod panels;
mod prometheus;

use crate::figures::{log_progress, print_line};
use prometheus::Prometheus;
use quorate_end_to_end::{Cluster, wait};
use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::time::sleep;

const DASHBOARD_PATH: &str = "observability/dashboard.json";
const PICTURE_PATH: &str = "docs/operate/dashboard.svg";
/// The duration of each phase: all nodes up, one node down, and all nodes up again.
const PHASE_DURATION: Duration = Duration::from_secs(40);
const KILLED_NODE: u64 = 2;

pub(crate) async fn run() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let dashboard = fs::read(repository.join(DASHBOARD_PATH)).expect("the dashboard can be read");
    let mut cluster = Cluster::start().await;
    let _callers = load::start(&cluster).await;
    let prometheus = Prometheus::start(&cluster);
    wait::until("Prometheus has scraped every node", async || {
        let up = prometheus.query("up == 1", now() - 1, now())?;
        if up.len() == cluster.nodes().len() { Ok(()) } else { Err(format!("{up:?}")) }
    })
    .await;

    let start = now();
    log_progress(&format!(
        "node {KILLED_NODE} will be killed and restarted; running for {} s",
        3 * PHASE_DURATION.as_secs()
    ));
    sleep(PHASE_DURATION).await;
    cluster.node_mut(KILLED_NODE).kill();
    sleep(PHASE_DURATION).await;
    cluster.node_mut(KILLED_NODE).start();
    sleep(PHASE_DURATION).await;
    let end = now();
    let svg = panels::draw(&dashboard, start, end, |expression| {
        let series = prometheus.query(expression, start, end);
        series.unwrap_or_else(|error| panic!("{expression}: {error}"))
    });
    fs::write(repository.join(PICTURE_PATH), svg).expect("the picture can be written");
    print_line(&format!("wrote {PICTURE_PATH} from {DASHBOARD_PATH}"));
}

/// Returns the seconds since the Unix epoch.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after 1970").as_secs()
}
