//! Tests of a node with a wrong wall clock: log timestamps are unaffected, other nodes take over leadership,
//! and every status view reports the alarm.

use quorate_end_to_end::{Cluster, ShiftedClock, requests::reply, wait};
use serde_json::Value;

const HOUR_SECONDS: i64 = 3_600;
/// An upper bound for how far the log's timestamps may advance: far longer than the test takes, and far less
/// than the clock's error.
const ELAPSED_MS_MAX: u64 = 1_800_000;

/// Returns each node that has an alarm in `node list`, with its first alarm.
fn node_alarms(cluster: &Cluster) -> Vec<(u64, String)> {
    let listed = cluster.quorate(&["node", "list", "--output", "json"]).json();
    let nodes = listed["nodes"].as_array().expect("nodes").clone();
    let alarm = |node: &Value| Some((node["id"].as_u64()?, node["alarms"][0].as_str()?.to_owned()));
    nodes.iter().filter_map(alarm).collect()
}

/// Restarts a node with its clock set ahead by `ahead_seconds`.
async fn restart_with_clock(cluster: &mut Cluster, node: u64, clock: &ShiftedClock, ahead_seconds: i64) {
    cluster.node_mut(node).terminate();
    cluster.node_mut(node).set_environment(clock.ahead_by(ahead_seconds));
    cluster.node_mut(node).start();
    cluster.ready().await;
}

#[tokio::test]
async fn wrong_clock_is_reported_and_does_not_affect_log_time() {
    let mut cluster = Cluster::start().await;
    let clock = ShiftedClock::compile(cluster.directory());
    cluster.upload("lock").await;
    cluster.create("locks", "lock").await;
    let before = cluster.submit("locks", "acquire backup ada 3000000").await;
    assert!(reply(before.outcome.as_ref()).starts_with("held "), "{before:?}");
    let before_ms = before.position.expect("a position").time_ms;

    let skewed_node = cluster.leader("locks").await;
    restart_with_clock(&mut cluster, skewed_node, &clock, HOUR_SECONDS).await;
    // Make the node with the wrong clock lead, so that it timestamps a command.
    let after = wait::until("the node leads briefly", async || {
        cluster.transfer_leadership("locks", skewed_node).await;
        let submitted = cluster.submit_to(skewed_node, "locks", "acquire backup ben 1000 1000").await;
        submitted.map_err(|status| status.to_string())
    })
    .await;
    let after_ms = after.position.expect("a position").time_ms;
    assert!((before_ms..before_ms + ELAPSED_MS_MAX).contains(&after_ms), "{before_ms}, then {after_ms}");
    assert!(cluster.query_reply("locks", "list").await.starts_with("backup ada "), "the lock is still held");

    wait::until("the node with the wrong clock is reported and no longer leads", async || {
        let alarms = node_alarms(&cluster);
        let is_shown =
            matches!(&alarms[..], [(node, text)] if *node == skewed_node && text.contains(" ahead of "));
        let leader = cluster.leader("locks").await;
        if is_shown && leader != skewed_node {
            Ok(())
        } else {
            Err(format!("{alarms:?}, node {leader} leads"))
        }
    })
    .await;
    let alarm = format!("alarm   node {skewed_node}: its wall clock is 3");
    let alarm_of_node = format!("alarm: node {skewed_node}: its wall clock is 3");
    let views: [(&[&str], String); 5] = [
        (&["node", "list"], alarm_of_node.clone()),
        (&["node", "status"], alarm_of_node),
        (&["group", "describe", "test/locks"], alarm.clone()),
        (&["group", "describe", "quorate/catalog"], alarm),
        (&["group", "list"], format!("node {skewed_node}")),
    ];
    for (arguments, expected) in views {
        wait::until(&format!("{arguments:?} shows the alarm"), async || {
            let output = cluster.quorate(arguments);
            if output.stdout.contains(&expected) { Ok(()) } else { Err(format!("{output:?}")) }
        })
        .await;
    }

    // Rebalancing does not transfer any leadership to that node either.
    cluster.upload("counter").await;
    for group in ["one", "two"] {
        cluster.create(group, "counter").await;
        assert_eq!(cluster.submit_reply(group, "add 1").await, "1");
    }
    let planned = cluster.quorate(&["group", "rebalance", "--dry-run", "--output", "json"]).json();
    let transfers = planned["hand_overs"].as_array().expect("a list of transfers");
    assert!(transfers.iter().all(|transfer| transfer["to_node"] != skewed_node), "{planned}");

    restart_with_clock(&mut cluster, skewed_node, &clock, 0).await;
    wait::until("all clocks agree", async || match &node_alarms(&cluster)[..] {
        [] => Ok(()),
        alarms => Err(format!("{alarms:?}")),
    })
    .await;
    cluster.assert_replicas_converge("locks").await;
}
