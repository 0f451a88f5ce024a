//! Tests of messages between groups, with the `bank` example on real nodes.

mod backups;
mod delivery;
mod demo;
mod endpoints;
mod grants;
mod outbox;
mod safe_restores;
mod scripts;
mod stale_leaders;

use crate::api::retained_events::{handle, json, run};
use quorate_client::Outcome;
use quorate_end_to_end::{Cluster, Settings, wait};

/// Starts a cluster with the plugin `test/bank@1`.
async fn cluster(nodes: u64) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes, ..Settings::default() }).await;
    cluster.upload("bank").await;
    cluster
}

/// Creates the bank `test/{group}`. `options` are further flags of `group create`.
fn create_bank(cluster: &Cluster, group: &str, options: &str) {
    json(cluster, format!("group create test/{group} --plugin test/bank@1 {options}").trim_end());
}

/// Submits a command that must succeed. Its second word is the routing key.
async fn submit(cluster: &Cluster, group: &str, command: &str) {
    let account = command.split(' ').nth(1).expect("the command names an account").to_owned();
    let submitted = handle(cluster, group).for_key(account).submit(command.to_owned()).await;
    let outcome = submitted.expect("the command is applied").outcome;
    assert!(matches!(outcome, Outcome::Reply(_)), "{command}: {outcome:?}");
}

/// Waits until an account has the given `BALANCE PENDING UNRESOLVED`.
async fn expect_account(cluster: &Cluster, group: &str, account: &str, expected: &str) {
    wait::until(&format!("{account} in {group} has {expected}"), async || {
        let output = run(cluster, &format!("query test/{group} --key {account} {account}"));
        if output.stdout.trim() == expected { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}
