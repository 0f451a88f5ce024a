//! Lists the snapshots in a data directory.

use std::{fs, path::Path};

/// The log indexes of a group's complete snapshots, in ascending order. The node may be running.
#[must_use]
pub fn snapshot_indexes(data_directory: &Path, group: u64) -> Vec<u64> {
    let entries =
        fs::read_dir(data_directory.join(format!("snapshots/{group}"))).into_iter().flatten().flatten();
    let mut indexes: Vec<u64> =
        entries.filter_map(|entry| entry.file_name().to_str()?.split_once('-')?.0.parse().ok()).collect();
    indexes.sort_unstable();
    indexes
}
