//! Tests of a leader that is killed under load, paused or suspended.

use quorate_end_to_end::{Cluster, Node, Settings, ShiftedClock, quorate, requests::reason_of, wait};
use quorate_proto::{
    reason,
    v1::{Consistency, SubmitRequest, commands_client::CommandsClient},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tonic::transport::Channel;

/// The election timeout, which is longer than any leader lease.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// The outcomes that the clients have received.
#[derive(Default)]
struct OutcomeCounts {
    applied: AtomicU64,
    unknown: AtomicU64,
}

/// Increments the counter until `stop` is set, moves to the next node after each error, and counts the
/// outcomes.
async fn increment(addresses: Vec<String>, counts: Arc<OutcomeCounts>, stop: Arc<AtomicBool>) {
    let mut nodes = addresses.iter().cycle();
    while !stop.load(Ordering::Relaxed) {
        let address = nodes.next().expect("a cycle does not end");
        let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address");
        let Ok(channel) = endpoint.connect().await else {
            continue;
        };
        let mut client = CommandsClient::new(channel);
        loop {
            let command = b"add 1".as_slice().into();
            match client
                .submit(SubmitRequest { group: "test/count".to_owned(), command, ..Default::default() })
                .await
            {
                Ok(_) => {
                    counts.applied.fetch_add(1, Ordering::Relaxed);
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                }
                Err(status) => {
                    // Only an error with a Quorate reason code shows that the command had no effect. After a
                    // broken connection, the outcome is unknown.
                    let reason = reason_of(&status);
                    if reason.is_empty() || reason == reason::OUTCOME_UNKNOWN {
                        counts.unknown.fetch_add(1, Ordering::Relaxed);
                    }
                    break;
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_kill_loses_no_acknowledged_command() {
    const CLIENTS: usize = 4;
    const COMMANDS_PER_PHASE: u64 = 200;
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;

    let counts = Arc::new(OutcomeCounts::default());
    let stop = Arc::new(AtomicBool::new(false));
    let clients: Vec<_> = (0..CLIENTS)
        .map(|_| tokio::spawn(increment(cluster.addresses(), counts.clone(), stop.clone())))
        .collect();
    let wait_for_count = async |count: u64| {
        wait::until("clients make progress", || async {
            let applied = counts.applied.load(Ordering::Relaxed);
            if applied >= count { Ok(()) } else { Err(format!("{applied} of {count}")) }
        })
        .await;
    };

    for round in 1..=3 {
        wait_for_count(counts.applied.load(Ordering::Relaxed) + COMMANDS_PER_PHASE).await;
        let leader = cluster.leader("count").await;
        cluster.node_mut(leader).kill();
        wait_for_count(counts.applied.load(Ordering::Relaxed) + COMMANDS_PER_PHASE).await;
        cluster.node_mut(leader).start();
        wait::until(&format!("node {leader} is back in round {round}"), || cluster.status(leader)).await;
    }
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        client.await.expect("a client does not panic");
    }

    cluster.ready().await;
    cluster.assert_replicas_converge("count").await;
    let value: u64 = cluster.query_reply("count", "get").await.parse().expect("a number");
    let (applied, unknown) = (counts.applied.load(Ordering::Relaxed), counts.unknown.load(Ordering::Relaxed));
    assert!(value >= applied, "{applied} increments were acknowledged, but the counter is {value}");
    assert!(
        value <= applied + unknown,
        "the counter is {value}, but only {applied} increments were acknowledged and {unknown} are \
         unknown"
    );
}

#[tokio::test]
async fn paused_or_suspended_leader_serves_no_stale_lease_read() {
    let mut cluster = Cluster::prepare(&Settings::default());
    let clock = ShiftedClock::compile(cluster.directory());
    for node in 1..=3 {
        cluster.node_mut(node).set_environment(clock.suspendable_env(node));
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
    let paused = cluster.leader("count").await;
    cluster.node(paused).pause();
    let other = paused % 3 + 1;
    wait::until("another node leads", async || {
        let leader = cluster.replica(other, "count").await?.leader_node;
        if leader != 0 && leader != paused { Ok(()) } else { Err(format!("the leader is {leader}")) }
    })
    .await;
    let output = quorate(cluster.node(other).address(), &["submit", "test/count", "add 1"], "");
    assert_eq!((output.code, output.stdout.trim()), (0, "2"), "{output:?}");

    // The old leader considers itself the leader until it learns of the new one, but its lease has expired.
    cluster.node(paused).resume();
    let query = ["query", "test/count", "get", "--consistency", "lease", "--timeout", "60s"];
    let output = quorate(cluster.node(paused).address(), &query, "");
    assert_eq!((output.code, output.stdout.trim()), (0, "2"), "{output:?}");
    cluster.assert_replicas_converge("count").await;

    // While the machine is suspended, only `CLOCK_BOOTTIME` advances, so leases must be measured with that
    // clock.
    let suspended = cluster.leader("count").await;
    let others: Vec<&Node> = cluster.nodes().iter().filter(|node| node.id() != suspended).collect();
    for other in &others {
        other.pause();
    }
    clock.suspend(suspended, 10);
    let lease_read = cluster.query_at(suspended, "count", "get", Consistency::Lease);
    let result = tokio::time::timeout(ELECTION_TIMEOUT, lease_read).await;
    assert!(!matches!(result, Ok(Ok(_))), "another node may be the leader by now: {result:?}");
    for other in &others {
        other.resume();
    }
    cluster.assert_replicas_converge("count").await;
}
