//! Tests that one end user's costly requests leave room for another's.

use futures::future::join_all;
use quorate_client::reason;
use quorate_end_to_end::{
    Cluster, Settings,
    careless::{self, GROUP, LiveAnswers, User, call, steps_for, value_of},
    wait,
};
use serde_json::json;
use std::time::Instant;
use tokio::{sync::mpsc, task::JoinSet, time::timeout};

const COSTLY_FUEL: u64 = 190_000_000;
/// The careless user's answers that may show a change before the other user sees it. The lanes run concurrently, so a
/// few can. Their budget allows fewer than three a second.
const OVERTAKING_ANSWERS_MAX: usize = 20;

/// Returns a cluster, the careless user and another user.
async fn start() -> (Cluster, User, User) {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    careless::deploy(&cluster).await;
    let (careless, other) =
        (User::connect(&cluster, "careless").await, User::connect(&cluster, "other").await);
    (cluster, careless, other)
}

/// Opens a live query of the shared counter, within the user's request rate. Also returns its first answer.
async fn follow(user: &User, steps: u64) -> (LiveAnswers, u64) {
    let query = call("get", &json!({"name": "shared", "steps": steps}));
    wait::until("a live query opens", async || {
        let mut answers = user.live(&query).await?;
        let value = value_of(&answers.next().await?);
        Ok((answers, value))
    })
    .await
}

async fn increment(user: &User) -> u64 {
    value_of(&user.submit(&call("increment", &json!({"name": "shared"}))).await.expect("it is admitted"))
}

/// Changes the counter a few times. Both users must see each change, and the other user must be among the first.
async fn assert_updates_arrive(
    other: &User,
    mut updates: LiveAnswers,
    mut careless_values: mpsc::UnboundedReceiver<u64>,
) {
    for _ in 0..5 {
        let value = increment(other).await;
        let (mut careless_answers, mut has_arrived) = (0, false);
        while !has_arrived || careless_answers == 0 {
            tokio::select! {
                biased;
                update = updates.next() => {
                    assert_eq!(value_of(&update.expect("the query stays open")), value);
                    has_arrived = true;
                }
                seen = timeout(wait::WAIT_TIMEOUT, careless_values.recv()) => {
                    careless_answers += usize::from(seen.ok().flatten().expect("an answer arrives") == value);
                }
            }
            assert!(
                careless_answers <= OVERTAKING_ANSWERS_MAX,
                "{careless_answers} answers overtook update {value}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reopened_costly_live_queries_do_not_starve_another_user() {
    let (cluster, careless, other) = start().await;
    let steps = steps_for(&cluster, GROUP, COSTLY_FUEL).await;
    increment(&other).await;
    let ((updates, _), (sender, values)) = (follow(&other, 0).await, mpsc::unbounded_channel());
    let reopen = async || while sender.send(follow(&careless, steps).await.1).is_ok() {};
    tokio::select! {
        _ = join_all([reopen(), reopen(), reopen()]) => unreachable!("the receiver outlives the loops"),
        () = assert_updates_arrive(&other, updates, values) => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn update_does_not_wait_for_a_hundred_costly_live_queries() {
    let (cluster, careless, other) = start().await;
    let steps = steps_for(&cluster, GROUP, COSTLY_FUEL).await;
    let (mut readers, (sender, values)) = (JoinSet::new(), mpsc::unbounded_channel());
    for _ in 0..100 {
        // The query is cheap until the counter first changes.
        let ((mut answers, _), sender) = (follow(&careless, steps).await, sender.clone());
        readers.spawn(async move {
            while answers.next().await.is_ok_and(|answer| sender.send(value_of(&answer)).is_ok()) {}
        });
    }
    assert_updates_arrive(&other, follow(&other, 0).await.0, values).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_of_fifty_large_commands_that_exhaust_their_fuel_are_admitted() {
    let (cluster, careless, other) = start().await;
    cluster.submit_reply(GROUP, &call("burn", &json!({"steps": 0}))).await;
    let command = call("burn", &json!({"steps": 1_000_000_000, "padding": "x".repeat(900_000)}));
    let started = Instant::now();
    let (results, ()) = tokio::join!(join_all((0..50).map(|_| careless.submit(&command))), async {
        for expected in 1..=20 {
            assert_eq!(increment(&other).await, expected);
        }
    });
    // However fast a command runs, its bytes take 3.5 s to repay. The burst thus covers 8, and 5 more can be queued.
    let admitted_max = 13 + started.elapsed().as_secs() / 3;
    let admitted = results.iter().flatten().count() as u64;
    assert!((1..=admitted_max).contains(&admitted), "{admitted} commands ran in {:?}", started.elapsed());
    results.into_iter().filter_map(Result::err).for_each(|error| assert_eq!(error, reason::QUOTA_EXCEEDED));
    assert_eq!(increment(&other).await, 21);
}
