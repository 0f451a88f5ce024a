//! Tests of many callers that share one client, which batches their commands.

use futures::future::join_all;
use quorate_client::{Client, ClientConfig, Outcome, reason};
use quorate_end_to_end::{Cluster, wait};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

const GROUPS: usize = 3;
const CALLERS: usize = 24;

/// The outcomes that the callers of one group have received.
#[derive(Default)]
struct OutcomeCounts {
    applied: AtomicU64,
    unknown: AtomicU64,
}

/// Increments a counter until `stop` is set, optionally in a session, and counts the outcomes.
async fn increment(
    client: Client,
    group: String,
    in_session: bool,
    counts: Arc<OutcomeCounts>,
    stop: Arc<AtomicBool>,
) {
    let session = match in_session {
        true => Some(client.open_session(&group, Duration::from_secs(300)).await.expect("the session opens")),
        false => None,
    };
    while !stop.load(Ordering::Relaxed) {
        let added = match &session {
            None => client.submit(&group, "add 1").await,
            Some(session) => {
                let mut command = session.command("add 1").await;
                loop {
                    match command.submit().await {
                        Err(error) if error.outcome_unknown() => {}
                        added => break added,
                    }
                }
            }
        };
        match added {
            Ok(_) => counts.applied.fetch_add(1, Ordering::Relaxed),
            Err(error) if error.outcome_unknown() => counts.unknown.fetch_add(1, Ordering::Relaxed),
            // Any other error guarantees that the command was not applied.
            Err(_) => 0,
        };
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_client_survives_leader_transfers_and_kills() {
    const COMMANDS_PER_PHASE: u64 = 200;
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    for group in 0..GROUPS {
        cluster.create(&format!("count-{group}"), "counter").await;
    }
    let config = ClientConfig { deadline: Duration::from_secs(20), ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("addresses");
    let stop = Arc::new(AtomicBool::new(false));
    let counts: Vec<Arc<OutcomeCounts>> = (0..GROUPS).map(|_| Arc::default()).collect();
    let callers: Vec<_> = (0..CALLERS)
        .map(|caller| {
            let (group, counts) = (caller % GROUPS, counts[caller % GROUPS].clone());
            // All commands of the first group use sessions, so its count must be exact.
            let name = format!("test/count-{group}");
            tokio::spawn(increment(client.clone(), name, group == 0, counts, stop.clone()))
        })
        .collect();
    let progress = async || {
        for (group, counts) in counts.iter().enumerate() {
            let before = counts.applied.load(Ordering::Relaxed);
            wait::until(&format!("callers of group {group} make progress"), || async {
                let more = counts.applied.load(Ordering::Relaxed) - before;
                if more >= COMMANDS_PER_PHASE {
                    Ok(())
                } else {
                    Err(format!("{more} of {COMMANDS_PER_PHASE}"))
                }
            })
            .await;
        }
    };
    progress().await;
    for group in 0..GROUPS {
        // An invalid command fails only for its own caller, not for others in the batch.
        let [missing_group, rejected] = wait::until("both are answered", async || {
            let invalid =
                join_all([client.submit("test/nowhere", "add 1"), client.submit("test/count-0", "what?")]);
            let answers = <[_; 2]>::try_from(invalid.await).expect("two answers");
            match &answers[1] {
                Err(error) if error.outcome_unknown() => Err(error.to_string()),
                _ => Ok(answers),
            }
        })
        .await;
        assert_eq!(missing_group.expect_err("no such group").reason, reason::GROUP_NOT_FOUND);
        assert!(matches!(rejected.expect("an answer").outcome, Outcome::Rejection(_)));
        cluster.run_transfer(&[&format!("test/count-{group}")]).await;
        progress().await;
    }
    for round in 0..2 {
        let leader = cluster.leader(&format!("count-{round}")).await;
        if round == 0 {
            cluster.node_mut(leader).kill();
        } else {
            cluster.node_mut(leader).terminate();
        }
        progress().await;
        cluster.node_mut(leader).start();
        wait::until(&format!("node {leader} is back"), || cluster.status(leader)).await;
    }
    stop.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await.expect("no caller panics");
    }
    cluster.ready().await;
    for (group, counts) in counts.iter().enumerate() {
        let name = format!("count-{group}");
        cluster.assert_replicas_converge(&name).await;
        let value: u64 = cluster.query_reply(&name, "get").await.parse().expect("a number");
        let (applied, unknown) =
            (counts.applied.load(Ordering::Relaxed), counts.unknown.load(Ordering::Relaxed));
        assert!(value >= applied && value <= applied + unknown, "{name}: {value}, {applied}, {unknown}");
        assert!(group != 0 || unknown == 0, "no command in a session has an unknown outcome");
    }
}

#[tokio::test]
async fn unavailable_group_does_not_block_others() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("stuck", "counter").await;
    cluster.create_on("well", "counter", &[1]).await;
    cluster.transfer_leadership("stuck", 1).await;
    let client = Client::connect([cluster.node(1).address()]).await.expect("it runs");
    client.submit("test/stuck", "add 1").await.expect("applied");
    for node in [2, 3] {
        cluster.node_mut(node).kill();
    }
    let impatient_client = client.with_deadline(Duration::from_secs(3));
    let stuck = join_all((0..CALLERS).map(|_| impatient_client.submit("test/stuck", "add 1")));
    let healthy = async {
        for count in 1..=100 {
            let added = client.submit("test/well", "add 1").await.expect("applied");
            assert_eq!(added.outcome, Outcome::Reply(count.to_string().into()));
        }
    };
    let (stuck, ()) = tokio::join!(stuck, healthy);
    for answer in stuck {
        answer.expect_err("the group has no quorum");
    }
}
