//! Tests of the Raft database after power failures that preserve a file's length, but lose some of its pages.

use super::*;
use crate::{
    StorageError,
    raft::keys,
    testing::{files, flip, intact_records_bytes, zero_range},
};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

const PAGE: u64 = 4096;
const SECTOR: u64 = 512;
/// The block size of a WAL file.
const BLOCK: u64 = 32 << 10;

fn newest_wal(disk: &Disk) -> PathBuf {
    files(&disk.path().join("raft"), ".log").pop().unwrap()
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).unwrap().len()
}

fn manifest(database: &Path) -> PathBuf {
    database.join(fs::read_to_string(database.join("CURRENT")).unwrap().trim())
}

/// Creates a store, and returns it with the start and end offsets of its last write in the WAL file.
fn last_write(disk: &Disk, bytes: usize) -> (Arc<RaftStore>, u64, u64) {
    let raft = create_store_without_joining(disk, &[G]);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    let before = intact_records_bytes(&newest_wal(disk));
    append(&raft, G, vec![large_entry(10, bytes)]).unwrap();
    let after = intact_records_bytes(&newest_wal(disk));
    // Pad the WAL file with zeros, as in a data directory of format 2.
    File::options().write(true).open(newest_wal(disk)).unwrap().set_len(after + 2 * BLOCK).unwrap();
    (raft, before, after)
}

#[test]
fn last_write_with_missing_pages_is_dropped() {
    let disk = Disk::new();
    let (_raft, before, after) = last_write(&disk, 40_000);
    let pages = (before / PAGE + 1..).map(|page| page * PAGE).take_while(|start| *start < after);
    let parts = pages.flat_map(|start| [(start, after), (start, after.min(start + PAGE))]);
    // If the write's first page is lost, that page still has its earlier contents.
    let first_page = (before, before.next_multiple_of(PAGE));
    for (from, to) in parts.chain([(before, after), first_page]) {
        let torn = disk.crash();
        zero_range(&newest_wal(&torn), from, to);
        let opened = torn.try_open().unwrap_or_else(|error| panic!("zeros from {from} to {to}: {error}"));
        assert_eq!(all_entries(&opened.raft(), G), entries(2..=9, 1), "zeros from {from} to {to}");
        append(&opened.raft(), G, vec![large_entry(10, 9)]).unwrap();
        drop(opened);
        assert_eq!(all_entries(&torn.open().raft(), G).len(), 9, "zeros from {from} to {to}");
    }
}

#[test]
fn last_write_with_missing_sector_is_dropped_at_any_offset() {
    // Place a sector boundary at each byte of the write's header.
    for shift in (0..8).chain([200]) {
        let disk = Disk::new();
        let (raft, before, after) = last_write(&disk, 1_000);
        let bytes = (after + 2 * SECTOR).next_multiple_of(SECTOR) - after - (after - before - 1_000) - shift;
        append(&raft, G, vec![large_entry(11, usize::try_from(bytes).unwrap())]).unwrap();
        let (previous_log, before) = (all_entries(&raft, G), intact_records_bytes(&newest_wal(&disk)));
        append(&raft, G, vec![large_entry(12, 600)]).unwrap();
        let (boundary, after) =
            ((before + 1).next_multiple_of(SECTOR), intact_records_bytes(&newest_wal(&disk)));
        for (from, to) in [(before, boundary), (boundary, after)] {
            let torn = disk.crash();
            zero_range(&newest_wal(&torn), from, to);
            let opened = torn.try_open().unwrap_or_else(|error| panic!("zeros from {from} to {to}: {error}"));
            assert_eq!(all_entries(&opened.raft(), G), previous_log, "zeros from {from} to {to}");
        }
    }
}

#[test]
fn corrupt_complete_last_write_is_refused() {
    for bytes in [100, 3_000, 40_000] {
        let disk = Disk::new();
        let (_raft, before, after) = last_write(&disk, bytes);
        assert!(
            length(&newest_wal(&disk)) > after + BLOCK,
            "the write is followed by zeros, which must not make it look torn"
        );
        for offset in (before..after).step_by(bytes / 8).chain(before..before + 7) {
            let damaged = disk.crash();
            flip(&newest_wal(&damaged), usize::try_from(offset).unwrap());
            let error = damaged.try_open().unwrap_err();
            assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{bytes}, {offset}: {error}");
        }
    }
}

/// Flushes these column families, so that the database starts a new WAL file and no longer needs the old one
/// for them.
fn flush(raft: &RaftStore, families: &[&str]) {
    families.iter().for_each(|family| raft.database.db.flush_cf(raft.database.family(family)).unwrap());
}

#[test]
fn trailing_zeros_in_older_wal_fail_startup_only_if_they_overwrite_a_record() {
    let disk = Disk::new();
    let (raft, before, after) = last_write(&disk, 100);
    let older = newest_wal(&disk);
    flush(&raft, &[keys::RECORDS_FAMILY]);
    append(&raft, G, vec![large_entry(11, 9)]).unwrap();
    assert_ne!(newest_wal(&disk), older);
    let zeros_from = |offset| {
        let crashed = disk.crash();
        zero_range(&crashed.path().join("raft").join(older.file_name().unwrap()), offset, after + BLOCK);
        crashed
    };
    assert_eq!(all_entries(&zeros_from(after).open().raft(), G), all_entries(&raft, G));
    let error = zeros_from(before).try_open().unwrap_err();
    assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{error}");
}

#[test]
fn leftover_zero_padded_wal_is_harmless() {
    let disk = Disk::new();
    let (raft, ..) = last_write(&disk, 100);
    let (oldest, content) = (newest_wal(&disk), fs::read(newest_wal(&disk)).unwrap());
    for index in [11, 12] {
        flush(&raft, &[keys::RECORDS_FAMILY, keys::LOG_FAMILY]);
        append(&raft, G, vec![large_entry(index, 9)]).unwrap();
    }
    assert_eq!(files(&disk.path().join("raft"), ".log").len(), 1);
    let crashed = disk.crash();
    fs::write(crashed.path().join("raft").join(oldest.file_name().unwrap()), content).unwrap();
    assert_eq!(all_entries(&crashed.open().raft(), G), all_entries(&raft, G));
}

#[test]
fn missing_page_in_a_write_other_than_the_last_fails_startup() {
    let disk = Disk::new();
    let (raft, before, after) = last_write(&disk, 16_300);
    let overhead = after - before - 16_300;
    // End this write at a block boundary, so that the next block holds no fragment of it.
    let bytes = BLOCK - after - overhead;
    append(&raft, G, vec![large_entry(11, usize::try_from(bytes).unwrap())]).unwrap();
    assert_eq!(intact_records_bytes(&newest_wal(&disk)), BLOCK);
    append(&raft, G, vec![large_entry(12, 9)]).unwrap();
    for from in [before, after] {
        let damaged = disk.crash();
        zero_range(&newest_wal(&damaged), from, from + PAGE);
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{error}");
    }
}

#[test]
fn torn_manifest_update_is_rolled_back() {
    let disk = Disk::new();
    let raft = create_store_without_joining(&disk, &[G]);
    let family = raft.database.family(keys::LOG_FAMILY);
    raft.database.db.set_options_cf(family, &[("disable_auto_compactions", "true")]).unwrap();
    let path = manifest(&disk.path().join("raft"));
    // Manifest updates are short, so flush until one crosses a sector boundary.
    let flush = |index| {
        append(&raft, G, entries([index], 1)).unwrap();
        let boundary = length(&path).next_multiple_of(SECTOR);
        raft.database.db.flush_cf(family).unwrap();
        (boundary < length(&path)).then_some(boundary)
    };
    let boundary = (2..).find_map(flush).unwrap();
    let torn = disk.crash();
    zero_range(&manifest(&torn.path().join("raft")), boundary, length(&path));
    assert_eq!(all_entries(&torn.open().raft(), G), all_entries(&raft, G));
}
