//! The names of snapshot directories and of the files in them.

use std::path::{Path, PathBuf};

pub(super) const MANIFEST_FILE: &str = "manifest";
pub(super) const DATA_FILE: &str = "data";
/// The file that records the progress of an incoming transfer.
pub(super) const PROGRESS_FILE: &str = "progress";
/// The file, next to a snapshot's RocksDB table files, with the replicated data that the host keeps for the
/// group, such as client sessions.
pub(super) const SESSIONS_FILE: &str = "sessions";

/// The kind of a snapshot directory, as encoded in its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotDir {
    /// A complete snapshot. If two have the same index, the later generation wins.
    Finished { index: u64, generation: u64 },
    /// A snapshot that is being written.
    Writing { number: u64 },
    /// A snapshot that is being received.
    Incoming { index: u64, term: u64 },
    /// A snapshot that is being removed.
    Removed { number: u64 },
    /// A temporary database through which a snapshot's table files are read.
    Reading { number: u64 },
}

impl SnapshotDir {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let number = |text: &str| text.parse().ok();
        if let Some(rest) = name.strip_prefix("taking-") {
            return Some(Self::Writing { number: number(rest)? });
        }
        if let Some(rest) = name.strip_prefix("removed-") {
            return Some(Self::Removed { number: number(rest)? });
        }
        if let Some(rest) = name.strip_prefix("reading-") {
            return Some(Self::Reading { number: number(rest)? });
        }
        if let Some(rest) = name.strip_prefix("incoming-") {
            let (index, term) = rest.split_once('-')?;
            return Some(Self::Incoming { index: number(index)?, term: number(term)? });
        }
        let (index, generation) = name.split_once('-')?;
        Some(Self::Finished { index: number(index)?, generation: number(generation)? })
    }

    pub(super) fn path(self, group: &Path) -> PathBuf {
        group.join(match self {
            // Zero-padded, so that a directory listing is ordered by index.
            Self::Finished { index, generation } => format!("{index:020}-{generation}"),
            Self::Writing { number } => format!("taking-{number}"),
            Self::Incoming { index, term } => format!("incoming-{index}-{term}"),
            Self::Removed { number } => format!("removed-{number}"),
            Self::Reading { number } => format!("reading-{number}"),
        })
    }
}

/// The name of a table file.
pub(super) fn table_file_name(number: usize) -> String {
    format!("{number}.sst")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_names_round_trip() {
        for dir in [
            SnapshotDir::Finished { index: 7, generation: 2 },
            SnapshotDir::Finished { index: u64::MAX, generation: u64::MAX },
            SnapshotDir::Writing { number: 1 },
            SnapshotDir::Incoming { index: 9, term: 3 },
            SnapshotDir::Removed { number: 4 },
            SnapshotDir::Reading { number: 5 },
        ] {
            let path = dir.path(Path::new("group"));
            let name = path.file_name().and_then(|name| name.to_str()).unwrap();
            assert_eq!(SnapshotDir::parse(name), Some(dir));
        }
    }

    #[test]
    fn unrelated_names_are_not_parsed() {
        for name in
            ["", "-", "7", "7-", "-7", "a-b", "taking-", "incoming-7", "lost+found", "18446744073709551616-1"]
        {
            assert_eq!(SnapshotDir::parse(name), None, "{name}");
        }
    }
}
