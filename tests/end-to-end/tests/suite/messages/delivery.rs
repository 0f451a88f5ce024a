//! Tests that messages run exactly once, across failovers, restarts, splits and merges.

use super::{cluster, create_bank, expect_account, submit};
use crate::api::retained_events::{crash, handle, json};
use futures::future::join_all;
use quorate_end_to_end::{Cluster, wait};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

const ACCOUNTS: [&str; 4] = ["ada", "hal", "pam", "zoe"];
const OPENING_BALANCE: u64 = 1_000_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfers_run_once_while_both_groups_split_and_merge_and_a_node_fails() {
    let mut cluster = cluster(3).await;
    for group in ["east", "west"] {
        create_bank(&cluster, group, "--ordered");
        for account in ACCOUNTS {
            submit(&cluster, group, &format!("open {account} {OPENING_BALANCE}")).await;
        }
    }
    let is_stopped = Arc::new(AtomicBool::new(false));
    let pairs = || ACCOUNTS.into_iter().zip(ACCOUNTS.into_iter().rev());
    let start_sender = |(from, to): (&'static str, &'static str)| {
        let (east, is_stopped) = (handle(&cluster, "east"), is_stopped.clone());
        tokio::spawn(async move {
            let mut transfers = 0;
            while transfers == 0 || !is_stopped.load(Ordering::Relaxed) {
                match east.for_key(from).submit(format!("transfer {from} west {to} 1")).await {
                    Ok(_) => transfers += 1,
                    Err(error) => assert_eq!(error.reason, quorate_proto::reason::OUTBOX_FULL, "{error}"),
                }
            }
            transfers
        })
    };
    let senders: Vec<_> = pairs().map(start_sender).collect();

    json(&cluster, "group split test/east --at m");
    json(&cluster, "group split test/west --at g");
    let range = json(&cluster, "group ranges test/east --key ada")["ranges"][0].take();
    let leader = range["leader_node"].as_u64().unwrap_or(1);
    cluster.node_mut(leader).kill();
    cluster.node_mut(leader).start();
    cluster.ready().await;
    json(&cluster, "group merge test/west --at g");
    json(&cluster, "group merge test/east --at m");
    is_stopped.store(true, Ordering::Relaxed);

    for ((from, to), transfers) in pairs().zip(join_all(senders).await) {
        let transfers: u64 = transfers.expect("the sender does not panic");
        expect_account(&cluster, "east", from, &format!("{} 0 0", OPENING_BALANCE - transfers)).await;
        expect_account(&cluster, "west", to, &format!("{} 0 0", OPENING_BALANCE + transfers)).await;
    }
}

async fn wait_for_hibernation(cluster: &Cluster, group: &str) {
    wait::until("the group hibernates", async || {
        let replica = cluster.replica(1, group).await?;
        if replica.asleep { Ok(()) } else { Err(format!("{replica:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_wait_for_their_receiver_across_a_crash_and_hibernation() {
    let mut cluster = cluster(3).await;
    create_bank(&cluster, "east", "");
    // At least one of these has no replica on the node that leads the sender.
    for (group, node) in [("west", 2), ("south", 3)] {
        cluster.create_on(group, "bank", &[node]).await;
        submit(&cluster, group, "open bob 0").await;
        json(&cluster, &format!("group pause test/{group}"));
    }
    for command in
        ["open ada 100", "transfer ada west bob 30", "transfer ada south bob 20", "transfer ada north bob 5"]
    {
        submit(&cluster, "east", command).await;
    }
    expect_account(&cluster, "east", "ada", "45 55 0").await;
    crash(&mut cluster).await;
    wait_for_hibernation(&cluster, "east").await;

    // No client calls the sender until the messages have arrived.
    for (group, expected) in [("west", "30 0 0"), ("south", "20 0 0")] {
        json(&cluster, &format!("group resume test/{group}"));
        expect_account(&cluster, group, "bob", expected).await;
    }
    expect_account(&cluster, "east", "ada", "45 5 0").await;
    // The new bank has no such account, so the amount returns.
    create_bank(&cluster, "north", "");
    expect_account(&cluster, "east", "ada", "50 0 0").await;
}
