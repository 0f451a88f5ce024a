//! Compares the Raft store with an in-memory model, over random histories of several groups.

use super::*;
use quorate_consensus::{Configuration, HardState, LogIndex};
use quorate_types::ReplicaId;
use std::collections::BTreeMap;

#[derive(Clone)]
struct ModelLog {
    truncated: LogPoint,
    entries: Vec<LogEntry>,
    hard_state: HardState,
    term: u64,
    replica: ReplicaId,
}

impl ModelLog {
    fn new(replica: ReplicaId) -> Self {
        let hard_state = HardState { term: 1, vote: None, commit: 1 };
        Self { truncated: log_point(1, 1), entries: Vec::new(), hard_state, term: 1, replica }
    }

    fn last(&self) -> LogPoint {
        self.entries.last().map_or(self.truncated, LogEntry::point)
    }
}

const FORMAT_1_ROUNDS: u32 = 30;

/// Applies one random change to the model, and adds it to the batch.
fn random_change(rng: &mut TestRng, group: GroupId, model: &mut ModelLog, batch: &mut RaftBatch) {
    let (first, last) = (model.truncated.index + 1, model.last().index);
    match rng.below(10) {
        0..=4 => {
            // Usually append at the end, but sometimes overwrite the tail.
            let from = if rng.below(3) == 0 { first + rng.below(last + 2 - first) } else { last + 1 };
            model.term += rng.below(2);
            let count_max = if rng.below(10) == 0 { 200 } else { 5 };
            let count = 1 + rng.below(count_max);
            let new_entries: Vec<_> = (from..from + count)
                .map(|index| {
                    let length = usize::try_from(rng.below(40)).unwrap();
                    // Two leading zeros keep the random data from being parsed as a configuration entry.
                    let data = [vec![0, 0], rng.bytes(length)].concat().into();
                    LogEntry { index, term: model.term, data }
                })
                .collect();
            model.entries.truncate(usize::try_from(from - first).unwrap());
            model.entries.extend(new_entries.clone());
            batch.append(group, new_entries);
        }
        5..=6 if last >= first => {
            let through = rng.below(last + 1 - first);
            let point = model.entries[usize::try_from(through).unwrap()].point();
            model.entries.drain(..=usize::try_from(through).unwrap());
            model.truncated = point;
            batch.compact(group, point, Configuration::default());
        }
        7 if rng.below(3) == 0 => {
            model.term += 1;
            model.truncated = LogPoint { index: model.truncated.index + rng.below(50), term: model.term };
            model.entries.clear();
            batch.restore(group, model.truncated, Configuration::default());
        }
        8 if rng.below(3) == 0 => {
            batch.remove(group, model.replica);
            *model = ModelLog::new(ReplicaId(model.replica.0 + 1));
            batch.create(NewReplica::bootstrap(group, model.replica, members(&[71])));
        }
        _ => {
            model.hard_state = HardState { term: model.term, vote: None, commit: rng.below(1000) };
            batch.set_hard_state(group, model.hard_state);
        }
    }
}

#[test]
fn raft_store_matches_in_memory_model_under_random_writes_and_crashes() {
    for seed in 1..=3 {
        let mut rng = TestRng(seed);
        let mut disk = Disk::new();
        let groups = [GroupId(0), GroupId(1), GroupId(255), GroupId(256), GroupId(u64::MAX)];
        let mut raft = create_store_without_joining(&disk, &groups);
        let mut models: BTreeMap<_, _> = groups.iter().map(|group| (*group, ModelLog::new(R))).collect();
        for round in 0..150 {
            if round == FORMAT_1_ROUNDS {
                drop(raft);
                let directory = disk.open();
                directory.join(&cluster_identity()).unwrap();
                raft = directory.raft();
            }
            let mut batch = RaftBatch::new();
            for _ in 0..=rng.below(6) {
                let group = groups[usize::try_from(rng.below(5)).unwrap()];
                random_change(&mut rng, group, models.get_mut(&group).unwrap(), &mut batch);
            }
            raft.write(batch).unwrap();
            match rng.below(16) {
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
                // After a rotation, a background thread purges the oldest segment, and also writes updates
                // from later segments to the database.
                2..=6 if round >= FORMAT_1_ROUNDS => rotate_segment(&raft),
                7 if round >= FORMAT_1_ROUNDS => purge_all(&raft),
                _ => {}
            }
            // Read the replicas as a restart would, however far the purge has progressed.
            let found = slots::read_slots(&raft.database).unwrap();
            for (group, model) in &models {
                assert_eq!(
                    found[group].intact(*group).unwrap().last,
                    model.last(),
                    "seed {seed}, round {round}"
                );
                assert_eq!(
                    raft.log_bounds(*group).unwrap(),
                    (model.truncated, model.last()),
                    "seed {seed}, round {round}"
                );
                assert_eq!(
                    all_entries(&raft, *group),
                    model.entries,
                    "seed {seed}, round {round}, group {group}"
                );
                assert_eq!(raft.hard_state(*group).unwrap(), model.hard_state, "seed {seed}, round {round}");
                let is_removed = |replica| raft.is_removed(*group, ReplicaId(replica)).unwrap();
                assert!((R.0..model.replica.0).all(is_removed) && !is_removed(model.replica.0));
            }
        }
        let loaded = raft.load().unwrap();
        assert!(loaded.damaged.is_empty(), "seed {seed}: {:?}", loaded.damaged);
        for (replica, (group, model)) in loaded.replicas.iter().zip(&models) {
            assert_eq!((replica.group, replica.hard_state), (*group, model.hard_state), "seed {seed}");
            assert_eq!(replica.log, LogIndex::from_entries(&model.entries).unwrap(), "seed {seed}");
        }
    }
}
