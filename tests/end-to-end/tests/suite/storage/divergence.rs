//! Tests that a replica whose state is wrong despite valid checksums is detected by digest comparison,
//! stopped and replaced.

use crate::monitoring::history::recorded;
use quorate_end_to_end::{Cluster, Settings, plain_http::send_request, wait};
use quorate_proto::v1::{Consistency, ReplicaState, ReplicaStatus};
use quorate_replica::ports::{ScanRange, Snapshots, StateStore, StoreChanges};
use quorate_storage::{DataDirectory, NodeIdentity};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::io::{Read, Write};

/// The node whose state is corrupted.
const VICTIM: u64 = 3;
const CONFIGURATION: &str = "[replicas]\ncheck_entries = 10\ncheck_interval_ms = 1000\n";

async fn cluster_with(plugin: &str) -> Cluster {
    let settings = Settings { configuration: CONFIGURATION.to_owned(), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload(plugin).await;
    cluster.create("group", plugin).await;
    cluster
}

/// Opens the victim's data directory. The victim must be stopped.
fn directory(cluster: &Cluster) -> DataDirectory {
    let identity = NodeIdentity { cluster: "end-to-end".to_owned(), node: NodeId(VICTIM) };
    DataDirectory::open(cluster.node(VICTIM).data_directory(), identity)
        .expect("the victim's data directory opens")
}

async fn stop_victim(cluster: &mut Cluster) -> ReplicaStatus {
    cluster.assert_replicas_converge("group").await;
    let replica = cluster.replica(VICTIM, "group").await.expect("a replica");
    assert!(cluster.node_mut(VICTIM).terminate().success());
    replica
}

/// Stops the victim, and overwrites a value in its store with one that no command wrote. Returns the
/// replica's last status.
async fn corrupt_store(cluster: &mut Cluster) -> ReplicaStatus {
    let replica = stop_victim(cluster).await;
    let directory = directory(cluster);
    let state = directory.state(GroupId(replica.group), ReplicaId(replica.replica)).expect("the state opens");
    let applied = state.applied().expect("the state is readable").expect("the state is loaded");
    let pairs =
        state.view().and_then(|view| view.scan(&ScanRange::everything())).expect("the state is readable");
    let (key, value) =
        pairs.iter().find(|(_, value)| value.ends_with(b"right")).expect("the stored value exists");
    let wrong = [&value[..value.len() - 5], b"wrong"].concat();
    let changes =
        StoreChanges { keys: [(key.clone(), Some(wrong.into()))].into(), ..StoreChanges::default() };
    state.commit(changes, &applied).expect("the change is written");
    state.flush().expect("the change is flushed");
    replica
}

/// Submits `command` until the victim's diverged replica has been replaced by one that matches the others.
/// Then checks the alarm, and that the diverged replica's files were kept as evidence.
async fn assert_replaced(cluster: &Cluster, before: &ReplicaStatus, command: &str) {
    wait::until("the replica is stopped and replaced", || async {
        for _ in 0..10 {
            // Errors are ignored, because the replica that stops may be the leader.
            let _ = cluster.quorate(&["submit", "test/group", command]);
        }
        let replica = cluster.replica(VICTIM, "group").await?;
        let described = cluster.quorate(&["group", "describe", "test/group", "--output", "json"]).json();
        let ended = described["alarms"][0]["ended_ms"].as_u64();
        match replica.state() {
            ReplicaState::Running if replica.replica != before.replica && ended.is_some() => Ok(()),
            _ => Err(format!("{replica:?} {described}")),
        }
    })
    .await;
    cluster.assert_replicas_converge("group").await;
    wait::until("the description shows the divergence and the replacement", async || {
        // Retry, because `group describe` skips a node that is slow to respond.
        let described = cluster.quorate(&["group", "describe", "test/group"]);
        let parts = ["the replica has diverged", "(replaced ", "has kept the files of a broken replica"];
        let missing = parts.iter().find(|part| !described.stdout.contains(**part));
        missing.map_or(Ok(()), |part| Err(format!("{part}: {described:?}")))
    })
    .await;
    let replica = cluster.replica(VICTIM, "group").await.expect("a replica");
    let evidence_path = std::path::Path::new(replica.evidence.first().expect("evidence"));
    let reason = std::fs::read_to_string(evidence_path.join("why.txt")).expect("the reason");
    assert!(reason.contains("the replica has diverged"), "{reason}");
    assert!(
        std::fs::read_dir(evidence_path).expect("the evidence directory is readable").count() > 1,
        "the replica's state is retained as well"
    );
    for node in [1, 2] {
        let healthy = cluster.replica(node, "group").await.expect("a replica");
        assert_eq!(healthy.state(), ReplicaState::Running, "{healthy:?}");
        assert!(healthy.evidence.is_empty(), "{healthy:?}");
    }
    for node in 1..=3 {
        let page = send_request(cluster.node(node).address(), "GET /metrics", "", b"").await.body;
        let broken = page.lines().find_map(|line| line.strip_prefix("quorate_replicas_broken "));
        assert_eq!(broken, Some(if node == VICTIM { "1" } else { "0" }));
    }
    let event = recorded(cluster, "PROBLEM", |event| event["problem"]["kind"] == "group_alarm").await;
    assert!(event["node"] == VICTIM.to_string().as_str() && event["groups"][0] == "test/group", "{event}");
}

#[tokio::test]
async fn diverged_follower_is_stopped_and_replaced() {
    let mut cluster = cluster_with("kv").await;
    cluster.submit_reply("group", "put key right").await;
    let priority = cluster.quorate(&["group", "priority", "test/group", "--node", "3", "--priority", "0"]);
    assert_eq!(priority.code, 0, "{priority:?}");
    let before = corrupt_store(&mut cluster).await;
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    assert_eq!(cluster.submit_reply("group", "swap key right").await, "right");
    assert_replaced(&cluster, &before, "put other value").await;
    let response = cluster.query_at(VICTIM, "group", "get key", Consistency::Local).await.expect("it runs");
    assert_eq!(quorate_end_to_end::requests::reply(response.outcome.as_ref()), "right");
    let priority = wait::until("the leader lists the replacement", || async {
        let leader = cluster.replica(cluster.leader("group").await, "group").await?;
        let replacement =
            leader.members.iter().find(|status| status.member.is_some_and(|member| member.node == VICTIM));
        replacement.map(|status| status.priority).ok_or_else(|| format!("{leader:?}"))
    })
    .await;
    assert_eq!(priority, 0, "the replacement inherits the priority");
}

#[tokio::test]
async fn diverged_leader_stops_only_itself() {
    let mut cluster = cluster_with("kv").await;
    cluster.submit_reply("group", "put key right").await;
    let before = corrupt_store(&mut cluster).await;
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.transfer_leadership("group", VICTIM).await;
    // The leader replies from its corrupted state, because the divergence has not been detected yet.
    cluster.submit("group", "swap key right").await;
    assert_replaced(&cluster, &before, "put other value").await;
    assert_eq!(cluster.query_reply("group", "get key").await, "right");
}

#[tokio::test]
async fn memory_machine_with_corrupted_snapshot_is_replaced() {
    let mut cluster = cluster_with("counter").await;
    cluster.submit_reply("group", "add 200").await;
    let output = cluster.quorate(&["group", "snapshot", "test/group"]);
    assert_eq!(output.code, 0, "{output:?}");
    let before = stop_victim(&mut cluster).await;
    {
        let directory = directory(&cluster);
        let snapshots = directory.snapshots(GroupId(before.group)).expect("the snapshots open");
        let newest = snapshots.latest().expect("a snapshot was taken").header;
        let mut content = Vec::new();
        let mut reader = snapshots.read(newest.point.index).expect("the snapshot exists");
        reader.read_to_end(&mut content).expect("the snapshot is readable");
        let value = content.iter().position(|byte| *byte == 200).expect("the value");
        content[value] = 201;
        let mut writer = snapshots.begin(&newest).expect("the snapshot is writable");
        writer.write_all(&content).expect("the snapshot is writable");
        writer.finish().expect("the new snapshot replaces the original");
    }
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    assert_replaced(&cluster, &before, "add 1").await;
}

#[tokio::test]
async fn agreeing_replicas_raise_no_alarm_and_hibernate() {
    let cluster = cluster_with("kv").await;
    for step in 0..40 {
        cluster.submit_reply("group", &format!("put key-{step} value")).await;
    }
    let term = cluster.replica(1, "group").await.expect("a replica").term;
    let index = cluster.assert_replicas_converge("group").await;
    // Once the replicas have compared their digests for all new entries, the group appends no more entries
    // and hibernates.
    let settled = wait::until("the group hibernates", || async {
        let leader = cluster.leader("group").await;
        let replica = cluster.replica(leader, "group").await?;
        if replica.asleep { Ok(replica) } else { Err(format!("{replica:?}")) }
    })
    .await;
    // Each leader elected in the meantime appends an entry, for which the replicas compare their digests as
    // well.
    let entries_max = 2 * (1 + settled.term.saturating_sub(term));
    assert!(settled.log_last >= index && settled.log_last <= index + entries_max, "{settled:?}");
    let described = cluster.quorate(&["group", "describe", "test/group", "--output", "json"]).json();
    assert!(described["alarms"].is_null(), "{described}");
}
