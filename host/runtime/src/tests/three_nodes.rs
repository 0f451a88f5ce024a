//! Tests of a three-node cluster.

use super::{
    cluster::{
        Cluster, allowed, command, count, create_request, name, query_counter, reference, reply,
        test_deadline, wait_until,
    },
    machines::{counter, key_value_store},
};
use crate::{
    Consistency, CreateGroup, Deadline, NodeConfig, ReplicaRole, ReplicaState, ReplicaView, RequestError,
    groups::CATALOG_WAIT_MAX, metrics::SampleValue,
};
use bytes::Bytes;
use quorate_replica::ports::{COMMAND_BYTES_MAX, GroupLimits};
use quorate_types::{GroupId, NodeId};
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread")]
async fn leader_accepts_commands_and_followers_redirect() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 1);
    // Some nodes take longer than others to compile the plugin.
    cluster.converge(group).await;
    // Retry, because the leader may change between two requests.
    wait_until("one node accepts commands, and all others redirect to it", || async {
        let mut named = Vec::new();
        for node_number in cluster.running_nodes() {
            named.push(leader_according_to(&cluster, node_number, group).await?);
        }
        named.iter().all(|leader| *leader == named[0]).then_some(())
    })
    .await;
    let expected = count(cluster.submit(group, "a").await.outcome);
    assert!(expected > 2, "the leader accepted the probe command");
    for node_number in cluster.running_nodes() {
        assert_eq!(
            query_counter(&cluster.node(node_number), group, Consistency::Linearizable).await.0,
            expected
        );
    }
    cluster.converge(group).await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_applies_entries_without_a_query() {
    // Disable hibernation, because a group that starts to hibernate would also make its followers apply the
    // entry.
    let mut cluster = Cluster::start_with(3, |config| config.hibernate_after = None).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.converge(group).await;
    let index = cluster.submit(group, "a").await.position.index;
    for node_number in cluster.running_nodes() {
        let replica = cluster.registry(node_number).get(group).expect("the replica exists");
        wait_until("the entry is applied", || async {
            (replica.shared.applied.latest() >= index).then_some(())
        })
        .await;
    }
    cluster.stop_all().await;
}

/// Submits a command to a node, and returns the leader according to that node: the node itself if it accepts
/// the command. Returns `None` while there is no leader.
async fn leader_according_to(cluster: &Cluster, node_number: usize, group: GroupId) -> Option<NodeId> {
    let node = cluster.node(node_number);
    match node.requests.submit(group, command("a"), test_deadline()).await {
        Ok(_) => Some(node.config.current().node),
        Err(RequestError::NotLeader { leader, .. }) => {
            let leader = leader?;
            let named = cluster.node(usize::try_from(leader.node.0).expect("small"));
            assert_eq!(leader.address, named.config.current().address);
            Some(leader.node)
        }
        Err(RequestError::OutcomeUnknown { .. } | RequestError::GroupNotReady { .. }) => None,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn group_survives_leader_crash_and_old_leader_rejoins() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    for expected in 1..=10 {
        assert_eq!(count(cluster.submit(group, "a").await.outcome), expected);
    }
    // Wait for all replicas, because one that is still compiling the plugin would see only the second leader.
    cluster.converge(group).await;
    let leader = cluster.leader(group).await;
    cluster.halt(leader).await;
    for expected in 11..=20 {
        assert_eq!(count(cluster.submit(group, "a").await.outcome), expected);
    }
    cluster.start_node(leader).await;
    let replicas = cluster.converge(group).await;
    assert_eq!(replicas.len(), 3);
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 21);
    let survivor =
        cluster.running_nodes().into_iter().find(|node_number| *node_number != leader).expect("two are left");
    let seen = cluster.replica(survivor, group).await.expect("a replica").leaders_seen;
    assert!(seen.len() >= 2, "the plugin was notified of both leaders: {seen:?}");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_shutdown_transfers_leadership() {
    // Far longer than a shutdown takes, so that a new leader cannot be the result of an election timeout.
    let configure = |config: &mut NodeConfig| config.election_timeout = Duration::from_secs(2);
    let mut cluster = Cluster::start_with(3, configure).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(group, "a").await;
    cluster.converge(group).await;
    let (leader, term) = wait_until("the group has a leader", || async {
        let leader = cluster.leader(group).await;
        let replica = cluster.replica(leader, group).await?;
        (replica.role == ReplicaRole::Leader).then_some((leader, replica.term))
    })
    .await;
    cluster.stop(leader).await;
    let mut newest = 0;
    for survivor in cluster.running_nodes() {
        // A follower may not have learned of the new term yet.
        newest = newest.max(cluster.replica(survivor, group).await.expect("a replica").term);
    }
    assert!(newest > term, "a new leader was elected before the node stopped");
    assert_ne!(cluster.leader(group).await, leader);
    assert_eq!(count(cluster.submit(group, "a").await.outcome), 2);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_without_quorum_serves_only_local_queries() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    cluster.submit(group, "a1").await;
    cluster.converge(group).await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    let node = cluster.node(3);
    let short = || Deadline::after(Duration::from_secs(2));
    let linearizable =
        node.requests.query(group, command("a"), None, Consistency::Linearizable, short()).await;
    assert_eq!(linearizable.map_err(|error| error.reason()), Err("NO_QUORUM"));
    let local = node
        .requests
        .query(group, command("a"), None, Consistency::Local, test_deadline())
        .await
        .expect("an answer");
    assert_eq!(reply(local.outcome), command("a1"));
    let submitted = node.requests.submit(group, command("a2"), short()).await.map_err(|error| error.reason());
    assert!(matches!(submitted, Err("NOT_LEADER" | "OUTCOME_UNKNOWN")), "{submitted:?}");
    let created = node.groups.create(create_request("acme/other", &reference("acme/shelf@1")), short()).await;
    assert!(matches!(created.map_err(|error| error.reason()), Err("NO_QUORUM" | "NOT_ENOUGH_NODES")));
    drop(node);
    cluster.start_node(1).await;
    assert!(reply(cluster.submit(group, "a3").await.outcome).starts_with(b"a"));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hibernating_leader_without_quorum_counts_as_leaderless() {
    let configure = |config: &mut NodeConfig| config.hibernate_after = Some(Duration::from_millis(400));
    let mut cluster = Cluster::start_with(3, configure).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(group, "a").await;
    let leader = cluster.leader(group).await;
    let is_hibernating =
        || async { cluster.replica(leader, group).await.filter(|replica| replica.is_hibernating) };
    wait_until("the group hibernates", is_hibernating).await;
    for node_number in (1..=3).filter(|node_number| *node_number != leader) {
        cluster.halt(node_number).await;
    }
    let node = cluster.node(leader);
    wait_until("the group and the catalog are counted", || async {
        let counted = node.write_metrics(|families| {
            let mut families = families.into_iter();
            let family = families.find(|family| family.name == "quorate_replicas_without_leader")?;
            Some(family.samples.first()?.value.clone())
        });
        (counted.await.flatten() == Some(SampleValue::Count(2))).then_some(())
    })
    .await;
    drop(node);
    cluster.halt(leader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_excludes_stopped_replicas_on_live_nodes() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    cluster.submit(group, "a1").await;
    cluster.converge(group).await;
    cluster.stop_replica(1, group);
    cluster.stop_replica(2, group);
    let survivor = cluster.node(3);
    let recovered = wait_until("the survivor learns that the other replicas have stopped", || async {
        match survivor.members.recover(&name("acme/shelf"), &[NodeId(3)], test_deadline()).await {
            Ok(recovered) => Some(recovered),
            Err(RequestError::RecoveryRefused { .. }) => None,
            Err(error) => panic!("{error}"),
        }
    });
    assert_eq!(recovered.await.members.len(), 1);
    assert_eq!(reply(cluster.submit(group, "a2").await.outcome), command("a1"));
    drop(survivor);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_lists_itself_before_it_is_registered() {
    let mut cluster = Cluster::stopped(1, |_| {}).await;
    cluster.start_node(1).await;
    let node = cluster.node(1);
    while !node.nodes.status().await.expect("a status").registered {
        let listed: Vec<NodeId> = node.nodes.list().into_iter().map(|node| node.id).collect();
        assert_eq!(listed, [NodeId(1)]);
    }
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_is_created_while_cluster_is_starting() {
    let mut cluster = Cluster::stopped(3, |_| {}).await;
    cluster.start_node(1).await;
    let node = cluster.node(1);
    let creating = tokio::spawn(async move {
        node.plugins
            .upload(reference("acme/counter@1"), counter(), test_deadline())
            .await
            .expect("published");
        node.groups
            .create(create_request("acme/counter", &reference("acme/counter@1")), test_deadline())
            .await
    });
    cluster.start_node(2).await;
    cluster.start_node(3).await;
    let group = creating.await.expect("no panic").expect("created");
    assert_eq!(group.members.len(), 3);
    // Resolve on a node that may not have learned of the group yet.
    let resolved = cluster
        .node(3)
        .routing
        .resolve(&allowed("acme/counter"), test_deadline())
        .await
        .expect("the group")
        .id();
    assert_eq!(resolved, group.id);
    assert_eq!(count(cluster.submit(group.id, "a").await.outcome), 1);
    cluster.stop_all().await;
}

/// Repeats `request` until it returns within `CATALOG_WAIT_MAX`. A slower call has timed out waiting for a
/// quorum, and may have returned stale data.
async fn confirmed_in_time<T, F: Future<Output = Result<T, RequestError>>>(request: impl Fn() -> F) -> T {
    wait_until("a quorum confirms the catalog in time", || async {
        let started = Instant::now();
        let result = request().await.expect("the node belongs to a cluster");
        (started.elapsed() < CATALOG_WAIT_MAX).then_some(result)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_are_complete_right_after_restart() {
    let mut cluster = Cluster::start(3).await;
    let mut groups = Vec::new();
    for name in ["acme/one", "acme/two", "acme/three"] {
        groups.push(cluster.create_group(name, counter()).await.id);
    }
    for node in 1..=3 {
        cluster.halt(node).await;
    }
    cluster.start_node(2).await;
    let node = cluster.node(2);
    let (listed, ()) = tokio::join!(
        confirmed_in_time(|| node.groups.list_all(None, test_deadline())),
        cluster.start_node(1)
    );
    drop(node);
    assert_eq!(listed.into_iter().map(|group| group.id).collect::<Vec<_>>(), groups);
    // The API waits for the catalog in the same way before it lists plugins.
    cluster.start_node(3).await;
    let node = cluster.node(3);
    confirmed_in_time(|| node.groups.catch_up_with_catalog(test_deadline())).await;
    assert_eq!(node.plugins.list(), cluster.node(2).plugins.list());
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_follower_receives_snapshot() {
    for (group, plugin) in [("acme/counter", counter()), ("acme/shelf", key_value_store())] {
        let mut cluster = Cluster::start_with(3, |config| {
            config.snapshot_entries = 20;
            config.log_margin_entries = 0;
        })
        .await;
        let group = cluster.create_group(group, plugin).await.id;
        cluster.submit(group, "a").await;
        cluster.converge(group).await;
        let offline = cluster.running_nodes().into_iter().last().expect("three nodes are running");
        let before = cluster.replica(offline, group).await.expect("a replica").applied;
        cluster.stop(offline).await;
        for _ in 0..60 {
            cluster.submit(group, "b").await;
        }
        // Check every node, because any of them may be the leader, which would send entries if it still had
        // them.
        for node_number in cluster.running_nodes() {
            wait_until("the log is compacted up to a snapshot", || async {
                let replica = cluster.replica(node_number, group).await?;
                (replica.snapshot_index > 0 && replica.log_first > before + 1).then_some(())
            })
            .await;
        }
        cluster.start_node(offline).await;
        let replicas = cluster.converge(group).await;
        let restored =
            replicas.iter().find(|replica| replica.node.0 == u64::try_from(offline).expect("small"));
        assert!(restored.is_some_and(|replica| replica.log_first > before + 1), "{restored:?}");
        cluster.submit(group, "c").await;
        cluster.converge(group).await;
        cluster.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_command_replicates_to_live_and_restarted_nodes() {
    let mut cluster = Cluster::start(3).await;
    cluster.create_group("acme/counter", counter()).await;
    let mut large = create_request("acme/large", &reference("acme/counter@1"));
    large.limits = GroupLimits { command_bytes_max: u64::from(COMMAND_BYTES_MAX), ..GroupLimits::default() };
    let group = cluster.node(1).groups.create(large, test_deadline()).await.expect("a group").id;
    let largest: &str = "x".repeat(usize::try_from(COMMAND_BYTES_MAX).expect("the size fits")).leak();
    assert_eq!(count(cluster.submit(group, largest).await.outcome), 1);
    cluster.converge(group).await;
    let offline = cluster.running_nodes().into_iter().last().expect("three nodes are running");
    cluster.stop(offline).await;
    assert_eq!(count(cluster.submit(group, largest).await.outcome), 2);
    cluster.start_node(offline).await;
    cluster.converge(group).await;
    let leader = cluster.node(cluster.leader(group).await);
    let too_large = Bytes::from([largest.as_bytes(), b"x"].concat());
    let refused =
        leader.requests.submit(group, too_large, test_deadline()).await.map_err(|error| error.reason());
    assert_eq!(refused.err(), Some("COMMAND_TOO_LARGE"));
    drop(leader);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_is_excluded_under_its_old_id() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    cluster.submit(group, "a1").await;
    cluster.converge(group).await;
    cluster.wait_until_registered().await;
    cluster.stop(3).await;
    cluster.wipe(3);
    cluster.start_node(3).await;
    let wiped = cluster.node(3);
    wait_until("the node learns that its data directory is lost", || async {
        let refused =
            wiped.requests.query(group, command("a"), None, Consistency::Local, test_deadline()).await;
        refused.err().filter(|error| error.reason() == "FOLDER_LOST")
    })
    .await;
    let status = wiped.nodes.status().await.expect("a status");
    assert_eq!(status.failure.map(|failure| failure.reason()), Some("FOLDER_LOST"));
    let failed = |replica: &ReplicaView| matches!(replica.state, ReplicaState::Failed { .. });
    assert!(status.replicas.iter().all(failed), "{:?}", status.replicas);
    for node_number in [1, 3] {
        wait_until("the node list reports the failure", || async {
            let nodes = cluster.node(node_number).nodes.list();
            let node = nodes.into_iter().find(|node| node.id == NodeId(3))?;
            node.failure.filter(|failure| failure.reason() == "FOLDER_LOST")
        })
        .await;
    }
    drop(wiped);
    // Once node 2 is stopped, only the wiped node could form a quorum with node 1, and its vote must not
    // count.
    cluster.stop(2).await;
    let short = Deadline::after(Duration::from_secs(2));
    let submitted =
        cluster.node(1).requests.submit(group, command("a2"), short).await.map_err(|error| error.reason());
    assert!(matches!(submitted, Err("NOT_LEADER" | "OUTCOME_UNKNOWN")), "{submitted:?}");
    cluster.stop(3).await;
    cluster.start_node(2).await;
    cluster.submit(group, "a3").await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_deleted_during_downtime_is_removed_on_restart() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    cluster.submit(group, "a1").await;
    cluster.converge(group).await;
    cluster.stop(3).await;
    cluster.node(1).groups.delete(&name("acme/shelf"), true, test_deadline()).await.expect("deleted");
    cluster.start_node(3).await;
    for node_number in 1..=3 {
        wait_until("the replica is removed", || async {
            cluster.replica(node_number, group).await.is_none().then_some(())
        })
        .await;
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_stale_catalog_can_create_group_with_name_of_deleted_group() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_until_registered().await;
    let plugin = reference("acme/counter@1");
    let request = CreateGroup { nodes: vec![NodeId(1)], ..create_request("acme/counter", &plugin) };
    let node = cluster.node(1);
    node.plugins.upload(plugin, counter(), test_deadline()).await.expect("the plugin is published");
    let deleted =
        node.groups.create(request.clone(), test_deadline()).await.expect("the group is created").id;
    drop(node);
    // Without a quorum, a restarted node knows at least the catalog state in its snapshot.
    let saved = wait_until("the catalog is saved", || async {
        let leader = cluster.leader(GroupId::CATALOG).await;
        cluster.node(leader).requests.snapshot(GroupId::CATALOG, test_deadline()).await.ok()
    })
    .await;
    wait_until("node 3 has a snapshot of the catalog too", || async {
        let replica = cluster.replica(3, GroupId::CATALOG).await?;
        (replica.snapshot_index >= saved.index).then_some(())
    })
    .await;
    cluster.stop(3).await;
    cluster.node(1).groups.delete(&name("acme/counter"), true, test_deadline()).await.expect("deleted");
    cluster.stop(1).await;
    cluster.stop(2).await;
    cluster.start_node(3).await;
    let node = cluster.node(3);
    let known = wait_until("node 3 knows the group", || async {
        node.routing.resolve_locally(&allowed("acme/counter"))
    })
    .await
    .id();
    assert_eq!(known, deleted);
    let creating = tokio::spawn(async move { node.groups.create(request, test_deadline()).await });
    cluster.start_node(1).await;
    cluster.start_node(2).await;
    let created = creating.await.expect("no panic").expect("the group is created");
    assert_ne!(created.id, deleted);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_commands_are_applied_in_order() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(group, "a").await;
    wait_until("one node stays the leader throughout", || async {
        let before = count(cluster.submit(group, "a").await.outcome);
        let leader = cluster.node(cluster.leader(group).await);
        let commands: Vec<_> =
            (0..500).map(|_| leader.requests.submit(group, command("a"), test_deadline())).collect();
        let answers = futures::future::join_all(commands).await;
        let answers = match answers.into_iter().collect::<Result<Vec<_>, _>>() {
            Err(RequestError::NotLeader { .. } | RequestError::OutcomeUnknown { .. }) => return None,
            answers => answers.expect("answers"),
        };
        let counts: Vec<u64> = answers.into_iter().map(|answer| count(answer.outcome)).collect();
        assert_eq!(counts, (before + 1..=before + 500).collect::<Vec<_>>());
        Some(())
    })
    .await;
    cluster.converge(group).await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_missed_upload_fetches_the_plugin() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_until_registered().await;
    cluster.stop(3).await;
    let node = cluster.node(1);
    node.plugins
        .upload(reference("acme/shelf@1"), key_value_store(), test_deadline())
        .await
        .expect("two of three nodes store the plugin");
    cluster.start_node(3).await;
    let group = node
        .groups
        .create(create_request("acme/shelf", &reference("acme/shelf@1")), test_deadline())
        .await
        .expect("created");
    drop(node);
    cluster.submit(group.id, "a1").await;
    let answer = wait_until("node 3 answers", || async {
        let answer = cluster
            .node(3)
            .requests
            .query(group.id, command("a"), None, Consistency::Linearizable, test_deadline())
            .await;
        answer.ok()
    })
    .await;
    assert_eq!(reply(answer.outcome), Bytes::from_static(b"a1"));
    cluster.stop_all().await;
}
