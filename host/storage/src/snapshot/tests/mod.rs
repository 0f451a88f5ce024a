//! Shared helpers for the snapshot tests.

mod damage;
mod incoming;
mod lifecycle;
mod received;
mod sessions;
mod streams;

use super::*;
use crate::{
    DataDirectory, StorageError,
    testing::{Disk, G, TestRng, point},
};
use quorate_replica::ports::{SnapshotHeader, SnapshotInfo, Snapshots};
use quorate_types::{MachineKind, PluginDigest};
use std::{
    io::{Read, Write},
    path::PathBuf,
    sync::Arc,
};

const CHUNK: usize = SNAPSHOT_CHUNK_BYTES as usize;

fn header(index: u64) -> SnapshotHeader {
    SnapshotHeader {
        point: point(index),
        kind: MachineKind::Memory,
        plugin: PluginDigest::of(b"plugin"),
        state_version: 3,
        tail: None,
    }
}

fn content(index: u64, length: usize) -> Vec<u8> {
    let mut rng = TestRng(index);
    // Repeat a random pattern for speed. Its length is prime, so the chunks still differ.
    let pattern = rng.bytes(10_007);
    let mut content = pattern.repeat(length / pattern.len() + 1);
    content.truncate(length);
    content
}

fn take_snapshot(store: &SnapshotStore, index: u64, content: &[u8]) -> SnapshotInfo {
    let mut writer = store.begin(&header(index)).unwrap();
    writer.write_all(content).unwrap();
    writer.finish().unwrap()
}

fn read_snapshot(store: &SnapshotStore, index: u64) -> std::io::Result<Vec<u8>> {
    let mut content = Vec::new();
    store.read(index).unwrap().read_to_end(&mut content)?;
    Ok(content)
}

fn indexes(store: &SnapshotStore) -> Vec<u64> {
    store.list().iter().map(|info| info.header.point.index).collect()
}

fn group_directory(disk: &Disk) -> PathBuf {
    disk.path().join("snapshots").join(G.to_string())
}

fn entry_names(disk: &Disk) -> Vec<String> {
    crate::disk::list_names(&group_directory(disk)).unwrap()
}

fn open_snapshots(disk: &Disk) -> (DataDirectory, Arc<SnapshotStore>) {
    let directory = disk.open();
    let store = directory.snapshots(G).unwrap();
    (directory, store)
}
