//! Runs one round of closed-loop or open-loop load, and measures its throughput, latency and CPU time.

use crate::process;
use hdrhistogram::Histogram;
use quorate_client::{Client, ClientConfig, Outcome};
use std::{
    collections::BTreeMap,
    fmt,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// The significant digits of the latency histogram.
const HISTOGRAM_DIGITS: u8 = 3;
/// The interval at which an open loop submits the commands that are due.
const TICK: Duration = Duration::from_millis(1);

/// How load is generated.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Loop {
    /// Each caller waits for a reply before its next command.
    Closed { callers: usize },
    /// `rate` commands per second are submitted, without waiting for replies.
    Open { rate: u32 },
}

impl fmt::Display for Loop {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed { callers: 1 } => write!(formatter, "1 caller"),
            Self::Closed { callers } => write!(formatter, "{callers} callers"),
            Self::Open { rate } => write!(formatter, "{rate} commands/s"),
        }
    }
}

/// The system under test: the clients, groups and nodes that a round uses.
pub(crate) struct Subject {
    pub(crate) clients: Vec<Client>,
    pub(crate) groups: Vec<String>,
    /// The number of keys that each caller cycles through.
    pub(crate) keys: u64,
    pub(crate) value: String,
    /// The nodes' process IDs.
    pub(crate) nodes: Vec<u32>,
}

/// The results of one round.
pub(crate) struct Round {
    pub(crate) per_second: f64,
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    /// CPU time per command, in microseconds.
    pub(crate) client_us: f64,
    pub(crate) nodes_us: f64,
    /// Commands per log entry.
    pub(crate) per_entry: f64,
}

impl Round {
    /// Combines the results of several equally long runs into one round. Each latency percentile is the mean
    /// over the runs.
    pub(crate) fn from_parts(parts: &[Self]) -> Self {
        let count = parts.len() as f64;
        let sum = |metric: &dyn Fn(&Self) -> f64| parts.iter().map(metric).sum::<f64>();
        let commands = sum(&|part| part.per_second);
        Self {
            per_second: commands / count,
            p50: Duration::from_secs_f64(sum(&|part| part.p50.as_secs_f64()) / count),
            p99: Duration::from_secs_f64(sum(&|part| part.p99.as_secs_f64()) / count),
            client_us: sum(&|part| part.client_us * part.per_second) / commands,
            nodes_us: sum(&|part| part.nodes_us * part.per_second) / commands,
            per_entry: commands / sum(&|part| part.per_second / part.per_entry),
        }
    }
}

/// The latencies and log indexes of acknowledged commands.
struct RoundSamples {
    latencies_us: Histogram<u64>,
    /// The lowest and highest log index seen in each group.
    entries: BTreeMap<String, (u64, u64)>,
}

impl RoundSamples {
    fn new() -> Self {
        let latencies_us = Histogram::new(HISTOGRAM_DIGITS).expect("the precision is valid");
        Self { latencies_us, entries: BTreeMap::new() }
    }

    fn record(&mut self, group: &str, index: u64, latency: Duration) {
        let latency = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latencies_us.record(latency).expect("the histogram resizes automatically");
        if let Some((first, last)) = self.entries.get_mut(group) {
            (*first, *last) = ((*first).min(index), (*last).max(index));
        } else {
            self.entries.insert(group.to_owned(), (index, index));
        }
    }

    fn merge(&mut self, other: &Self) {
        self.latencies_us.add(&other.latencies_us).expect("the histogram resizes automatically");
        for (group, (first, last)) in &other.entries {
            let entries = self.entries.entry(group.clone()).or_insert((*first, *last));
            *entries = (entries.0.min(*first), entries.1.max(*last));
        }
    }
}

impl Subject {
    pub(crate) async fn round(&self, kind: Loop, batched: bool, time: Duration) -> Round {
        let clients: Vec<Client> = self.clients.iter().map(|client| with_batching(client, batched)).collect();
        let own_pid = std::process::id();
        let nodes = || self.nodes.iter().map(|node| process::cpu_time(*node)).sum::<Duration>();
        let (start, client_before, nodes_before) = (Instant::now(), process::cpu_time(own_pid), nodes());
        let samples = match kind {
            Loop::Closed { callers } => self.run_closed_loop(&clients, callers, time).await,
            Loop::Open { rate } => self.run_open_loop(&clients, rate, time).await,
        };
        let commands = samples.latencies_us.len() as f64;
        let per_command_us = |used: Duration| used.as_secs_f64() * 1_000_000.0 / commands;
        let entries: u64 = samples.entries.values().map(|(first, last)| last - first + 1).sum();
        let quantile = |part| Duration::from_micros(samples.latencies_us.value_at_quantile(part));
        Round {
            per_second: commands / start.elapsed().as_secs_f64(),
            p50: quantile(0.5),
            p99: quantile(0.99),
            client_us: per_command_us(process::cpu_time(own_pid).saturating_sub(client_before)),
            nodes_us: per_command_us(nodes().saturating_sub(nodes_before)),
            per_entry: commands / entries as f64,
        }
    }

    async fn run_closed_loop(&self, clients: &[Client], callers: usize, time: Duration) -> RoundSamples {
        let end = Instant::now() + time;
        let mut running = JoinSet::new();
        for caller in 0..callers {
            let (client, group) = (clients[caller % clients.len()].clone(), self.group(caller));
            let (keys, value) = (self.keys, self.value.clone());
            running.spawn(async move {
                let mut samples = RoundSamples::new();
                for number in 0.. {
                    let start = Instant::now();
                    if start >= end {
                        break;
                    }
                    let command = format!("put key-{caller}-{} {value}", number % keys);
                    let index = submit(&client, &group, command).await;
                    samples.record(&group, index, start.elapsed());
                }
                samples
            });
        }
        join_samples(running).await
    }

    /// Measures each command's latency from the time it was due, which avoids coordinated omission.
    async fn run_open_loop(&self, clients: &[Client], rate: u32, time: Duration) -> RoundSamples {
        let (start, mut running) = (Instant::now(), JoinSet::new());
        let mut samples = RoundSamples::new();
        let mut ticks = tokio::time::interval(TICK);
        let interval = Duration::from_secs(1) / rate.max(1);
        for number in 0_u32.. {
            let due = start + interval * number;
            if due >= start + time {
                break;
            }
            while Instant::now() < due {
                ticks.tick().await;
            }
            while let Some(finished) = running.try_join_next() {
                samples.merge(&finished.expect("no caller panics"));
            }
            let slot = usize::try_from(number).unwrap_or_default();
            let (client, group) = (clients[slot % clients.len()].clone(), self.group(slot));
            let command = format!("put key-{} {}", u64::from(number) % self.keys, self.value);
            running.spawn(async move {
                let index = submit(&client, &group, command).await;
                let mut samples = RoundSamples::new();
                samples.record(&group, index, due.elapsed());
                samples
            });
        }
        samples.merge(&join_samples(running).await);
        samples
    }

    fn group(&self, number: usize) -> String {
        self.groups[number % self.groups.len()].clone()
    }
}

fn with_batching(client: &Client, batched: bool) -> Client {
    client.with_config(ClientConfig { batches: batched, ..*client.config() })
}

async fn join_samples(mut running: JoinSet<RoundSamples>) -> RoundSamples {
    let mut merged = RoundSamples::new();
    while let Some(samples) = running.join_next().await {
        merged.merge(&samples.expect("no caller panics"));
    }
    merged
}

/// Submits a command, and returns the index of its entry.
async fn submit(client: &Client, group: &str, command: String) -> u64 {
    let submitted = client.submit(group, command).await.expect("acknowledged");
    assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
    submitted.position.index
}
