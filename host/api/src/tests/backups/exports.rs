//! Tests of the content and limits of exports.

use super::*;
use quorate_proto::{reason, v1::backups_client::BackupsClient};
use quorate_replica::portable::decode_header;
use std::time::{Duration, Instant};

/// This many values do not fit into the buffers between the node and a client that does not read.
const VALUES_TO_STALL: u8 = 24;

#[tokio::test(flavor = "multi_thread")]
async fn stalled_exports_stay_consistent_and_are_limited_in_number() {
    let (server, client) = start(|config| config.export_bytes_per_second_max = 0).await;
    let state = fill(&client, VALUES_TO_STALL).await;
    let before = replica(&client, STORE).await;
    let mut stalled = Vec::new();
    for _ in 0..4 {
        stalled.push(begin(&client, STORE, "").await.expect("the export starts"));
    }
    submit(&client, STORE, vec![VALUES_TO_STALL - 1]).await;
    let request = v1::ExportRequest { name: MEMORY.to_owned(), ..Default::default() };
    let refused = BackupsClient::new(server.channel.clone()).export(request).await.expect_err("one too many");
    assert_eq!(crate::tests::authorization::reason_of(&refused), reason::OVERLOADED);
    drop(stalled.pop());
    export(&client, MEMORY, "").await;

    let exported = finish(stalled.remove(0)).await.expect("the export completes");
    assert!(exported.state == state, "the export differs from the state at its start");
    assert_eq!((exported.end.index, exported.end.digest), (before.applied, before.digest));

    server.stop.cancel();
    let error = finish(stalled.remove(0)).await.err().expect("an interrupted export is an error");
    assert!([reason::SHUTTING_DOWN, reason::UNREACHABLE].contains(&error.reason.as_str()), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn export_of_in_memory_state_uses_existing_snapshot_and_log_without_taking_new_snapshot() {
    let (_server, client) = start(|_| {}).await;
    submit(&client, MEMORY, "first").await;
    let young = export(&client, MEMORY, "").await;
    assert!(!young.description.has_state && young.state.is_empty());
    assert_eq!(young.commands, ["first"]);
    assert_eq!(young.description.plugins[0].reference, "acme/memory@1");
    assert_eq!(decode_header(young.header.into()).expect("a header").point.index, 1);

    let snapshot = client.snapshot_group(MEMORY).await.expect("a snapshot").index;
    let last = submit(&client, MEMORY, "second").await;
    let older = export(&client, MEMORY, "").await;
    assert!(older.description.has_state && older.state.starts_with(b"saved"));
    assert_eq!(older.commands, ["second"]);
    assert_eq!(decode_header(older.header.into()).expect("a header").point.index, snapshot);
    let after = replica(&client, MEMORY).await;
    assert_eq!((after.snapshot_index, after.log_last, after.digest), (snapshot, last, older.end.digest));
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_share_the_rate_limit_and_outlast_the_request_timeout() {
    let (_server, client) = start(|config| config.export_bytes_per_second_max = 2 << 20).await;
    let state = fill(&client, 8).await;
    let short_timeout = client.with_deadline(Duration::from_secs(2));
    let export = async || {
        let begin = async || begin(&short_timeout, STORE, "").await.map_err(|error| error.message);
        finish(quorate_end_to_end::wait::until("the export starts", begin).await)
            .await
            .expect("the export completes")
    };
    let started = Instant::now();
    let (first, second) = tokio::join!(export(), export());
    assert!(started.elapsed() >= Duration::from_secs(3), "8 MiB took {:?}", started.elapsed());
    assert!(first.state == state && second.state == state);
}
