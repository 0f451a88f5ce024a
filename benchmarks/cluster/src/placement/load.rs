//! An open-loop load whose acknowledged commands can be verified afterwards.

use super::Goals;
use crate::figures::{milliseconds, percentile, print_line};
use futures::{StreamExt, stream};
use quorate_client::{Client, Consistency};
use std::{
    collections::BTreeSet,
    ops::Range,
    time::{Duration, Instant},
};
use tokio::{
    task::{JoinHandle, JoinSet},
    time::interval,
};
use tokio_util::sync::CancellationToken;

/// The number of groups that are verified concurrently.
const READS_IN_FLIGHT: usize = 64;

/// The record of one command, which appends its sequence number to the value of a key.
struct Sample {
    number: usize,
    /// The time at which the command was scheduled. Latency counts from this time, which avoids coordinated
    /// omission.
    due: Instant,
    latency: Duration,
    is_acknowledged: bool,
}

pub(super) struct Load {
    client: Client,
    names: Vec<String>,
    key: &'static str,
    stop: CancellationToken,
    task: JoinHandle<Vec<Sample>>,
}

/// The commands of a finished load.
pub(super) struct Samples(Vec<Sample>);

impl Load {
    /// Sends `rate` commands per second to the groups in rotation.
    pub(super) fn start(client: Client, names: Vec<String>, key: &'static str, rate: u32) -> Self {
        let stop = CancellationToken::new();
        let task = tokio::spawn(send(client.clone(), names.clone(), key, rate, stop.clone()));
        Self { client, names, key, stop, task }
    }

    /// Stops the load, and checks that every acknowledged command is in its group's state.
    pub(super) async fn finish(self, goals: &mut Goals) -> Samples {
        let Self { client, names, key, stop, task } = self;
        stop.cancel();
        let samples = task.await.expect("the load does not panic");
        let reads = stream::iter(&names).map(|name| read_stored_numbers(&client, name, key));
        let stored: Vec<_> = reads.buffered(READS_IN_FLIGHT).collect().await;
        let acknowledged = || samples.iter().filter(|sample| sample.is_acknowledged);
        print_line(&format!("  {} of {} commands were acknowledged", acknowledged().count(), samples.len()));
        let lost =
            acknowledged().filter(|sample| !stored[sample.number % names.len()].contains(&sample.number));
        goals.require_zero("acknowledged commands that are lost or unreadable", lost.count());
        Samples(samples)
    }
}

async fn send(
    client: Client,
    names: Vec<String>,
    key: &'static str,
    rate: u32,
    stop: CancellationToken,
) -> Vec<Sample> {
    let (mut ticks, mut commands) = (interval(Duration::from_secs(1) / rate), JoinSet::new());
    for (number, name) in names.into_iter().cycle().enumerate() {
        let Some(due) = stop.run_until_cancelled(ticks.tick()).await else { break };
        let (client, due) = (client.clone(), due.into_std());
        commands.spawn(async move {
            // Boxed, because a finished task keeps its allocation until the load ends.
            let submitted = Box::pin(client.submit(&name, format!("merge {key} {number} ,"))).await;
            Sample { number, due, latency: due.elapsed(), is_acknowledged: submitted.is_ok() }
        });
    }
    commands.join_all().await
}

/// Returns the numbers of the commands in a group's state, or an empty set if it cannot be read.
async fn read_stored_numbers(client: &Client, name: &str, key: &str) -> BTreeSet<usize> {
    let queried = client.query(name, format!("get {key}"), Consistency::Linearizable).await;
    let Ok(quorate_client::Outcome::Reply(value)) = queried.map(|queried| queried.outcome) else {
        return BTreeSet::new();
    };
    String::from_utf8_lossy(&value).split(',').filter_map(|number| number.parse().ok()).collect()
}

impl Samples {
    /// Prints the latency of the commands that were due in a period, failed ones included, and returns its p99.
    pub(super) fn report(&self, label: &str, period: Range<Instant>) -> Duration {
        let due = || self.0.iter().filter(|sample| period.contains(&sample.due));
        let latencies: Vec<_> = due().map(|sample| sample.latency).collect();
        let [p50, p99, max] = [50, 99, 100].map(|percent| milliseconds(percentile(&latencies, percent)));
        let failed = due().filter(|sample| !sample.is_acknowledged).count();
        print_line(&format!(
            "  latency {label}: p50 {p50:.1} ms, p99 {p99:.1} ms, max {max:.0} ms; {failed} of {} failed",
            latencies.len()
        ));
        percentile(&latencies, 99)
    }
}
