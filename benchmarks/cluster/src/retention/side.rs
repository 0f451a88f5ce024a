//! Runs one of the two nodes that are compared, and submits closed-loop load to it.

use super::workload::Workload;
use quorate_client::{Client, ClientConfig, Consistency, GroupHandle, GroupLimits, Outcome, ReplicaStatus};
use quorate_end_to_end::{Cluster, Node, Settings};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};

pub(super) const GROUP: &str = "test/retention";
const EVENT_RETENTION_MS: u64 = 86_400_000;
/// A large store on three nodes keeps no local snapshots by default. This makes a single node behave the same.
const CONFIGURATION: &str = "[snapshots]\nlocal = \"never\"\n";
/// The time limit for one request, including retries, and for a node's start.
const DEADLINE: Duration = Duration::from_secs(120);
/// The delay between requests to a starting node. The default backoff would dominate the restart time.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// How a node is stopped.
#[derive(Clone, Copy)]
pub(super) enum Stop {
    Shutdown,
    Kill,
}

/// A cluster of one node, with one `kv` group.
pub(super) struct Side {
    cluster: Cluster,
    client: Client,
    /// Whether the group retains events and gets keys. Otherwise this is the baseline.
    is_full: bool,
    /// The number of keys sent so far, which is also the number of the next one.
    keys: u64,
}

impl Side {
    pub(super) async fn start(is_full: bool) -> Self {
        let settings = Settings { nodes: 1, configuration: CONFIGURATION.to_owned(), ..Settings::default() };
        let cluster = Cluster::start_with(settings).await;
        cluster.upload("kv").await;
        let limits = GroupLimits {
            event_retention_ms: is_full.then_some(EVENT_RETENTION_MS),
            ..GroupLimits::default()
        };
        cluster.create_with(GROUP.trim_start_matches("test/"), "kv", limits).await;
        let mut side = Self { client: new_client(&cluster), cluster, is_full, keys: 0 };
        // Otherwise the peak memory would include compiling the plugin, which hides part of the difference.
        side.stop(Stop::Shutdown);
        side.start_again(None).await;
        side
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(super) fn keys(&self) -> u64 {
        self.keys
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) fn group(&self) -> GroupHandle {
        self.client.group(GROUP)
    }

    pub(super) fn node(&self) -> &Node {
        self.cluster.node(1)
    }

    pub(super) fn process(&self) -> u32 {
        self.node().process().expect("the node is running")
    }

    pub(super) async fn status(&self) -> ReplicaStatus {
        let described = self.client.describe_group(GROUP).await.expect("the group exists");
        described.replica.expect("the node holds a replica")
    }

    /// Sets the time for which new keys are retained.
    pub(super) fn set_key_retention(&self, retention: Duration) {
        let limit = format!("idempotency_retention_ms={}", retention.as_millis());
        let output = self.cluster.quorate(&["group", "set", GROUP, "--limit", &limit, "--timeout", "60s"]);
        assert_eq!(output.code, 0, "{output:?}");
    }

    pub(super) fn stop(&mut self, stop: Stop) {
        // A client without a connection has no stream that delays the shutdown, and no history of failures.
        self.client = new_client(&self.cluster);
        let node = self.cluster.node_mut(1);
        match stop {
            Stop::Shutdown => assert!(node.terminate().success(), "{}", node.log()),
            Stop::Kill => node.kill(),
        }
    }

    /// Starts the stopped node. Returns the time until it has answered a linearizable query, and then the
    /// first command of `filled`, if given. The full side must recognize that command by its key.
    pub(super) async fn start_again(&mut self, filled: Option<&Workload>) -> Duration {
        let config = ClientConfig {
            backoff_min: POLL_INTERVAL,
            backoff_max: POLL_INTERVAL,
            leader_wait_max: POLL_INTERVAL,
            ..*self.client.config()
        };
        let group = self.client.with_config(config).group(GROUP);
        let start = Instant::now();
        self.cluster.node_mut(1).start();
        loop {
            match group.query("contains key", Consistency::Linearizable).await {
                Ok(queried) => {
                    assert!(matches!(queried.outcome, Outcome::Reply(_)), "{queried:?}");
                    break;
                }
                Err(error) => assert!(start.elapsed() < DEADLINE, "the node did not start: {error}"),
            }
            sleep(POLL_INTERVAL).await;
        }
        if let Some(workload) = filled {
            let submitted = workload.submit(&group, 0, self.is_full).await.expect("acknowledged");
            assert_eq!(submitted.repeated, self.is_full, "the restart lost the oldest key");
        }
        start.elapsed()
    }

    /// Submits `count` commands, and returns their number per second.
    pub(super) async fn submit(
        &mut self,
        workload: &Workload,
        count: u64,
        callers: u16,
        has_keys: bool,
    ) -> f64 {
        let start = Instant::now();
        self.run_callers(workload, callers, has_keys, count, None).await;
        count as f64 / start.elapsed().as_secs_f64()
    }

    /// Submits commands until `end`, and returns their number.
    pub(super) async fn submit_until(
        &mut self,
        workload: &Workload,
        end: Instant,
        callers: u16,
        has_keys: bool,
    ) -> u64 {
        self.run_callers(workload, callers, has_keys, u64::MAX, Some(end)).await
    }

    async fn run_callers(
        &mut self,
        workload: &Workload,
        callers: u16,
        has_keys: bool,
        count_max: u64,
        end: Option<Instant>,
    ) -> u64 {
        let (first, taken) = (self.keys, Arc::new(AtomicU64::new(0)));
        let mut running = JoinSet::new();
        for _ in 0..callers {
            let (workload, group, taken) = (workload.clone(), self.group(), taken.clone());
            running.spawn(async move {
                while end.is_none_or(|end| Instant::now() < end) {
                    let offset = taken.fetch_add(1, Ordering::Relaxed);
                    if offset >= count_max {
                        break;
                    }
                    workload.submit(&group, first + offset, has_keys).await.expect("acknowledged");
                }
            });
        }
        running.join_all().await;
        let count = taken.load(Ordering::Relaxed).min(count_max);
        if has_keys {
            self.keys += count;
        }
        count
    }
}

fn new_client(cluster: &Cluster) -> Client {
    cluster
        .client(ClientConfig { deadline: DEADLINE, ..ClientConfig::default() })
        .expect("the address is valid")
}
