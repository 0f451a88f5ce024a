//! Tests a cluster of real processes that mixes the first release with this one. The cluster is upgraded node
//! by node under load, and can be rolled back until the last node is upgraded.

use crate::data::{Release, cluster_id};
use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::{Cluster, Settings, binary, wait};
use quorate_proto::v1::ReplicaState;
use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::task::JoinSet;

/// How long a client retries one command.
const COMMAND_DEADLINE: Duration = Duration::from_secs(30);
/// The number of commands that must be acknowledged between two restarts.
const COMMANDS_BETWEEN_RESTARTS: u64 = 20;
const CLIENTS: usize = 2;

/// The shared state of the clients that increment a counter until they are stopped.
#[derive(Default)]
struct Workload {
    acknowledged: AtomicU64,
    unknown: AtomicU64,
    stop: AtomicBool,
}

impl Workload {
    async fn run_client(self: Arc<Self>, client: Client) {
        while !self.stop.load(Relaxed) {
            match client.submit("test/count", "add 1").await {
                Ok(_) => self.acknowledged.fetch_add(1, Relaxed),
                Err(error) if error.outcome_unknown() => self.unknown.fetch_add(1, Relaxed),
                Err(_) => 0,
            };
        }
    }

    async fn wait_for_progress(&self) {
        let before = self.acknowledged.load(Relaxed);
        wait::until("clients make progress", || async {
            let now = self.acknowledged.load(Relaxed);
            if now >= before + COMMANDS_BETWEEN_RESTARTS {
                Ok(())
            } else {
                Err(format!("{now} after {before}"))
            }
        })
        .await;
    }
}

/// Restarts a node with `binary`, and waits until it has caught up, so that the next node may be stopped.
async fn restart_with(cluster: &mut Cluster, node: u64, binary: &Path, workload: &Workload) {
    assert!(cluster.node_mut(node).terminate().success());
    cluster.node_mut(node).set_binary(binary);
    cluster.node_mut(node).start();
    cluster.ready().await;
    workload.wait_for_progress().await;
    let applied = cluster.replica(node % 3 + 1, "count").await.map_or(0, |replica| replica.applied);
    wait::until(&format!("node {node} has caught up"), || async {
        let replica = cluster.replica(node, "count").await?;
        let is_caught_up = replica.state() == ReplicaState::Running && replica.applied >= applied;
        if is_caught_up {
            Ok(())
        } else {
            Err(format!("{replica:?}, but another replica had applied {applied}"))
        }
    })
    .await;
}

fn cluster_ids(cluster: &Cluster) -> Vec<Option<String>> {
    (1..=3).map(|node| cluster_id(&cluster.node(node).data_directory())).collect()
}

/// Waits until all replicas of the catalog have applied the same entries, and asserts that their digests are
/// equal.
async fn assert_catalogs_equal(cluster: &Cluster) {
    let digests = wait::until("every replica of the catalog has caught up", || async {
        let mut replicas = Vec::new();
        for node in 1..=3 {
            let status = cluster.status(node).await?;
            let catalog = status.replicas.into_iter().find(|replica| replica.group == 0);
            replicas.push(catalog.ok_or("the node has no catalog replica")?);
        }
        let (applied, log_last) = (replicas[0].applied, replicas[0].log_last);
        let all_caught_up = applied == log_last && replicas.iter().all(|replica| replica.applied == applied);
        let digests = replicas.into_iter().map(|replica| replica.digest).collect::<Vec<_>>();
        if all_caught_up { Ok(digests) } else { Err(format!("{applied} of {log_last}")) }
    })
    .await;
    assert!(digests.iter().all(|digest| !digest.is_empty() && *digest == digests[0]), "{digests:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask test --released`"]
async fn cluster_upgrades_under_load_and_can_roll_back_until_last_node_is_upgraded() {
    let Some(released) = Release::V0_1.built_file("quorate") else { return };
    let new = binary();
    let mut cluster = Cluster::prepare(&Settings { nodes: 4, initial_nodes: Some(3), ..Settings::default() });
    (1..=4).for_each(|node| cluster.node_mut(node).set_binary(&released));
    (1..=3).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
    cluster.upload("counter").await;
    cluster.create_on("count", "counter", &[1, 2, 3]).await;

    let config = ClientConfig { deadline: COMMAND_DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("addresses");
    let (workload, mut clients) = (Arc::new(Workload::default()), JoinSet::new());
    (0..CLIENTS).for_each(|_| drop(clients.spawn(workload.clone().run_client(client.clone()))));

    for (node, binary) in [(3, &new), (1, &new), (3, &released), (1, &released), (2, &new), (3, &new)] {
        restart_with(&mut cluster, node, binary, &workload).await;
        assert_eq!(cluster_ids(&cluster), [None, None, None], "a cluster ID would prevent a rollback");
    }
    assert_catalogs_equal(&cluster).await;
    restart_with(&mut cluster, 1, &new, &workload).await;
    wait::until("all data directories have the cluster ID", || async {
        let ids = cluster_ids(&cluster);
        if ids.iter().all(|id| id.is_some() && *id == ids[0]) { Ok(()) } else { Err(format!("{ids:?}")) }
    })
    .await;
    workload.wait_for_progress().await;
    workload.stop.store(true, Relaxed);
    clients.join_all().await;
    let value: u64 = cluster.query_reply("count", "get").await.parse().expect("a number");
    let (acknowledged, unknown) = (workload.acknowledged.load(Relaxed), workload.unknown.load(Relaxed));
    assert!((acknowledged..=acknowledged + unknown).contains(&value), "{value}: {acknowledged}, {unknown}");
    cluster.assert_replicas_converge_on("count", &[1, 2, 3]).await;
    assert_catalogs_equal(&cluster).await;

    // From here on a rollback is impossible, and the released binary reports why.
    assert!(cluster.node_mut(2).terminate().success());
    cluster.node_mut(2).set_binary(&released);
    cluster.node_mut(2).start();
    let (status, log) = cluster.node_mut(2).wait_for_exit();
    let reports_reason =
        log.contains("FOLDER_OF_OTHER_VERSION") && log.contains("run the version that wrote it");
    assert!(!status.success() && reports_reason, "{status}: {log}");
    cluster.node_mut(2).set_binary(&new);
    cluster.node_mut(2).start();

    // A new node that runs the released version cannot join until it is upgraded.
    cluster.node_mut(4).start();
    cluster.wait_for_log(4, "run the same release on both").await;
    cluster.node_mut(4).kill();
    cluster.node_mut(4).set_binary(&new);
    cluster.node_mut(4).start();
    cluster.ready().await;
    assert_catalogs_equal(&cluster).await;
}
