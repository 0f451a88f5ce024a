//! The measured tenant, which submits commands at a steady rate and records their latency.

use super::runtimes;
use crate::{figures::percentile, process::stolen_time};
use quorate_client::{Client, ClientConfig};
use std::time::{Duration, Instant};
use tokio::{runtime::Runtime, task::JoinSet};

const GROUP: &str = "test/steady";
/// The client's deadline for one command, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The interval at which the commands that are due are submitted.
const TICK: Duration = Duration::from_millis(1);
const KEYS: u32 = 1_000;
/// A second with more CPU steal than this counts as disturbed, because its p99 would reflect the hypervisor.
/// The kernel counts steal in units of this size.
const STEAL_MAX: Duration = Duration::from_millis(10);

/// The rate and duration of one round.
#[derive(Clone, Copy)]
pub(super) struct Schedule {
    /// Commands per second.
    pub(super) rate: u32,
    /// The number of seconds to measure.
    pub(super) seconds: usize,
    /// The maximum number of extra seconds that replace disturbed ones.
    pub(super) spare_seconds: usize,
}

/// The results of one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Round {
    pub(super) median: Duration,
    pub(super) p99: Duration,
    /// The number of disturbed seconds that were excluded.
    pub(super) excluded: usize,
    /// The number of disturbed seconds that were included, because the spare seconds ran out.
    pub(super) disturbed: usize,
}

struct SecondSample {
    stolen: Duration,
    /// The latencies of the commands that were due in this second.
    latencies: Vec<Duration>,
}

/// The measured tenant's client. It stands in for a remote client, which gets a core as soon as a reply
/// arrives however busy the nodes are, so its threads use short scheduler time slices.
pub(super) struct SteadyTenant {
    runtime: Runtime,
    client: Client,
}

impl SteadyTenant {
    pub(super) async fn start(addresses: Vec<String>) -> Self {
        let runtime = runtimes::prompt();
        let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
        let connecting = runtime.spawn(Client::connect_with(addresses, config));
        let client = connecting.await.expect("the task does not panic").expect("the client connects");
        Self { runtime, client }
    }

    pub(super) async fn measure(&self, schedule: Schedule) -> Round {
        let measuring = self.runtime.spawn(run_open_loop(self.client.clone(), schedule));
        least_disturbed(measuring.await.expect("the task does not panic"), schedule.seconds)
    }

    /// Shuts down the client threads.
    pub(super) fn shut_down(self) {
        self.runtime.shutdown_background();
    }
}

/// Submits commands in an open loop until there are enough undisturbed seconds, or the spare seconds run out.
/// Latency counts from the time a command was due, which avoids coordinated omission.
async fn run_open_loop(client: Client, schedule: Schedule) -> Vec<SecondSample> {
    let (start, mut stolen_before) = (Instant::now(), stolen_time());
    let (mut seconds, mut undisturbed, mut number) = (Vec::new(), 0, 0);
    let mut ticks = tokio::time::interval(TICK);
    while undisturbed < schedule.seconds && seconds.len() < schedule.seconds + schedule.spare_seconds {
        let mut running = JoinSet::new();
        for _ in 0..schedule.rate {
            number += 1;
            let due = start + Duration::from_secs(1) * number / schedule.rate;
            while Instant::now() < due {
                ticks.tick().await;
            }
            let (client, command) = (client.clone(), format!("put key-{} value", number % KEYS));
            running.spawn(async move {
                client.submit(GROUP, command).await.expect("the measured tenant's commands succeed");
                due.elapsed()
            });
        }
        let stolen = stolen_time() - stolen_before;
        stolen_before += stolen;
        undisturbed += usize::from(stolen <= STEAL_MAX);
        seconds.push((stolen, running));
    }
    let mut samples = Vec::new();
    for (stolen, running) in seconds {
        samples.push(SecondSample { stolen, latencies: running.join_all().await });
    }
    samples
}

/// Summarizes the `count` seconds with the least CPU steal. Latency never affects the selection.
fn least_disturbed(mut seconds: Vec<SecondSample>, count: usize) -> Round {
    seconds.sort_by_key(|second| second.stolen);
    let excluded = seconds.len().saturating_sub(count);
    seconds.truncate(count);
    let disturbed = seconds.iter().filter(|second| second.stolen > STEAL_MAX).count();
    let latencies: Vec<_> = seconds.into_iter().flat_map(|second| second.latencies).collect();
    Round { median: percentile(&latencies, 50), p99: percentile(&latencies, 99), excluded, disturbed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_second_samples_are_excluded_for_high_cpu_steal_not_for_high_latency() {
        let milliseconds = Duration::from_millis;
        let round = |count| {
            let seconds = [(300, 90), (0, 40), (20, 2), (10, 3)].map(|(stolen, time)| SecondSample {
                stolen: milliseconds(stolen),
                latencies: vec![milliseconds(time)],
            });
            least_disturbed(seconds.into(), count)
        };
        assert_eq!(
            round(2),
            Round { p99: milliseconds(40), excluded: 2, disturbed: 0, median: milliseconds(3) }
        );
        assert_eq!(
            round(4),
            Round { p99: milliseconds(90), excluded: 0, disturbed: 2, median: milliseconds(3) }
        );
    }
}
