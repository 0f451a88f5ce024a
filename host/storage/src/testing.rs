//! Shared test fixtures: temporary disks, simulated crashes, sync failures and file corruption.

use crate::{DataDirectory, NodeIdentity, StorageError, StorageOptions};
use quorate_consensus::Configuration;
use quorate_replica::ports::{AppliedPoint, StateDigest};
use quorate_types::{
    ClusterId, ClusterIdentity, DirectoryId, GroupId, Member, MemberRole, NodeId, ReplicaId,
};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::{fd::AsRawFd, unix::fs::FileExt},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};
use tempfile::TempDir;

pub(crate) const G: GroupId = GroupId(7);
pub(crate) const R: ReplicaId = ReplicaId(71);

pub(crate) fn identity() -> NodeIdentity {
    NodeIdentity { cluster: "test".into(), node: NodeId(1) }
}

/// Returns the identity of a cluster that nodes 1 and 2 bootstrapped.
pub(crate) fn cluster_identity() -> ClusterIdentity {
    let initial_nodes = BTreeMap::from([(NodeId(1), DirectoryId(7)), (NodeId(2), DirectoryId(u64::MAX))]);
    ClusterIdentity { id: ClusterId::derive("test", &initial_nodes), initial_nodes }
}

/// The maximum number of attempts to copy a disk whose files keep changing.
const COPY_ATTEMPTS_MAX: u32 = 1_000;

/// The paths under which a sync will fail, each with the number of syncs that succeed first.
static FAILING_SYNCS: Mutex<BTreeMap<PathBuf, u32>> = Mutex::new(BTreeMap::new());

/// Returns an error if a test has injected a failure for this sync.
pub(crate) fn check_injected_sync_failure(file: &File) -> io::Result<()> {
    let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
    let mut failing = FAILING_SYNCS.lock().unwrap_or_else(PoisonError::into_inner);
    let Some((disk, remaining)) = failing.iter_mut().find(|(disk, _)| path.starts_with(disk)) else {
        return Ok(());
    };
    if *remaining > 0 {
        *remaining -= 1;
        return Ok(());
    }
    let disk = disk.clone();
    failing.remove(&disk);
    Err(io::Error::new(io::ErrorKind::StorageFull, "injected sync failure"))
}

/// A temporary location for a data directory, removed at the end of the test.
pub(crate) struct Disk {
    root: TempDir,
}

impl Disk {
    pub(crate) fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.root.path().join("node")
    }

    pub(crate) fn open(&self) -> DataDirectory {
        self.try_open().unwrap()
    }

    pub(crate) fn try_open(&self) -> Result<DataDirectory, StorageError> {
        let options = StorageOptions { block_cache_bytes: 1 << 20, ..StorageOptions::default() };
        DataDirectory::open_with(self.path(), identity(), &options)
    }

    /// Makes one sync of any file on this disk fail, after `successes` syncs have succeeded.
    pub(crate) fn fail_sync(&self, successes: u32) {
        let disk = self.root.path().to_owned();
        FAILING_SYNCS.lock().unwrap_or_else(PoisonError::into_inner).insert(disk, successes);
    }

    /// Makes the next sync of this file fail.
    pub(crate) fn fail_sync_of(file: PathBuf) {
        FAILING_SYNCS.lock().unwrap_or_else(PoisonError::into_inner).insert(file, 0);
    }

    /// Returns a copy of the disk as it would be if the process were killed now.
    pub(crate) fn crash(&self) -> Self {
        // RocksDB deletes files in the background, so a copy is consistent only if no file changed while it
        // was made.
        for _ in 0..COPY_ATTEMPTS_MAX {
            let before = list_files(&self.path()).ok();
            let copy = Self::new();
            if copy_directory(&self.path(), &copy.path()).is_ok()
                && before.is_some()
                && list_files(&self.path()).ok() == before
            {
                return copy;
            }
        }
        panic!("the files kept changing during the copy")
    }
}

/// Lists all files under a directory with their sizes, sorted. Can fail if files are deleted concurrently.
fn list_files(directory: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let (path, metadata) = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)))?;
        if metadata.is_dir() {
            found.extend(list_files(&path)?);
        } else {
            found.push((path, metadata.len()));
        }
    }
    found.sort();
    Ok(found)
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Returns the sorted paths of the files in a directory whose names end with `suffix`.
pub(crate) fn files(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.to_string_lossy().ends_with(suffix))
        .collect();
    files.sort();
    files
}

/// Flips all bits of a byte.
pub(crate) fn flip(path: &Path, offset: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[offset] ^= 0xFF;
    fs::write(path, bytes).unwrap();
}

/// Writes zeros over a part of a file.
pub(crate) fn zero_range(path: &Path, from: u64, to: u64) {
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(&vec![0; usize::try_from(to - from).unwrap()], from).unwrap();
}

/// Returns the length of the intact records at the start of a write-ahead file.
pub(crate) fn intact_records_bytes(path: &Path) -> u64 {
    let broken = crate::log_file::LogFile::read(path).unwrap().broken;
    broken.map_or_else(|| fs::metadata(path).unwrap().len(), |broken| broken.offset)
}

pub(crate) fn members(replicas: &[u64]) -> Vec<Member> {
    let member = |replica: &u64| Member {
        replica: ReplicaId(*replica),
        node: NodeId(replica % 10),
        role: MemberRole::Voter,
    };
    replicas.iter().map(member).collect()
}

pub(crate) fn point(index: u64) -> AppliedPoint {
    AppliedPoint {
        attested: None,
        index,
        term: 2,
        time_ms: index * 10,
        digest: StateDigest([u8::try_from(index % 256).unwrap(); 32]),
        configuration: Configuration::new(members(&[71, 72, 73])),
        timers: [(index, index * 20)].into_iter().collect(),
        ..AppliedPoint::joining()
    }
}

/// A deterministic pseudorandom number generator.
pub(crate) struct TestRng(pub(crate) u64);

impl TestRng {
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        // The xorshift64* algorithm.
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 33) % end
    }

    pub(crate) fn bytes(&mut self, length: usize) -> Vec<u8> {
        (0..length).map(|_| u8::try_from(self.below(256)).unwrap()).collect()
    }
}
