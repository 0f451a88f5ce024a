//! Keeps a tenant at its storage quota. The limit on a full group's outbox must wait for finalization.

use super::Upgrade;
use quorate_end_to_end::{component, wait};
use std::time::Duration;
use tokio::time::sleep;

const GROUP: &str = "capped/hoard";
/// This many of the plugin's blocks exceed the quota, and this many of its messages the limit on the outbox.
const COMMANDS: usize = 6;
/// An accepted command grows the group, so they are spaced out.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Submits a command of the plugin `hoarder`, and returns `false` if the quota refuses it.
fn is_accepted(upgrade: &Upgrade, command: &str) -> bool {
    let output = upgrade.cluster.quorate(&["submit", GROUP, command, "--once", "--timeout=2min"]);
    assert!(output.code == 0 || output.stderr.contains("QUOTA_EXCEEDED"), "{command}: {output:?}");
    output.code == 0
}

async fn wait_for_answer(upgrade: &Upgrade, command: &str, expects_acceptance: bool) {
    wait::until(&format!("the quota's decision on `{command}` changes"), async || {
        if is_accepted(upgrade, command) == expects_acceptance {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
        Err(upgrade.json("tenant describe capped").to_string())
    })
    .await;
}

/// Fills the tenant under a leader of the new release, which node 1 must run.
pub(super) async fn fill(upgrade: &Upgrade) {
    upgrade.run("tenant create capped --timeout 2min");
    upgrade.run(&format!("plugin upload capped/hoarder@1 {} --timeout 2min", component("hoarder").display()));
    upgrade.run(&format!("group create {GROUP} --plugin capped/hoarder@1 --timeout 2min"));
    assert!((0..COMMANDS).all(|_| is_accepted(upgrade, "store 0")));
    upgrade.assert_replicas_agree(GROUP).await;
    upgrade.run(&format!("group transfer {GROUP} --to 1 --timeout 2min"));
    upgrade.run("tenant quota capped --stored-bytes 250000 --timeout 2min");
    check_unfinalized(upgrade).await;
}

/// Checks that all replicas follow the rules of 0.4.0: the group stores no more, but its commands can send.
pub(super) async fn check_unfinalized(upgrade: &Upgrade) {
    wait_for_answer(upgrade, "store 0", false).await;
    assert!((0..COMMANDS).all(|_| is_accepted(upgrade, "send 0")));
    upgrade.assert_replicas_agree(GROUP).await;
    println!("tenant capped: is full, and can still send messages");
}

/// Checks that the group, which became full before finalization, gets the new rules, and can make room.
pub(super) async fn check_finalized(upgrade: &Upgrade) {
    wait_for_answer(upgrade, "send 0", false).await;
    assert!(!is_accepted(upgrade, "store 0") && is_accepted(upgrade, "clear 1"));
    upgrade.run(&format!("group outbox {GROUP} --drop endpoint:nowhere --accept-loss --timeout 2min"));
    wait_for_answer(upgrade, "store 1", true).await;
    println!("tenant capped: could send no more messages until it had made room");
}
