//! Tests of writing, reading, resolving and pruning archives.

use super::*;
use crate::{
    Progress,
    plan::{BaseName, GRACE_MS, HistoryId, Mark, Selector, Target, UnarchivedRange},
};
use bytes::Bytes;
use futures::future::maybe_done;
use object_store::{
    ObjectStoreExt,
    memory::InMemory,
    throttle::{ThrottleConfig, ThrottledStore},
};
use quorate_proto::{entry::EntryBody, v1};
use quorate_types::{GroupId, Level};
use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::Poll,
    time::Duration,
};

const CLUSTER: &str = "0123456789abcdef0123456789abcdef";
const MIB: usize = 1 << 20;

fn archive() -> Archive {
    Archive::with_store(Arc::new(InMemory::new()), Some(Key::generate().unwrap()))
}

// Entry N has the timestamp 10 × N.
fn position(index: u64) -> v1::LogPosition {
    v1::LogPosition { index, term: 1, time_ms: index * 10, ..Default::default() }
}

fn entries(first: u64, last: u64) -> v1::LogEntries {
    let entry = |index| v1::ExportedEntry {
        term: 1,
        data: EntryBody::commands(index * 10, [Bytes::from("x")]).encode(),
    };
    v1::LogEntries { first, entries: (first..=last).map(entry).collect(), plugins: Vec::new() }
}

fn group(name: &str, id: u64, created_ms: u64) -> v1::Group {
    v1::Group { name: name.into(), id, created_ms, ..Default::default() }
}

fn orders() -> v1::Group {
    group("acme/orders", 1, 0)
}

fn description(index: u64) -> v1::ExportDescription {
    v1::ExportDescription {
        cluster: CLUSTER.into(),
        group: Some(orders()),
        state: Some(position(index)),
        ..Default::default()
    }
}

fn id() -> HistoryId {
    history_of(&description(0)).unwrap()
}

fn catalog(time_ms: u64, groups: &[v1::Group]) -> v1::ExportCatalogResponse {
    v1::ExportCatalogResponse {
        cluster: CLUSTER.into(),
        time_ms,
        groups: groups.to_vec(),
        is_whole_cluster: true,
        ..Default::default()
    }
}

async fn back_up(archive: &Archive, index: u64, state: &[u8]) -> BaseSummary {
    let mut writer = archive.begin_base(description(index), index * 10, true).await.unwrap();
    for chunk in state.chunks(MIB - 7) {
        writer.write_state(chunk).await.unwrap();
    }
    writer.finish(position(index)).await.unwrap()
}

async fn state(archive: &Archive, base: BaseName) -> Result<Vec<u8>> {
    let (mut reader, mut state) = (archive.read_base(&id(), base).await?.read_state(), Vec::new());
    while let Some(chunk) = reader.next().await? {
        state.extend_from_slice(&chunk);
    }
    Ok(state)
}

async fn resolve(archive: &Archive, target: Target) -> Result<RestorePoint> {
    archive.resolve(&Selector::new(id().name, target)).await
}

fn retention(retention_ms: u64) -> Retention {
    Retention { retention_ms, ..Retention::default() }
}

async fn count(archive: &Archive, directory: &str) -> usize {
    archive.list_parts(&id(), directory).await.unwrap().len()
}

#[tokio::test]
async fn backup_after_inserting_bytes_into_state_uploads_only_chunks_near_the_insertion() {
    let (archive, mut bytes) = (archive(), Vec::new());
    while bytes.len() < 26 * MIB {
        bytes.extend_from_slice(&envelope::sha256(&[&(bytes.len() as u64).to_le_bytes()]));
    }
    let first = back_up(&archive, 1, &bytes).await;
    let changed = [&bytes[..MIB], b"new", &bytes[MIB..]].concat();
    let second = back_up(&archive, 2, &changed).await;
    assert!(first.uploaded_bytes > 26 << 20 && second.uploaded_bytes < 4 << 20, "{first:?} {second:?}");
    assert!(state(&archive, first.name).await.unwrap() == bytes);
    assert!(state(&archive, second.name).await.unwrap() == changed);
}

#[tokio::test]
async fn new_base_backup_does_not_reuse_chunk_missing_from_archive() {
    let archive = archive();
    let first = back_up(&archive, 1, b"state").await;
    let (chunk, _) = archive.list_parts(&id(), "chunks").await.unwrap().pop_first().unwrap();
    archive.delete(vec![id().object(chunk)]).await.unwrap();
    assert_eq!(state(&archive, first.name).await.unwrap_err().reason, "ARCHIVE_OBJECT_MISSING");
    assert_eq!(state(&archive, back_up(&archive, 2, b"state").await.name).await.unwrap(), b"state");
}

#[tokio::test]
async fn an_incomplete_export_is_not_listed() {
    let archive = archive();
    let mut writer = archive.begin_base(description(1), 10, true).await.unwrap();
    writer.write_entries(entries(2, 3)).await.unwrap();
    assert_eq!(writer.finish(position(4)).await.unwrap_err().reason, "BACKUP_INCOMPLETE");
    assert_eq!(resolve(&archive, Target::Latest).await.unwrap_err().reason, "BACKUP_NOT_FOUND");
}

#[tokio::test]
async fn overlapping_log_files_yield_each_entry_once_and_map_times_to_exact_indexes() {
    let archive = archive();
    let mut writer = archive.begin_base(description(1), 50, true).await.unwrap();
    writer.write_entries(entries(2, 5)).await.unwrap();
    writer.finish(position(5)).await.unwrap();
    let end = archive.write_log(&id(), &position(3), entries(4, 9), "digest".into()).await.unwrap();
    for time in 10..=90 {
        assert_eq!(resolve(&archive, Target::Time(time)).await.unwrap().index, time / 10);
    }
    let history = resolve(&archive, Target::Latest).await.unwrap().history;
    assert_eq!(archive.tip(&history).await.unwrap(), Some(end));
    let (mut log, mut indexes) = (archive.read_log(&history, 3, 8).unwrap(), Vec::new());
    while let Some(batch) = log.next().await.unwrap() {
        assert_eq!(batch.digest, None, "the digest belongs to entry 9");
        indexes.extend(batch.entries.iter().map(|entry| entry.index));
    }
    assert_eq!(indexes, [3, 4, 5, 6, 7, 8]);
}

#[tokio::test]
async fn restarted_backup_service_keeps_latest_restorable_time_and_replaces_retention_period() {
    let archive = archive();
    back_up(&archive, 1, b"state").await;
    let marks = vec![(id(), Mark { index: 1, time_ms: 500 })];
    let first = RunRecord {
        cluster: id().cluster,
        scope: Scope::Cluster,
        retention_ms: None,
        updated_ms: 500,
        archived_until_ms: 500,
        marks,
        unarchived: vec![UnarchivedRange { sharded: GroupId(1), group: GroupId(2), created_ms: 3 }],
    };
    for run in [first.clone(), RunRecord { retention_ms: Some(5), marks: Vec::new(), ..first }] {
        archive.start_run(&run).await.unwrap();
        assert_eq!(resolve(&archive, Target::Latest).await.unwrap().range.until_ms, 500);
        assert_eq!(
            archive.read_runs(&archive.inventory(&Scope::Cluster).await.unwrap()).await.unwrap(),
            [run]
        );
    }
}

#[tokio::test]
async fn pruning_keeps_chunks_reused_by_running_backup() {
    let (archive, now) = (archive(), 10 * GRACE_MS);
    let prune =
        async |time| archive.prune(&Scope::Cluster, retention(0), &catalog(time, &[orders()])).await.unwrap();
    back_up(&archive, 1, b"reused").await;
    let mut slow = archive.begin_base(description(3), now, true).await.unwrap();
    slow.write_state(b"reused").await.unwrap();
    back_up(&archive, 2, b"other").await;
    prune(now).await;
    prune(now + 1).await;
    assert_eq!(count(&archive, "base").await, 1);
    let base = slow.finish(position(3)).await.unwrap().name;

    prune(now + 2).await;
    prune(now + 3 + GRACE_MS).await;
    assert_eq!(state(&archive, base).await.unwrap(), b"reused");
    assert_eq!((count(&archive, "chunks").await, count(&archive, "retired").await), (1, 0));
}

#[tokio::test]
async fn deleted_group_is_kept_for_retention_period() {
    let archive = archive();
    back_up(&archive, 1, b"state").await;
    archive.write_catalog(&Scope::Cluster, &catalog(10, &[orders()])).await.unwrap();
    archive.write_catalog(&Scope::Cluster, &catalog(1_000, &[])).await.unwrap();
    for (now, expected) in [(1_099, (1, 1)), (1_100, (0, 1)), (1_101 + GRACE_MS, (0, 0))] {
        archive.prune(&Scope::Cluster, retention(100), &catalog(now, &[])).await.unwrap();
        assert_eq!((count(&archive, "base").await, count(&archive, "chunks").await), expected, "{now}");
        let inventory = archive.inventory(&Scope::Cluster).await.unwrap();
        assert_eq!(
            archive.verify(&inventory, &Scope::Cluster, &Progress::default()).await.unwrap().problems,
            []
        );
    }
}

#[tokio::test]
async fn tenant_key_reads_only_that_tenants_groups_from_catalog_at_requested_time() {
    let root = archive();
    for (time, own) in [(100, orders()), (200, group("acme/orders", 3, 150))] {
        let mut catalog = catalog(time, &[own, group("other/orders", 2, 0)]);
        catalog.tokens.push(v1::ExportedToken::default());
        root.write_catalog(&Scope::Cluster, &catalog).await.unwrap();
    }
    let key = root.shared.key.as_ref().unwrap().for_tenant(Some(&id().tenant())).unwrap();
    let archive = Archive::with_store(root.shared.store.current().await, Some(key));
    let inventory = archive.inventory(&archive.key_scope()).await.unwrap();
    for (time, expected) in [
        (Target::Time(50), 1),
        (Target::Time(149), 1),
        (Target::Time(150), 3),
        (Target::Before(150), 1),
        (Target::Latest, 3),
    ] {
        let catalog =
            archive.read_catalog(&inventory, &archive.key_scope(), time, &Progress::default()).await.unwrap();
        assert_eq!(catalog.groups.iter().map(|group| group.id).collect::<Vec<_>>(), [expected]);
        assert_eq!(catalog.tokens, []);
    }
    assert_eq!(archive.inventory(&Scope::Cluster).await.unwrap_err().reason, "ARCHIVE_KEY_MISMATCH");
}

#[tokio::test]
async fn inventory_with_merged_log_file_names_supports_time_lookup_resuming_and_pruning() {
    let archive = archive();
    back_up(&archive, 1, b"state").await;
    for index in 2..=9 {
        archive.write_log(&id(), &position(index - 1), entries(index, index), Bytes::new()).await.unwrap();
    }
    back_up(&archive, 5, b"state").await;
    let inventory = archive.inventory(&Scope::Cluster).await.unwrap();
    let point = archive.resolve_in(&inventory, &Selector::new(id().name, Target::Time(75))).await.unwrap();
    assert_eq!((point.index, point.history.logs.len()), (7, 1));
    assert_eq!(archive.tip(&point.history).await.unwrap().unwrap().index, 9);
    archive.prune(&Scope::Cluster, retention(0), &catalog(100, &[orders()])).await.unwrap();
    assert_eq!(count(&archive, "log").await, 4);
}

#[tokio::test]
async fn reused_name_refers_to_new_group_from_its_creation_time() {
    let archive = archive();
    back_up(&archive, 1, b"666").await;
    archive.write_log(&id(), &position(1), entries(2, 20), Bytes::new()).await.unwrap();
    let successor = v1::ExportDescription { group: Some(group("acme/orders", 2, 50)), ..description(9) };
    archive.begin_base(successor, 90, true).await.unwrap().finish(position(9)).await.unwrap();
    assert_eq!(resolve(&archive, Target::Time(49)).await.unwrap().history.id, id());
    assert_eq!(resolve(&archive, Target::Time(50)).await.unwrap_err().reason, "BACKUP_POINT_NOT_COVERED");
    assert_eq!(resolve(&archive, Target::Before(999)).await.unwrap().history.id.group, GroupId(2));
}

#[tokio::test]
async fn immediate_pruning_deletes_without_writing_markers_and_can_override_backup_services_retention_period()
{
    let archive = archive();
    back_up(&archive, 1, b"expired").await;
    let mut running = archive.begin_base(description(3), 30, true).await.unwrap();
    running.write_state(b"expired").await.unwrap();
    let retained = back_up(&archive, 2, b"kept").await.name;
    let (cluster, marks, unarchived) = (id().cluster, Vec::new(), Vec::new());
    let service = RunRecord {
        cluster,
        scope: Scope::Cluster,
        retention_ms: None,
        updated_ms: 0,
        archived_until_ms: 0,
        marks,
        unarchived,
    };
    archive.write_run(&service).await.unwrap();

    let (immediate, catalog) = (Retention { is_immediate: true, ..retention(0) }, catalog(100, &[orders()]));
    let pruned = archive.prune(&Scope::Cluster, immediate, &catalog).await.unwrap();
    assert_eq!((pruned.objects, pruned.warnings.len()), (0, 1));
    archive
        .prune(&Scope::Cluster, Retention { overrides_service: true, ..immediate }, &catalog)
        .await
        .unwrap();
    assert_eq!((count(&archive, "chunks").await, count(&archive, "retired").await), (1, 0));
    assert_eq!(state(&archive, retained).await.unwrap(), b"kept");
    assert_eq!(running.finish(position(3)).await.unwrap_err().reason, "BACKUP_INCOMPLETE");
}

/// Polls a future at most `polls` times, and returns whether it has finished.
async fn advance(mut future: Pin<&mut impl Future>, mut polls: usize) -> bool {
    poll_fn(|context| {
        let Some(rest) = polls.checked_sub(1) else { return Poll::Ready(false) };
        polls = rest;
        future.as_mut().poll(context).map(|_| true)
    })
    .await
}

/// Advances the end of a backup and then an immediate prune, finishes them in that order, and checks the archive.
/// Returns which of them had finished within its polls.
async fn interleave(backup_polls: usize, prune_polls: usize) -> (bool, bool) {
    // The delay only makes each change of the store a point at which its caller can be suspended.
    let delay = Duration::from_millis(1);
    let config =
        ThrottleConfig { wait_put_per_call: delay, wait_delete_per_call: delay, ..Default::default() };
    let store = Arc::new(ThrottledStore::new(InMemory::new(), config));
    let [archive, pruner] = [store.clone(), store].map(|store| Archive::with_store(store, None));
    back_up(&archive, 1, b"reused").await;
    let mut writer = archive.begin_base(description(3), 30, true).await.unwrap();
    writer.write_state(b"reused").await.unwrap();
    back_up(&archive, 2, b"other").await;

    let (immediate, catalog) = (Retention { is_immediate: true, ..retention(0) }, catalog(100, &[orders()]));
    let mut backup = pin!(maybe_done(writer.finish(position(3))));
    let mut prune = pin!(maybe_done(pruner.prune(&Scope::Cluster, immediate, &catalog)));
    let finished = (advance(backup.as_mut(), backup_polls).await, advance(prune.as_mut(), prune_polls).await);
    backup.as_mut().await;
    prune.as_mut().await;
    prune.take_output().unwrap().unwrap();
    let expected = match backup.take_output().unwrap() {
        Ok(_) => "reused",
        Err(error) => {
            assert_eq!(error.reason, "BACKUP_INCOMPLETE");
            "other"
        }
    };
    let latest = resolve(&archive, Target::Latest).await.unwrap().base;
    assert_eq!(state(&archive, latest).await, Ok(expected.into()), "{backup_polls} {prune_polls}");
    finished
}

#[tokio::test]
async fn backup_that_races_with_immediate_pruning_is_complete_or_fails_and_is_not_listed() {
    let (mut backup_polls, mut prune_polls) = (0, 0);
    loop {
        match Box::pin(interleave(backup_polls, prune_polls)).await {
            (true, true) => break,
            (false, true) => (backup_polls, prune_polls) = (backup_polls + 1, 0),
            (_, false) => prune_polls += 1,
        }
    }
}

#[tokio::test]
async fn base_backup_with_lost_chunk_or_manifest_is_not_restorable() {
    let archive = archive();
    back_up(&archive, 1, b"state").await;
    assert!(archive.is_restorable(&id(), 1).await.unwrap());
    for directory in ["chunks", "base"] {
        let (part, _) = archive.list_parts(&id(), directory).await.unwrap().pop_first().unwrap();
        archive.delete(vec![id().object(part)]).await.unwrap();
        assert!(!archive.is_restorable(&id(), 1).await.unwrap(), "{directory}");
    }
}

#[tokio::test]
async fn corrupt_catalog_snapshot_is_skipped() {
    let archive = archive();
    for time in [100, 200] {
        archive.write_catalog(&Scope::Cluster, &catalog(time, &[orders()])).await.unwrap();
    }
    let (inventory, progress) = (archive.inventory(&Scope::Cluster).await.unwrap(), Progress::default());
    for (time, expected) in [(200, Ok(100)), (100, Err("ARCHIVE_CORRUPT".to_owned()))] {
        archive.shared.store.put(&format!("{CLUSTER}/catalog/{time}").into(), "damage".into()).await.unwrap();
        let read = archive.read_catalog(&inventory, &Scope::Cluster, Target::Latest, &progress).await;
        assert_eq!(read.map(|catalog| catalog.time_ms).map_err(|error| error.reason), expected);
    }
}

#[tokio::test]
async fn catalog_snapshot_for_one_group_contains_only_that_groups_records() {
    let (archive, scope) = (archive(), Scope::Group(id().name));
    let mut catalog = catalog(100, &[orders(), group("acme/other", 2, 0)]);
    catalog.versions = [1, 2].map(|group| v1::GroupVersions { group, plugins: Vec::new() }).into();
    archive.write_catalog(&scope, &catalog).await.unwrap();
    assert_eq!(
        archive.inventory(&scope).await.unwrap().candidate_snapshots(&id(), u64::MAX, 0),
        [(100, scope.clone())]
    );
    let stored = archive.get_catalog(id().cluster, &scope, 100).await.unwrap();
    assert_eq!((&stored.groups[..], &stored.versions[..]), (&catalog.groups[..1], &catalog.versions[..1]));
}

/// Returns the format numbers in the headers of a directory's objects.
async fn formats(archive: &Archive, directory: &str) -> Vec<u8> {
    let (store, mut formats) = (archive.shared.store.current().await, Vec::new());
    for part in archive.list_parts(&id(), directory).await.unwrap().into_keys() {
        let object = store.get(&id().object(part).to_string().into()).await.unwrap();
        formats.push(object.bytes().await.unwrap()[4]);
    }
    formats
}

#[tokio::test]
async fn compression_starts_at_finalization_and_chunks_of_both_formats_are_reused() {
    for archive in [archive(), Archive::with_store(Arc::new(InMemory::new()), None)] {
        let (old, new) = (vec![1; 100_000], vec![2; 100_000]);
        for (index, bytes) in [(1, &old), (2, &old), (3, &new), (4, &new)] {
            let level = Level::RELEASE_0_4.0 - u32::from(index == 1);
            let description = v1::ExportDescription { level, ..description(index) };
            let mut writer = archive.begin_base(description, index * 10, true).await.unwrap();
            writer.write_state(bytes).await.unwrap();
            let base = writer.finish(position(index)).await.unwrap();
            assert_eq!(base.uploaded_bytes > 1_000, index == 1, "{base:?}");
            assert!(state(&archive, base.name).await.unwrap() == *bytes);
            assert!(archive.is_base_complete(&id(), base.name).await.unwrap());
        }
        archive.write_log(&id(), &position(4), entries(5, 500), Bytes::new()).await.unwrap();
        assert_eq!(resolve(&archive, Target::Time(1_000)).await.unwrap().index, 100);
        assert_eq!(formats(&archive, "chunks").await, [1, 2]);
        assert_eq!(formats(&archive, "log").await, [2]);
        assert_eq!(formats(&archive, "base").await, [1; 4], "release 0.3.0 reads manifests to prune");
    }
}
