//! Tests of recovery from write-ahead files that lost writes in a power failure.

use super::*;
use crate::testing::files;
use std::fs::{self, File};

#[test]
fn recovery_stops_at_a_hole_in_the_wal() {
    const PAGE_BYTES: usize = 4096;
    let disk = Disk::new();
    let first = state(&disk);
    let write = |index: u64| {
        let keys = [(key(index.to_be_bytes()), Some(key([7_u8; 1000])))];
        first.commit(StoreChanges { keys: keys.into(), ..StoreChanges::default() }, &point(index)).unwrap();
    };
    let log = |disk: &Disk| files(&disk.path().join("state"), ".log").pop().unwrap();
    (2..20).for_each(write);
    first.flush().unwrap();
    let synced = usize::try_from(fs::metadata(log(&disk)).unwrap().len()).unwrap();
    // Write more than one WAL block, so that RocksDB finds a valid record after the zeros.
    (20..200).for_each(write);
    let crashed = disk.crash();
    let mut bytes = fs::read(log(&crashed)).unwrap();
    bytes[synced..synced.next_multiple_of(PAGE_BYTES)].fill(0);
    fs::write(log(&crashed), bytes).unwrap();
    let reopened = state(&crashed);
    assert_eq!(reopened.applied().unwrap(), Some(point(19)));
    assert_eq!(reopened.view().unwrap().scan(&ScanRange::everything()).unwrap().len(), 18);
}

#[test]
fn recovery_stops_at_a_truncated_older_wal_file() {
    let disk = Disk::new();
    let first = state(&disk);
    let write = |index: u64| first.commit(puts(&[&format!("{index:03}")]), &point(index)).unwrap();
    let logs = |disk: &Disk| files(&disk.path().join("state"), ".log");
    (2..20).for_each(write);
    let older = logs(&disk).pop().unwrap();
    let survived = fs::metadata(&older).unwrap().len();
    (20..40).for_each(write);
    let (intact, torn) = (disk.crash(), disk.crash());
    first.database().db.flush().unwrap();
    (40..60).for_each(write);
    // The power fails before the flush is durable, but after the newer file has reached the disk.
    let newer = logs(&disk).pop().unwrap();
    File::options().write(true).open(logs(&torn).pop().unwrap()).unwrap().set_len(survived).unwrap();
    for (crashed, applied) in [(intact, 59), (torn, 19)] {
        fs::copy(&newer, crashed.path().join("state").join(newer.file_name().unwrap())).unwrap();
        let reopened = state(&crashed);
        assert_eq!(reopened.applied().unwrap(), Some(point(applied)));
        assert_eq!(all_keys(&reopened), Vec::from_iter((2..=applied).map(|index| format!("{index:03}"))));
    }
}

#[test]
fn a_database_without_write_ahead_files_opens_with_its_flushed_writes() {
    let disk = Disk::new();
    let first = state(&disk);
    first.commit(puts(&["a"]), &point(2)).unwrap();
    first.database().db.flush().unwrap();
    let crashed = disk.crash();
    files(&crashed.path().join("state"), ".log").into_iter().for_each(|log| fs::remove_file(log).unwrap());
    assert_eq!(all_keys(&state(&crashed)), ["a"]);
}
