//! Tests of the limits and audit records that the `Tables` service shares with backups, and of its use of the plugin.

use super::*;
use quorate_catalog::{Action, Principal};
use quorate_end_to_end::wait;
use quorate_proto::reason;
use quorate_runtime::{Deadline, backups::StoreReader};
use quorate_types::GroupId;
use tonic::Code;

/// Opens the store of a group as a cluster-wide caller.
async fn open(server: &TestServer, group: u64) -> StoreReader {
    let deadline = Deadline::after(TEST_TIMEOUT);
    let opened = server.node.backups.open_store(GroupId(group), Bytes::new(), false, None, deadline).await;
    opened.expect("the store opens").expect("a store machine")
}

#[tokio::test(flavor = "multi_thread")]
async fn scans_name_their_group_in_the_audit_log_after_many_exports() {
    let (server, client) = start(|_| {}).await;
    let description = r#"{"format":1,"tables":{"notes":{"key":{"type":"string"},"row":{"type":"string"}}}}"#;
    let typed = Guest::store()
        .module(&format!("(data (i32.const 600) {description:?})"))
        .query(&format!("(call $ok (i32.const 600) (i32.const {}))", description.len()));
    let group = create(&client, "acme/typed", &typed).await.name;
    while server.node.backups.should_name_export_in_audit(&Principal::Anonymous) {}
    let request = v1::ScanTableRequest { group, table: "notes".to_owned(), ..Default::default() };
    client.scan_table(request).await.expect("a page");

    let records = server.node.authorizer.audit_log.list().await.expect("the audit log");
    let scans = records.iter().filter(|record| record.method == Action::ScanTable.method());
    assert_eq!(scans.map(|record| record.target.as_str()).collect::<Vec<_>>(), ["acme/typed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn page_is_refused_before_its_store_is_opened() {
    let (server, client) = start(|_| {}).await;
    let group = create(&client, "acme/other", &Guest::store()).await.id;
    let mut readers = Vec::new();
    for _ in 0..8 {
        readers.push(open(&server, group).await);
    }
    // Opening the store would reveal that this group has none.
    let request = v1::ListTablesRequest { group: MEMORY.to_owned(), ..Default::default() };
    let mut tables = v1::tables_client::TablesClient::new(server.channel.clone());
    let refused = tables.list(request).await.expect_err("too many readers are open");
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused:?}");
    assert!(refused.message().contains("the pool of table readers is full"), "{refused:?}");

    readers.pop();
    assert_eq!(client.list_tables(MEMORY).await.expect_err("a memory machine").reason, reason::NO_TABLES);
}

#[tokio::test(flavor = "multi_thread")]
async fn view_is_outdated_by_an_upgrade_but_not_by_a_command() {
    let (server, client) = start(|_| {}).await;
    let group = create(&client, "acme/other", &store_plugin()).await;
    let is_current = |reader: &StoreReader| server.node.backups.has_same_plugin(reader).expect("a replica");
    let reader = open(&server, group.id).await;
    submit(&client, &group.name, "a").await;
    assert!(is_current(&reader));

    client.upload_plugin("acme/other@2", store_plugin().pages(33).bytes(), |_| {}).await.expect("a plugin");
    client.upgrade_group(&group.name, "acme/other@2").await.expect("an upgrade");
    wait::until("the view is outdated", async || {
        if is_current(&reader) { Err("it is current".to_owned()) } else { Ok(()) }
    })
    .await;
    assert!(is_current(&open(&server, group.id).await));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_of_the_description_is_reported() {
    let (_server, client) = start(|_| {}).await;
    create(&client, "acme/broken", &Guest::store().query("unreachable")).await;
    let error = client.list_tables("acme/broken").await.expect_err("the plugin traps");
    assert_eq!(error.reason, reason::NO_TABLES);
    assert!(error.message.contains("$describe") && error.message.contains("unreachable"), "{error:?}");
}
