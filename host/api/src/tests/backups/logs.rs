//! Tests of log following and log holds.

use super::*;
use quorate_end_to_end::wait;
use quorate_proto::reason;
use std::time::Duration;

async fn wait_for_compaction(client: &Client, through: u64) {
    wait::until("the log is compacted", async || {
        let status = replica(client, STORE).await;
        if status.log_first > through { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
    // The log writer works in order, so the compaction is durable once this command is committed.
    submit(client, MEMORY, "flush").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn log_compaction_waits_until_backup_client_advances_or_byte_limit_is_exceeded() {
    let (_server, client) = start(|config| config.log_hold_bytes_max = 2 << 20).await;
    let base = export(&client, STORE, "archiver").await;
    let last = submit(&client, STORE, "held").await;
    client.snapshot_group(STORE).await.expect("a snapshot");
    wait_for_compaction(&client, base.end.index).await;
    let parts = follow(&client, "archiver", base.cursor()).await;
    let [Part::Entries(batch), Part::Applied(applied)] = &parts[..] else { panic!("{parts:?}") };
    assert_eq!((commands(batch), applied.index), (vec!["held".into()], last));

    let advanced = v1::FollowCursor { stored: Some(applied.clone()), ..base.cursor() };
    assert_eq!(follow(&client, "archiver", advanced.clone()).await, parts[1..]);
    wait_for_compaction(&client, last).await;
    assert_eq!(follow(&client, "", base.cursor()).await, gap(v1::FollowGap::Compacted));

    fill(&client, 6).await;
    wait_for_compaction(&client, client.snapshot_group(STORE).await.expect("a snapshot").index).await;
    assert_eq!(follow(&client, "archiver", advanced).await, gap(v1::FollowGap::Compacted));
}

#[tokio::test(flavor = "multi_thread")]
async fn streamed_upgrade_entries_include_name_and_digest_of_new_plugin() {
    let (_server, client) = start(|_| {}).await;
    let base = export(&client, STORE, "archiver").await;
    let next = store_plugin().pages(33).bytes();
    let plugin = client.upload_plugin("acme/store@2", next, |_| {}).await.expect("a plugin");
    client.upgrade_group(STORE, "acme/store@2").await.expect("an upgrade");
    let named = wait::until("the upgrade is in the log", async || {
        match follow(&client, "archiver", base.cursor()).await.remove(0) {
            Part::Entries(batch) if !batch.plugins.is_empty() => Ok(batch.plugins),
            other => Err(format!("{other:?}")),
        }
    });
    assert_eq!(named.await[0], v1::PluginIdentity { digest: plugin.digest, reference: plugin.reference });

    let stored = Some(v1::LogPosition { term: base.end.term + 1, ..base.end.clone() });
    let foreign = v1::FollowCursor { stored, ..base.cursor() };
    assert_eq!(follow(&client, "", foreign).await, gap(v1::FollowGap::HistoryChanged));
}

#[tokio::test(flavor = "multi_thread")]
async fn log_poll_of_maximum_size_wakes_no_hibernating_group_and_invalid_polls_are_refused() {
    let (_server, client) = start(|config| config.hibernate_after = Some(Duration::from_secs(1))).await;
    let cursor = export(&client, STORE, "").await.cursor();
    let is_hibernating =
        async || replica(&client, STORE).await.asleep.then_some(()).ok_or("awake".to_owned());
    wait::until("the group hibernates", is_hibernating).await;
    let responses = poll(&client, "archiver", vec![cursor.clone(); 10_000]).await.expect("an answer");
    assert_eq!(responses.iter().filter(|response| response.is_current && response.is_leader).count(), 10_000);
    assert_eq!(is_hibernating().await, Ok(()));

    let unanchored = v1::FollowCursor { stored: None, ..cursor.clone() };
    for (holder, cursors) in
        [("", vec![cursor; 10_001]), ("", vec![unanchored]), (&"x".repeat(65), Vec::new())]
    {
        assert_eq!(
            poll(&client, holder, cursors).await.expect_err("invalid").reason,
            reason::INVALID_ARGUMENT
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn catalog_exports_and_position_only_polls_do_not_wait_behind_rate_limited_entries() {
    let (server, client) = start(|config| config.export_bytes_per_second_max = 1).await;
    let cursor = export(&client, STORE, "archiver").await.cursor();
    fill(&client, 6).await;
    let request = v1::FollowRequest { holder: String::new(), cursors: vec![cursor.clone()] };
    let mut backlog = client.follow_logs_at(&server.address, request).await.expect("the stream starts");
    backlog.next().await.expect("the first entries use up the budget for days");

    client.export_catalog(v1::ExportCatalogRequest::default()).await.expect("the catalog");
    let parts = follow(&client, "archiver", v1::FollowCursor { wants_entries: false, ..cursor }).await;
    assert!(matches!(parts[..], [Part::Applied(_)]), "{parts:?}");
}
