//! Compares the Raft store with an in-memory model, over random histories of several groups.

use super::*;
use quorate_consensus::{Configuration, HardState, LogIndex};
use quorate_types::ReplicaId;
use std::collections::BTreeMap;

#[derive(Clone)]
struct Plain {
    truncated: LogPoint,
    entries: Vec<LogEntry>,
    hard_state: HardState,
    term: u64,
    replica: ReplicaId,
}

impl Plain {
    fn new(replica: ReplicaId) -> Self {
        let hard_state = HardState { term: 1, vote: None, commit: 1 };
        Self { truncated: at(1, 1), entries: Vec::new(), hard_state, term: 1, replica }
    }

    fn last(&self) -> LogPoint {
        self.entries.last().map_or(self.truncated, LogEntry::point)
    }
}

const ROUNDS_OF_FORMAT_1: u32 = 30;

/// Applies one random change to the model, and adds it to the batch.
fn change(numbers: &mut Numbers, group: GroupId, plain: &mut Plain, batch: &mut RaftBatch) {
    let (first, last) = (plain.truncated.index + 1, plain.last().index);
    match numbers.below(10) {
        0..=4 => {
            // Usually append at the end, but sometimes overwrite the tail.
            let from = if numbers.below(3) == 0 { first + numbers.below(last + 2 - first) } else { last + 1 };
            plain.term += numbers.below(2);
            let most = if numbers.below(10) == 0 { 200 } else { 5 };
            let count = 1 + numbers.below(most);
            let made: Vec<_> = (from..from + count)
                .map(|index| {
                    let length = usize::try_from(numbers.below(40)).unwrap();
                    // Two leading zeros keep the random data from being parsed as a configuration entry.
                    let data = [vec![0, 0], numbers.bytes(length)].concat().into();
                    LogEntry { index, term: plain.term, data }
                })
                .collect();
            plain.entries.truncate(usize::try_from(from - first).unwrap());
            plain.entries.extend(made.clone());
            batch.append(group, made);
        }
        5..=6 if last >= first => {
            let through = numbers.below(last + 1 - first);
            let point = plain.entries[usize::try_from(through).unwrap()].point();
            plain.entries.drain(..=usize::try_from(through).unwrap());
            plain.truncated = point;
            batch.cut(group, point, Configuration::default());
        }
        7 if numbers.below(3) == 0 => {
            plain.term += 1;
            plain.truncated = LogPoint { index: plain.truncated.index + numbers.below(50), term: plain.term };
            plain.entries.clear();
            batch.restore(group, plain.truncated, Configuration::default());
        }
        8 if numbers.below(3) == 0 => {
            batch.remove(group, plain.replica);
            *plain = Plain::new(ReplicaId(plain.replica.0 + 1));
            batch.create(NewReplica::bootstrap(group, plain.replica, members(&[71])));
        }
        _ => {
            plain.hard_state = HardState { term: plain.term, vote: None, commit: numbers.below(1000) };
            batch.set_hard_state(group, plain.hard_state);
        }
    }
}

#[test]
fn random_histories_read_back_as_they_were_written() {
    for seed in 1..=3 {
        let mut numbers = Numbers(seed);
        let mut disk = Disk::new();
        let groups = [GroupId(0), GroupId(1), GroupId(255), GroupId(256), GroupId(u64::MAX)];
        let mut raft = created_as_it_is(&disk, &groups);
        let mut plains: BTreeMap<_, _> = groups.iter().map(|group| (*group, Plain::new(R))).collect();
        for round in 0..150 {
            if round == ROUNDS_OF_FORMAT_1 {
                drop(raft);
                let folder = disk.open();
                folder.join(&founded()).unwrap();
                raft = folder.raft();
            }
            let mut batch = RaftBatch::new();
            for _ in 0..=numbers.below(6) {
                let group = groups[usize::try_from(numbers.below(5)).unwrap()];
                change(&mut numbers, group, plains.get_mut(&group).unwrap(), &mut batch);
            }
            raft.write(batch).unwrap();
            match numbers.below(16) {
                0 => {
                    let after = disk.crash();
                    drop(raft);
                    disk = after;
                    raft = disk.open().raft();
                }
                1 => {
                    drop(raft);
                    raft = disk.open().raft();
                }
                // The oldest segment is purged concurrently, together with updates from later segments.
                2..=6 if round >= ROUNDS_OF_FORMAT_1 => begin_segment(&raft),
                7 if round >= ROUNDS_OF_FORMAT_1 => purge_all(&raft),
                _ => {}
            }
            // Read the replicas as a restart would, however far the purge has progressed.
            let found = slots::read_slots(&raft.database).unwrap();
            for (group, plain) in &plains {
                assert_eq!(
                    found[group].held(*group).unwrap().last,
                    plain.last(),
                    "seed {seed}, round {round}"
                );
                assert_eq!(
                    raft.extent(*group).unwrap(),
                    (plain.truncated, plain.last()),
                    "seed {seed}, round {round}"
                );
                assert_eq!(all(&raft, *group), plain.entries, "seed {seed}, round {round}, group {group}");
                assert_eq!(raft.hard_state(*group).unwrap(), plain.hard_state, "seed {seed}, round {round}");
                let is_removed = |replica| raft.is_removed(*group, ReplicaId(replica)).unwrap();
                assert!((R.0..plain.replica.0).all(is_removed) && !is_removed(plain.replica.0));
            }
        }
        let loaded = raft.load().unwrap();
        assert!(loaded.damaged.is_empty(), "seed {seed}: {:?}", loaded.damaged);
        for (replica, (group, plain)) in loaded.replicas.iter().zip(&plains) {
            assert_eq!((replica.group, replica.hard_state), (*group, plain.hard_state), "seed {seed}");
            assert_eq!(replica.log, LogIndex::from_entries(&plain.entries).unwrap(), "seed {seed}");
        }
    }
}
