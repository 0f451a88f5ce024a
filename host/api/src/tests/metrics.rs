//! Tests of the `/metrics` endpoint.

use super::{
    batches,
    test_server::{TestServer, serve, serve_with},
};
use futures::{StreamExt, stream};
use quorate_end_to_end::{metrics::reserved_labels, plain_http::send_request};
use quorate_proto::{
    errors,
    v1::{
        BatchedCommand, DeleteGroupRequest, QueryRequest, WatchRequest, commands_client::CommandsClient,
        groups_client::GroupsClient,
    },
};
use std::{collections::BTreeSet, env, fs, path::Path};

/// The number of groups that a test creates and deletes again.
const SHORT_LIVED_GROUPS: u32 = 1_000;
const CONCURRENT_GROUPS: usize = 16;

pub(super) async fn scrape(server: &TestServer) -> String {
    let response = send_request(&server.address, "GET /metrics", "", b"").await;
    assert_eq!(response.status, 200, "{response:?}");
    assert_eq!(response.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    response.body
}

/// Returns the value of a series, given its name and labels exactly as they appear on the page.
pub(super) fn value(page: &str, series: &str) -> Option<f64> {
    let line = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.map(|value| value.parse().expect("a number"))
}

/// Returns the names and labels of all series on a page.
fn series(page: &str) -> BTreeSet<&str> {
    let lines = page.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| Some(line.rsplit_once(' ')?.0)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn first_scrape_has_all_series_with_known_labels() {
    let server = serve(&[]).await;
    let page = scrape(&server).await;
    for kind in errors::ALL.iter().filter(|kind| kind.code.is_some()) {
        let series = format!("quorate_refusals_total{{reason=\"{}\"}}", kind.reason);
        assert_eq!(value(&page, &series), Some(0.0), "{series}");
    }
    for call in ["command", "timer", "query", "callback"] {
        let series = format!("quorate_plugin_traps_total{{call=\"{call}\",cause=\"out_of_fuel\"}}");
        assert_eq!(value(&page, &series), Some(0.0), "{series}");
    }
    for series in ["quorate_takes_part", "quorate_replicas{state=\"running\"}"] {
        assert_eq!(value(&page, series), Some(1.0), "{series}");
    }
    assert!(value(&page, "quorate_disk_free_bytes").is_some_and(|bytes| bytes > 0.0));
    assert!(value(&page, "process_open_fds").is_some_and(|files| files > 3.0));
}

pub(super) async fn delete(server: &TestServer, name: &str) {
    let request = DeleteGroupRequest { name: name.to_owned(), purge: false };
    GroupsClient::new(server.channel.clone()).delete(request).await.expect("deleted");
}

/// Creates a group, sends it a command, a query and a watch, and deletes it.
async fn create_use_and_delete(server: &TestServer, group: String) {
    server.create_group(&group).await;
    server.submit(&group, "add").await.expect("an answer");
    let mut client = CommandsClient::new(server.channel.clone());
    let query = QueryRequest { group: group.clone(), request: "get".into(), ..QueryRequest::default() };
    client.query(query).await.expect("an answer");
    let watch = WatchRequest { group: group.clone(), ..Default::default() };
    let mut watch = client.watch(watch).await.expect("a stream").into_inner();
    watch.message().await.expect("no error").expect("the watch has started");
    delete(server, &group).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_series_are_removed_with_their_group() {
    let server = serve(&["acme/stays"]).await;
    // The placement driver's gauges appear with its first plan.
    while value(&scrape(&server).await, "quorate_placement_moves_in_flight").is_none() {
        tokio::task::yield_now().await;
    }
    let before = scrape(&server).await;
    server.create_group("acme/goes").await;
    for _ in 0..3 {
        server.submit("acme/goes", "add").await.expect("an answer");
    }
    // Submit through a `Batch` stream, as the Rust client does.
    let mut client = batches::BatchClient::open(&server, "").await.expect("a stream");
    let command = BatchedCommand { sequence: 1, group: 1, command: "add".into(), ..Default::default() };
    client.send(&[(1, "acme/goes")], [command]);
    client.answers(1).await;
    server.submit("acme/nowhere", "add").await.expect_err("no such group");
    let page = scrape(&server).await;
    for (series, expected) in [
        ("quorate_commands_total{outcome=\"reply\"}", 4.0),
        ("quorate_commands_total{outcome=\"trap\"}", 0.0),
        ("quorate_command_duration_seconds_count", 4.0),
        ("quorate_refusals_total{reason=\"GROUP_NOT_FOUND\"}", 1.0),
        ("quorate_group_commands_total{tenant=\"acme\",group=\"acme/goes\"}", 4.0),
        ("quorate_group_commands_total{tenant=\"acme\",group=\"acme/stays\"}", 0.0),
        ("quorate_replicas_leading", 3.0),
    ] {
        assert_eq!(value(&page, series), Some(expected), "{series}");
    }
    assert!(value(&page, "quorate_plugin_fuel_total{call=\"command\"}").is_some_and(|fuel| fuel > 0.0));
    assert!(
        value(&page, "quorate_hop_duration_seconds_count{hop=\"disk\"}").is_some_and(|writes| writes > 0.0)
    );
    assert!(reserved_labels(&page).is_empty(), "{:?}", reserved_labels(&page));

    delete(&server, "acme/goes").await;
    let lifecycles =
        (0..SHORT_LIVED_GROUPS).map(|number| create_use_and_delete(&server, format!("acme/goes-{number}")));
    stream::iter(lifecycles).buffer_unordered(CONCURRENT_GROUPS).collect::<()>().await;
    // Replicas are removed shortly after their groups are deleted.
    let after = loop {
        let page = scrape(&server).await;
        if !page.contains("acme/goes") {
            break page;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(series(&after), series(&before));
    let done = value(&after, "quorate_commands_total{outcome=\"reply\"}");
    assert_eq!(done, Some(f64::from(4 + SHORT_LIVED_GROUPS)), "node-wide counters include deleted groups");
}

#[tokio::test(flavor = "multi_thread")]
async fn per_group_series_are_limited_by_config() {
    let groups = ["acme/one", "acme/two", "acme/three"];
    let page = scrape(&serve_with(&groups, |config| config.metrics_groups_max = 2).await).await;
    let shown = |group: &&&str| page.contains(&format!("{{tenant=\"acme\",group=\"{group}\"}}"));
    assert_eq!(groups.iter().filter(shown).collect::<Vec<_>>(), [&"acme/one", &"acme/two"]);
    assert_eq!(value(&page, "quorate_groups_not_shown"), Some(1.0));
}

const TABLE_HEAD: &str = "| Metric | Description |\n| --- | --- |\n";

#[tokio::test(flavor = "multi_thread")]
async fn generated_page_lists_every_metric() {
    let scraped = scrape(&serve(&[]).await).await;
    let rows = scraped.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
    let table: String = rows.map(|(name, help)| format!("| `{name}` | {help} |\n")).collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/metrics.md");
    let page = fs::read_to_string(&path).expect("the page exists");
    let (before, _) = page.split_once(TABLE_HEAD).expect("the page has the table");
    let expected = format!("{before}{TABLE_HEAD}{table}");
    if env::var_os("QUORATE_WRITE_DOCS").is_some() {
        fs::write(&path, expected).expect("the page can be written");
    } else {
        assert_eq!(
            page, expected,
            "the page is outdated; regenerate it with QUORATE_WRITE_DOCS=1 cargo test -p quorate-api \
             generated_page"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_command_or_query_is_counted_once_over_either_protocol() {
    let server = serve(&[]).await;
    server.submit("acme/nowhere", "add").await.expect_err("no such group");
    for route in ["POST /v1/groups/acme/nowhere/commands", "POST /v1/groups/acme/nowhere/queries"] {
        assert_eq!(send_request(&server.address, route, "", b"add").await.status, 404);
    }
    assert_eq!(
        value(&scrape(&server).await, "quorate_refusals_total{reason=\"GROUP_NOT_FOUND\"}"),
        Some(3.0)
    );
}
