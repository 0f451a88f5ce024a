//! Syncs large files incrementally while they are written, so that they do not delay the Raft log's syncs.

use crate::disk::sync;
use std::{
    fs::File,
    io::{self, Write},
    mem,
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread,
};

/// The number of bytes written between background syncs.
///
/// A concurrent small synced write, such as the Raft log's, queues behind these bytes, so the value is small.
/// Syncing chunks of this size is nearly as fast as syncing the whole file at once.
pub(crate) const SYNC_INTERVAL_BYTES: u64 = 2 << 20;

/// Syncs one file at a time on a dedicated thread.
#[derive(Debug, Default)]
pub(crate) struct BackgroundSync {
    /// Started by the first sync.
    thread: Option<SyncThread>,
    is_busy: bool,
}

/// The handle of the sync thread, which exits when this is dropped.
#[derive(Debug)]
struct SyncThread {
    files: SyncSender<File>,
    results: Receiver<io::Result<()>>,
}

impl SyncThread {
    fn start() -> io::Result<Self> {
        let (files, file_receiver) = sync_channel::<File>(1);
        let (result_sender, results) = sync_channel(1);
        let work = move || {
            while let Ok(file) = file_receiver.recv() {
                if result_sender.send(sync(&file)).is_err() {
                    return;
                }
            }
        };
        thread::Builder::new().name("file-sync".to_owned()).spawn(work)?;
        Ok(Self { files, results })
    }
}

fn thread_exited_error() -> io::Error {
    io::Error::other("the file sync thread failed")
}

impl BackgroundSync {
    /// Waits for the previous sync, and then starts syncing `file`.
    pub(crate) fn start_sync(&mut self, file: File) -> io::Result<()> {
        self.wait()?;
        let thread = match &mut self.thread {
            Some(thread) => thread,
            none => none.insert(SyncThread::start()?),
        };
        thread.files.send(file).map_err(|_| thread_exited_error())?;
        self.is_busy = true;
        Ok(())
    }

    /// Waits for the sync in progress, if any, and returns its result.
    pub(crate) fn wait(&mut self) -> io::Result<()> {
        if !mem::take(&mut self.is_busy) {
            return Ok(());
        }
        self.thread
            .as_ref()
            .and_then(|thread| thread.results.recv().ok())
            .unwrap_or_else(|| Err(thread_exited_error()))
    }
}

/// A large file that is synced while it is being written.
///
/// A single sync at the end would occupy the disk for seconds, and delay the Raft log's synced writes, for
/// which clients wait. It would also leave the writer idle. Instead, a thread syncs the written data while
/// more arrives, so at most about twice [`SYNC_INTERVAL_BYTES`] are unsynced.
#[derive(Debug)]
pub(crate) struct IncrementalSyncFile {
    file: File,
    unsynced_bytes: u64,
    background: BackgroundSync,
    has_failed: bool,
}

impl IncrementalSyncFile {
    pub(crate) fn new(file: File) -> Self {
        Self { file, unsynced_bytes: 0, background: BackgroundSync::default(), has_failed: false }
    }

    /// The underlying file, for reading, truncating or seeking. Write only through
    /// [`write_all`](Self::write_all).
    pub(crate) fn file(&mut self) -> &mut File {
        &mut self.file
    }

    /// Whether a write or a sync has failed. The contents on disk are then unknown, and all further
    /// operations fail.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }

    pub(crate) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.run_unless_failed(|this| {
            this.file.write_all(bytes)?;
            this.unsynced_bytes =
                this.unsynced_bytes.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
            if this.unsynced_bytes >= SYNC_INTERVAL_BYTES {
                this.background.start_sync(this.file.try_clone()?)?;
                this.unsynced_bytes = 0;
            }
            Ok(())
        })
    }

    /// Makes all written data durable.
    pub(crate) fn sync_all(&mut self) -> io::Result<()> {
        self.run_unless_failed(|this| {
            this.background.wait()?;
            sync(&this.file)
        })
    }

    fn run_unless_failed(&mut self, step: impl FnOnce(&mut Self) -> io::Result<()>) -> io::Result<()> {
        if self.has_failed {
            return Err(io::Error::other("an earlier write or sync of the file failed"));
        }
        let result = step(self);
        self.has_failed = result.is_err();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::fd::OwnedFd};

    #[test]
    fn writes_of_any_size_reach_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let mut file = IncrementalSyncFile::new(File::create(&path).unwrap());
        let mut expected = Vec::new();
        for (number, bytes) in [0, 1, 5 << 20, 9 << 20, 3, 17 << 20].into_iter().enumerate() {
            let chunk = vec![u8::try_from(number).unwrap(); bytes];
            file.write_all(&chunk).unwrap();
            expected.extend_from_slice(&chunk);
        }
        file.sync_all().unwrap();
        assert!(fs::read(path).unwrap() == expected);
    }

    #[test]
    fn failed_sync_fails_all_later_operations() {
        let disk = crate::testing::Disk::new();
        fs::create_dir(disk.path()).unwrap();
        for written in [10, 3 << 20] {
            let mut file = IncrementalSyncFile::new(File::create(disk.path().join("file")).unwrap());
            disk.fail_sync(0);
            file.write_all(&vec![1; written]).unwrap();
            assert!(file.sync_all().is_err() && file.has_failed());
            assert!(file.sync_all().is_err() && file.write_all(b"more").is_err());
        }
    }

    #[test]
    fn background_sync_failure_is_reported_by_the_next_call() {
        let (reader, _writer) = io::pipe().unwrap();
        let pipe = File::from(OwnedFd::from(reader));
        assert!(pipe.sync_data().is_err(), "a pipe cannot be synced");
        let mut background = BackgroundSync::default();
        background.start_sync(pipe.try_clone().unwrap()).unwrap();
        assert!(background.wait().is_err());
        background.wait().unwrap();
        background.start_sync(pipe.try_clone().unwrap()).unwrap();
        assert!(background.start_sync(pipe.try_clone().unwrap()).is_err());
    }
}
