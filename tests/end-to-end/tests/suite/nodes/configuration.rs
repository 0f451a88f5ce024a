//! Tests of configuration through environment variables, `"auto"` values and `quorate node reload`.

use quorate_client::{ClientConfig, reason};
use quorate_end_to_end::{Cluster, Output, Settings, plain_http::send_request, wait};
use serde_json::json;
use std::{fs, thread::available_parallelism};

/// Starts a single node with the counter group `test/count`.
async fn start_counter_node(configuration: &str) -> Cluster {
    let settings = Settings { nodes: 1, configuration: configuration.to_owned(), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster
}

fn reload(cluster: &Cluster) -> Output {
    cluster.quorate(&["node", "reload", "1", "--output", "json"])
}

/// Returns the status of an HTTP request with the host name `balancer.example`.
async fn status_with_host_name(cluster: &Cluster) -> u16 {
    send_request(cluster.node(1).address(), "GET /openapi.json", "host: balancer.example\r\n", b"")
        .await
        .status
}

#[test]
fn a_bad_variable_is_refused_before_anything_is_written() {
    let mut cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    let node = cluster.node_mut(1);
    for (name, value) in
        [("QUORATE_CONFIG_LIMITS__THREADS", "4"), ("QUORATE_CONFIG_LIMITS__APPLY_THREADS", "257")]
    {
        node.set_environment([(name, value.into())]);
        node.start();
        let (status, log) = node.wait_for_exit();
        assert!(status.code() == Some(2) && log.contains(name) && log.contains("CONFIG_INVALID"), "{log}");
        assert!(!node.data_directory().exists());
    }
}

#[tokio::test]
async fn environment_variables_override_config_file_at_start_and_on_reload() {
    let configuration = "[limits]\napply_threads = 7\nobserver_threads = 77\nuploads_max = 1\n".to_owned();
    let mut cluster = Cluster::prepare(&Settings { nodes: 1, configuration, ..Settings::default() });
    cluster.node_mut(1).set_environment([
        ("QUORATE_CONFIG_LIMITS__APPLY_THREADS", "3".into()),
        ("QUORATE_CONFIG_LIMITS__OBSERVER_THREADS", "auto".into()),
        ("QUORATE_CONFIG_LIMITS__UPLOADS_MAX", "2".into()),
    ]);
    cluster.node_mut(1).start();
    cluster.ready().await;
    let cores = available_parallelism().map_or(1, usize::from).clamp(2, 256);
    cluster.wait_for_log(1, &format!("apply_threads=3 observer_threads={cores} ")).await;
    cluster.node(1).reconfigure("uploads_max = 1", "uploads_max = 3");
    assert_eq!(reload(&cluster).json(), json!({ "node": 1, "changes": [] }));
}

#[tokio::test]
async fn a_reload_changes_the_limits_of_running_replicas_and_listeners() {
    let cluster = start_counter_node("[snapshots]\nentries = 10000\n").await;
    let node = cluster.node(1);
    assert_eq!(status_with_host_name(&cluster).await, 403);
    node.reconfigure(
        "entries = 10000",
        "entries = 10\nlog_margin_entries = 0\nkept = 6\n\
         [limits]\nwatchers_max = 1\nmetrics_groups_max = 0\n[http]\nhosts = [\"balancer.example\"]",
    );
    let changes = json!([
        { "key": "http.hosts", "old": "[]", "new": "[\"balancer.example\"]" },
        { "key": "limits.watchers_max", "old": "1024", "new": "1" },
        { "key": "limits.metrics_groups_max", "old": "1000", "new": "0" },
        { "key": "snapshots.entries", "old": "10000", "new": "10" },
        { "key": "snapshots.log_margin_entries", "old": "1000", "new": "0" },
        { "key": "snapshots.kept", "old": "2", "new": "6" },
    ]);
    assert_eq!(reload(&cluster).json(), json!({ "node": 1, "changes": changes }));
    assert_eq!(reload(&cluster).json()["changes"], json!([]));

    assert_eq!(status_with_host_name(&cluster).await, 200);
    assert!(!send_request(node.address(), "GET /metrics", "", b"").await.body.contains("test/count"));
    let client = cluster.client(ClientConfig::default()).expect("a client");
    let _watch = client.watch("test/count", [""; 0]).await.expect("the first watch");
    let second = send_request(node.address(), "GET /v1/groups/test/count/events", "", b"");
    let second = tokio::time::timeout(wait::WAIT_TIMEOUT, second).await.expect("it is refused");
    assert_eq!(second.header("quorate-reason"), Some(reason::OVERLOADED.to_lowercase().as_str()));

    // With the old values, fewer than 1,000 entries would cause no snapshot and no log compaction.
    wait::until("six snapshots are retained, and the log is compacted", async || {
        cluster.submit("count", "add 1").await;
        let replica = cluster.replica(1, "count").await?;
        let retained = fs::read_dir(node.data_directory().join(format!("snapshots/{}", replica.group)))
            .map_or(0, Iterator::count);
        if replica.log_first > 10 && replica.log_last < 1_000 && retained >= 6 {
            Ok(())
        } else {
            Err(format!("{retained} snapshots: {replica:?}"))
        }
    })
    .await;
}

#[tokio::test]
async fn a_reload_turns_on_timed_snapshots() {
    let cluster =
        start_counter_node("[snapshots]\ninterval_ms = 0\n[replicas]\ncheck_interval_ms = 0\n").await;
    cluster.submit("count", "add 1").await;
    cluster.node(1).reconfigure("\ninterval_ms = 0", "\ninterval_ms = 1000\ninterval_entries_min = 1");
    assert_eq!(reload(&cluster).code, 0);
    wait::until("a snapshot is taken", async || {
        let replica = cluster.replica(1, "count").await?;
        if replica.snapshot_index > 0 { Ok(()) } else { Err(format!("{replica:?}")) }
    })
    .await;
}

#[tokio::test]
async fn a_refused_reload_applies_nothing() {
    let configuration = "[http]\nhosts = []\n[limits]\napply_threads = 2\n".to_owned();
    let cluster = Cluster::start_with(Settings { nodes: 1, configuration, ..Settings::default() }).await;
    let node = cluster.node(1);
    node.reconfigure("hosts = []", "hosts = [\"balancer.example\"]");
    for (from, to, code, parts) in [
        (
            "threads = 2",
            "threads = \"auto\"",
            1,
            ["RESTART_REQUIRED", "limits.apply_threads (2 -> \\\"auto\\\")"],
        ),
        ("threads = \"auto\"", "threads = 0", 2, ["CONFIG_INVALID", "apply_threads is 0"]),
    ] {
        node.reconfigure(from, to);
        let refused = reload(&cluster);
        assert!(
            refused.code == code && parts.iter().all(|part| refused.stderr.contains(part)),
            "{refused:?}"
        );
        assert_eq!(status_with_host_name(&cluster).await, 403);
    }
    node.reconfigure("threads = 0", "threads = 2");
    let applied = cluster.quorate(&["node", "reload", "1"]).stdout;
    assert_eq!(applied, "node 1 applied 1 change:\n  http.hosts: [] -> [\"balancer.example\"]\n");
}

#[tokio::test]
async fn reload_over_local_socket_needs_no_token_on_secured_node_and_is_audited() {
    let configuration = "[snapshots]\nkept = 2\n".to_owned();
    let cluster =
        Cluster::start_with(Settings { nodes: 1, configuration, encrypted: true, ..Settings::default() })
            .await;
    let authorities = format!("--authorities={}", cluster.ca_file().expect("TLS is on").display());
    let token = cluster.directory().join("root.token").display().to_string();
    let as_root =
        |arguments: &[&str]| cluster.quorate(&[arguments, &[&authorities, "--token-file", &token]].concat());
    let created =
        cluster.quorate(&["token", "create", "root", "--role", "admin", "--out", &token, &authorities]);
    assert_eq!(created.code, 0, "{created:?}");
    assert_eq!(as_root(&["cluster", "secure", "--quiet", "1ms"]).code, 0);

    cluster.node(1).reconfigure("kept = 2", "kept = 4");
    assert!(cluster.quorate(&["node", "reload", "1", &authorities]).stderr.contains("TOKEN_MISSING"));
    let directory = cluster.node(1).data_directory().display().to_string();
    let local = cluster.quorate(&["node", "reload", "--folder", &directory, "--output", "json"]);
    assert_eq!(local.json()["changes"], json!([{ "key": "snapshots.kept", "old": "2", "new": "4" }]));
    assert_eq!(as_root(&["node", "reload", "1"]).code, 0);

    let audit = as_root(&["audit", "list", "--output", "json"]).json();
    let records = audit["records"].as_array().expect("a list").iter();
    let reloads = records
        .filter(|record| record["change"].to_string().contains("Reload") && record["outcome"] == "done");
    assert_eq!(reloads.count(), 2, "{audit}");
}

#[tokio::test]
async fn consensus_thread_count_may_differ_between_nodes_and_across_restarts() {
    let raft_workers = async |cluster: &Cluster, node, expected: usize| {
        wait::until("each Raft worker reports its busy time", async || {
            let page = send_request(cluster.node(node).address(), "GET /metrics", "", b"").await.body;
            let series = page.lines().filter(|line| line.starts_with("quorate_shard_busy_seconds_total{"));
            let seconds = series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
            if seconds.filter(|seconds| *seconds > 0.0).count() == expected { Ok(()) } else { Err(page) }
        })
        .await;
    };
    let mut cluster = Cluster::start().await;
    raft_workers(&cluster, 1, 4).await;
    cluster.upload("counter").await;
    let groups = ["a", "b", "c", "d"];
    for group in groups {
        cluster.create(group, "counter").await;
    }
    for (node, threads) in [(1, 1), (2, 7)] {
        let process = cluster.node_mut(node);
        assert!(process.terminate().success());
        process.set_environment([("QUORATE_CONFIG_LIMITS__CONSENSUS_THREADS", threads.to_string().into())]);
        process.start();
        cluster.ready().await;
        raft_workers(&cluster, node, threads).await;
        for group in groups {
            assert_eq!(cluster.submit_reply(group, "add 1").await, node.to_string());
            cluster.assert_replicas_converge(group).await;
        }
    }
}
