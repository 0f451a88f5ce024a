//! Tests in which all client libraries share two counters on a real cluster, whose leaders are killed and
//! frozen.
//!
//! A counter's reply and event both hold its new value, so a lost or repeated command or event breaks the
//! sequence.

use crate::{languages, live_counter::LiveCounter};
use futures::future::join_all;
use quorate_client_conformance::{Client, Driver, Stream};
use quorate_end_to_end::{Cluster, Settings};
use quorate_proto::v1::GroupLimits;
use serde_json::json;
use std::{
    cell::{Cell, RefCell},
    ops::RangeInclusive,
    sync::Arc,
};
use tokio::sync::watch;

/// The group that retains its events, and receives only deduplicated commands.
const RETAINED: &str = "test/retained";

/// The group that has no retention, and receives at-most-once commands.
const PLAIN: &str = "test/plain";

/// Concurrent callers per library. The first uses idempotency keys, and the others use the session.
const CALLERS: u64 = 4;

/// Commands per caller and round.
const COMMANDS: u64 = 8;

/// One library's client, streams and results.
struct Participant {
    name: &'static str,
    client: Client,
    watch: Stream,
    follower: Stream,
    live: LiveCounter,
    plain_follower: Stream,
    plain_value: Cell<u64>,
    plain_replies: Cell<u64>,
    plain_unknown: Cell<u64>,
    /// Idempotency keys and their replies.
    keys: RefCell<Vec<(String, u64)>>,
}

impl Participant {
    async fn join(driver: &Arc<Driver>, addresses: &[String]) -> Self {
        let client = Client::connect(driver, addresses, RETAINED, json!({"watch_idle_ms": 3_000})).await;
        client.call("create-consumer", json!({"name": driver.name})).await.is("ok");
        let watch = client.watch(json!({})).await;
        let follower = client.follow("get", json!({})).await;
        let plain_follower = client.group(PLAIN).follow("get", json!({})).await;
        follower.yields(&["snapshot 0"]).await;
        plain_follower.yields(&["snapshot 0"]).await;
        let (plain_value, plain_replies, plain_unknown, keys) = Default::default();
        Self {
            name: driver.name,
            live: LiveCounter::open(&client, "get").await,
            client,
            watch,
            follower,
            plain_follower,
            plain_value,
            plain_replies,
            plain_unknown,
            keys,
        }
    }

    async fn write(&self, keyed: bool, replies: &watch::Sender<Vec<u64>>) {
        for _ in 0..COMMANDS {
            let key = format!("{}-{}", self.name, self.keys.borrow().len());
            let options = if keyed { json!({"idempotency_key": key}) } else { json!({}) };
            let value = self.client.submit_with("add 1", options).await.is("reply").number();
            self.keys.borrow_mut().extend(keyed.then_some((key, value)));
            replies.send_modify(|replies| replies.push(value));
        }
    }

    async fn write_at_most_once(&self) {
        let plain = self.client.group(PLAIN);
        for _ in 0..COMMANDS {
            let response = plain.submit_with("add 1", json!({"session": false, "timeout_ms": 3_000})).await;
            match response.result() {
                "reply" => self.plain_replies.update(|count| count + 1),
                "unknown" => self.plain_unknown.update(|count| count + 1),
                _ => drop(response.is("error")),
            }
        }
    }

    /// Reads the events from the watch, the follow stream and the consumer, which then acknowledges them.
    async fn read(&self, values: RangeInclusive<u64>) {
        let consumer = self.client.watch(json!({"consumer": self.name})).await;
        let streams = [&consumer, &self.watch, &self.follower];
        let cursors = join_all(streams.map(|stream| read_events(stream, values.clone()))).await;
        self.client.call("acknowledge", json!({"name": self.name, "cursor": cursors[0]})).await.is("ok");
        consumer.stop().await;
    }

    /// Without retention a follow stream may get new snapshots, but never an event out of sequence.
    async fn follow_plain_counter(&self) {
        let target = self.client.group(PLAIN).query("get").await.is("reply").number();
        while self.plain_value.get() < target {
            let item = self.plain_follower.next().await;
            let previous = self.plain_value.replace(item.number());
            if item.result() == "snapshot" {
                assert!(item.number() >= previous, "a snapshot is older than {previous}: {item}");
            } else {
                item.is(&format!("event {}", previous + 1));
            }
        }
    }
}

/// Asserts the values of the next events, and returns the last cursor.
async fn read_events(stream: &Stream, values: RangeInclusive<u64>) -> serde_json::Value {
    let mut cursor = serde_json::Value::Null;
    for value in values {
        cursor = stream.next().await.is(&format!("event {value}"))["cursor"].clone();
    }
    cursor
}

struct Workload {
    participants: Vec<Participant>,
    /// The value of the retained counter.
    total: u64,
}

impl Workload {
    /// Runs a fixed number of commands, and injects the fault once a quarter of them have replies.
    async fn round(&mut self, fault: impl FnOnce()) {
        let first = self.total + 1;
        self.total += self.participants.len() as u64 * CALLERS * COMMANDS;
        let values = &(first..=self.total);
        let (replies, mut progress) = watch::channel(Vec::new());
        let work = self.participants.iter().map(|participant| async {
            let writers = join_all((0..CALLERS).map(|caller| participant.write(caller == 0, &replies)));
            let live = participant.live.reaches(*values.end());
            tokio::join!(writers, live, participant.write_at_most_once(), participant.read(values.clone()));
            participant.follow_plain_counter().await;
        });
        let inject = async {
            let quarter = values.clone().count() / 4;
            progress.wait_for(|replies| replies.len() >= quarter).await.expect("the sender is alive");
            fault();
        };
        tokio::join!(join_all(work), inject);
        let mut replies = replies.borrow().clone();
        replies.sort_unstable();
        assert_eq!(replies, values.clone().collect::<Vec<_>>(), "every command counts once");
    }

    async fn check_totals(&self) {
        let client = &self.participants[0].client;
        client.query("get").await.is(&format!("reply {}", self.total));
        let replies: u64 = self.participants.iter().map(|each| each.plain_replies.get()).sum();
        let unknown: u64 = self.participants.iter().map(|each| each.plain_unknown.get()).sum();
        let value = client.group(PLAIN).query("get").await.is("reply").number();
        assert!(
            replies > 0 && (replies..=replies + unknown).contains(&value),
            "{value} applied, {replies} replies, {unknown} unknown"
        );
    }
}

async fn make_leader(cluster: &Cluster, node: u64) {
    for group in ["retained", "plain"] {
        cluster.assert_replicas_converge(group).await;
        cluster.transfer_leadership(group, node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_languages_apply_commands_exactly_once_and_miss_no_events_during_failovers() {
    let configuration = "[snapshots]\nentries = 40\nlog_margin_entries = 5\n".to_owned();
    let mut cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.upload("counter").await;
    let limits = GroupLimits { event_retention_ms: Some(3_600_000), ..GroupLimits::default() };
    cluster.create_with("retained", "counter", limits).await;
    cluster.create("plain", "counter").await;
    make_leader(&cluster, 1).await;

    let (drivers, addresses) = (languages::drivers().await, cluster.addresses());
    let participants = join_all(drivers.iter().map(|driver| Participant::join(driver, &addresses))).await;
    let mut workload = Workload { participants, total: 0 };
    workload.round(|| {}).await;

    // Clients try addresses in order, so faults in that order also hit the nodes that serve the watches.
    workload.round(|| cluster.node_mut(1).kill()).await;
    let last_index = cluster.replica(2, "retained").await.expect("a replica").log_last;
    cluster.submit_until_compacted("retained", last_index, |_| "a rejected command".to_owned()).await;
    cluster.node_mut(1).start();
    make_leader(&cluster, 2).await;
    let restored = cluster.replica(1, "retained").await.expect("a replica");
    assert!(restored.log_first > last_index + 1, "node 1 did not catch up by snapshot: {restored:?}");

    workload.round(|| cluster.node(2).pause()).await;
    cluster.node(2).resume();
    make_leader(&cluster, 3).await;
    workload.round(|| cluster.node_mut(3).kill()).await;

    // Node 1 got some of the events and keys from the snapshot. Each library resends another library's keys.
    cluster.transfer_leadership("retained", 1).await;
    let others = workload.participants.iter().cycle().skip(1);
    join_all(drivers.iter().zip(others).map(|(driver, other)| async {
        let client = Client::connect(driver, &addresses[..1], RETAINED, json!({})).await;
        read_events(&client.watch(json!({"from_oldest": true})).await, 1..=workload.total).await;
        for (key, value) in other.keys.take() {
            let response = client.submit_with("add 1", json!({"idempotency_key": key})).await;
            response.is(&format!("reply {value}")).has("repeated", true);
        }
    }))
    .await;
    workload.check_totals().await;
}
