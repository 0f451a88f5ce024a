//! The previous release rebuilds a damaged store from local snapshots, so they are kept until the upgrade is finalized.

use crate::data::{Expected, Release, ReleasedCluster};
use quorate_end_to_end::{snapshot_indexes, wait};
use std::{fs, time::Duration};

#[tokio::test]
async fn store_backed_group_keeps_local_snapshots_until_the_cluster_upgrade_is_finalized() {
    if Release::V0_2.skip_if_foreign() {
        return;
    }
    let mut released = ReleasedCluster::unpack(Release::V0_2).await;
    let node = released.directory().join("one/n1");
    let configuration = fs::read_to_string(node.join("node.toml")).unwrap()
        + "[snapshots]\nentries = 10\nlog_margin_entries = 0\nlocal = \"never\"\n";
    fs::write(node.join("node.toml"), configuration).unwrap();
    released.start("one", Expected::load(Release::V0_2, "one").time_ms_after(Duration::ZERO)).await;
    let run = |arguments: &[&str]| {
        released.quorate(&[arguments, &["--output=json", "--timeout=2min"]].concat()).json()
    };
    // Returns the first and last index of the log, and then the newest snapshot.
    let write = || {
        run(&["submit", "demo/kv", "put filler x"]);
        let status = run(&["node", "status"]);
        let mut replicas = status["nodes"][0]["replicas"].as_array().unwrap().iter();
        let replica = replicas.find(|replica| replica["group_name"] == "demo/kv").unwrap();
        let [group, first, last] =
            ["group", "log_first", "log_last"].map(|field| replica[field].as_u64().unwrap());
        (first, last, snapshot_indexes(&node.join("data"), group).pop())
    };

    let (_, start, _) = write();
    wait::until("the log is compacted", async || {
        let (first, _, snapshot) = write();
        assert!(snapshot >= Some(first - 1), "the log starts at {first}, after the snapshot {snapshot:?}");
        if first > start + 5 { Ok(()) } else { Err(format!("it starts at {first}")) }
    })
    .await;

    run(&["cluster", "finalize"]);
    let (_, finalized, _) = write();
    wait::until("the log is compacted without a snapshot", async || match write() {
        (first, _, None) if first > finalized => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    assert_eq!(run(&["query", "demo/kv", "get after"])["reply"], "snapshot");
}
