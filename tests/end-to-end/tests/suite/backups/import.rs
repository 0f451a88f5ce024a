//! Tests that a node validates the state that a client imports.

use super::Fixture;
use futures::future::try_join_all;
use quorate_client::{Client, ClientError, StateUpload};
use quorate_end_to_end::{Settings, plain_http::send_request, wait};
use quorate_proto::v1::{
    BeginImportRequest, CreateGroupRequest, GroupLimits, GroupSource, ImportedTimer, UploadStateHeader,
};

fn pairs(parts: &[&[u8]]) -> Vec<u8> {
    let length = |part: &[u8]| u32::try_from(part.len()).expect("small").to_le_bytes();
    parts.iter().flat_map(|part| [&length(part)[..], part].concat()).collect()
}

/// Begins an import that replaces a group. Returns the receiving node's address, and a valid header.
async fn begin_import<'a>(
    fixture: &'a Fixture,
    client: &Client,
    name: &str,
) -> Result<(&'a str, UploadStateHeader), ClientError> {
    let described = client.describe_group(name).await?;
    let limits = GroupLimits {
        key_bytes_max: Some(64),
        timers_max: Some(2),
        snapshot_bytes_max: Some(1 << 20),
        ..GroupLimits::default()
    };
    let plugin = described.group.expect("a group").plugin;
    let group = CreateGroupRequest {
        name: name.to_owned(),
        plugin,
        limits: Some(limits),
        ..CreateGroupRequest::default()
    };
    let source = GroupSource {
        cluster: "elsewhere".to_owned(),
        name: name.to_owned(),
        digest: vec![0; 32].into(),
        ..GroupSource::default()
    };
    let request = BeginImportRequest {
        group: Some(group),
        source: Some(source),
        replace: true,
        ..BeginImportRequest::default()
    };
    let response = client.begin_import(request).await?;
    let (address, name) =
        (fixture.cluster.node(response.node).address(), response.group.expect("a group").name);
    let state_version = described.replica.expect("a replica").state_version;
    Ok((address, UploadStateHeader { name, state_version, ..UploadStateHeader::default() }))
}

/// Replaces a group with an imported state that has timers with the IDs in `timers`.
async fn replace_by_import(
    fixture: &Fixture,
    name: &str,
    state: Vec<u8>,
    timers: &[u64],
    versions_ahead: u32,
) -> Result<(), ClientError> {
    let client = Client::connect(fixture.cluster.addresses()).await?;
    let (address, mut header) = begin_import(fixture, &client, name).await?;
    header.state_version += versions_ahead;
    header.timers = timers.iter().map(|id| ImportedTimer { id: *id, at_ms: u64::MAX }).collect();
    let name = header.name.clone();
    let mut upload = client.upload_state_at(address, header).await?;
    upload.send(state.into()).await?;
    upload.finish().await?;
    wait::until("the import ends", async || match client.finish_import_at(address, &name).await {
        Ok(progress) if !progress.is_finished => Err(progress.waits_for),
        result => Ok(result),
    })
    .await?;
    assert!(client.finish_import_at(address, &name).await?.is_finished, "finishing can be repeated");
    Ok(())
}

async fn invalid_tables_are_refused(fixture: &Fixture) {
    let client = Client::connect(fixture.cluster.addresses()).await.expect("a client");
    let (session, stream) = (pairs(&[&[1; 16], b""]), pairs(&[b"\0\0\0\0\0\0\0\0\x01", b""]));
    for (tables_bytes, tables, cause) in [
        (3, vec![1; 3], "damaged"),
        (session.len() as u64, session, "sessions"),
        (stream.len() as u64, stream, "event_retention_ms"),
        (u64::MAX, Vec::new(), "event_retention_bytes_max"),
        (4, vec![1; 3], "tables_bytes"),
        (2, vec![1; 3], "tables_bytes"),
        (0, vec![1; 3], "tables_bytes"),
    ] {
        let upload = async {
            let (address, header) = begin_import(fixture, &client, "test/pairs").await?;
            let mut upload =
                client.upload_state_at(address, UploadStateHeader { tables_bytes, ..header }).await?;
            upload.send_tables(tables.into()).await?;
            upload.finish().await
        };
        let error = upload.await.expect_err(cause);
        assert!(error.message.contains(cause), "{cause}: {error}");
    }
}

/// A client must not be able to store rows that the summary, and so the tenant's quota, does not count.
async fn rows_on_disk_must_match_their_summary(fixture: &Fixture) {
    let client = Client::connect(fixture.cluster.addresses()).await.expect("a client");
    let summary = |fields: &[u8]| pairs(&[b"\0\0\0\0\0\0\0\0\x09", fields]);
    let (empty, one_key) = (summary(b""), summary(b"\x08\x01"));
    let index_entry = pairs(&[b"\xff\xff\xff\xffquorate\0\x08", b""]);
    for (group, tables, state, cause) in [
        ("test/pairs", one_key, pairs(&[b"a", b"1"]), "do not match their summary"),
        ("test/pairs", empty.clone(), index_entry, "do not match their summary"),
        ("test/count", empty, vec![0; 8], "a memory machine"),
    ] {
        let upload = async {
            let (address, header) = begin_import(fixture, &client, group).await?;
            let header = UploadStateHeader { tables_bytes: tables.len() as u64, ..header };
            let mut upload = client.upload_state_at(address, header).await?;
            upload.send_tables(tables.into()).await?;
            upload.send(state.into()).await?;
            upload.finish().await
        };
        let error = upload.await.expect_err(cause);
        assert!(error.reason == "IMPORT_INVALID" && error.message.contains(cause), "{cause}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_state_is_refused_and_replaces_nothing() {
    let fixture = Fixture::start(3).await.with_groups().await;
    fixture.ok("submit test/pairs 'put kept yes'");
    fixture.ok("submit test/count 'add 7'");
    let too_many: Vec<u64> = (0..=4096).collect();
    for (group, state, timers, cause) in [
        ("test/pairs", pairs(&[b"b", b"1", b"a", b"2"]), &[][..], "ascending"),
        ("test/pairs", pairs(&[&vec![0; (64 << 10) + 1], b"1"]), &[], "key_bytes_max"),
        ("test/pairs", pairs(&[b"a"]), &[], "ends within"),
        ("test/pairs", Vec::new(), &too_many, "timers_max"),
        ("test/pairs", Vec::new(), &[1, 1], "same ID"),
        ("test/count", vec![0; (1 << 20) + 1], &[], "snapshot_bytes_max"),
        ("test/count", b"?".to_vec(), &[], "the counter snapshot is too short"),
    ] {
        let error = replace_by_import(&fixture, group, state, timers, 0).await.expect_err(cause);
        assert!(error.reason == "IMPORT_INVALID" && error.message.contains(cause), "{cause}: {error}");
    }
    invalid_tables_are_refused(&fixture).await;
    rows_on_disk_must_match_their_summary(&fixture).await;
    // The state is large enough to be written as table files.
    let value = vec![7; 700_000];
    let large = pairs(&[b"x", &value, b"y", &value, b"z", &value]);
    let error =
        replace_by_import(&fixture, "test/pairs", large.clone(), &[], 1).await.expect_err("another version");
    assert!(error.message.contains("the plugin expects"), "{error}");
    // The failed imports remain, and must not block a rolling restart.
    for node in 1..=3 {
        fixture.ok(&format!("node wait {node} --timeout 1min"));
    }
    fixture.ok("tenant create test");
    fixture.ok("tenant quota test --stored-bytes 2000000");
    let error =
        replace_by_import(&fixture, "test/pairs", large.clone(), &[], 0).await.expect_err("over the quota");
    assert_eq!(error.reason, "QUOTA_EXCEEDED");
    assert_eq!(
        [fixture.ok("query test/pairs 'get kept'"), fixture.ok("submit test/count 'add 1'")],
        ["yes", "8"]
    );

    fixture.ok("tenant quota test --stored-bytes 3000000");
    replace_by_import(&fixture, "test/pairs", large, &[], 0).await.expect("a valid state");
    assert!(fixture.json("group snapshot test/pairs")["size_bytes"].as_u64() > Some(2_100_000));
}

/// Both uploads begin with a usage of zero, as they also would after an election in the catalog.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_imports_cannot_share_the_same_free_storage() {
    let fixture = Fixture::start(1).await.with_groups().await;
    fixture.cluster.create("other", "kv").await;
    fixture.ok("tenant create test");
    fixture.ok("tenant quota test --stored-bytes 30000");
    let client = Client::connect(fixture.cluster.addresses()).await.expect("a client");
    let mut uploads = Vec::new();
    for group in ["test/pairs", "test/other"] {
        let (address, header) = begin_import(&fixture, &client, group).await.expect("an import");
        let name = header.name.clone();
        uploads.push((address, name, client.upload_state_at(address, header).await.expect("an upload")));
    }
    let mut results = Vec::new();
    for (address, name, mut upload) in uploads {
        let import = async {
            upload.send(pairs(&[b"x", &vec![7; 25_000]]).into()).await?;
            upload.finish().await?;
            wait::until("the import ends", async || match client.finish_import_at(address, &name).await {
                Ok(progress) if !progress.is_finished => Err(progress.waits_for),
                result => Ok(result),
            })
            .await
        };
        results.push(import.await.err().map(|error| error.reason.clone()));
    }
    assert_eq!(results, [None, Some("QUOTA_EXCEEDED".to_owned())]);
}

async fn start_with_one_upload_slot() -> Fixture {
    let configuration = "[limits]\nuploads_max = 1\n".to_owned();
    let fixture = Fixture::start_with(Settings { nodes: 1, configuration, ..Settings::default() })
        .await
        .with_groups()
        .await;
    fixture.cluster.create("other", "kv").await;
    fixture
}

#[tokio::test(flavor = "multi_thread")]
async fn superseded_restore_names_the_cause() {
    let fixture = start_with_one_upload_slot().await;
    fixture.ok("backup create ARCHIVE --tenant test");
    let client = Client::connect(fixture.cluster.addresses()).await.expect("a client");
    let (address, header) = begin_import(&fixture, &client, "test/other").await.expect("an import");
    let slot = client.upload_state_at(address, header).await.expect("an upload");
    wait::until("the slot is taken", async || {
        let page = send_request(address, "GET /metrics", "", b"").await.body;
        if page.contains("\nquorate_uploads 1\n") { Ok(()) } else { Err(page) }
    })
    .await;
    let restore = fixture.spawn("backup restore ARCHIVE test/pairs --replace");
    wait::until("the restore has begun", async || {
        let groups = fixture.ok("group list --all");
        if groups.contains("test/pairs~") { Ok(()) } else { Err(groups) }
    })
    .await;
    begin_import(&fixture, &client, "test/pairs").await.expect("an import");
    drop(slot);
    let output = restore.finish().await;
    let error = "the unfinished import of test/pairs was deleted";
    assert!(output.code > 0 && output.stderr.contains(error), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn import_waits_for_an_upload_slot() {
    let fixture = start_with_one_upload_slot().await;
    let client = Client::connect(fixture.cluster.addresses()).await.expect("a client");
    let mut uploads = Vec::new();
    for group in ["test/pairs", "test/other"] {
        let (address, header) = begin_import(&fixture, &client, group).await.expect("an import");
        uploads.push(client.upload_state_at(address, header).await.expect("an upload"));
    }
    // The node receives both headers meanwhile.
    fixture.ok("group list");
    try_join_all(uploads.into_iter().map(StateUpload::finish)).await.expect("both get the slot");
}
