//! Tests of log segments under power failures, disk corruption and purges.

use super::*;
use crate::{
    StorageError,
    raft::{purge::SEGMENTS_MAX, segments::SEGMENT_BYTES},
    testing::{clear, files, flip},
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

fn newest(disk: &Disk) -> PathBuf {
    segments(disk).pop().unwrap()
}

fn cut(raft: &RaftStore, group: GroupId, point: LogPoint) {
    let mut batch = RaftBatch::new();
    batch.cut(group, point, Configuration::default());
    raft.write(batch).unwrap();
}

/// A store's most recent write, with the segment's earlier contents and the sectors that the write changed.
struct LastWrite {
    raft: Arc<RaftStore>,
    /// The log before the write.
    kept: Vec<LogEntry>,
    before: Vec<u8>,
    sectors: Vec<usize>,
}

impl LastWrite {
    /// Writes an entry of `bytes` bytes, into a reused segment file if `is_reused` is set.
    fn of(disk: &Disk, bytes: usize, is_reused: bool) -> Self {
        let raft = created(disk, &[G, OTHER]);
        if is_reused {
            (2..40).for_each(|index| append(&raft, OTHER, vec![large(index, 3_000)]).unwrap());
            let file = fs::metadata(newest(disk)).unwrap().ino();
            purge_all(&raft);
            begin_segment(&raft);
            assert_eq!(fs::metadata(newest(disk)).unwrap().ino(), file);
        }
        append(&raft, G, entries(2..=9, 1)).unwrap();
        let (kept, before) = (all(&raft, G), fs::read(newest(disk)).unwrap());
        let mut batch = RaftBatch::new();
        batch.append(G, vec![large(10, bytes)]);
        batch.set_hard_state(G, HardState { term: 2, vote: None, commit: 5 });
        raft.write(batch).unwrap();
        let after = fs::read(newest(disk)).unwrap();
        let sectors = after.chunks(SECTOR).zip(before.chunks(SECTOR)).zip((0..).step_by(SECTOR));
        let has_content = |sector: &[u8]| sector.iter().any(|byte| *byte != 0);
        let changed = sectors.filter(|((after, before), _)| after != before && has_content(after));
        let sectors: Vec<usize> = changed.map(|(_, offset)| offset).collect();
        assert!(sectors.len() > bytes / SECTOR && sectors[0].is_multiple_of(BLOCK), "{sectors:?}");
        Self { raft, kept, before, sectors }
    }

    /// Asserts that the disk opens without this write, accepts a shorter one instead, and retains that after
    /// reopening.
    fn assert_left_out(&self, disk: &Disk, how: &str) {
        let raft = disk.try_open().unwrap_or_else(|error| panic!("{how}: {error}")).raft();
        assert_eq!((all(&raft, G), raft.hard_state(G).unwrap().term), (self.kept.clone(), 1), "{how}");
        append(&raft, G, entries([10], 3)).unwrap();
        drop(raft);
        assert_eq!(all(&disk.open().raft(), G), [self.kept.clone(), entries([10], 3)].concat(), "{how}");
    }
}

#[test]
fn a_last_write_that_lacks_any_sector_is_left_out_whatever_the_file_had_there() {
    for is_reused in [false, true] {
        let disk = Disk::new();
        let write = LastWrite::of(&disk, 4_500, is_reused);
        for sector in &write.sectors {
            let torn = disk.crash();
            let file = File::options().write(true).open(newest(&torn)).unwrap();
            file.write_all_at(&write.before[*sector..][..SECTOR], *sector as u64).unwrap();
            write.assert_left_out(&torn, &format!("reused: {is_reused}, without the sector at {sector}"));
        }
    }
}

#[test]
fn a_last_write_in_which_the_file_ends_is_left_out() {
    let disk = Disk::new();
    let write = LastWrite::of(&disk, 1_000, false);
    for length in write.sectors.iter().flat_map(|sector| [0, 3, SECTOR - 1].map(|within| sector + within)) {
        let torn = disk.crash();
        File::options().write(true).open(newest(&torn)).unwrap().set_len(length as u64).unwrap();
        write.assert_left_out(&torn, &format!("{length} bytes"));
    }
}

#[test]
fn the_sectors_of_an_unfinished_write_never_complete_the_next_one() {
    let disk = Disk::new();
    let write = LastWrite::of(&disk, 1_000, false);
    let torn = disk.crash();
    clear(&newest(&torn), write.sectors[0] as u64, write.sectors[1] as u64);
    let raft = torn.open().raft();
    let mut before = fs::read(newest(&torn)).unwrap();
    before.resize(before.len().max(write.sectors[0] + BLOCK), 0);
    append(&raft, G, vec![LogEntry { term: 3, ..large(10, 900) }]).unwrap();
    drop(raft);
    let file = File::options().write(true).open(newest(&torn)).unwrap();
    file.write_all_at(&before[write.sectors[1]..][..SECTOR], write.sectors[1] as u64).unwrap();
    write.assert_left_out(&torn, "torn twice");
}

#[test]
fn a_flipped_byte_never_shortens_a_log_and_in_an_entry_hurts_only_its_group() {
    let disk = Disk::new();
    let write = LastWrite::of(&disk, 1_000, false);
    let (mut refused, mut of_group) = (0, 0);
    let first = write.sectors[0];
    for offset in (first..first + 80).step_by(3).chain((first + SECTOR..first + 2 * SECTOR).step_by(170)) {
        let damaged = disk.crash();
        flip(&newest(&damaged), offset);
        let raft = match damaged.try_open() {
            Ok(folder) => folder.raft(),
            Err(StorageError::DamagedDatabase { path, .. }) if path == newest(&damaged) => {
                refused += 1;
                continue;
            }
            Err(error) => panic!("{offset}: {error}"),
        };
        // A purge preserves the entry's damage.
        for _ in ["in the segment", "in the database"] {
            assert!(raft.load_replica(OTHER).is_ok(), "{offset}");
            match raft.load_replica(G) {
                Ok(replica) => assert_eq!(replica.entries, all(&write.raft, G), "{offset}"),
                Err(StorageError::Corruption { group: G, index: Some(10), .. }) => of_group += 1,
                Err(error) => panic!("{offset}: {error}"),
            }
            purge_all(&raft);
        }
    }
    assert!(refused > 10 && of_group > 10, "{refused}, {of_group}");
}

#[test]
fn a_sector_that_went_missing_before_the_last_write_is_refused() {
    let disk = Disk::new();
    let write = LastWrite::of(&disk, 1_000, false);
    append(&write.raft, G, entries([11], 2)).unwrap();
    for sector in &write.sectors {
        let damaged = disk.crash();
        clear(&newest(&damaged), *sector as u64, (sector + SECTOR) as u64);
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{sector}: {error}");
    }
}

/// Creates a store with three unpurged segments.
fn three_segments(disk: &Disk) -> Arc<RaftStore> {
    let raft = created(disk, &[G]);
    append(&raft, G, vec![large(2, 1_500_000)]).unwrap();
    for index in [3, 4] {
        begin_segment(&raft);
        append(&raft, G, entries([index], 2)).unwrap();
    }
    assert_eq!(segments(disk).len(), 3);
    raft
}

#[test]
fn a_segment_that_is_missing_or_has_lost_its_end_is_refused() {
    let disk = Disk::new();
    let _raft = three_segments(&disk);
    for lost in 0..3 {
        let damaged = disk.crash();
        let path = segments(&damaged).remove(lost);
        fs::remove_file(&path).unwrap();
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(&error, StorageError::Missing { path: named } if *named == path), "{error}");
    }
    for length in [0, BLOCK] {
        let damaged = disk.crash();
        File::options().write(true).open(&segments(&damaged)[1]).unwrap().set_len(length as u64).unwrap();
        let error = damaged.try_open().unwrap_err();
        assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{length}: {error}");
    }
}

#[test]
fn a_sync_that_fails_ends_all_writes_and_loses_none_before_it() {
    // Fail the sync of the directory, of the end marker, and of the write itself.
    for succeed in 0..3 {
        let disk = Disk::new();
        let raft = created(&disk, &[G]);
        let kept = vec![large(2, usize::try_from(SEGMENT_BYTES).unwrap())];
        append(&raft, G, kept.clone()).unwrap();
        disk.fail_sync(succeed);
        for _ in ["the write", "the next one"] {
            let error = append(&raft, G, entries([3], 2)).unwrap_err();
            assert!(error.is_disk_full(), "{succeed}: {error}");
        }
        drop(raft);
        let raft = disk.open().raft();
        assert!(all(&raft, G).starts_with(&kept), "{succeed}");
        append(&raft, G, entries([3, 4], 2)).unwrap();
        assert_eq!(disk.crash().open().raft().extent(G).unwrap().1, at(4, 2), "{succeed}");
    }
}

#[test]
fn a_start_syncs_what_a_killed_process_may_have_written_last() {
    let disk = Disk::new();
    let _raft = three_segments(&disk);
    for last in [1, 2] {
        let killed = disk.crash();
        Disk::fail_sync_of(segments(&killed).remove(last));
        assert!(killed.try_open().is_err(), "segment {last} is not synced");
    }
}

#[test]
fn a_large_log_that_is_cut_or_removed_leaves_the_database_without_a_purge() {
    let disk = Disk::new();
    let raft = created(&disk, &[G, OTHER]);
    // Use random data, because the database would compress repetitive data.
    let random = |index| LogEntry {
        index,
        term: 2,
        data: [vec![1, 1], Numbers(index).bytes(1 << 20)].concat().into(),
    };
    let log: Vec<_> = (2..14).map(random).collect();
    for group in [G, OTHER] {
        append(&raft, group, log.clone()).unwrap();
    }
    purge_all(&raft);
    let stored =
        || raft.database.db.iterator_cf(raft.database.family(keys::LOG), IteratorMode::Start).count();
    assert_eq!(stored(), 24);
    cut(&raft, G, at(11, 2));
    assert_eq!(stored(), 14);
    let mut batch = RaftBatch::new();
    batch.remove(OTHER, R);
    raft.write(batch).unwrap();
    assert_eq!(stored(), 2);
    let restarted = disk.crash();
    let raft = restarted.open().raft();
    assert!(all(&raft, G) == log[10..] && raft.replica(OTHER).unwrap().is_none());
}

#[test]
fn small_writes_do_not_make_the_file_longer() {
    let disk = Disk::new();
    let raft = created(&disk, &[G]);
    let mut lengths = std::collections::BTreeSet::new();
    for index in 2..200 {
        append(&raft, G, vec![large(index, 8_000)]).unwrap();
        lengths.insert(fs::metadata(newest(&disk)).unwrap().len());
    }
    assert!((2..=5).contains(&lengths.len()), "{lengths:?}");
}

#[test]
fn entries_that_are_cut_in_time_never_reach_the_database() {
    let disk = Disk::new();
    let raft = three_segments(&disk);
    cut(&raft, G, at(4, 2));
    purge_all(&raft);
    let log = raft.database.family(keys::LOG);
    assert_eq!(raft.database.db.property_int_value_cf(log, "rocksdb.total-sst-files-size"), Ok(Some(0)));
}

#[test]
fn a_log_that_is_never_cut_has_only_so_many_segments() {
    let disk = Disk::new();
    let raft = created(&disk, &[G]);
    let log: Vec<_> = (2..2 * SEGMENTS_MAX as u64).map(|index| large(index, 1_100_000)).collect();
    for entry in &log {
        append(&raft, G, vec![entry.clone()]).unwrap();
        begin_segment(&raft);
    }
    assert!(segments(&disk).len() <= SEGMENTS_MAX + 10, "{}", segments(&disk).len());
    drop(raft);
    assert!(all(&disk.open().raft(), G) == log);
}

#[test]
fn a_reader_meets_no_damage_while_entries_are_cut_and_purged_and_their_files_written_again() {
    let disk = Disk::new();
    let raft = created(&disk, &[G]);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                let (truncated, last) = raft.extent(G).unwrap();
                match raft.entries(G, truncated.index + 1, last.index, 0) {
                    Ok(read) => assert!(read.iter().all(|entry| *entry == large(entry.index, 600))),
                    Err(StorageError::Compacted { .. }) => {}
                    Err(error) => assert_eq!(truncated, last, "{error}"),
                }
            }
        });
        append(&raft, G, (2..27).map(|index| large(index, 600)).collect()).unwrap();
        for first in (27..1_500).step_by(25) {
            append(&raft, G, (first..first + 25).map(|index| large(index, 600)).collect()).unwrap();
            begin_segment(&raft);
            (first - 24..=first).for_each(|index| cut(&raft, G, at(index, 2)));
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

#[test]
fn a_start_finds_the_end_of_a_log_whose_entries_were_purged_before_its_hard_state() {
    let disk = Disk::new();
    let raft = created(&disk, &[G]);
    append(&raft, G, vec![large(2, 1_500_000)]).unwrap();
    begin_segment(&raft);
    let mut batch = RaftBatch::new();
    batch.set_hard_state(G, HardState { term: 2, vote: None, commit: 2 });
    raft.write(batch).unwrap();
    raft.segments.lock().unwrap().as_ref().unwrap().purge().all().unwrap();
    assert_eq!(slots::read_slots(&raft.database).unwrap()[&G].held(G).unwrap().last, at(2, 2));
}

#[test]
fn a_file_that_somebody_still_reads_is_not_written_again() {
    let disk = Disk::new();
    let raft = created(&disk, &[G]);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    let reading = raft.scan(G, 2, 9);
    for index in 10..13 {
        purge_all(&raft);
        append(&raft, G, vec![large(index, 20_000)]).unwrap();
    }
    assert_eq!(reading.collect::<Result<Vec<_>, _>>().unwrap(), entries(2..=9, 1));
}

#[test]
fn a_replica_whose_record_is_damaged_loses_no_vote_to_a_purge() {
    let disk = Disk::new();
    let raft = created(&disk, &[G]);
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
