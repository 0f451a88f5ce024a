//! Measures command latency at a fixed rate, while a watcher on the leader is far behind.

use super::{Arguments, CALLERS, order, ratios, retained};
use crate::{
    figures::{format_spread, log_progress, milliseconds},
    load::{Loop, Round, Subject},
    process::watcher_runtime,
    table::Table,
};
use quorate_client::{Client, ClientConfig, EventStream, GroupLimits, WatchItem, WatchOptions, WatchStart};
use quorate_end_to_end::{Cluster, Node};
use std::{future, time::Duration};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

const GROUP: &str = "test/watched";
const RETENTION_MS: u64 = 86_400_000;
const RETENTION_BYTES: u64 = 256 << 20;
const KEYS: u64 = 10;
const VALUE_BYTES: usize = 256;
/// The duration of the unmeasured load before each measurement, during which a stalled watcher's flow-control
/// window fills.
const SETTLING_TIME: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Watcher {
    Absent,
    CatchingUp,
    Stalled,
}

const VARIANTS: [(&str, Watcher); 3] =
    [("none", Watcher::Absent), ("catching up", Watcher::CatchingUp), ("not reading", Watcher::Stalled)];

struct Measurement {
    commands: Round,
    events_per_second: f64,
}

pub(super) async fn run(arguments: &Arguments) {
    let (cluster, subject) = start(arguments.backlog).await;
    let runtime = watcher_runtime();
    let load = Loop::Open { rate: arguments.rate };
    // Lets the nodes finish the background work that the backlog caused.
    subject.round(load, true, arguments.duration()).await;
    let mut turns = VARIANTS.map(|_| Vec::new());
    for round in 0..arguments.rounds {
        log_progress(&format!("watchers: round {} of {}", round + 1, arguments.rounds));
        for index in order(round, VARIANTS.len()) {
            let leader = cluster.node(cluster.leader("watched").await).address().to_owned();
            let ((started, has_started), stop) = (oneshot::channel(), CancellationToken::new());
            let watcher =
                runtime.spawn(VARIANTS[index].1.run(leader, arguments.backlog, started, stop.clone()));
            has_started.await.expect("the watcher starts");
            subject.round(load, true, SETTLING_TIME).await;
            let commands = subject.round(load, true, arguments.duration()).await;
            stop.cancel();
            let events = watcher.await.expect("the watcher does not fail");
            let events_per_second = events as f64 / (SETTLING_TIME + arguments.duration()).as_secs_f64();
            turns[index].push(Measurement { commands, events_per_second });
        }
    }
    runtime.shutdown_background();
    report(arguments, &turns);
}

async fn start(backlog: u64) -> (Cluster, Subject) {
    log_progress(&format!("watchers: emitting {backlog} events"));
    let cluster = Cluster::start().await;
    cluster.upload("kv").await;
    let limits = GroupLimits {
        event_retention_ms: Some(RETENTION_MS),
        event_retention_bytes_max: Some(RETENTION_BYTES),
        ..GroupLimits::default()
    };
    cluster.create_with("watched", "kv", limits).await;
    let subject = Subject {
        clients: vec![cluster.client(ClientConfig::default()).expect("the addresses are valid")],
        groups: vec![GROUP.to_owned()],
        keys: KEYS,
        value: "v".repeat(VALUE_BYTES),
        nodes: cluster.nodes().iter().filter_map(Node::process).collect(),
    };
    loop {
        subject.round(Loop::Closed { callers: CALLERS as usize }, true, Duration::from_secs(1)).await;
        if retained(&cluster, GROUP).await.events >= backlog {
            return (cluster, subject);
        }
    }
}

impl Watcher {
    /// Watches on its own connection until `stop`, and returns the number of events that it read.
    async fn run(
        self,
        address: String,
        backlog: u64,
        started: oneshot::Sender<()>,
        stop: CancellationToken,
    ) -> u64 {
        let client = Client::lazy([address], ClientConfig::default()).expect("the address is valid");
        let mut stream = if self == Self::Absent { None } else { Some(from_oldest(&client).await) };
        started.send(()).expect("the benchmark is waiting");
        let mut events = 0_u64;
        let read = async {
            let (Self::CatchingUp, Some(stream)) = (self, &mut stream) else {
                return future::pending::<()>().await;
            };
            loop {
                assert!(matches!(stream.next().await, Some(Ok(WatchItem::Event(_)))), "the watch broke");
                events += 1;
                // Restart from the oldest event, so that the watcher stays behind for the whole measurement.
                if events.is_multiple_of(backlog) {
                    *stream = from_oldest(&client).await;
                }
            }
        };
        stop.run_until_cancelled(read).await;
        events
    }
}

async fn from_oldest(client: &Client) -> EventStream {
    client
        .group(GROUP)
        .watch(WatchOptions::default().start(WatchStart::Oldest))
        .await
        .expect("the watch starts")
}

fn report(arguments: &Arguments, turns: &[Vec<Measurement>; 3]) {
    let Arguments { rate, backlog, .. } = arguments;
    let mut table = Table::new(
        &format!(
            "Latency at {rate} commands/s, with a watcher that starts {backlog} events behind; median (min to max)"
        ),
        &["watcher", "events read/s", "p50 in ms", "ratio", "p99 in ms", "ratio"],
    );
    let latencies: [fn(&Measurement) -> f64; 2] =
        [|turn| milliseconds(turn.commands.p50), |turn| milliseconds(turn.commands.p99)];
    for ((name, _), measured) in VARIANTS.iter().zip(turns) {
        let read: Vec<f64> = measured.iter().map(|turn| turn.events_per_second).collect();
        let cells = latencies.into_iter().flat_map(|latency| {
            let [figures, baseline] =
                [measured, &turns[0]].map(|turns| turns.iter().map(latency).collect::<Vec<_>>());
            [format_spread(&figures, 2), format_spread(&ratios(&figures, &baseline), 2)]
        });
        table.row([(*name).to_owned(), format_spread(&read, 0)].into_iter().chain(cells));
    }
    table.print();
}
