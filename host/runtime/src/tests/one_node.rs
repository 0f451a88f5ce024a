//! Tests of a single-node cluster.

use super::{
    cluster::{
        Cluster, TEST_TIMEOUT, allowed, command, count, create_request, name, query_counter, reference,
        reply, test_deadline, wait_until,
    },
    machines::{counter, key_value_store},
};
use crate::{Consistency, CreateGroup, Deadline, NodeConfig, ReplicaState, RequestError};
use bytes::Bytes;
use quorate_catalog::{AccessChange, Quotas};
use quorate_node::RoleChange;
use quorate_replica::ports::{GroupLimits, Outcome, TrapKind};
use quorate_types::{Admission, CheckpointMode, GroupId, MachineKind, NodeId, PluginDigest, TenantName};
use std::{fs, time::Duration};
use tokio::{
    sync::broadcast::error::{RecvError, TryRecvError},
    time::timeout,
};

#[tokio::test(flavor = "multi_thread")]
async fn command_returns_reply_rejection_or_trap() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await;
    assert_eq!((group.kind, group.members.len()), (MachineKind::Memory, 1));
    let node = cluster.node(1);
    let first = node.requests.submit(group.id, command("a"), test_deadline()).await.expect("an answer");
    assert_eq!(count(first.outcome), 1);
    assert!(first.position.index > 1 && first.position.time_ms > 0 && first.fuel > 0, "{:?}", first.position);
    let rejected = node.requests.submit(group.id, Bytes::new(), test_deadline()).await.expect("an answer");
    assert_eq!(rejected.outcome, Outcome::Rejection(Bytes::new()));
    let trapped = node.requests.submit(group.id, command("t"), test_deadline()).await.expect("an answer");
    assert!(matches!(trapped.outcome, Outcome::Trapped(trap) if trap.kind == TrapKind::Instruction));
    let second = node.requests.submit(group.id, command("b"), test_deadline()).await.expect("an answer");
    assert_eq!(count(second.outcome), 2, "the trap did not change the state");
    assert!(second.position > first.position);
    for consistency in [Consistency::Linearizable, Consistency::Local] {
        assert_eq!(query_counter(&node, group.id, consistency).await.0, 2);
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn store_survives_restart_without_rejected_writes() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await;
    let node = cluster.node(1);
    let put = async |text| {
        node.requests.submit(group.id, command(text), test_deadline()).await.expect("an answer").outcome
    };
    assert_eq!(reply(put("a1").await), Bytes::new());
    assert_eq!(reply(put("a2").await), command("a1"));
    assert_eq!(put("").await, Outcome::Rejection(Bytes::new()));
    drop(node);
    cluster.stop(1).await;
    cluster.start_node(1).await;
    let node = cluster.node(1);
    assert_eq!(reply(cluster.submit(group.id, "a3").await.outcome), command("a2"));
    let get =
        |key| node.requests.query(group.id, command(key), None, Consistency::Linearizable, test_deadline());
    assert_eq!(reply(get("a").await.expect("an answer").outcome), command("a3"));
    assert_eq!(
        reply(get("x").await.expect("an answer").outcome),
        Bytes::new(),
        "the write of a rejected command is discarded"
    );
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn buffered_store_writes_are_flushed_when_idle() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    let state = cluster.registry(1).get(group).expect("the replica exists").shared.state.clone();
    let written = || state.flush().expect("the disk works").expect("a point").index;
    let applied = wait_until("a commit is buffered", || async {
        cluster.submit(group, "a1").await;
        let applied = cluster.submit(group, "a2").await.position.index;
        (written() < applied).then_some(applied)
    })
    .await;
    wait_until("the commit is written", || async { (written() >= applied).then_some(()) }).await;
    drop(state);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_machine_recovers_from_log_and_snapshot() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    for expected in 1..=5 {
        assert_eq!(count(cluster.submit(group, "a").await.outcome), expected);
    }
    cluster.stop(1).await;
    cluster.start_node(1).await;
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 6);
    let taken = cluster.node(1).requests.snapshot(group, test_deadline()).await.expect("a snapshot");
    assert!(taken.bytes > 0);
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 7);
    cluster.stop(1).await;
    cluster.start_node(1).await;
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 8);
    let replica = cluster.replica(1, group).await.expect("the replica");
    assert_eq!(replica.snapshot_index, taken.index);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoint_mode_changes_while_group_runs() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    let node = cluster.node(1);
    let mut expected = 0;
    for mode in [CheckpointMode::Inline, CheckpointMode::Background, CheckpointMode::Inline] {
        let changed = node
            .groups
            .set_checkpoints(&name("acme/counter"), mode, test_deadline())
            .await
            .expect("the mode is set");
        assert_eq!(changed.checkpoints, mode);
        wait_until("the replica has the new mode", || async {
            (cluster.checkpoint_mode(1, group) == mode).then_some(())
        })
        .await;
        expected += 1;
        assert_eq!(count(cluster.submit(group, "a").await.outcome), expected);
        node.requests.snapshot(group, test_deadline()).await.expect("a snapshot");
        let in_background = cluster.was_saved_in_background(1, group);
        assert_eq!(in_background, mode == CheckpointMode::Background, "{mode}");
    }
    let shelf = cluster.create_group("acme/shelf", key_value_store()).await;
    let refused = node.groups.set_checkpoints(&shelf.name, CheckpointMode::Background, test_deadline()).await;
    assert!(matches!(refused, Err(RequestError::InvalidArgument { .. })), "{refused:?}");
    drop(node);
    cluster.stop(1).await;
    cluster.start_node(1).await;
    assert_eq!(count(cluster.submit(group, "a").await.outcome), expected + 1);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watcher_receives_command_events() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    let mut events = cluster.node(1).requests.watch(group).expect("the replica is here");
    cluster.submit(group, "a").await;
    let emitted = cluster.submit(group, "e").await;
    let Ok(crate::WatchItem::Event(event)) = events.recv().await else { panic!("no event") };
    assert_eq!((event.topic.as_str(), event.position), ("e", emitted.position));
    assert_eq!(event.payload[..], 2_u64.to_le_bytes());
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_end_when_replica_or_node_fails() {
    let mut cluster = Cluster::start(1).await;
    let stopped_group = cluster.create_group("acme/counter", counter()).await.id;
    let other_group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    let node = cluster.node(1);
    let [mut stopped_watch, mut other_watch] =
        [stopped_group, other_group].map(|group| node.requests.watch(group).expect("the replica is here"));
    drop(node);
    cluster.stop_replica(1, stopped_group);
    let end = timeout(TEST_TIMEOUT, stopped_watch.recv()).await.expect("the watch ends");
    assert!(matches!(end, Err(RecvError::Closed)), "{end:?}");
    assert!(matches!(other_watch.try_recv(), Err(TryRecvError::Empty)));
    cluster.receiver(1).handle_rejection(NodeId(2), Admission::OtherDirectory);
    let end = timeout(TEST_TIMEOUT, other_watch.recv()).await.expect("the watch ends");
    assert!(matches!(end, Err(RecvError::Closed)), "{end:?}");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_from_leader_start_callback_is_applied() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    let node = cluster.node(1);
    let has_led = |times: u64| {
        let node = node.clone();
        async move { (query_counter(&node, group, Consistency::Local).await.1 == times).then_some(()) }
    };
    wait_until("the plugin's proposal is applied", || has_led(1)).await;
    let replica = cluster.replica(1, group).await.expect("the replica");
    assert_eq!(replica.leaders_seen.len(), 1, "{:?}", replica.leaders_seen);
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plugin_over_tenant_quota_is_not_stored() {
    let mut cluster = Cluster::start(1).await;
    cluster.create_group("acme/counter", counter()).await;
    let (node, acme) = (cluster.node(1), "acme".parse::<TenantName>().expect("a name"));
    let quotas = Some(Quotas { plugin_bytes_max: Some(1), ..Quotas::default() });
    let limit = AccessChange::ChangeTenant { name: acme.clone(), shares_plugins: None, paused: None, quotas };
    for change in [AccessChange::CreateTenant { name: acme }, limit] {
        node.tenants.change(change, test_deadline()).await.expect("the tenant is changed");
    }
    let refused = node.plugins.upload(reference("acme/shelf@1"), key_value_store(), test_deadline()).await;
    assert!(matches!(refused, Err(RequestError::QuotaExceeded { .. })), "{refused:?}");
    let stored = node.plugins.exchange.get(PluginDigest::of(&key_value_store())).await;
    assert!(matches!(stored, Ok(None)), "the bytes would stay on disk for hours");
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_return_their_error_reasons() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    let node = cluster.node(1);
    let missing = GroupId(99);
    let reason = |error: RequestError| error.reason();
    let submit = node.requests.submit(missing, command("a"), test_deadline()).await.map_err(reason);
    assert_eq!(submit, Err("GROUP_NOT_FOUND"));
    let query = node
        .requests
        .query(missing, command("a"), None, Consistency::Local, test_deadline())
        .await
        .map_err(reason);
    assert_eq!(query, Err("GROUP_NOT_FOUND"));
    assert_eq!(
        node.routing.resolve(&allowed("acme/none"), test_deadline()).await.map(drop).map_err(reason),
        Err("GROUP_NOT_FOUND")
    );
    assert_eq!(
        node.groups.delete(&name("acme/none"), true, test_deadline()).await.map_err(reason),
        Err("GROUP_NOT_FOUND")
    );
    let catalog = node.requests.submit(GroupId::CATALOG, command("a"), test_deadline()).await.map_err(reason);
    assert_eq!(catalog, Err("GROUP_NOT_FOUND"), "the catalog is not for clients");

    let unknown = create_request("acme/other", &reference("acme/none@1"));
    assert_eq!(node.groups.create(unknown, test_deadline()).await.map_err(reason), Err("PLUGIN_NOT_FOUND"));
    let again = create_request("acme/shelf", &reference("acme/shelf@1"));
    let created = node.groups.create(again.clone(), test_deadline()).await;
    assert_eq!(
        created.map(|created| created.id).map_err(reason),
        Ok(group),
        "repeating the same request returns the same group"
    );
    let taken = CreateGroup { freeze_after_traps: 7, ..again };
    assert_eq!(node.groups.create(taken, test_deadline()).await.map_err(reason), Err("NAME_TAKEN"));
    let mut five = create_request("acme/five", &reference("acme/shelf@1"));
    five.replicas = Some(5);
    assert_eq!(node.groups.create(five, test_deadline()).await.map_err(reason), Err("NOT_ENOUGH_NODES"));
    let mut elsewhere = create_request("acme/elsewhere", &reference("acme/shelf@1"));
    elsewhere.nodes = vec![NodeId(9)];
    assert_eq!(node.groups.create(elsewhere, test_deadline()).await.map_err(reason), Err("NODE_NOT_FOUND"));
    let mut limited = create_request("acme/limited", &reference("acme/shelf@1"));
    limited.limits = GroupLimits { command_bytes_max: 4, ..GroupLimits::default() };
    let limited = node.groups.create(limited, test_deadline()).await.expect("a group").id;
    assert_eq!(
        node.requests.submit(limited, command("12345"), test_deadline()).await.map_err(reason),
        Err("COMMAND_TOO_LARGE")
    );
    node.requests
        .submit(limited, command("1234"), test_deadline())
        .await
        .expect("a command at the size limit is accepted");
    let expired =
        node.requests.submit(group, command("a"), Deadline::after(Duration::ZERO)).await.map_err(reason);
    assert_eq!(expired, Err("DEADLINE_EXCEEDED"));
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_refuses_invalid_plugins_and_taken_versions() {
    let mut cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let upload = |bytes| node.plugins.upload(reference("acme/a@1"), bytes, test_deadline());
    let reason = |error: RequestError| error.reason();
    assert_eq!(upload(command("not wasm")).await.map_err(reason), Err("PLUGIN_NOT_WASM"));
    let module = wat::parse_str("(module)").expect("a module").into();
    assert_eq!(upload(module).await.map_err(reason), Err("PLUGIN_CORE_MODULE"));
    let first = upload(counter()).await.expect("published");
    assert_eq!(upload(counter()).await.expect("uploading the same bytes again succeeds"), first);
    assert_eq!(upload(key_value_store()).await.map_err(reason), Err("VERSION_TAKEN"));
    assert_eq!(node.plugins.list(), [first]);
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_group_is_removed_from_node_and_its_name_can_be_reused() {
    let mut cluster = Cluster::start(1).await;
    let first = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(first, "a").await;
    let node = cluster.node(1);
    assert_eq!(
        node.groups.delete(&name("acme/counter"), true, test_deadline()).await.expect("deleted"),
        (first, None)
    );
    wait_until("the replica is removed", || async {
        cluster.replica(1, first).await.is_none().then_some(())
    })
    .await;
    let gone =
        node.requests.submit(first, command("a"), test_deadline()).await.map_err(|error| error.reason());
    assert_eq!(gone, Err("GROUP_NOT_FOUND"));
    let again = create_request("acme/counter", &reference("acme/counter@1"));
    let second = node.groups.create(again, test_deadline()).await.expect("created").id;
    assert!(second > first);
    assert_eq!(
        count(cluster.submit(second, "a").await.outcome),
        1,
        "the new group starts with an empty state"
    );
    drop(node);
    cluster.stop(1).await;
    cluster.start_node(1).await;
    cluster.submit(second, "a").await;
    assert!(cluster.replica(1, first).await.is_none(), "the deleted replica must not reappear");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_answers_from_its_state_only_once_it_has_applied_its_term() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(group, "a").await;
    let replica = cluster.registry(1).get(group).expect("the replica exists").shared.clone();
    let (role, node, name) = (replica.raft_role(), cluster.node(1), name("acme/counter"));
    let priority = {
        let configuration = &replica.progress().applied.configuration;
        configuration.priority(configuration.members[0].replica)
    };
    // An unchanged priority needs no entry, so a stale leader would report success.
    let set_priority = |deadline| node.leadership.set_priority(&name, NodeId(1), priority, deadline);
    replica.set_raft_role(RoleChange { term: role.term + 1, ..role });
    let early = set_priority(Deadline::after(Duration::ZERO)).await;
    assert!(matches!(early, Err(RequestError::GroupNotReady { .. })), "{early:?}");
    replica.set_raft_role(role);
    set_priority(test_deadline()).await.expect("the leader has caught up");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_reports_replicas_as_running() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.stop(1).await;
    cluster.start_node(1).await;
    // The log's end and the applied index are sampled at different moments.
    wait_until("the replica runs with its log", || async {
        let replica = cluster.replica(1, group).await?;
        (replica.state == ReplicaState::Running && replica.log_last >= replica.applied).then_some(())
    })
    .await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compiled_code_is_reused_unless_damaged() {
    let mut cluster = Cluster::start(1).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(group, "a").await;
    let directory = cluster.data_directory(1).join("compiled");
    let code = || {
        let mut files =
            fs::read_dir(&directory).expect("a directory").map(|entry| entry.expect("an entry").path());
        let file = files.next().expect("the upload was compiled");
        assert_eq!(files.next(), None, "once");
        file
    };
    let file = code();
    let written = fs::metadata(&file).expect("a file").modified().expect("a time");
    cluster.stop(1).await;
    cluster.start_node(1).await;
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 2);
    assert_eq!(
        fs::metadata(code()).expect("a file").modified().expect("a time"),
        written,
        "not written again"
    );
    cluster.stop(1).await;
    let intact = fs::read(&file).expect("readable");
    let mut damaged = intact.clone();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(&file, damaged).expect("writable");
    cluster.start_node(1).await;
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 3);
    let recompiled_bytes = fs::metadata(code()).expect("a file").len();
    assert_eq!(recompiled_bytes, u64::try_from(intact.len()).expect("a size"));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hibernating_group_releases_instances_and_keeps_state() {
    let configure = |config: &mut NodeConfig| config.hibernate_after = Some(Duration::from_millis(400));
    let mut cluster = Cluster::start_with(1, configure).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    for round in 0..3 {
        for step in 1..=5 {
            assert_eq!(count(cluster.submit(group, "a").await.outcome), round * 5 + step);
        }
        let node = cluster.node(1);
        assert_eq!(
            query_counter(&node, group, Consistency::Local).await.0,
            round * 5 + 5,
            "the query starts an observer instance"
        );
        drop(node);
        wait_until("all instances are released", || async { (cluster.instances(1) == 0).then_some(()) })
            .await;
        let replica = cluster.replica(1, group).await.expect("the replica");
        assert!(replica.is_hibernating, "{replica:?}");
    }
    cluster.stop(1).await;
    cluster.start_node(1).await;
    let node = cluster.node(1);
    // The last entries are applied again only once the replica leads, so until then a local query may be
    // stale.
    wait_until("the count is the same as before the restart", || async {
        let answered =
            node.requests.query(group, Bytes::new(), None, Consistency::Local, test_deadline()).await.ok()?;
        (count(answered.outcome) == 15).then_some(())
    })
    .await;
    drop(node);
    wait_until("all instances are released", || async { (cluster.instances(1) == 0).then_some(()) }).await;
    cluster.stop_all().await;
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn metrics_are_written_on_low_priority_thread() {
    /// The lowest possible priority, below which no thread can go.
    const NICENESS_MAX: i32 = 19;
    let niceness = || rustix::process::getpriority_process(None).expect("the priority is readable");
    let own = niceness();
    let mut cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let written = node.write_metrics(move |families| (families.is_empty(), niceness())).await;
    let (is_empty, writer) = written.expect("the writer does not panic");
    assert!(
        !is_empty && (writer > own || own == NICENESS_MAX),
        "the writer's niceness is {writer}, compared with the test's {own}"
    );
    drop(node);
    cluster.stop_all().await;
}
