//! Kills random nodes, one at a time, while clients submit commands.

use crate::{Cluster, Settings, wait};
use quorate_client::{Client, ClientConfig, Consistency, Outcome};
use quorate_proto::v1::ReplicaState;
use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{sync::watch, task::JoinSet};

/// The election timeout that these nodes are configured with.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of clients for each of the two groups.
const CLIENTS: u64 = 3;
/// The number of commands that each group must acknowledge between two kills.
const COMMANDS_BETWEEN_KILLS: u64 = 20;
/// How long a client retries one command.
const COMMAND_DEADLINE: Duration = Duration::from_secs(30);
/// The number of keys that one query reads.
const KEYS_PER_QUERY: usize = 200;

/// The measurement of one kill.
#[derive(Clone, Copy, Debug)]
pub struct Kill {
    /// The ID of the killed node.
    pub node: u64,
    /// Whether the killed node led the group whose downtime is measured.
    pub was_leader: bool,
    /// The time from the kill to the first acknowledgment of a command that was sent after it.
    pub downtime: Duration,
}

/// The results of a series of kills.
#[derive(Clone, Debug, Default)]
pub struct KillReport {
    /// The kills, in chronological order.
    pub kills: Vec<Kill>,
    /// The number of acknowledged commands, all of which were found in the final state.
    pub acknowledged: u64,
    /// The number of commands whose outcome is unknown, and which may have been applied.
    pub unknown: u64,
}

/// The outcomes that the clients of both groups have received.
#[derive(Default)]
struct Workload {
    adds_acknowledged: AtomicU64,
    adds_unknown: AtomicU64,
    put_keys: Mutex<BTreeSet<String>>,
    puts_unknown: AtomicU64,
    /// The latest send time of an acknowledged counter command.
    last_sent: watch::Sender<Option<Instant>>,
    stop: AtomicBool,
}

impl Workload {
    fn counts(&self) -> (u64, u64) {
        let put = self.put_keys.lock().unwrap_or_else(PoisonError::into_inner).len();
        (self.adds_acknowledged.load(Ordering::Relaxed), put as u64)
    }

    async fn run_counter_client(self: Arc<Self>, client: Client) {
        while !self.stop.load(Ordering::Relaxed) {
            let sent = Instant::now();
            match client.submit("test/count", "add 1").await {
                Ok(_) => {
                    self.adds_acknowledged.fetch_add(1, Ordering::Relaxed);
                    self.last_sent.send_modify(|last| *last = (*last).max(Some(sent)));
                }
                Err(error) if error.outcome_unknown() => {
                    self.adds_unknown.fetch_add(1, Ordering::Relaxed);
                }
                Err(_) => {}
            }
        }
    }

    async fn put_keys(self: Arc<Self>, client: Client, client_id: u64) {
        for step in 0_u64.. {
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let key = format!("key-{client_id}-{step}");
            match client.submit("test/pairs", format!("put {key} {key}")).await {
                Ok(_) => {
                    self.put_keys.lock().unwrap_or_else(PoisonError::into_inner).insert(key);
                }
                Err(error) if error.outcome_unknown() => {
                    self.puts_unknown.fetch_add(1, Ordering::Relaxed);
                }
                Err(_) => {}
            }
        }
    }
}

/// Kills and restarts one of three nodes `rounds` times, while clients increment a counter and write
/// key-value pairs. `seed` selects the nodes, and `on_kill` is called after each kill.
///
/// # Panics
/// If an acknowledged command is lost or applied twice, replicas diverge, or a node does not rejoin by
/// itself.
pub async fn rounds(rounds: u64, seed: u64, mut on_kill: impl FnMut(&Kill)) -> KillReport {
    let election_ms = ELECTION_TIMEOUT.as_millis();
    let configuration = format!(
        "[timeouts]\nelection_ms = {election_ms}\n[snapshots]\nentries = 500\nlog_margin_entries = 50\n"
    );
    let mut cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;

    let config = ClientConfig { deadline: COMMAND_DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("addresses");
    let workload = Arc::new(Workload::default());
    let mut clients = JoinSet::new();
    for client_id in 0..CLIENTS {
        clients.spawn(workload.clone().run_counter_client(client.clone()));
        clients.spawn(workload.clone().put_keys(client.clone(), client_id));
    }

    let mut random = seed;
    let mut kills = KillReport::default();
    for _ in 0..rounds {
        wait_for_progress(&workload).await;
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let node = (random >> 33) % 3 + 1;
        let was_leader = cluster.leader("count").await == node;
        let killed_at = Instant::now();
        cluster.node_mut(node).kill();
        let mut last_sent = workload.last_sent.subscribe();
        let acknowledged = last_sent.wait_for(|sent| sent.is_some_and(|sent| sent > killed_at));
        // The returned guard locks the channel, so it must be dropped immediately.
        let is_acknowledged = tokio::time::timeout(wait::WAIT_TIMEOUT, acknowledged).await.is_ok();
        assert!(is_acknowledged, "no command is acknowledged after node {node} was killed");
        let kill = Kill { node, was_leader, downtime: killed_at.elapsed() };
        on_kill(&kill);
        kills.kills.push(kill);
        cluster.node_mut(node).start();
        wait_for_catch_up(&cluster, node).await;
    }
    wait_for_progress(&workload).await;
    workload.stop.store(true, Ordering::Relaxed);
    clients.join_all().await;

    cluster.ready().await;
    cluster.assert_replicas_converge("count").await;
    cluster.assert_replicas_converge("pairs").await;
    check_state(&cluster, &client, &workload).await;
    let (added, put) = workload.counts();
    kills.acknowledged = added + put;
    kills.unknown =
        workload.adds_unknown.load(Ordering::Relaxed) + workload.puts_unknown.load(Ordering::Relaxed);
    kills
}

/// Waits until both groups have acknowledged `COMMANDS_BETWEEN_KILLS` more commands.
async fn wait_for_progress(workload: &Workload) {
    let (added, put) = workload.counts();
    wait::until("clients make progress", || async {
        let now = workload.counts();
        let has_progressed = now.0 >= added + COMMANDS_BETWEEN_KILLS && now.1 >= put + COMMANDS_BETWEEN_KILLS;
        if has_progressed { Ok(()) } else { Err(format!("{now:?} after {:?}", (added, put))) }
    })
    .await;
}

/// Waits until a restarted node has applied everything that the others had applied, because the next kill
/// must leave a majority.
async fn wait_for_catch_up(cluster: &Cluster, node: u64) {
    cluster.ready().await;
    for group in ["count", "pairs"] {
        let others = cluster.nodes().iter().map(crate::Node::id).filter(|other| *other != node);
        let mut applied = 0;
        for other in others {
            applied = applied.max(cluster.replica(other, group).await.map_or(0, |replica| replica.applied));
        }
        wait::until(&format!("node {node} has caught up with {group}"), || async {
            let replica = cluster.replica(node, group).await?;
            let is_caught_up = replica.state() == ReplicaState::Running && replica.applied >= applied;
            if is_caught_up {
                Ok(())
            } else {
                Err(format!("{replica:?}, but other replicas had applied {applied}"))
            }
        })
        .await;
    }
}

/// Checks the state of both groups against the acknowledged commands.
async fn check_state(cluster: &Cluster, client: &Client, workload: &Workload) {
    let value: u64 = cluster.query_reply("count", "get").await.parse().expect("a number");
    let added = workload.adds_acknowledged.load(Ordering::Relaxed);
    let unknown = workload.adds_unknown.load(Ordering::Relaxed);
    assert!(value >= added, "{added} increments were acknowledged, but the counter is {value}");
    assert!(
        value <= added + unknown,
        "the counter is {value}, but only {added} increments were acknowledged and {unknown} are \
         unknown"
    );
    let put: Vec<String> =
        workload.put_keys.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect();
    for keys in put.chunks(KEYS_PER_QUERY) {
        let request = format!("multi-get {}", keys.join(" "));
        let queried = client.query("test/pairs", request, Consistency::Linearizable).await.expect("answered");
        let Outcome::Reply(answer) = queried.outcome else { panic!("{queried:?}") };
        let expected: Vec<String> = keys.iter().map(|key| format!("{key} {key}")).collect();
        let answer = String::from_utf8_lossy(&answer);
        assert_eq!(answer.lines().collect::<Vec<_>>(), expected, "an acknowledged pair is missing");
    }
}
