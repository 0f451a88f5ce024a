//! Shared helpers for the tests of the Raft store.

mod damage;
mod log;
mod model;
mod plugins;
mod replicas;
mod segments;
mod torn_writes;

use super::*;
use crate::testing::{Disk, G, R, TestRng, cluster_identity, members};
use bytes::Bytes;
use quorate_consensus::{LogEntry, LogPoint};
use quorate_types::GroupId;
use std::sync::Arc;

/// Builds entries of one term with these indexes.
fn entries(indexes: impl IntoIterator<Item = u64>, term: u64) -> Vec<LogEntry> {
    let entry =
        |index| LogEntry { index, term, data: Bytes::from(vec![1, 1, u8::try_from(index % 200).unwrap()]) };
    indexes.into_iter().map(entry).collect()
}

fn log_point(index: u64, term: u64) -> LogPoint {
    LogPoint { index, term }
}

/// Builds an entry of term 2 with a payload of `bytes` nonzero bytes.
fn large_entry(index: u64, bytes: usize) -> LogEntry {
    let content = TestRng(index).bytes(bytes.min(1_000)).into_iter().map(|byte| byte | 1).collect::<Vec<_>>();
    let data = [&[1, 1], &content.repeat(bytes.div_ceil(1_000))[..bytes]].concat();
    LogEntry { index, term: 2, data: data.into() }
}

/// Seals the newest segment and starts the next, as if it were full.
fn rotate_segment(raft: &RaftStore) {
    raft.segments.lock().unwrap().as_mut().unwrap().rotate().unwrap();
}

/// Moves everything written so far from the segments into the database.
fn purge_all(raft: &RaftStore) {
    rotate_segment(raft);
    raft.segments.lock().unwrap().as_ref().unwrap().purger().purge_all().unwrap();
}

fn create_store(disk: &Disk, groups: &[GroupId]) -> Arc<RaftStore> {
    disk.open().join(&cluster_identity()).unwrap();
    create_store_without_joining(disk, groups)
}

/// Creates the groups without joining a cluster. A new directory then has format 1, and writes go directly to
/// the database.
fn create_store_without_joining(disk: &Disk, groups: &[GroupId]) -> Arc<RaftStore> {
    let raft = disk.open().raft();
    let mut batch = RaftBatch::new();
    for group in groups {
        batch.create(NewReplica::bootstrap(*group, R, members(&[71, 72, 73])));
    }
    raft.write(batch).unwrap();
    raft
}

fn append(raft: &RaftStore, group: GroupId, entries: Vec<LogEntry>) -> Result<(), crate::StorageError> {
    let mut batch = RaftBatch::new();
    batch.append(group, entries);
    raft.write(batch)
}

fn all_entries(raft: &RaftStore, group: GroupId) -> Vec<LogEntry> {
    let (truncated, last) = raft.log_bounds(group).unwrap();
    if truncated == last {
        return Vec::new();
    }
    raft.entries(group, truncated.index + 1, last.index, usize::MAX).unwrap()
}
