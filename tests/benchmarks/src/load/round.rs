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
const DIGITS: u8 = 3;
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
    /// Combines parts of equal duration into one round. Its latency percentiles are the means of theirs.
    pub(crate) fn of_parts(parts: &[Self]) -> Self {
        let count = parts.len() as f64;
        let sum = |of: &dyn Fn(&Self) -> f64| parts.iter().map(of).sum::<f64>();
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
struct Told {
    microseconds: Histogram<u64>,
    /// The lowest and highest log index seen in each group.
    entries: BTreeMap<String, (u64, u64)>,
}

impl Told {
    fn new() -> Self {
        let microseconds = Histogram::new(DIGITS).expect("the precision is valid");
        Self { microseconds, entries: BTreeMap::new() }
    }

    fn note(&mut self, group: &str, index: u64, took: Duration) {
        let took = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.microseconds.record(took).expect("the histogram resizes automatically");
        if let Some((first, last)) = self.entries.get_mut(group) {
            (*first, *last) = ((*first).min(index), (*last).max(index));
        } else {
            self.entries.insert(group.to_owned(), (index, index));
        }
    }

    fn add(&mut self, other: &Self) {
        self.microseconds.add(&other.microseconds).expect("the histogram resizes automatically");
        for (group, (first, last)) in &other.entries {
            let entries = self.entries.entry(group.clone()).or_insert((*first, *last));
            *entries = (entries.0.min(*first), entries.1.max(*last));
        }
    }
}

impl Subject {
    pub(crate) async fn round(&self, kind: Loop, together: bool, time: Duration) -> Round {
        let clients: Vec<Client> = self.clients.iter().map(|client| with(client, together)).collect();
        let own = std::process::id();
        let nodes = || self.nodes.iter().map(|node| process::cpu_time(*node)).sum::<Duration>();
        let (begun, client_before, nodes_before) = (Instant::now(), process::cpu_time(own), nodes());
        let told = match kind {
            Loop::Closed { callers } => self.closed(&clients, callers, time).await,
            Loop::Open { rate } => self.open(&clients, rate, time).await,
        };
        let commands = told.microseconds.len() as f64;
        let a_command = |used: Duration| used.as_secs_f64() * 1_000_000.0 / commands;
        let entries: u64 = told.entries.values().map(|(first, last)| last - first + 1).sum();
        let quantile = |part| Duration::from_micros(told.microseconds.value_at_quantile(part));
        Round {
            per_second: commands / begun.elapsed().as_secs_f64(),
            p50: quantile(0.5),
            p99: quantile(0.99),
            client_us: a_command(process::cpu_time(own).saturating_sub(client_before)),
            nodes_us: a_command(nodes().saturating_sub(nodes_before)),
            per_entry: commands / entries as f64,
        }
    }

    async fn closed(&self, clients: &[Client], callers: usize, time: Duration) -> Told {
        let end = Instant::now() + time;
        let mut running = JoinSet::new();
        for caller in 0..callers {
            let (client, group) = (clients[caller % clients.len()].clone(), self.group(caller));
            let (keys, value) = (self.keys, self.value.clone());
            running.spawn(async move {
                let mut told = Told::new();
                for number in 0.. {
                    let begun = Instant::now();
                    if begun >= end {
                        break;
                    }
                    let command = format!("put key-{caller}-{} {value}", number % keys);
                    let index = submit(&client, &group, command).await;
                    told.note(&group, index, begun.elapsed());
                }
                told
            });
        }
        all(running).await
    }

    /// Measures each command's latency from the time it was due, which avoids coordinated omission.
    async fn open(&self, clients: &[Client], rate: u32, time: Duration) -> Told {
        let (begun, mut running) = (Instant::now(), JoinSet::new());
        let mut told = Told::new();
        let mut ticks = tokio::time::interval(TICK);
        let pause = Duration::from_secs(1) / rate.max(1);
        for number in 0_u32.. {
            let due = begun + pause * number;
            if due >= begun + time {
                break;
            }
            while Instant::now() < due {
                ticks.tick().await;
            }
            while let Some(ended) = running.try_join_next() {
                told.add(&ended.expect("no caller panics"));
            }
            let place = usize::try_from(number).unwrap_or_default();
            let (client, group) = (clients[place % clients.len()].clone(), self.group(place));
            let command = format!("put key-{} {}", u64::from(number) % self.keys, self.value);
            running.spawn(async move {
                let index = submit(&client, &group, command).await;
                let mut told = Told::new();
                told.note(&group, index, due.elapsed());
                told
            });
        }
        told.add(&all(running).await);
        told
    }

    fn group(&self, number: usize) -> String {
        self.groups[number % self.groups.len()].clone()
    }
}

fn with(client: &Client, together: bool) -> Client {
    client.with_config(ClientConfig { batches: together, ..*client.config() })
}

async fn all(mut running: JoinSet<Told>) -> Told {
    let mut all = Told::new();
    while let Some(told) = running.join_next().await {
        all.add(&told.expect("no caller panics"));
    }
    all
}

/// Submits a command, and returns the index of its entry.
async fn submit(client: &Client, group: &str, command: String) -> u64 {
    let submitted = client.submit(group, command).await.expect("acknowledged");
    assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
    submitted.position.index
}
