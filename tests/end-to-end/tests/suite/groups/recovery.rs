//! Tests of recovering groups that have permanently lost a majority of their voters.

use quorate_end_to_end::{Cluster, Settings, damage, quorate, requests, wait};
use quorate_proto::v1::{Consistency, ReplicaState};

const ACCEPT_DATA_LOSS: &str = "--i-know-that-data-may-be-lost";

fn recover_arguments<'a>(group: &'a str, survivors: &'a str) -> [&'a str; 6] {
    ["group", "recover", group, "--survivors", survivors, ACCEPT_DATA_LOSS]
}

/// Runs `quorate group recover`, and retries until the survivors have detected that the other voters are
/// gone.
pub(crate) async fn recover(cluster: &Cluster, node: u64, group: &str, survivors: &str) {
    wait::until(&format!("{group} is recovered"), || async {
        let output = quorate(cluster.node(node).address(), &recover_arguments(group, survivors), "");
        match output.code {
            0 => Ok(()),
            _ => Err(format!("{output:?}")),
        }
    })
    .await;
}

#[tokio::test]
async fn sole_survivor_recovers_and_former_members_are_fenced() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.submit_reply("count", "add 3").await, "3");
    cluster.assert_replicas_converge("count").await;
    let output = cluster.quorate(&["group", "recover", "test/count", "--survivors", "1"]);
    assert_eq!(output.code, 2, "recovery requires the data loss flag: {output:?}");
    for group in ["test/count", "quorate/catalog"] {
        let output = cluster.quorate(&recover_arguments(group, "1"));
        assert!(output.code == 1 && output.stderr.contains("RECOVERY_REFUSED"), "{output:?}");
    }
    cluster.node_mut(2).kill();
    cluster.node_mut(3).kill();
    recover(&cluster, 1, "quorate/catalog", "1").await;
    recover(&cluster, 1, "--all", "1").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "4", "the survivor's state is preserved");
    cluster.create_on("more", "counter", &[1]).await;
    assert_eq!(cluster.submit_reply("more", "add 1").await, "1");

    cluster.node_mut(2).start();
    cluster.node_mut(3).start();
    for node in [2, 3] {
        wait::until("the node learns that the recovery excluded it", || async {
            let status = cluster.status(node).await?;
            let catalog = status.replicas.iter().find(|replica| replica.group == 0);
            let is_stopped = catalog.is_some_and(|replica| replica.state() == ReplicaState::Failed);
            let is_serving = status.replicas.iter().any(|replica| replica.state() == ReplicaState::Running);
            if is_stopped && !is_serving { Ok(()) } else { Err(format!("{status:?}")) }
        })
        .await;
    }
    let output = quorate(cluster.node(1).address(), &["submit", "test/count", "add 1"], "");
    assert_eq!((output.code, output.stdout.trim()), (0, "5"), "{output:?}");
    // A node that times out waiting for the catalog starts its groups anyway. Its replicas of those groups
    // then learn that the recovery has excluded them too.
    wait::until("the excluded replica no longer serves queries", || async {
        let query = ["query", "test/count", "get", "--consistency", "local"];
        let output = quorate(cluster.node(2).address(), &query, "");
        if output.code == 0 { Err(format!("{output:?}")) } else { Ok(()) }
    })
    .await;

    let run = |line: &str| quorate(cluster.node(1).address(), &line.split(' ').collect::<Vec<_>>(), "");
    let excluded = |node| format!("Node {node} was excluded when the catalog was recovered");
    let problems = run("cluster problems").stdout;
    assert!(problems.contains(&excluded(2)) && !problems.contains("failed replica"), "{problems}");
    assert!(run("node list").stdout.contains("node 2: a recovery of the catalog has excluded it"));
    let created = run("group create test/stranded --plugin test/counter@1 --replicas 3");
    assert!(created.stderr.contains("NOT_ENOUGH_NODES"), "{created:?}");
    let added = run("group members add test/count --node 2");
    assert!(added.stderr.contains("node 2 was excluded"), "{added:?}");
    cluster.node_mut(2).kill();
    let run = |line: &str| quorate(cluster.node(1).address(), &line.split(' ').collect::<Vec<_>>(), "");
    for line in ["node drain 2", "node remove 2"] {
        let output = run(line);
        assert_eq!(output.code, 0, "{output:?}");
    }
    let problems = run("cluster problems").stdout;
    assert!(!problems.contains(&excluded(2)) && problems.contains(&excluded(3)), "{problems}");
}

/// Waits until the replicas on nodes 3 and 4 have the same applied index and digest.
async fn wait_for_equal_replicas(cluster: &Cluster) {
    wait::until("both replicas have caught up", || async {
        let (first, second) = (cluster.replica(3, "count").await?, cluster.replica(4, "count").await?);
        let is_equal = first.applied == second.applied && first.digest == second.digest;
        if is_equal { Ok(()) } else { Err(format!("{first:?} {second:?}")) }
    })
    .await;
}

#[tokio::test]
async fn excluded_replica_is_destroyed_when_its_node_returns() {
    let mut cluster = Cluster::start_with(Settings { nodes: 4, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create_on("count", "counter", &[3, 4]).await;
    assert_eq!(cluster.submit_reply("count", "add 3").await, "3");
    wait_for_equal_replicas(&cluster).await;
    cluster.node_mut(4).kill();
    recover(&cluster, 1, "test/count", "3").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "4");
    let members = cluster.quorate(&["group", "members", "list", "test/count", "--output", "json"]).json();
    assert_eq!(members["members"].as_array().map(Vec::len), Some(1), "{members}");

    cluster.node_mut(4).start();
    wait::until("the excluded replica is destroyed", || async {
        let status = cluster.status(4).await?;
        let has_replica = status.replicas.iter().any(|replica| replica.group_name == "test/count");
        // A replica that still exists, but that the catalog no longer assigns to this node, has no group
        // name. So check the number of replicas too.
        if has_replica || status.replicas.len() != 1 { Err(format!("{status:?}")) } else { Ok(()) }
    })
    .await;
    wait::until("the node can rejoin the group with a new replica", || async {
        let add = ["group", "members", "add", "test/count", "--node", "4", "--timeout", "60s"];
        let output = cluster.quorate(&add);
        // The other nodes may not have noticed yet that node 4 is back.
        let is_too_early = output.stderr.contains("NOT_ENOUGH_NODES");
        assert!(output.code == 0 || is_too_early, "{output:?}");
        if is_too_early { Err(output.stderr) } else { Ok(()) }
    })
    .await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "5");
    wait_for_equal_replicas(&cluster).await;
}

#[tokio::test]
async fn group_with_majority_of_replicas_corrupted_is_recovered_while_all_nodes_are_up() {
    let settings =
        Settings { configuration: "[replicas]\nrebuild = false\n".to_owned(), ..Settings::default() };
    let mut cluster = Cluster::start_with(settings).await;
    cluster.upload("kv").await;
    cluster.upload("counter").await;
    cluster.create("pairs", "kv").await;
    cluster.create("count", "counter").await;
    // The values are padded with noise, so that the marker shares no log block with entries of the other
    // group.
    let marker = "<this-entry-is-to-be-damaged>";
    let noise = |seed: u64| {
        let mut number = seed;
        let mut next = || {
            number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            format!("{number:016x}")
        };
        (0..1_000).map(|_| next()).collect::<String>()
    };
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
    for (key, value) in
        [("before", noise(1)), ("damaged", format!("{marker}{}", noise(2))), ("after", noise(3))]
    {
        assert_eq!(cluster.submit_reply("pairs", &format!("put {key} {value}")).await, "ok");
    }
    cluster.assert_replicas_converge("pairs").await;
    for node in [2, 3] {
        assert!(cluster.node_mut(node).terminate().success());
        let raft = cluster.node(node).data_directory().join("raft");
        damage::flip_byte(&damage::file_containing(&raft, ".segment", marker.as_bytes()), marker.as_bytes());
    }
    for node in [2, 3] {
        cluster.node_mut(node).start();
        wait::until("the damaged replica has failed", || async {
            let replica = cluster.replica(node, "pairs").await?;
            if replica.state() == ReplicaState::Failed { Ok(()) } else { Err(format!("{replica:?}")) }
        })
        .await;
    }
    cluster.ready().await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "2", "the other group still works");

    recover(&cluster, 1, "test/pairs", "1").await;
    assert_eq!(cluster.submit_reply("pairs", "put more value").await, "ok");
    let before =
        cluster.query_at(1, "pairs", "get before", Consistency::Linearizable).await.expect("an answer");
    assert_eq!(requests::reply(before.outcome.as_ref()), noise(1));
    for node in ["2", "3"] {
        let arguments = ["group", "members", "add", "test/pairs", "--node", node, "--timeout", "60s"];
        let output = cluster.quorate(&arguments);
        assert_eq!(output.code, 0, "{output:?}");
    }
    cluster.assert_replicas_converge("pairs").await;
}
