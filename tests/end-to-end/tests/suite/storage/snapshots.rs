//! Tests of taking snapshots, compacting the log, and sending snapshots to lagging replicas.

use quorate_end_to_end::{Cluster, Settings, wait};
use quorate_proto::v1::{SnapshotGroupRequest, groups_client::GroupsClient};

/// Returns settings that take a snapshot every 20 entries.
fn frequent_snapshots() -> Settings {
    Settings {
        configuration: "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned(),
        ..Settings::default()
    }
}

#[tokio::test]
async fn follower_behind_compacted_log_receives_snapshot() {
    let mut cluster = Cluster::start_with(frequent_snapshots()).await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    for group in ["count", "pairs"] {
        let leader = cluster.leader(group).await;
        let follower = if leader == 1 { 2 } else { 1 };
        let last_index = cluster.replica(follower, group).await.expect("a replica").log_last;
        cluster.node_mut(follower).kill();
        let command = |step: u64| {
            if group == "count" { "add 1".to_owned() } else { format!("put key-{step} value-{step}") }
        };
        cluster.submit_until_compacted(group, last_index, command).await;
        cluster.node_mut(follower).start();
        cluster.ready().await;
        cluster.assert_replicas_converge(group).await;
        let restored = cluster.replica(follower, group).await.expect("a replica");
        assert!(restored.log_first > last_index + 1, "the entries were sent, not a snapshot: {restored:?}");
    }
}

#[tokio::test]
async fn on_demand_snapshot_survives_restart() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    for group in ["count", "pairs"] {
        for step in 1..=5 {
            let command =
                if group == "count" { "add 1".to_owned() } else { format!("put key-{step} {step}") };
            cluster.submit(group, &command).await;
        }
        let (leader, snapshot) = wait::until("a snapshot is taken", || async {
            let leader = cluster.leader(group).await;
            let mut client = GroupsClient::new(cluster.channel(leader).await);
            let snapshot = client.snapshot(SnapshotGroupRequest { name: format!("test/{group}") }).await;
            snapshot.map(|snapshot| (leader, snapshot.into_inner())).map_err(|status| status.to_string())
        })
        .await;
        assert!(snapshot.index > 0 && snapshot.size_bytes > 0, "{snapshot:?}");
        let replica = cluster.replica(leader, group).await.expect("a replica");
        assert!(replica.snapshot_index >= snapshot.index, "{replica:?}");
        assert!(
            replica.log_bytes.is_some_and(|bytes| bytes > 25),
            "five commands are in the log: {replica:?}"
        );
    }
    for node in [1, 2, 3] {
        cluster.node_mut(node).kill();
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    assert_eq!(cluster.query_reply("count", "get").await, "5");
    assert_eq!(cluster.query_reply("pairs", "get key-5").await, "5");
    cluster.assert_replicas_converge("count").await;
    cluster.assert_replicas_converge("pairs").await;
}

#[tokio::test]
async fn periodic_snapshot_requires_enough_new_entries() {
    let settings = Settings {
        configuration: "[snapshots]\ninterval_ms = 1000\ninterval_entries_min = 10\n".to_owned(),
        ..Settings::default()
    };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    cluster.create("quiet", "kv").await;
    cluster.submit("quiet", "put key value").await;
    for step in 0..20 {
        cluster.submit("count", "add 1").await;
        cluster.submit("pairs", &format!("put key-{step} value")).await;
    }
    for group in ["count", "pairs"] {
        for node in [1, 2, 3] {
            wait::until("a snapshot is taken", || async {
                let replica = cluster.replica(node, group).await?;
                if replica.snapshot_index > 10 { Ok(()) } else { Err(format!("{replica:?}")) }
            })
            .await;
        }
    }
    for node in [1, 2, 3] {
        let quiet = cluster.replica(node, "quiet").await.expect("a replica");
        assert_eq!(quiet.snapshot_index, 0, "too few entries for a snapshot: {quiet:?}");
    }
}

#[tokio::test]
async fn save_failure_raises_alarm_with_plugin_message_on_all_nodes() {
    const PANIC_MESSAGE: &str = "the-box-is-shut";
    let cluster = Cluster::start().await;
    cluster.upload("faulty").await;
    // Node 3 holds no replica, but must show the alarm too.
    cluster.create_on("broken", "faulty", &[1, 2]).await;
    cluster.submit("broken", &format!("on-save panic {PANIC_MESSAGE}")).await;
    let output = cluster.quorate(&["group", "snapshot", "test/broken"]);
    assert!(output.code == 1 && output.stderr.contains(PANIC_MESSAGE), "{output:?}");
    for (node, client) in cluster.node_clients() {
        wait::until(&format!("node {node} shows the alarm"), || async {
            let groups = client.list_groups(None).await.map_err(|error| error.message)?;
            let alarms: Vec<_> = groups.into_iter().flat_map(|group| group.alarms).collect();
            let is_shown =
                alarms.iter().any(|alarm| alarm.what.contains(PANIC_MESSAGE) && alarm.ended_ms == 0);
            if is_shown { Ok(()) } else { Err(format!("{alarms:?}")) }
        })
        .await;
    }
    let described = cluster.quorate(&["group", "describe", "test/broken"]);
    assert!(described.stdout.contains(PANIC_MESSAGE), "{described:?}");
}
