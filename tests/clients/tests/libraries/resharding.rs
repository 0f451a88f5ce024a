//! All libraries share the sequences of a `kv` on a real cluster, while the group is sharded, split and merged.
//!
//! Each command allocates the next number of its key and emits one event, so a lost or repeated one is visible.

use crate::{languages, live_counter::LiveCounter};
use futures::future::join_all;
use quorate_client::{GroupLimits, MergeRangesRequest, ShardGroupRequest, SplitRangeRequest};
use quorate_client_conformance::{CALL_TIMEOUT, Client, Driver, Response, Stream};
use quorate_end_to_end::{Cluster, wait};
use serde_json::{Value, json};
use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};

const GROUP: &str = "test/sequences";
const KEYS: [&str; 3] = ["a", "m", "x"];
/// The index of the key that followers and live queries read.
const FOLLOWED: usize = 2;
/// Bounds the work of a caller during one change.
const COMMANDS_MAX: usize = 40;

fn allocated(response: Response) -> usize {
    let reply = String::from_utf8(response.is("reply").payload()).expect("text");
    reply.split(' ').next().and_then(|first| first.parse().ok()).expect("a number")
}

/// One library's client and streams.
struct Participant {
    name: &'static str,
    client: Client,
    watch: Stream,
    watched: RefCell<[usize; KEYS.len()]>,
    follower: Stream,
    live: LiveCounter,
    followed: Cell<u64>,
}

impl Participant {
    async fn join(driver: &Arc<Driver>, addresses: &[String]) -> Self {
        let client = Client::connect(driver, addresses, GROUP, json!({})).await;
        let (watch, key) = (client.watch(json!({})).await, KEYS[FOLLOWED]);
        let follower = client.for_key(key).follow(&format!("sequence {key}"), json!({})).await;
        follower.yields(&["snapshot 0"]).await;
        Self {
            name: driver.name,
            live: LiveCounter::open(&client.for_key(key), &format!("sequence {key}")).await,
            client,
            watch,
            watched: RefCell::default(),
            follower,
            followed: Cell::new(0),
        }
    }

    async fn allocate(&self, key: &str, options: Value) -> Response {
        self.client
            .for_key(key)
            .submit_with(format!("batch allocate {key} 1 ; put {key} used"), options)
            .await
    }

    /// Alternates between idempotency keys and the session until the change has ended, and then submits once more.
    async fn write(&self, key: &str, round: usize, has_ended: &Cell<bool>) -> Vec<usize> {
        let mut numbers = Vec::new();
        while !has_ended.get() && numbers.len() < COMMANDS_MAX {
            let options = match numbers.len() % 2 {
                0 => json!({"idempotency_key": format!("{}-{key}-{round}-{}", self.name, numbers.len())}),
                _ => json!({}),
            };
            numbers.push(allocated(self.allocate(key, options).await));
        }
        numbers.push(allocated(self.allocate(key, json!({})).await));
        numbers
    }

    async fn check(&self, totals: [usize; KEYS.len()]) {
        for (key, total) in KEYS.iter().zip(totals) {
            self.client.for_key(key).query(&format!("sequence {key}")).await.is(&format!("reply {total}"));
        }
        while self.watched.borrow().iter().sum::<usize>() < totals.iter().sum() {
            let key = self.watch.next().await.is("event").payload();
            self.watched.borrow_mut()
                [KEYS.iter().position(|known| known.as_bytes() == key).expect("a key")] += 1;
        }
        assert_eq!(*self.watched.borrow(), totals, "events that {} received", self.name);
        self.live.reaches(totals[FOLLOWED] as u64).await;
        while self.followed.get() < totals[FOLLOWED] as u64 {
            let key = self.follower.next().await.is("event").payload();
            self.followed.update(|count| count + u64::from(key == KEYS[FOLLOWED].as_bytes()));
        }
    }

    /// Nodes refuse keys that a range does not own, so this also compares the library's hash with theirs.
    async fn create_groups(&self, admin: &quorate_client::Client) {
        for (kind, mut options) in [("ordered", json!({"split_at": ["m"]})), ("hashed", json!({"hashed": 2}))]
        {
            let name = format!("test/{}-{kind}", self.name.replace('_', "-"));
            let group = self.client.group(&name);
            (options["plugin"], options["replicas"]) = (json!("test/kv@1"), json!(1));
            group.call("create-group", options).await.is("ok");
            let map = admin.group(&name).range_map().await.expect("a map");
            assert_ne!(map.range_of(b"a"), map.range_of(b"m"), "{name}");
            for key in ["a", "m"] {
                group.for_key(key).submit(format!("put {key} 1")).await.is("reply ok");
                group.group(map.range_of(key.as_bytes())).query(&format!("get {key}")).await.is("reply 1");
            }
            let last = if kind == "ordered" { "get m" } else { "get a" };
            group.before_key("").query(last).await.is("reply 1");
            group.for_key("").query(last).await.is(if kind == "ordered" { "rejection" } else { "reply 1" });
            group.submit("put a 2").await.is("error KEY_REQUIRED");
            group.query("get a").await.is("error KEY_REQUIRED");
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Shard,
    Split(&'static str),
    Merge(&'static str),
}

impl Change {
    async fn run(self, admin: &quorate_client::Client, ranges: u32) {
        wait::until(&format!("{self:?} starts"), async || {
            let name = GROUP.to_owned();
            let started = match self {
                Self::Shard => admin.shard_group(ShardGroupRequest { name, policy: None }).await.map(drop),
                Self::Split(at) => {
                    admin.split_group(SplitRangeRequest { name, at: Some(at.into()) }).await.map(drop)
                }
                Self::Merge(at) => {
                    admin.merge_group(MergeRangesRequest { name, at: Some(at.into()) }).await.map(drop)
                }
            };
            started.map_err(|error| error.to_string())
        })
        .await;
        wait::until(&format!("{self:?} ends"), async || {
            let listed = admin.list_ranges(GROUP, false).await.map_err(|error| error.to_string())?;
            let has_ended =
                listed.reshardings.is_empty() && listed.sharding.is_some_and(|group| group.ranges == ranges);
            if has_ended { Ok(()) } else { Err(format!("{listed:?}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_languages_apply_commands_exactly_once_while_ranges_split_and_merge() {
    use Change::*;
    let cluster = Cluster::start().await;
    cluster.upload("kv").await;
    let limits = GroupLimits { event_retention_ms: Some(3_600_000), ..GroupLimits::default() };
    cluster.create_with("sequences", "kv", limits).await;
    let (drivers, addresses) = (languages::drivers().await, cluster.addresses());
    let admin =
        quorate_client::Client::connect(&addresses).await.expect("a client").with_deadline(CALL_TIMEOUT);
    let participants = &join_all(drivers.iter().map(|driver| Participant::join(driver, &addresses))).await;

    let first = |key| json!({"idempotency_key": format!("first-{key}")});
    for key in KEYS {
        assert_eq!(allocated(participants[0].allocate(key, first(key)).await), 1);
    }
    let mut totals = [1; KEYS.len()];
    let changes = [(Shard, 1), (Split("t"), 2), (Split("g"), 3), (Merge("t"), 2), (Merge("g"), 1)];
    for (round, (change, ranges)) in changes.into_iter().enumerate() {
        let has_ended = &Cell::new(false);
        let writers =
            KEYS.map(|key| join_all(participants.iter().map(move |each| each.write(key, round, has_ended))));
        let changing = async {
            change.run(&admin, ranges).await;
            has_ended.set(true);
        };
        for (numbers, total) in tokio::join!(join_all(writers), changing).0.iter().zip(&mut totals) {
            let mut numbers = numbers.concat();
            numbers.sort_unstable();
            assert_eq!(
                numbers,
                (*total + 1..=*total + numbers.len()).collect::<Vec<_>>(),
                "during {change:?}"
            );
            *total += numbers.len();
        }
        join_all(participants.iter().map(|participant| async move {
            for key in KEYS {
                assert_eq!(allocated(participant.allocate(key, first(key)).await.has("repeated", true)), 1);
            }
            participant.check(totals).await;
        }))
        .await;
    }
    join_all(participants.iter().map(|participant| participant.create_groups(&admin))).await;
}
