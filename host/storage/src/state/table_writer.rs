//! Writes sorted key-value pairs into RocksDB table files on a background thread.

use super::{database::OpenDatabase, keys::DataKeys};
use crate::{
    StorageError,
    incremental_sync::{BackgroundSync, SYNC_INTERVAL_BYTES},
};
use bytes::Bytes;
use rocksdb::{DBCompressionType, Options, SstFileWriter};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
};

/// The approximate size of the keys and values in one table file.
const TABLE_BYTES: u64 = 32 << 20;
/// The number of pages that can be queued for the writer thread before the producer blocks.
const QUEUED_PAGES_MAX: usize = 4;
/// One table in this many is always compressed, to decide whether compressing the following ones is
/// worthwhile.
const TABLES_PER_COMPRESSION_TRIAL: usize = 16;
/// Compression is worthwhile if it shrinks a table to at most this percentage of its raw size.
const COMPRESSED_PERCENT_MAX: u64 = 80;

/// A batch of pairs in ascending key order.
pub(crate) type Page = Vec<(Bytes, Bytes)>;

/// A completely written table file.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
}

/// Writes pairs into table files that a database can ingest. It uses its own thread, so that writing overlaps
/// with reading and verifying the input, which takes about as long.
pub(crate) struct TableWriter<M> {
    directory: PathBuf,
    /// The channel to the writer thread. `None` once all pairs have been sent.
    pages: Option<SyncSender<(Page, M)>>,
    /// The writer thread. `None` once it has been joined.
    thread: Option<JoinHandle<Result<Vec<Table>, StorageError>>>,
}

impl<M: Send + 'static> TableWriter<M> {
    /// Starts writing into `directory`, which already contains `existing_tables` tables. Calls `on_written`
    /// for each table that has reached the disk, with the marker that the caller passed to `put` with the
    /// table's last page.
    pub(crate) fn begin(
        database: &Arc<OpenDatabase>,
        directory: PathBuf,
        data: DataKeys,
        existing_tables: usize,
        on_written: impl FnMut(&Table, M) -> Result<(), StorageError> + Send + 'static,
    ) -> Result<Self, StorageError> {
        let (pages, receiver) = sync_channel(QUEUED_PAGES_MAX);
        let (database, target) = (database.clone(), directory.clone());
        let handle = thread::Builder::new()
            .name("load-writer".to_owned())
            .spawn(move || {
                write_all(&database.table_options, &target, &data, existing_tables, &receiver, on_written)
            })
            .map_err(StorageError::io("start a thread that writes to", &directory))?;
        Ok(Self { directory, pages: Some(pages), thread: Some(handle) })
    }

    /// Appends a page. Returns `false` if the thread has exited early, which means that it failed:
    /// [`close`](Self::close) then returns the error.
    pub(crate) fn put(&self, page: Page, marker: M) -> bool {
        self.pages.as_ref().is_some_and(|pages| pages.send((page, marker)).is_ok())
    }

    /// Ends the input, waits until all pairs are on disk, and returns the tables.
    pub(crate) fn close(&mut self) -> Result<Vec<Table>, StorageError> {
        self.pages = None;
        let write_error = || {
            let source = std::io::Error::other("the writer thread failed");
            StorageError::io("write", &self.directory)(source)
        };
        self.thread.take().and_then(|handle| handle.join().ok()).ok_or_else(write_error)?
    }
}

impl<M> Drop for TableWriter<M> {
    fn drop(&mut self) {
        self.pages = None;
        if let Some(handle) = self.thread.take() {
            // The result is ignored, but the thread must exit before the directory is reused or removed.
            let _ = handle.join();
        }
    }
}

/// Writes pages into tables until the channel is closed.
fn write_all<M>(
    options: &Options,
    directory: &Path,
    data: &DataKeys,
    existing_tables: usize,
    pages: &Receiver<(Page, M)>,
    mut on_written: impl FnMut(&Table, M) -> Result<(), StorageError>,
) -> Result<Vec<Table>, StorageError> {
    let mut uncompressed = options.clone();
    uncompressed.set_compression_type(DBCompressionType::None);
    let mut should_compress = true;
    let mut tables = Vec::new();
    let mut background_sync = BackgroundSync::default();
    while let Ok(first) = pages.recv() {
        let is_trial = tables.len().is_multiple_of(TABLES_PER_COMPRESSION_TRIAL);
        let options = if is_trial || should_compress { options } else { &uncompressed };
        let path = directory.join(format!("{}.sst", existing_tables + tables.len()));
        let (marker, pairs_bytes) = write_table(options, &path, data, first, pages, &mut background_sync)?;
        let bytes = fs::metadata(&path).map_err(StorageError::io("read the metadata of", &path))?.len();
        if is_trial {
            should_compress = bytes.saturating_mul(100) <= pairs_bytes.saturating_mul(COMPRESSED_PERCENT_MAX);
        }
        let table = Table { path, bytes };
        on_written(&table, marker)?;
        tables.push(table);
    }
    Ok(tables)
}

/// Writes one table file, starting with the page `first`. Syncs incrementally, because RocksDB's writer would
/// sync the whole file at the end. Returns the caller's marker (`M`) for the last page, and the uncompressed
/// size of the pairs.
fn write_table<M>(
    options: &Options,
    path: &Path,
    data: &DataKeys,
    first: (Page, M),
    pages: &Receiver<(Page, M)>,
    background_sync: &mut BackgroundSync,
) -> Result<(M, u64), StorageError> {
    let write_error = || StorageError::database("be written", path);
    let sync_error = || StorageError::io("sync", path);
    let mut table = SstFileWriter::create(options);
    table.open(path).map_err(write_error())?;
    let file = File::open(path).map_err(StorageError::io("open", path))?;
    let ((mut page, mut marker), mut bytes, mut synced) = (first, 0_u64, 0);
    loop {
        for (key, value) in &page {
            bytes = bytes.saturating_add(u64::try_from(key.len() + value.len()).unwrap_or(u64::MAX));
            table.put(data.key(key), value).map_err(write_error())?;
            if bytes - synced >= SYNC_INTERVAL_BYTES {
                synced = bytes;
                let file = file.try_clone().map_err(StorageError::io("open", path))?;
                background_sync.start_sync(file).map_err(sync_error())?;
            }
        }
        if bytes >= TABLE_BYTES {
            break;
        }
        match pages.recv() {
            Ok(next) => (page, marker) = next,
            Err(_) => break,
        }
    }
    background_sync.wait().map_err(sync_error())?;
    table.finish().map_err(write_error())?;
    Ok((marker, bytes))
}
