//! Tests of log segments under power failures, disk corruption and purges.

use super::*;
use crate::{
    StorageError,
    raft::{purge::SEGMENTS_MAX, segments::SEGMENT_BYTES},
    testing::{files, flip, zero_range},
};
use quorate_consensus::{Configuration, HardState};
use rocksdb::IteratorMode;
use std::{
    fs::{self, File},
    os::unix::fs::{FileExt, MetadataExt},
    path::PathBuf,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

const BLOCK: usize = 4096;
const SECTOR: usize = 512;
const OTHER: GroupId = GroupId(8);

fn segments(disk: &Disk) -> Vec<PathBuf> {
    files(&disk.path().join("raft/segments"), ".segment")
}

fn newest_segment(disk: &Disk) -> PathBuf {
    segments(disk).pop().unwrap()
}

fn compact(raft: &RaftStore, group: GroupId, point: LogPoint) {
    let mut batch = RaftBatch::new();
    batch.compact(group, point, Configuration::default());
    raft.write(batch).unwrap();
}

/// A store's most recent write, with the segment's earlier contents and the sectors that the write changed.
struct LastWrite {
    raft: Arc<RaftStore>,
    /// The log before the write.
    previous_log: Vec<LogEntry>,
    file_before: Vec<u8>,
    sectors: Vec<usize>,
}

impl LastWrite {
    /// Writes an entry of `bytes` bytes, into a reused segment file if `is_reused` is set.
    fn perform(disk: &Disk, bytes: usize, is_reused: bool) -> Self {
        let raft = create_store(disk, &[G, OTHER]);
        if is_reused {
            (2..40).for_each(|index| append(&raft, OTHER, vec![large_entry(index, 3_000)]).unwrap());
            let file = fs::metadata(newest_segment(disk)).unwrap().ino();
            purge_all(&raft);
            rotate_segment(&raft);
            assert_eq!(fs::metadata(newest_segment(disk)).unwrap().ino(), file);
        }
        append(&raft, G, entries(2..=9, 1)).unwrap();
        let (previous_log, before) = (all_entries(&raft, G), fs::read(newest_segment(disk)).unwrap());
        let mut batch = RaftBatch::new();
        batch.append(G, vec![large_entry(10, bytes)]);
        batch.set_hard_state(G, HardState { term: 2, vote: None, commit: 5 });
        raft.write(batch).unwrap();
        let after = fs::read(newest_segment(disk)).unwrap();
        let sectors = after.chunks(SECTOR).zip(before.chunks(SECTOR)).zip((0..).step_by(SECTOR));
        let has_content = |sector: &[u8]| sector.iter().any(|byte| *byte != 0);
        let changed = sectors.filter(|((after, before), _)| after != before && has_content(after));
        let sectors: Vec<usize> = changed.map(|(_, offset)| offset).collect();
        assert!(sectors.len() > bytes / SECTOR && sectors[0].is_multiple_of(BLOCK), "{sectors:?}");
        Self { raft, previous_log, file_before: before, sectors }
    }

    /// Asserts that the disk opens without this write, accepts a shorter one instead, and retains that after
    /// reopening.
    fn assert_dropped(&self, disk: &Disk, context: &str) {
        let raft = disk.try_open().unwrap_or_else(|error| panic!("{context}: {error}")).raft();
        assert_eq!(
            (all_entries(&raft, G), raft.hard_state(G).unwrap().term),
            (self.previous_log.clone(), 1),
            "{context}"
        );
        append(&raft, G, entries([10], 3)).unwrap();
        drop(raft);
        assert_eq!(
            all_entries(&disk.open().raft(), G),
            [self.previous_log.clone(), entries([10], 3)].concat(),
            "{context}"
        );
    }
}

#[test]
fn last_write_with_a_missing_sector_is_dropped() {
    for is_reused in [false, true] {
        let disk = Disk::new();
        let write = LastWrite::perform(&disk, 4_500, is_reused);
        for sector in &write.sectors {
            let torn = disk.crash();
            let file = File::options().write(true).open(newest_segment(&torn)).unwrap();
            file.write_all_at(&write.file_before[*sector..][..SECTOR], *sector as u64).unwrap();
            write.assert_dropped(&torn, &format!("reused: {is_reused}, without the sector at {sector}"));
        }
    }
}

#[test]
fn truncated_last_write_is_dropped() {
    let disk = Disk::new();
    let write = LastWrite::perform(&disk, 1_000, false);
    for length in write.sectors.iter().flat_map(|sector| [0, 3, SECTOR - 1].map(|within| sector + within)) {
        let torn = disk.crash();
        File::options().write(true).open(newest_segment(&torn)).unwrap().set_len(length as u64).unwrap();
        write.assert_dropped(&torn, &format!("{length} bytes"));
    }
}

#[test]
fn leftover_sectors_of_a_torn_write_never_make_the_next_write_look_complete() {
    let disk = Disk::new();
    let write = LastWrite::perform(&disk, 1_000, false);
    let torn = disk.crash();
    zero_range(&newest_segment(&torn), write.sectors[0] as u64, write.sectors[1] as u64);
    let raft = torn.open().raft();
    let mut before = fs::read(newest_segment(&torn)).unwrap();
    before.resize(before.len().max(write.sectors[0] + BLOCK), 0);
    append(&raft, G, vec![LogEntry { term: 3, ..large_entry(10, 900) }]).unwrap();
    drop(raft);
    let file = File::options().write(true).open(newest_segment(&torn)).unwrap();
    file.write_all_at(&before[write.sectors[1]..][..SECTOR], write.sectors[1] as u64).unwrap();
    write.assert_dropped(&torn, "torn twice");
}

#[test]
fn flipped_byte_in_segment_fails_startup_or_damages_only_one_group() {
    let disk = Disk::new();
    let write = LastWrite::perform(&disk, 1_000, false);
    let (mut refused, mut confined) = (0, 0);
    let first = write.sectors[0];
    for offset in (first..first + 80).step_by(3).chain((first + SECTOR..first + 2 * SECTOR).step_by(170)) {
        let damaged = disk.crash();
        flip(&newest_segment(&damaged), offset);
        let raft = match damaged.try_open() {
            Ok(directory) => directory.raft(),
            Err(StorageError::DamagedDatabase { path, .. }) if path == newest_segment(&damaged) => {
                refused += 1;
                continue;
            }
            Err(error) => panic!("{offset}: {error}"),
        };
        // A purge preserves the entry's damage.
        for _ in ["in the segment", "in the database"] {
            assert!(raft.load_replica(OTHER).is_ok(), "{offset}");
            match raft.load_replica(G) {
                Ok(replica) => assert_eq!(replica.entries, all_entries(&write.raft, G), "{offset}"),
                Err(StorageError::Corruption { group: G, index: Some(10), .. }) => confined += 1,
                Err(error) => panic!("{offset}: {error}"),
            }
            purge_all(&raft);
        }
    }
    assert!(refused > 10 && confined > 10, "{refused}, {confined}");
}

#[test]
fn missing_sector_in_a_write_other_than_the_last_fails_startup() {
    let disk = Disk::new();
    let write = LastWrite::perform(&disk, 1_000, false);
    append(&write.raft, G, entries([11], 2)).unwrap();
    for sector in &write.sectors {
        let damaged = disk.crash();
        zero_range(&newest_segment(&damaged), *sector as u64, (sector + SECTOR) as u64);
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{sector}: {error}");
    }
}

/// Creates a store with three unpurged segments.
fn three_segments(disk: &Disk) -> Arc<RaftStore> {
    let raft = create_store(disk, &[G]);
    append(&raft, G, vec![large_entry(2, 1_500_000)]).unwrap();
    for index in [3, 4] {
        rotate_segment(&raft);
        append(&raft, G, entries([index], 2)).unwrap();
    }
    assert_eq!(segments(disk).len(), 3);
    raft
}

#[test]
fn missing_or_truncated_segment_is_refused() {
    let disk = Disk::new();
    let _raft = three_segments(&disk);
    for lost in 0..3 {
        let damaged = disk.crash();
        let path = segments(&damaged).remove(lost);
        fs::remove_file(&path).unwrap();
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(&error, StorageError::Missing { path: reported } if *reported == path), "{error}");
    }
    for length in [0, BLOCK] {
        let damaged = disk.crash();
        File::options().write(true).open(&segments(&damaged)[1]).unwrap().set_len(length as u64).unwrap();
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{length}: {error}");
    }
}

#[test]
fn failed_sync_refuses_further_writes_and_keeps_earlier_ones() {
    // Fail the sync of the directory, of the end marker, and of the write itself.
    for successful_syncs in 0..3 {
        let disk = Disk::new();
        let raft = create_store(&disk, &[G]);
        let previous_log = vec![large_entry(2, usize::try_from(SEGMENT_BYTES).unwrap())];
        append(&raft, G, previous_log.clone()).unwrap();
        disk.fail_sync(successful_syncs);
        for _ in ["the write", "the next one"] {
            let error = append(&raft, G, entries([3], 2)).unwrap_err();
            assert!(error.is_disk_full(), "{successful_syncs}: {error}");
        }
        drop(raft);
        let raft = disk.open().raft();
        assert!(all_entries(&raft, G).starts_with(&previous_log), "{successful_syncs}");
        append(&raft, G, entries([3, 4], 2)).unwrap();
        assert_eq!(
            disk.crash().open().raft().log_bounds(G).unwrap().1,
            log_point(4, 2),
            "{successful_syncs}"
        );
    }
}

#[test]
fn startup_syncs_the_last_two_segments() {
    let disk = Disk::new();
    let _raft = three_segments(&disk);
    for last in [1, 2] {
        let killed = disk.crash();
        Disk::fail_sync_of(segments(&killed).remove(last));
        assert!(killed.try_open().is_err(), "segment {last} is not synced");
    }
}

#[test]
fn large_compacted_or_removed_log_is_deleted_from_the_database_immediately() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G, OTHER]);
    // Use random data, because the database would compress repetitive data.
    let random = |index| LogEntry {
        index,
        term: 2,
        data: [vec![1, 1], TestRng(index).bytes(1 << 20)].concat().into(),
    };
    let log: Vec<_> = (2..14).map(random).collect();
    for group in [G, OTHER] {
        append(&raft, group, log.clone()).unwrap();
    }
    purge_all(&raft);
    let stored =
        || raft.database.db.iterator_cf(raft.database.family(keys::LOG_FAMILY), IteratorMode::Start).count();
    assert_eq!(stored(), 24);
    compact(&raft, G, log_point(11, 2));
    assert_eq!(stored(), 14);
    let mut batch = RaftBatch::new();
    batch.remove(OTHER, R);
    raft.write(batch).unwrap();
    assert_eq!(stored(), 2);
    let restarted = disk.crash();
    let raft = restarted.open().raft();
    assert!(all_entries(&raft, G) == log[10..] && raft.replica(OTHER).unwrap().is_none());
}

#[test]
fn small_writes_rarely_extend_the_file() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let mut lengths = std::collections::BTreeSet::new();
    for index in 2..200 {
        append(&raft, G, vec![large_entry(index, 8_000)]).unwrap();
        lengths.insert(fs::metadata(newest_segment(&disk)).unwrap().len());
    }
    assert!((2..=5).contains(&lengths.len()), "{lengths:?}");
}

#[test]
fn entries_compacted_while_still_in_segment_files_never_reach_the_database() {
    let disk = Disk::new();
    let raft = three_segments(&disk);
    compact(&raft, G, log_point(4, 2));
    purge_all(&raft);
    let log = raft.database.family(keys::LOG_FAMILY);
    assert_eq!(raft.database.db.property_int_value_cf(log, "rocksdb.total-sst-files-size"), Ok(Some(0)));
}

#[test]
fn segment_count_is_bounded_without_compaction() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let log: Vec<_> = (2..2 * SEGMENTS_MAX as u64).map(|index| large_entry(index, 1_100_000)).collect();
    for entry in &log {
        append(&raft, G, vec![entry.clone()]).unwrap();
        rotate_segment(&raft);
    }
    assert!(segments(&disk).len() <= SEGMENTS_MAX + 10, "{}", segments(&disk).len());
    drop(raft);
    assert!(all_entries(&disk.open().raft(), G) == log);
}

#[test]
fn concurrent_reads_stay_correct_during_compaction_and_segment_file_recycling() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                let (truncated, last) = raft.log_bounds(G).unwrap();
                match raft.entries(G, truncated.index + 1, last.index, 0) {
                    Ok(read) => assert!(read.iter().all(|entry| *entry == large_entry(entry.index, 600))),
                    Err(StorageError::Compacted { .. }) => {}
                    Err(error) => assert_eq!(truncated, last, "{error}"),
                }
            }
        });
        append(&raft, G, (2..27).map(|index| large_entry(index, 600)).collect()).unwrap();
        for first in (27..1_500).step_by(25) {
            append(&raft, G, (first..first + 25).map(|index| large_entry(index, 600)).collect()).unwrap();
            rotate_segment(&raft);
            (first - 24..=first).for_each(|index| compact(&raft, G, log_point(index, 2)));
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

#[test]
fn startup_finds_log_end_when_entries_reach_the_database_before_hard_state() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, vec![large_entry(2, 1_500_000)]).unwrap();
    rotate_segment(&raft);
    let mut batch = RaftBatch::new();
    batch.set_hard_state(G, HardState { term: 2, vote: None, commit: 2 });
    raft.write(batch).unwrap();
    raft.segments.lock().unwrap().as_ref().unwrap().purger().purge_all().unwrap();
    assert_eq!(slots::read_slots(&raft.database).unwrap()[&G].intact(G).unwrap().last, log_point(2, 2));
}

#[test]
fn segment_file_is_not_reused_while_being_read() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    let reading = raft.scan(G, 2, 9);
    for index in 10..13 {
        purge_all(&raft);
        append(&raft, G, vec![large_entry(index, 20_000)]).unwrap();
    }
    assert_eq!(reading.collect::<Result<Vec<_>, _>>().unwrap(), entries(2..=9, 1));
}

#[test]
fn moving_segment_contents_into_the_database_preserves_vote_of_damaged_replica() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    purge_all(&raft);
    let vote = HardState { term: 9, vote: Some(R), commit: 1 };
    let mut batch = RaftBatch::new();
    batch.set_hard_state(G, vote);
    raft.write(batch).unwrap();
    raft.database.db.put(keys::replica(G), b"nonsense").unwrap();
    drop(raft);
    purge_all(&disk.open().raft());
    assert_eq!(disk.open().raft().hard_state(G).unwrap(), vote);
}
