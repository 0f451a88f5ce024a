//! Tests that plugin timers fire on time without any client request.

use quorate_end_to_end::{Cluster, Node, wait};
use quorate_proto::v1::{WatchRequest, WatchResponse, commands_client::CommandsClient, watch_response};
use tonic::Streaming;

/// Waits until the list of held locks starts with `expected`. Queries change nothing, so only a timer can
/// cause the change.
async fn wait_for_lock_list(cluster: &Cluster, expected: &str) {
    wait::until(&format!("{expected:?} is listed"), || async {
        let list = cluster.query_reply("locks", "list").await;
        let is_match = if expected.is_empty() { list.is_empty() } else { list.starts_with(expected) };
        if is_match { Ok(()) } else { Err(list) }
    })
    .await;
}

/// Acquires a free lock, and returns its fencing token.
async fn acquire(cluster: &Cluster, arguments: &str) -> u64 {
    let reply = cluster.submit_reply("locks", &format!("acquire {arguments}")).await;
    reply.strip_prefix("held ").and_then(|rest| rest.split(' ').next()?.parse().ok()).expect(&reply)
}

async fn create_locks(cluster: &Cluster) {
    cluster.upload("lock").await;
    cluster.create("locks", "lock").await;
}

#[tokio::test]
async fn lock_lease_still_expires_when_the_leader_that_granted_it_dies() {
    let mut cluster = Cluster::start().await;
    create_locks(&cluster).await;
    let token = acquire(&cluster, "backup eve 600000").await;
    assert_eq!(cluster.submit_reply("locks", "acquire backup ada 2000 600000").await, "waiting 1");
    assert_eq!(cluster.submit_reply("locks", "acquire backup ben 600000 600000").await, "waiting 2");
    let leader = cluster.leader("locks").await;
    // Releasing the lock grants it to ada, with a short lease. Starting that lease only now ensures that it
    // cannot expire before ben is queued.
    assert_eq!(cluster.submit_reply("locks", &format!("release backup {token}")).await, "ok");
    cluster.node_mut(leader).kill();
    wait_for_lock_list(&cluster, "backup ben ").await;
    cluster.node_mut(leader).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("locks").await;
    wait_for_lock_list(&cluster, "backup ben ").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scenarios_without_faults() {
    let cluster = Cluster::start().await;
    cluster.run(timers_are_shown_in_plugin_list_and_group_describe).await;
    cluster.run(trapped_timer_raises_alarm_and_is_retried_if_configured).await;
    cluster.run(queue_message_redelivered_by_timer_notifies_watcher_on_follower).await;
}

async fn timers_are_shown_in_plugin_list_and_group_describe(cluster: &Cluster) {
    create_locks(cluster).await;
    let listed = cluster.quorate(&["plugin", "list", "--output", "json"]).json();
    assert_eq!(listed["plugins"][0]["has_timers"], true, "{listed}");
    let described = cluster.quorate(&["group", "describe", "test/locks"]);
    assert!(described.code == 0 && !described.stdout.contains("pending"), "{described:?}");
    assert!(cluster.submit_reply("locks", "acquire backup ada 600000").await.starts_with("held "));
    let described = cluster.quorate(&["group", "describe", "test/locks"]);
    assert!(described.stdout.contains("timers  1 pending, the first due "), "{described:?}");
}

async fn trapped_timer_raises_alarm_and_is_retried_if_configured(cluster: &Cluster) {
    create_locks(cluster).await;
    let run = |command: &str| {
        let output = cluster.quorate(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, 0, "{command}: {output:?}");
        output
    };
    let create_and_get_backoff = |arguments: &str| {
        run(&format!("group create {arguments} --output json")).json()["limits"]["timer_retry_ms_max"].clone()
    };
    let wait_for_description = async |text: &str, is_shown: bool| {
        wait::until(text, || async {
            let output = run("group describe test/memory").stdout;
            if output.contains(text) == is_shown { Ok(()) } else { Err(output) }
        })
        .await;
    };
    cluster.upload("faulty").await;
    assert_eq!(
        create_and_get_backoff("test/locks --plugin test/lock@1"),
        60_000,
        "the plugin requests retries"
    );
    assert_eq!(create_and_get_backoff("test/once --plugin test/lock@1 --limit timer_retry_ms_max=0"), 0);
    assert_eq!(
        create_and_get_backoff("test/memory --plugin test/faulty@1 --limit events_per_command_max=0"),
        0
    );

    // A timer of this plugin emits an event, which exceeds the group's limit of zero events per command.
    cluster.submit_reply("memory", "set-timer 1 10").await;
    wait_for_description("alarm   timer 1 trapped and was dropped", true).await;
    run("group set test/memory --limit timer_retry_ms_max=60000");
    cluster.submit_reply("memory", "set-timer 1 10").await;
    wait_for_description("and will be retried at ", true).await;
    run("group set test/memory --limit events_per_command_max=1");
    wait_for_note(cluster, "timer 1").await;
    wait_for_description("timer 1 trapped", false).await;
    cluster.assert_replicas_converge("memory").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_tokens_keep_increasing_after_forced_recovery_that_loses_entries() {
    let mut cluster = Cluster::start().await;
    create_locks(&cluster).await;
    acquire(&cluster, "kept ada 600000").await;
    cluster.assert_replicas_converge("locks").await;
    cluster.node_mut(1).terminate();
    acquire(&cluster, "other ada 600000").await;
    let lost = acquire(&cluster, "backup ada 600000").await;
    cluster.node_mut(2).kill();
    cluster.node_mut(3).kill();
    cluster.node_mut(1).start();
    for group in ["quorate/catalog", "test/locks"] {
        wait::until("the group is recovered", || async {
            let output = cluster.quorate(&[
                "group",
                "recover",
                group,
                "--survivors",
                "1",
                "--i-know-that-data-may-be-lost",
            ]);
            if output.code == 0 { Ok(()) } else { Err(output.stderr) }
        })
        .await;
    }
    let token = acquire(&cluster, "backup ben 600000").await;
    assert!(token > lost, "{token} was granted after {lost}");
}

/// A memory machine's timers are restored from its checkpoint, or recreated by replaying the log after it.
#[tokio::test]
async fn memory_machine_timers_survive_failover_and_full_crash() {
    let mut cluster = Cluster::start().await;
    cluster.upload("faulty").await;
    cluster.create("memory", "faulty").await;
    for (id, delay_ms) in [(1, 1_000), (2, 4_000), (3, 600_000)] {
        assert_eq!(cluster.submit_reply("memory", &format!("set-timer {id} {delay_ms}")).await, "ok");
    }
    assert_eq!(cluster.submit_reply("memory", "cancel-timer 3").await, "ok");
    let leader = cluster.leader("memory").await;
    cluster.node_mut(leader).kill();
    wait_for_note(&cluster, "timer 1").await;
    let nodes: Vec<u64> = cluster.nodes().iter().map(Node::id).collect();
    for node in nodes.iter().filter(|node| **node != leader) {
        cluster.node_mut(*node).kill();
    }
    for node in nodes {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    wait_for_note(&cluster, "timer 2").await;
    cluster.assert_replicas_converge("memory").await;
    let all = cluster.query_reply("memory", "noted").await;
    let timers: Vec<&str> = all.lines().filter(|line| line.starts_with("timer")).collect();
    assert_eq!(timers, ["timer 1", "timer 2"], "each timer fires exactly once");
}

/// Waits until the `faulty` plugin's `noted` query returns the line `expected`.
async fn wait_for_note(cluster: &Cluster, expected: &str) {
    wait::until(&format!("{expected:?} is noted"), || async {
        let notes = cluster.query_reply("memory", "noted").await;
        if notes.lines().any(|line| line == expected) { Ok(()) } else { Err(notes) }
    })
    .await;
}

#[tokio::test]
async fn lease_expires_after_all_nodes_restart() {
    let mut cluster = Cluster::start().await;
    create_locks(&cluster).await;
    assert!(cluster.submit_reply("locks", "acquire backup ada 2000").await.starts_with("held "));
    let token = acquire(&cluster, "other ada 600000").await;
    let nodes: Vec<u64> = cluster.nodes().iter().map(Node::id).collect();
    for node in &nodes {
        cluster.node_mut(*node).kill();
    }
    for node in nodes {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    wait_for_lock_list(&cluster, &format!("other ada {token} ")).await;
    assert!(acquire(&cluster, "backup ben 600000").await > token);
    cluster.assert_replicas_converge("locks").await;
}

/// Starts a watch of the group's `ready` events on `node`, and consumes its `Started` message.
async fn watch(cluster: &Cluster, node: u64, group: &str) -> Streaming<WatchResponse> {
    let request = WatchRequest {
        group: format!("test/{group}"),
        topics: vec!["ready".to_owned()],
        ..Default::default()
    };
    let client = CommandsClient::new(cluster.channel(node).await);
    // Creation returns once a majority has the group, so this node may not have opened its replica yet.
    let mut events = wait::until(&format!("node {node} accepts a watch of {group}"), || async {
        let watched = client.clone().watch(request.clone()).await;
        watched.map(tonic::Response::into_inner).map_err(|status| status.to_string())
    })
    .await;
    let first = next_message(&mut events).await;
    assert!(matches!(first, watch_response::Message::Started(_)), "{first:?}");
    events
}

async fn next_message(events: &mut Streaming<WatchResponse>) -> watch_response::Message {
    let message = tokio::time::timeout(wait::WAIT_TIMEOUT, events.message()).await;
    let message =
        message.expect("an event in time").expect("the watch does not fail").expect("the watch does not end");
    message.message.expect("a message")
}

async fn queue_message_redelivered_by_timer_notifies_watcher_on_follower(cluster: &Cluster) {
    cluster.upload("queue").await;
    cluster.create("work", "queue").await;
    let leader = cluster.leader("work").await;
    let follower = cluster.nodes().iter().map(Node::id).find(|node| *node != leader).expect("a follower");
    let mut events = watch(cluster, follower, "work").await;
    let id = cluster.submit_reply("work", "enqueue jobs first").await;
    let assert_delivery = |reply: String, count: u64| {
        assert!(
            reply.starts_with(&format!("{id} ")) && reply.ends_with(&format!("{count:03} first")),
            "{reply}"
        );
    };
    assert_delivery(cluster.submit_reply("work", "dequeue jobs 1000").await, 1);
    // Expect one event from the enqueue, and one from the redelivery timer.
    for _ in 0..2 {
        match next_message(&mut events).await {
            watch_response::Message::Event(event) => assert_eq!(event.payload, "jobs"),
            other => panic!("an event was expected: {other:?}"),
        }
    }
    assert_delivery(cluster.submit_reply("work", "dequeue jobs 600000").await, 2);
    cluster.assert_replicas_converge("work").await;
}
