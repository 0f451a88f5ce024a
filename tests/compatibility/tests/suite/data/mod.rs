//! Tests that the current binary opens the data directories that each release wrote. `released/COMMIT.json`
//! has the expected answers.

pub(crate) mod archive;
mod cluster;
mod tenants;
mod unfinalized;

pub(crate) use archive::Release;
pub(crate) use cluster::{ADDRESSES, ReleasedCluster, cluster_id};

use crate::retained::{self, Backlog};
use cluster::Snapshots;
use prost::Message;
use quorate_end_to_end::wait;
use quorate_proto::v1::{
    SubmitRequest, SubmitResponse, Ticket, commands_client::CommandsClient, outcome::Result as Answer,
};
use quorate_storage::DIRECTORY_FORMAT;
use quorate_types::Level;
use serde::Deserialize;
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};
use tonic::{Code, Status, transport::Endpoint};
use tonic_types::StatusExt;

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The answers that a released cluster gave just before it was stopped.
#[derive(Deserialize)]
pub(crate) struct Expected {
    /// When the cluster was stopped, in milliseconds since the Unix epoch.
    stopped_ms: u64,
    session: Session,
    queries: Vec<Query>,
    /// Commands to run in the directory of the first node, in order.
    #[serde(default)]
    calls: Vec<Call>,
    /// The fields that `group list` must report for each group.
    groups: Value,
    /// The fields that `group history` must report, by group name.
    histories: BTreeMap<String, Value>,
}

/// A command that the released cluster applied in a session.
#[derive(Deserialize)]
struct Session {
    group: String,
    command: String,
    /// The encoded `Ticket` message, in hexadecimal.
    ticket_hex: String,
    reply: String,
}

#[derive(Deserialize)]
struct Query {
    group: String,
    query: String,
    reply: String,
}

#[derive(Deserialize)]
struct Call {
    /// The default is `quorate`.
    program: Option<String>,
    arguments: Vec<String>,
    output: Option<String>,
    /// A text that the output must eventually contain, for example once a message is delivered.
    contains: Option<String>,
}

impl Expected {
    pub(crate) fn load(release: Release, cluster: &str) -> Self {
        let text = archive::read_text(&format!("{}.json", release.commit()));
        let mut all: BTreeMap<String, Self> =
            serde_json::from_str(&text).expect("the expected answers are valid JSON");
        all.remove(cluster).expect("the release has recorded this cluster")
    }

    /// Returns the time at which `elapsed` has passed since the cluster was stopped, in milliseconds since
    /// the Unix epoch.
    pub(crate) fn time_ms_after(&self, elapsed: Duration) -> u64 {
        self.stopped_ms + u64::try_from(elapsed.as_millis()).expect("the duration fits in u64")
    }
}

/// Whether `actual` contains everything in `recorded`. Its objects may have additional fields.
fn is_superset(actual: &Value, recorded: &Value) -> bool {
    match (actual, recorded) {
        (Value::Object(actual), Value::Object(recorded)) => recorded
            .iter()
            .all(|(key, recorded)| actual.get(key).is_some_and(|actual| is_superset(actual, recorded))),
        (Value::Array(actual), Value::Array(recorded)) => {
            actual.len() == recorded.len()
                && actual.iter().zip(recorded).all(|(actual, recorded)| is_superset(actual, recorded))
        }
        _ => actual == recorded,
    }
}

fn assert_superset(actual: &Value, recorded: &Value) {
    assert!(is_superset(actual, recorded), "then:\n{recorded:#}\nnow:\n{actual:#}");
}

/// Repeats a local query on one node until its replica has caught up and gives the recorded reply.
async fn assert_replies(released: &ReleasedCluster, address: &str, Query { group, query, reply }: &Query) {
    wait::until(&format!("{group} at {address} replies {reply:?} to {query:?}"), || async {
        let output = released.quorate_at(address, &["query", group, query, "--consistency", "local"]);
        if output.stdout == *reply { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}

/// Waits until every replica is running with at least the snapshot from its data directory. Asserts that no
/// replica was replaced, because a new one would get its data from its peers.
async fn assert_replicas_running(released: &ReleasedCluster, snapshots: &Snapshots) {
    wait::until("every replica runs", || async {
        let status = released.quorate(&["--output", "json", "node", "status"]).json();
        let nodes = status["nodes"].as_array().into_iter().flatten();
        let replicas: Vec<&Value> = nodes.filter_map(|node| node["replicas"].as_array()).flatten().collect();
        assert!(
            replicas.iter().all(|replica| replica["evidence"].is_null()),
            "a replica was replaced: {status:#}"
        );
        let has_snapshot = |replica: &Value, node: u64, group: u64, index: u64| {
            replica["node"] == node
                && replica["group"] == group
                && replica["snapshot_index"].as_u64() >= Some(index)
        };
        let has_all_snapshots = snapshots.iter().all(|(&(node, group), &index)| {
            replicas.iter().any(|replica| has_snapshot(replica, node, group, index))
        });
        let all_running = replicas.iter().all(|replica| replica["state"] == "running");
        if has_all_snapshots && all_running { Ok(()) } else { Err(format!("{snapshots:?}: {status:#}")) }
    })
    .await;
}

/// Asserts that every node gives the recorded replies, that the group list and histories match, and that the
/// group that was frozen after repeated traps is still frozen.
async fn assert_answers(released: &ReleasedCluster, expected: &Expected) {
    for query in &expected.queries {
        for address in released.addresses() {
            assert_replies(released, address, query).await;
        }
    }
    let listed = released.quorate(&["--output", "json", "group", "list"]).json();
    assert_superset(&listed["groups"], &expected.groups);
    for (group, history) in &expected.histories {
        assert_superset(&released.quorate(&["--output", "json", "group", "history", group]).json(), history);
    }
    let frozen = released.quorate(&["submit", "demo/frozen", "set again"]);
    assert!(frozen.stderr.contains("GROUP_FROZEN"), "{frozen:?}");
}

/// Returns how many times the recorded timer has fired. It was set ten minutes ahead.
fn timer_fire_count(released: &ReleasedCluster) -> usize {
    let output = released.quorate(&["query", "demo/timers", "noted"]);
    assert_eq!(output.code, 0, "{output:?}");
    output.stdout.lines().filter(|line| *line == "timer 7").count()
}

/// Resubmits the session's command with its ticket, like a client whose reply was lost.
async fn resubmit(released: &ReleasedCluster, session: &Session) -> Result<SubmitResponse, Box<Status>> {
    let digits: Vec<char> = session.ticket_hex.chars().collect();
    let bytes = digits.chunks(2).map(|byte| u8::from_str_radix(&String::from_iter(byte), 16));
    let ticket = Ticket::decode(&*bytes.collect::<Result<Vec<_>, _>>().expect("hexadecimal digits"));
    let request = SubmitRequest {
        group: session.group.clone(),
        command: session.command.clone().into(),
        ticket: Some(ticket.expect("a ticket")),
        ..Default::default()
    };
    wait::until("the leader accepts the command", || async {
        let described = released.quorate(&["--output", "json", "group", "describe", &session.group]).json();
        let leader = described["leader_node"].as_u64().and_then(|node| usize::try_from(node).ok());
        let address = ADDRESSES[leader.ok_or("there is no leader")? - 1];
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
        let mut client = CommandsClient::new(endpoint.connect().await.map_err(|error| error.to_string())?);
        match client.submit(request.clone()).await {
            Err(status) if status.code() == Code::Unavailable => Err(status.to_string()),
            result => Ok(result.map(tonic::Response::into_inner).map_err(Box::new)),
        }
    })
    .await
}

/// Asserts that a plugin built with the release's toolchain can be uploaded, and runs.
fn assert_accepts_released_plugin(released: &ReleasedCluster) {
    for arguments in [
        &["plugin", "upload", "later/faulty@1", "plugins/faulty.wasm"][..],
        &["group", "create", "later/faulty", "--plugin", "later/faulty@1"],
        &["submit", "later/faulty", "set works"],
    ] {
        let output = released.quorate(arguments);
        assert_eq!(output.code, 0, "{arguments:?}: {output:?}");
    }
    assert_eq!(released.quorate(&["query", "later/faulty", "get"]).stdout, "works\n");
}

/// Waits until all data directories have the same cluster ID. A 0.1.0 cluster has no ID, and gets one once
/// all of its nodes can read it.
async fn assert_gets_cluster_id(released: &ReleasedCluster, cluster: &str) {
    wait::until("all data directories have the cluster ID", || async {
        let ids = released.cluster_ids(cluster);
        if ids.iter().all(|id| id.is_some() && *id == ids[0]) { Ok(()) } else { Err(format!("{ids:?}")) }
    })
    .await;
}

/// Runs the recorded `quorate` commands, and asserts that they give the recorded results. They cover
/// idempotency keys, sharded groups, event consumers, indexes, messages, end users, Nacos and the backup archive.
async fn assert_calls<'a>(
    released: &ReleasedCluster,
    cluster: &str,
    calls: impl IntoIterator<Item = &'a Call>,
) {
    for Call { program, arguments, output, contains } in calls {
        let timeout = program.is_none().then(|| "--timeout=2min".to_owned());
        let arguments = [arguments, timeout.as_slice()].concat();
        wait::until(&format!("{arguments:?} prints {contains:?}"), async || {
            let found = released.run_in_node(cluster, program.as_deref().unwrap_or("quorate"), &arguments);
            assert_eq!(found.code, 0, "{arguments:?}: {found:?}");
            assert!(output.as_ref().is_none_or(|output| *output == found.stdout), "{arguments:?}: {found:?}");
            if contains.as_ref().is_none_or(|text| found.stdout.contains(text)) {
                Ok(())
            } else {
                Err(found.stdout)
            }
        })
        .await;
    }
}

/// Asserts that one `cluster finalize` takes a cluster from any earlier release to the newest protocol
/// version (level) and data format.
async fn assert_finalizes(released: &ReleasedCluster, release: Release) {
    assert_eq!(
        released.quorate(&["--output=json", "cluster", "version"]).json()["finalized"],
        !release.needs_finalization()
    );
    let status = released.quorate(&["backup", "status", "--timeout=2min"]);
    let level = released.quorate(&["--output=json", "cluster", "version"]).json()["level"].as_u64();
    assert_eq!(
        status.stdout.contains("recorded only after `quorate cluster finalize`"),
        level < Some(Level::RANGES.0.into()),
        "{status:?}"
    );
    let version = wait::until("the upgrade is finalized", async || {
        let output = released.quorate(&["--output=json", "cluster", "finalize", "--timeout=2min"]);
        if output.code == 0 { Ok(output.json()) } else { Err(output.stderr) }
    })
    .await;
    assert_eq!(
        (&version["level"], &version["nodes"][0]["data_format"]),
        (&Level::SUPPORTED_MAX.0.into(), &DIRECTORY_FORMAT.into()),
        "{version}"
    );
}

/// Asserts that the released events and idempotency keys can move to disk only after finalization, and that they
/// are intact there, also after a restart.
async fn assert_finalizes_and_moves_to_disk(
    released: &mut ReleasedCluster,
    cluster: &str,
    expected: &Expected,
) {
    let backlog = Backlog::read(&|arguments| released.quorate(arguments), "shop/tally");
    retained::assert_raising_is_refused(&|arguments| released.quorate(arguments), "shop/tally");
    assert_finalizes(released, Release::V0_3).await;
    for group in ["shop/tally", "shop/ordered"] {
        retained::raise_limits(&|arguments| released.quorate(arguments), group);
    }
    let assert_intact = async |released: &ReleasedCluster| {
        // The calls repeat the idempotency keys, and then query the totals. A restore cannot be repeated.
        assert_calls(released, cluster, expected.calls.iter().filter(|call| call.arguments[0] != "backup"))
            .await;
        backlog.assert_unchanged(&|arguments| released.quorate(arguments));
    };
    assert_intact(released).await;
    released.stop_all_but_first(0);
    released.start(cluster, expected.time_ms_after(2 * HOUR)).await;
    assert_intact(released).await;
}

async fn assert_opens(release: Release, cluster: &str) {
    if release.skip_if_foreign() {
        return;
    }
    let expected = Expected::load(release, cluster);
    let mut released = ReleasedCluster::unpack(release).await;
    let snapshots = released.snapshots(cluster);
    assert!(!snapshots.is_empty(), "the data directories have snapshots");
    let ids = released.cluster_ids(cluster);
    assert!(ids.iter().all(|id| id.is_none() == (release == Release::V0_1)), "{ids:?}");

    released.start(cluster, expected.time_ms_after(Duration::ZERO)).await;
    assert_replicas_running(&released, &snapshots).await;
    if release == Release::V0_1 {
        assert_gets_cluster_id(&released, cluster).await;
    } else {
        assert_eq!(released.cluster_ids(cluster), ids);
        tenants::assert_restrictions(&released, cluster).await;
    }
    assert_answers(&released, &expected).await;
    assert_eq!(timer_fire_count(&released), 0, "the timer fired early");
    let resubmitted = resubmit(&released, &expected.session).await.expect("the session is open");
    assert!(resubmitted.repeated, "the command was applied twice: {resubmitted:?}");
    let answer = resubmitted.outcome.and_then(|outcome| outcome.result);
    assert_eq!(answer, Some(Answer::Reply(expected.session.reply.clone().into())));
    released.stop_all_but_first(0);

    // The data that this version appended to the released data also survives a restart.
    released.start(cluster, expected.time_ms_after(HOUR)).await;
    assert_answers(&released, &expected).await;
    wait::until("the timer has fired", || async {
        if timer_fire_count(&released) == 1 { Ok(()) } else { Err("the timer has not fired".to_owned()) }
    })
    .await;
    // `quorate-nacos` does not wait long for a plugin to compile.
    assert_replicas_running(&released, &Snapshots::new()).await;
    assert_calls(&released, cluster, &expected.calls).await;
    if release == Release::V0_3 {
        assert_finalizes_and_moves_to_disk(&mut released, cluster, &expected).await;
    } else {
        assert_finalizes(&released, release).await;
    }
    released.stop_all_but_first(0);

    released.start(cluster, expected.time_ms_after(31 * DAY)).await;
    assert_eq!(timer_fire_count(&released), 1, "a timer fires once");
    wait::until("the one-day lease has expired", || async {
        let holder = released.quorate(&["query", "demo/locks", "holder backup"]);
        if holder.stdout == "rejected: backup is free\n" { Ok(()) } else { Err(format!("{holder:?}")) }
    })
    .await;
    assert_accepts_released_plugin(&released);
    let expired =
        resubmit(&released, &expected.session).await.expect_err("the session expires after 30 days");
    let reason = expired.get_details_error_info().map(|info| info.reason);
    assert_eq!(reason.as_deref(), Some("SESSION_EXPIRED"), "{expired:?}");
}

#[tokio::test]
async fn the_data_directory_of_one_0_1_node_opens() {
    assert_opens(Release::V0_1, "one").await;
}

#[tokio::test]
async fn the_data_directories_of_three_0_1_nodes_open() {
    assert_opens(Release::V0_1, "three").await;
}

#[tokio::test]
async fn the_data_directory_of_a_stopped_0_2_node_opens() {
    assert_opens(Release::V0_2, "one").await;
}

#[tokio::test]
async fn the_data_directories_of_three_killed_0_2_nodes_open() {
    assert_opens(Release::V0_2, "three").await;
}

#[tokio::test]
async fn the_data_directory_and_archive_of_a_stopped_0_3_node_open() {
    assert_opens(Release::V0_3, "one").await;
}

#[tokio::test]
async fn the_data_directories_and_archive_of_three_killed_0_3_nodes_open() {
    assert_opens(Release::V0_3, "three").await;
}

#[tokio::test]
async fn the_data_directory_and_archive_of_a_stopped_0_4_node_open() {
    assert_opens(Release::V0_4, "one").await;
}

#[tokio::test]
async fn the_data_directories_and_archive_of_three_killed_0_4_nodes_open() {
    assert_opens(Release::V0_4, "three").await;
}
