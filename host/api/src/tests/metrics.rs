//! Tests of the `/metrics` endpoint.

use super::{
    batches,
    served::{Served, serve, serve_with},
};
use futures::{StreamExt, stream};
use quorate_end_to_end::{metrics::taken_labels, plain_http::ask};
use quorate_proto::{
    errors,
    v1::{
        BatchedCommand, DeleteGroupRequest, QueryRequest, WatchRequest, commands_client::CommandsClient,
        groups_client::GroupsClient,
    },
};
use std::{collections::BTreeSet, env, fs, path::Path};

/// The number of groups that a test creates and deletes again.
const PASSING: u32 = 1_000;
const PASSING_AT_A_TIME: usize = 16;

pub(super) async fn scrape(served: &Served) -> String {
    let told = ask(&served.address, "GET /metrics", "", b"").await;
    assert_eq!(told.status, 200, "{told:?}");
    assert_eq!(told.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    told.body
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
async fn the_first_scrape_has_every_metric_and_each_known_cause() {
    let served = serve(&[]).await;
    let page = scrape(&served).await;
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

pub(super) async fn delete(served: &Served, name: &str) {
    let request = DeleteGroupRequest { name: name.to_owned(), purge: false };
    GroupsClient::new(served.channel.clone()).delete(request).await.expect("deleted");
}

/// Creates a group, sends it a command, a query and a watch, and deletes it.
async fn pass(served: &Served, group: String) {
    served.group(&group).await;
    served.submit(&group, "add").await.expect("an answer");
    let mut client = CommandsClient::new(served.channel.clone());
    let query = QueryRequest { group: group.clone(), request: "get".into(), ..QueryRequest::default() };
    client.query(query).await.expect("an answer");
    let watch = WatchRequest { group: group.clone(), ..Default::default() };
    let mut watch = client.watch(watch).await.expect("a stream").into_inner();
    watch.message().await.expect("no error").expect("the watch has started");
    delete(served, &group).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_groups_do_is_counted_until_they_are_deleted() {
    let served = serve(&["acme/stays"]).await;
    // The placement driver's gauges appear with its first plan.
    while value(&scrape(&served).await, "quorate_placement_moves_in_flight").is_none() {
        tokio::task::yield_now().await;
    }
    let before = scrape(&served).await;
    served.group("acme/goes").await;
    for _ in 0..3 {
        served.submit("acme/goes", "add").await.expect("an answer");
    }
    // Submit through a `Batch` stream, as the Rust client does.
    let mut client = batches::Client::open(&served, "").await.expect("a stream");
    let command = BatchedCommand { sequence: 1, group: 1, command: "add".into(), ..Default::default() };
    client.send(&[(1, "acme/goes")], [command]);
    client.answers(1).await;
    served.submit("acme/nowhere", "add").await.expect_err("no such group");
    let page = scrape(&served).await;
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
    assert!(taken_labels(&page).is_empty(), "{:?}", taken_labels(&page));

    delete(&served, "acme/goes").await;
    let passing = (0..PASSING).map(|number| pass(&served, format!("acme/goes-{number}")));
    stream::iter(passing).buffer_unordered(PASSING_AT_A_TIME).collect::<()>().await;
    // Replicas are removed shortly after their groups are deleted.
    let after = loop {
        let page = scrape(&served).await;
        if !page.contains("acme/goes") {
            break page;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(series(&after), series(&before));
    let done = value(&after, "quorate_commands_total{outcome=\"reply\"}");
    assert_eq!(done, Some(f64::from(4 + PASSING)), "node-wide counters include deleted groups");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_more_groups_are_shown_one_by_one_than_is_said() {
    let groups = ["acme/one", "acme/two", "acme/three"];
    let page = scrape(&serve_with(&groups, |config| config.metrics_groups_max = 2).await).await;
    let shown = |group: &&&str| page.contains(&format!("{{tenant=\"acme\",group=\"{group}\"}}"));
    assert_eq!(groups.iter().filter(shown).collect::<Vec<_>>(), [&"acme/one", &"acme/two"]);
    assert_eq!(value(&page, "quorate_groups_not_shown"), Some(1.0));
}

const TABLE_HEAD: &str = "| Metric | Description |\n| --- | --- |\n";

#[tokio::test(flavor = "multi_thread")]
async fn the_page_lists_every_metric() {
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
        assert_eq!(page, expected, "QUORATE_WRITE_DOCS=1 cargo test -p quorate-api the_page writes it");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_command_or_query_is_counted_once_over_either_protocol() {
    let served = serve(&[]).await;
    served.submit("acme/nowhere", "add").await.expect_err("no such group");
    for route in ["POST /v1/groups/acme/nowhere/commands", "POST /v1/groups/acme/nowhere/queries"] {
        assert_eq!(ask(&served.address, route, "", b"add").await.status, 404);
    }
    assert_eq!(
        value(&scrape(&served).await, "quorate_refusals_total{reason=\"GROUP_NOT_FOUND\"}"),
        Some(3.0)
    );
}
