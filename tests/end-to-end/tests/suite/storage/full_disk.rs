//! Tests of a node whose disk is full.

use crate::monitoring::broken_states::ExpectedReport;
use quorate_end_to_end::{Cluster, Settings, binary, plain_http, report_skipped, requests, wait};
use quorate_proto::{reason, v1::Consistency};
use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

const VICTIM: u64 = 3;
/// The mount option that sets the size of the victim's disk.
const DISK_SIZE_OPTION: &str = "size=64m";

/// A small tmpfs, which is unmounted on drop.
struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts the disk at `path`. Returns `None` if mounting is not permitted.
    fn mount(path: &Path) -> Option<Self> {
        fs::create_dir_all(path).expect("the directory is created");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", DISK_SIZE_OPTION, "tmpfs"]).arg(path);
        let mounted = mount.output().is_ok_and(|output| output.status.success());
        mounted.then(|| Self(path.to_owned()))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The unmount is lazy, because a node that is being killed may hold the disk for a moment.
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// Fills all free space with a file at `path`.
fn fill_disk(path: &Path) {
    let mut file = File::create(path).expect("the file is created");
    for block in [1 << 16, 1 << 10, 1] {
        let bytes = vec![7; block];
        while file.write_all(&bytes).is_ok() {}
    }
}

/// Waits until the victim's gRPC health check returns `expected`. The health status lags slightly behind the
/// node's state.
async fn wait_for_health(cluster: &Cluster, expected: ServingStatus) {
    wait::until(&format!("the node's health is {expected:?}"), async || {
        let mut client = HealthClient::new(cluster.channel(VICTIM).await);
        let answer = client.check(HealthCheckRequest::default()).await.expect("the node responds");
        let status = answer.into_inner().status();
        if status == expected { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
}

/// Keeps the victim from leading the group, because a command sent to a leader whose disk fills up has an
/// unknown outcome.
async fn keep_victim_from_leading(cluster: &Cluster) {
    let victim = VICTIM.to_string();
    let arguments = ["group", "priority", "test/pairs", "--node", &victim, "--priority", "0"];
    wait::until("another node leads", async || {
        let output = cluster.quorate(&arguments);
        let leader = cluster.leader("pairs").await;
        if output.code == 0 && leader != VICTIM { Ok(()) } else { Err(format!("{output:?}, {leader} leads")) }
    })
    .await;
}

#[tokio::test]
async fn full_disk_is_reported_and_node_recovers_when_space_frees() {
    let mut cluster = Cluster::prepare(&Settings::default());
    let data = cluster.node(VICTIM).data_directory();
    let Some(_disk) = SmallDisk::mount(&data) else {
        return report_skipped("a full disk", "no file system can be mounted here");
    };
    let installed = cluster.directory().join("quorate-installed");
    // Copy the binary with `cp`, because a file that this process has open for writing while it forks cannot
    // be executed.
    assert!(Command::new("cp").arg(binary()).arg(&installed).status().expect("cp runs").success());
    cluster.node_mut(VICTIM).set_binary(&installed);
    for node in [1, 2, 3] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.upload("kv").await;
    cluster.create("pairs", "kv").await;
    assert_eq!(cluster.submit_reply("pairs", "put before full").await, "ok");
    cluster.assert_replicas_converge("pairs").await;
    keep_victim_from_leading(&cluster).await;

    let ballast = data.join("lost+found");
    fill_disk(&ballast);
    // Write until the victim's log runs out of space. The other nodes form a quorum without it.
    let value = "x".repeat(10_000);
    let mut acknowledged = 0;
    let failure_status = loop {
        assert_eq!(
            cluster.submit_reply("pairs", &format!("put key-{acknowledged} {value}{acknowledged}")).await,
            "ok"
        );
        acknowledged += 1;
        assert!(acknowledged < 5000, "the disk is never full");
        if let Err(status) = cluster.query_at(VICTIM, "pairs", "get before", Consistency::Local).await
            && [reason::STORAGE_FULL, reason::REPLICA_FAILED].contains(&requests::reason_of(&status).as_str())
        {
            break status;
        }
    };
    assert!(failure_status.message().contains("No space left"), "{failure_status:?}");
    assert_eq!(cluster.query_reply("pairs", "get before").await, "full");

    // The health check, the probes and the other nodes all report the failure.
    wait_for_health(&cluster, ServingStatus::NotServing).await;
    // The node stays live but not ready, because a restart would not help.
    for (probe, status) in [("GET /healthz", 200), ("GET /readyz", 503)] {
        assert_eq!(
            plain_http::send_request(cluster.node(VICTIM).address(), probe, "", b"").await.status,
            status,
            "{probe}"
        );
    }
    wait::until("the victim's replica is shown as failed", async || {
        let described = cluster.quorate(&["group", "describe", "test/pairs", "--output", "json"]).json();
        let mut replicas = described["replicas"].as_array().expect("replicas").iter();
        let victim_replica = replicas.find(|replica| replica["node"] == VICTIM);
        let has_failed = victim_replica.is_some_and(|replica| replica["state"] == "failed");
        if has_failed { Ok(()) } else { Err(described.to_string()) }
    })
    .await;
    wait::until("another node reports the victim's failure", || async {
        let listed = cluster.node_clients()[0].1.list_nodes().await.map_err(|error| error.message)?;
        let victim = listed.nodes.into_iter().find(|node| node.id == VICTIM);
        let reason = victim.and_then(|node| node.failure).map_or_default(|failure| failure.reason);
        if reason == reason::STORAGE_FULL {
            Ok(())
        } else {
            Err(format!("the reported reason is {reason:?}"))
        }
    })
    .await;
    ExpectedReport::node_failed("space").wait(&cluster, true).await;

    // A node that starts on a full disk also waits for free space.
    cluster.node_mut(VICTIM).kill();
    fill_disk(&ballast);
    cluster.node_mut(VICTIM).start();
    cluster.wait_for_log(VICTIM, "free up space on that disk; retrying").await;

    // The node restarts itself with the binary that it is already running, even if the file on disk has been
    // replaced.
    fs::remove_file(&installed).expect("it exists");
    fs::write(&installed, "another release").expect("a file");

    // Once space is freed, the node recovers without an external restart.
    fs::remove_file(&ballast).expect("the file is removed");
    wait::until("the node participates again", || async {
        let status = cluster.status(VICTIM).await?;
        if status.failure.is_none() && status.registered {
            Ok(())
        } else {
            Err(format!("{:?}", status.failure))
        }
    })
    .await;
    cluster.ready().await;
    wait_for_health(&cluster, ServingStatus::Serving).await;
    ExpectedReport::node_failed("space").wait(&cluster, false).await;
    cluster.assert_replicas_converge("pairs").await;
    for key in 0..acknowledged {
        let request = format!("get key-{key}");
        let response = wait::until("the victim answers a local read", || async {
            let response = cluster.query_at(VICTIM, "pairs", &request, Consistency::Local).await;
            response.map_err(|status| status.message().to_owned())
        })
        .await;
        assert_eq!(requests::reply(response.outcome.as_ref()), format!("{value}{key}"));
    }
}
