//! Tests that each broken state appears as a problem and as an alert, and that the printed remedy resolves
//! it.

use crate::api::retained_events::{handle, json, run};
use quorate_end_to_end::{
    BackgroundProcess, Cluster, Node, Settings, binary, component, plain_http, prometheus, wait,
};
use serde_json::{Value, json};
use std::{fs, net::TcpStream, path::Path, process::Command};

struct BrokenState {
    /// Command lines, or the steps of [`perform`], that cause the state in `test/GROUP`.
    cause: &'static [&'static str],
    kind: &'static str,
    is_critical: bool,
    alert: &'static str,
    /// The part of the remedy that is given in prose, and the steps that perform that part after the remedy's
    /// commands. `NAMED` is the group or range that the problem names.
    manual_remedy: (&'static str, &'static [&'static str]),
}

const STATES: [(&str, BrokenState); 14] = [
    (
        "quota",
        BrokenState {
            cause: &[
                "tenant create test",
                "group create GROUP --plugin test/kv@1",
                "tenant quota test --groups 1",
            ],
            kind: "quota",
            is_critical: false,
            alert: "QuorateQuotaRunsOut",
            manual_remedy: ("raise the quota", &["tenant quota test --groups 100"]),
        },
    ),
    (
        "backup",
        BrokenState {
            cause: &["!report-backup"],
            kind: "backup_stale",
            is_critical: false,
            alert: "QuorateBackupBehind",
            manual_remedy: ("Restart the backup service", &["!serve-backups"]),
        },
    ),
    (
        "traps",
        BrokenState {
            cause: &["group create GROUP --plugin test/faulty@1", "!5 submit GROUP panic"],
            kind: "commands_trap",
            is_critical: false,
            alert: "QuorateGroupsTrap",
            manual_remedy: ("next successful command", &["submit GROUP time"]),
        },
    ),
    (
        "frozen",
        BrokenState {
            cause: &["group create GROUP --plugin test/faulty@1 --freeze-after 5", "!5 submit GROUP panic"],
            kind: "frozen",
            is_critical: true,
            alert: "QuorateGroupsFrozen",
            manual_remedy: ("", &[]),
        },
    ),
    (
        "timer",
        BrokenState {
            cause: &[
                "group create GROUP --plugin test/faulty@1",
                "!submit on-timer panic",
                "!submit set-timer 1",
            ],
            kind: "timer_trapped",
            is_critical: false,
            alert: "QuorateGroupsTrap",
            manual_remedy: ("cancels the timer", &["!submit cancel-timer 1"]),
        },
    ),
    (
        "slice",
        BrokenState {
            cause: &[
                "!upload-ledgers",
                "group create GROUP --plugin test/ledger-memory@1 --ordered --fixed",
                "!submit add !stuck 1",
                "group split GROUP --at ! --no-wait",
            ],
            kind: "slice_stuck",
            is_critical: true,
            alert: "QuorateSliceStuck",
            manual_remedy: ("to a corrected plugin", &["group upgrade NAMED test/ledger-memory@2"]),
        },
    ),
    (
        "keys",
        BrokenState {
            cause: &[
                "group create GROUP --plugin test/faulty@1 --limit idempotency_keys_max=5",
                "!4 submit GROUP time --idempotency-key key-STEP",
            ],
            kind: "group_limit",
            is_critical: false,
            alert: "QuorateIdempotencyKeysNearlyFull",
            manual_remedy: ("", &[]),
        },
    ),
    (
        "sessions",
        BrokenState {
            cause: &["group create GROUP --plugin test/faulty@1 --limit sessions_max=1", "!session"],
            kind: "group_limit",
            is_critical: true,
            alert: "QuorateGroupsNearLimit",
            manual_remedy: ("", &[]),
        },
    ),
    (
        "backlog",
        BrokenState {
            cause: &[
                "group create GROUP --plugin test/kv@1 --ordered",
                "group keep-events GROUP --bytes 1KiB",
                "consumer create GROUP slow",
                "!fill",
            ],
            kind: "consumer_backlog",
            is_critical: true,
            alert: "QuorateStreamNearlyFull",
            manual_remedy: ("delete it", &["consumer delete GROUP slow"]),
        },
    ),
    (
        "outbox",
        BrokenState {
            cause: &[
                "group create GROUP --plugin test/bank@1 --ordered",
                "group outbox GROUP --hold",
                "!submit open key 1000",
                "!fill-outbox",
            ],
            kind: "outbox_full",
            is_critical: true,
            alert: "QuorateOutboxFull",
            manual_remedy: ("", &[]),
        },
    ),
    (
        "large",
        BrokenState {
            // The placement driver of a test cluster runs in advise mode.
            cause: &["group create GROUP --plugin test/kv@1 --ordered --split-size 16KiB", "!fill"],
            kind: "range_oversized",
            is_critical: false,
            alert: "QuorateRangesOversized",
            manual_remedy: ("obstacle", &["group shard GROUP --split-size 1MiB"]),
        },
    ),
    (
        "quorum",
        BrokenState {
            cause: &["group create GROUP --plugin test/faulty@1 --nodes 2,3", "submit GROUP time", "!kill"],
            kind: "no_leader",
            is_critical: true,
            alert: "QuorateGroupsWithoutLeader",
            manual_remedy: ("Start a majority", &["!start"]),
        },
    ),
    (
        "disk",
        BrokenState {
            cause: &["group delete test/quorum --purge", "!kill", "!unmount", "!start"],
            kind: "node_failed",
            is_critical: true,
            alert: "QuorateNodeApart",
            manual_remedy: ("", &["!kill", "!mount", "!start"]),
        },
    ),
    (
        "node",
        BrokenState {
            cause: &["!kill"],
            kind: "node_unreachable",
            is_critical: true,
            alert: "QuorateNodeDown",
            manual_remedy: (
                "add a node to take its replicas, then run `quorate node drain 3` and `quorate node remove 3`",
                &["!add", "node wait 4", "node drain 3", "node remove 3"],
            ),
        },
    ),
];

/// A node that is never started. The backup service serves its metrics at that address.
const SPARE_NODE: u64 = 5;

/// Runs a command line, or a step that starts with `!`. Returns the process that the step has started, if any.
async fn perform(cluster: &mut Cluster, name: &str, step: &str) -> Option<BackgroundProcess> {
    let (group, step) = (format!("test/{name}"), step.replace("GROUP", &format!("test/{name}")));
    match step.strip_prefix('!') {
        None => drop(json(cluster, &step)),
        Some("kill") => cluster.node_mut(3).kill(),
        Some("start") => cluster.node_mut(3).start(),
        Some("add") => cluster.node_mut(4).start(),
        Some(step @ ("unmount" | "mount")) => {
            let (data, unmounted) = (cluster.node(3).data_directory(), cluster.directory().join("volume"));
            let (from, to) = if step == "mount" { (unmounted, data) } else { (data, unmounted) };
            fs::remove_dir_all(&to).ok();
            fs::rename(from, to).expect("the directory moves");
        }
        Some("report-backup") => {
            let body = br#"{"archivedUntilMs": 1, "overdueAfterMs": 1, "continuous": true}"#;
            assert_eq!(monitor(cluster, "RecordBackup", body).await, json!({}));
        }
        Some("serve-backups") => {
            let line = "backup run archive --cluster --no-encryption --continuous --metrics-listen";
            let mut command = Command::new(binary());
            command.args(line.split(' ')).args([
                cluster.node(SPARE_NODE).address(),
                "--server",
                cluster.node(1).address(),
            ]);
            return Some(BackgroundProcess::spawn(
                command.current_dir(cluster.directory()),
                cluster.directory(),
            ));
        }
        Some("session") => {
            let client = cluster.client(quorate_client::ClientConfig::default()).expect("valid addresses");
            let session = wait::until("a session opens", async || {
                client.open_session(&group, wait::WAIT_TIMEOUT * 10).await.map_err(|error| error.to_string())
            });
            // Dropping a session would close it.
            std::mem::forget(session.await);
        }
        Some("fill") => {
            for key in (0..12).map(|number| format!("key-{number}")) {
                // Errors are ignored, because a full event stream refuses the later commands.
                let _ = handle(cluster, name)
                    .for_key(key.clone())
                    .submit(format!("put {key} {}", "x".repeat(5_000)))
                    .await;
            }
        }
        Some("fill-outbox") => {
            let account = handle(cluster, name).for_key("key");
            let transfer = format!("transfer key {name} {} 1", "x".repeat(4_000));
            for _ in 0..1_000 {
                if let Err(error) = account.submit(transfer.clone()).await {
                    assert_eq!(error.reason, quorate_proto::reason::OUTBOX_FULL);
                    break;
                }
            }
        }
        Some("upload-ledgers") => {
            cluster.upload("ledger-memory").await;
            let mut corrected = fs::read(component("ledger-memory")).expect("it is built");
            let at =
                corrected.windows(6).position(|text| text == b"!stuck").expect("the key that it refuses");
            corrected[at] = b'?';
            cluster.upload_bytes(1, "test/ledger-memory@2", &corrected).await.expect("it is valid");
        }
        Some(step) if step.starts_with("submit ") => {
            let command = step["submit ".len()..].to_owned();
            handle(cluster, name).for_key("key").submit(command).await.expect("it is applied");
        }
        Some(repeated) => {
            let (times, line) = repeated.split_once(' ').expect("a count");
            for step in 0..times.parse::<u32>().expect("a number") {
                let _ = run(cluster, &line.replace("STEP", &step.to_string()));
            }
        }
    }
    None
}

/// Calls a method of the monitor service, which the console also uses.
async fn monitor(cluster: &Cluster, method: &str, body: &[u8]) -> Value {
    let request = format!("POST /quorate.v1.Monitor/{method}");
    let response = plain_http::send_request(
        cluster.node(1).address(),
        &request,
        "content-type: application/json\r\n",
        body,
    )
    .await;
    serde_json::from_str(&response.body).expect("JSON")
}

/// The problems of a group and its ranges, and those of this kind that concern no group.
pub(crate) async fn problems(cluster: &Cluster, name: &str, kind: &str) -> Vec<Value> {
    let response = monitor(cluster, "Problems", b"{}").await;
    let is_selected = |problem: &&Value| match problem["group"].as_str().filter(|group| !group.is_empty()) {
        Some(group) => group.split(':').next() == Some(&format!("test/{name}")),
        None => problem["kind"] == kind,
    };
    response["problems"].as_array().into_iter().flatten().filter(is_selected).cloned().collect()
}

/// Returns whether the alert would fire if the nodes' current metrics lasted for an hour, or `None` without
/// Prometheus.
async fn alert_fires(cluster: &Cluster, alert: &str) -> Option<bool> {
    let mut series = Vec::new();
    let members = json(cluster, "node list")["nodes"].take();
    let members = members.as_array().expect("a list").iter().filter_map(|node| node["id"].as_u64());
    for id in members.chain(cluster.nodes().iter().map(Node::id).filter(|id| *id == SPARE_NODE)) {
        let (address, job) =
            (cluster.node(id).address(), if id == SPARE_NODE { "quorate-backup" } else { "quorate" });
        let is_up = TcpStream::connect(address).is_ok();
        let page = if is_up {
            plain_http::send_request(address, "GET /metrics", "", b"").await.body
        } else {
            String::new()
        };
        let up = format!("up {}", u8::from(is_up));
        let gauges = page.lines().filter(|line| line.starts_with("quorate_") && !line.contains("_seconds_"));
        for (name, value) in gauges.chain([&*up]).filter_map(|line| line.rsplit_once(' ')) {
            let (name, labels) = name.split_once('{').unwrap_or((name, "}"));
            let name = format!("{name}{{job=\"{job}\",instance=\"{id}\",{labels}");
            series.push(json!({"series": name, "values": format!("{value}+0x60")}));
        }
    }
    let test = json!({
        "rule_files": [Path::new(env!("CARGO_MANIFEST_DIR")).join("../../observability/alerts.yml")],
        "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [{
            "expr": format!("max(ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}})"),
            "eval_time": "59m",
            "exp_samples": [{"labels": "{}", "value": 1}],
        }]}],
    });
    let file = cluster.directory().join("alert.yml");
    fs::write(&file, test.to_string()).expect("it is written");
    let output = prometheus("promtool")?.args(["test", "rules"]).arg(file).output().expect("promtool runs");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() || text.contains("got: nil"), "{text}");
    Some(output.status.success())
}

/// The expected report of a broken state that needs a special disk or process. A separate test causes and
/// repairs that state.
pub(crate) struct ExpectedReport {
    /// The group in the tenant `test`, or empty for the problem of a node.
    pub(crate) group: &'static str,
    pub(crate) kind: &'static str,
    /// A substring of the problem's text or remedy.
    pub(crate) words: &'static str,
    pub(crate) alert: &'static str,
}

impl ExpectedReport {
    pub(crate) const fn node_failed(words: &'static str) -> Self {
        Self { group: "", kind: "node_failed", words, alert: "QuorateNodeApart" }
    }

    /// Waits until both the problem and the alert are present, or neither is.
    pub(crate) async fn wait(&self, cluster: &Cluster, expected: bool) {
        wait::until(&format!("a problem mentions {:?}: {expected}", self.words), async || {
            let problems = problems(cluster, self.group, self.kind).await;
            let matches =
                |problem: &Value| problem["kind"] == self.kind && problem.to_string().contains(self.words);
            if problems.iter().any(matches) == expected { Ok(()) } else { Err(format!("{problems:?}")) }
        })
        .await;
        await_alert(cluster, self.alert, expected).await;
    }
}

async fn await_alert(cluster: &Cluster, alert: &str, expected: bool) {
    wait::until(&format!("{alert} fires: {expected}"), async || match alert_fires(cluster, alert).await {
        Some(is_firing) if is_firing != expected => Err("not yet".to_owned()),
        _ => Ok(()),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_failure_condition_is_reported_until_its_suggested_fix_is_applied() {
    let mut cluster =
        Cluster::start_with(Settings { nodes: SPARE_NODE, initial_nodes: Some(3), ..Settings::default() })
            .await;
    cluster.upload("bank").await;
    cluster.upload("faulty").await;
    cluster.upload("kv").await;
    for (name, state) in STATES {
        for step in state.cause {
            perform(&mut cluster, name, step).await;
        }
        let problem = wait::until(&format!("{name} has the problem {}", state.kind), async || {
            let problems = problems(&cluster, name, state.kind).await;
            let is_expected = |problem: &&Value| {
                problem["kind"] == state.kind && (problem["critical"] == true) == state.is_critical
            };
            problems.iter().find(is_expected).cloned().ok_or(format!("{problems:?}"))
        })
        .await;
        let remedy = problem["remedy"].as_str().expect("a remedy");
        let printed = run(&cluster, "cluster problems").stdout;
        assert!(printed.contains(remedy) && remedy.contains(state.manual_remedy.0), "{remedy}\n{printed}");
        await_alert(&cluster, state.alert, true).await;

        // Commands in a sentence that starts with "If" are the alternative for a permanent loss, so they are
        // not run.
        let unconditional = remedy.split(". If ").next().unwrap_or_default();
        for command in unconditional.split('`').filter_map(|part| part.strip_prefix("quorate ")) {
            let output = run(&cluster, command);
            assert_eq!(output.code, 0, "{command}: {output:?}");
        }
        let mut services = Vec::new();
        for step in state.manual_remedy.1 {
            let step = step.replace("NAMED", problem["group"].as_str().unwrap_or_default());
            services.extend(perform(&mut cluster, name, &step).await);
        }
        wait::until(&format!("{name} has no problem"), async || {
            let problems = problems(&cluster, name, state.kind).await;
            if problems.is_empty() { Ok(()) } else { Err(format!("{problems:?}")) }
        })
        .await;
        await_alert(&cluster, state.alert, false).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creating_and_splitting_group_raises_no_critical_problem() {
    let cluster = Cluster::start().await;
    cluster.upload("kv").await;
    let servers = cluster.addresses().join(",");
    let changes = tokio::task::spawn_blocking(move || {
        for line in ["group create test/new --plugin test/kv@1 --ordered", "group split test/new --at m"] {
            let arguments: Vec<_> = line.split(' ').chain(["--timeout", "1min"]).collect();
            let output = quorate_end_to_end::quorate(&servers, &arguments, "");
            assert_eq!(output.code, 0, "{output:?}");
        }
    });
    while !changes.is_finished() {
        let problems = problems(&cluster, "new", "").await;
        assert!(problems.iter().all(|problem| problem["critical"] != true), "{problems:?}");
    }
    changes.await.expect("both succeed");
}
