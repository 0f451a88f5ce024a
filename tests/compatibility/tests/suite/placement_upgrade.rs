//! Placement in a cluster that an earlier release created, before and after finalization.

use crate::data::{Expected, Release, ReleasedCluster};
use quorate_end_to_end::{component, wait};
use serde_json::{Value, json};
use std::time::Duration;

/// Repeats a command until it succeeds with output that satisfies `condition`.
async fn until(released: &ReleasedCluster, line: &str, condition: impl Fn(&Value) -> bool) -> Value {
    wait::until(line, async || {
        let output = released.quorate(&line.split(' ').chain(["--output", "json"]).collect::<Vec<_>>());
        (output.code == 0).then(|| output.json()).filter(&condition).ok_or_else(|| format!("{output:?}"))
    })
    .await
}

#[tokio::test]
async fn drain_and_rebalance_work_before_upgrade_finalization_and_automatic_placement_initially_only_advises()
{
    let release = Release::V0_2;
    if release.skip_if_foreign() {
        return;
    }
    let mut released = ReleasedCluster::unpack(release).await;
    released.start("three", Expected::load(release, "three").time_ms_after(Duration::from_secs(60))).await;
    let run = async |line: &str| until(&released, line, |_| true).await;
    run(&format!("plugin upload test/counter@1 {} --timeout 60s", component("counter").display())).await;
    for group in ["test/a", "test/b"] {
        run(&format!("group create {group} --plugin test/counter@1 --nodes 1,3")).await;
        run(&format!("group transfer {group} --to 1")).await;
    }
    for line in [
        "placement plan",
        "placement pause",
        "node label 1 zone=a",
        "group placement test/a --lead zone=a",
        "group create test/c --plugin test/counter@1 --spread zone",
    ] {
        let output = released.quorate(&line.split(' ').collect::<Vec<_>>());
        assert!(output.code == 1 && output.stderr.contains("NOT_FINALIZED"), "{line}: {output:?}");
    }
    let rebalanced = run("group rebalance --tenant test").await;
    let nodes = rebalanced["nodes"].as_array().expect("nodes");
    assert!(nodes.iter().any(|node| node["node"] == 3 && node["after"] == 1), "{rebalanced}");

    // The recorded groups have a replica on every node, so only the new ones can move.
    let drained = released.quorate(&["node", "drain", "3", "--timeout", "60s"]);
    assert!(drained.stderr.contains("NOT_ENOUGH_NODES"), "{drained:?}");
    for group in ["test/a", "test/b"] {
        let listed = run(&format!("group members list {group}")).await;
        let nodes: Vec<_> =
            listed["members"].as_array().expect("members").iter().map(|member| &member["node"]).collect();
        assert_eq!(nodes, [1, 2], "{drained:?}");
    }
    run("node activate 3").await;

    run("cluster finalize").await;
    let finalized = released.quorate(&["cluster", "finalize", "--timeout", "60s"]);
    assert!(finalized.stdout.contains("placement set --mode act"), "{finalized:?}");
    let status = run("placement set --warm-up 0s").await;
    assert_eq!(status["mode"], "advise");
    run("group transfer test/a --to 1").await;
    run("node label 2 zone=b").await;
    run("group placement test/a --lead zone=b").await;
    until(&released, "placement explain test/a", |group| group["decision"]["rule"] == "leader-preference")
        .await;
    assert_eq!(run("placement history").await["decisions"], json!([]));
    run("placement set --mode act").await;
    until(&released, "placement explain test/a", |group| group["leader_node"] == 2).await;
}
