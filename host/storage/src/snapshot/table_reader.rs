//! Reads a snapshot that is stored as RocksDB table files.

use super::{
    group_directory::{GroupDirectory, damaged},
    manifest::{Manifest, TableFiles},
    snapshot_dir::table_file_name,
};
use crate::{
    StorageError,
    disk::{create_directory, remove_directory},
    state::{DataKeys, OpenDatabase, View, ingest},
};
use bytes::Bytes;
use quorate_replica::{StoreStream, ports::HostFault};
use rocksdb::Cache;
use std::{
    fmt, fs,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The size of the block cache, which is small because each block is read only once.
const CACHE_BYTES: usize = 4 << 20;
/// The number of bytes read from the stream at a time.
const READ_BYTES: usize = 1 << 20;

/// Reads a snapshot that is stored as table files, in the stream format in which it was received. It holds
/// hard links to the files, so reading continues to work if the snapshot is removed.
pub(super) struct TableReader {
    manifest: Arc<Manifest>,
    /// Opened on the first read, because most callers only need the snapshot's header.
    stream: Option<StoreStream>,
    store: Arc<GroupDirectory>,
    directory: PathBuf,
    offset: u64,
    buffered: Bytes,
}

impl TableReader {
    pub(super) fn open(
        store: &Arc<GroupDirectory>,
        manifest: Arc<Manifest>,
        from: &Path,
        tables: &TableFiles,
    ) -> Result<Self, StorageError> {
        let directory = store.new_reader_directory();
        let reader = Self {
            manifest,
            stream: None,
            store: store.clone(),
            directory,
            offset: 0,
            buffered: Bytes::new(),
        };
        create_directory(&reader.directory)?;
        for number in 0..tables.sizes.len() {
            let (from, to) =
                (from.join(table_file_name(number)), reader.directory.join(table_file_name(number)));
            fs::hard_link(&from, to).map_err(StorageError::io("link", &from))?;
        }
        Ok(reader)
    }

    fn fill_buffer(&mut self) -> Result<(), HostFault> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.open_stream()?,
        };
        self.buffered = stream.read_at(self.offset, READ_BYTES)?;
        self.offset = self.offset.saturating_add(u64::try_from(self.buffered.len()).unwrap_or(u64::MAX));
        self.stream = Some(stream);
        Ok(())
    }

    fn open_stream(&self) -> Result<StoreStream, StorageError> {
        let super::manifest::DataForm::Tables(tables) = &self.manifest.form else {
            return Err(damaged(&self.manifest, "it is not stored as tables"));
        };
        let cache = Cache::new_lru_cache(CACHE_BYTES);
        let lock = self.store.directory_lock();
        let database = Arc::new(OpenDatabase::open_scratch(&self.directory.join("database"), &cache, lock)?);
        let paths =
            (0..tables.sizes.len()).map(|number| self.directory.join(table_file_name(number))).collect();
        ingest(&database, paths)?;
        let group = self.store.group;
        let view = View::with_snapshot(database, group, DataKeys::new(group, tables.incarnation));
        Ok(StoreStream::new(self.manifest.info.header.clone(), Arc::new(view)))
    }
}

impl Read for TableReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.buffered.is_empty() && !buffer.is_empty() {
            self.fill_buffer().map_err(|fault| {
                // Callers detect a damaged snapshot by this kind of fault, so use it for every database
                // error.
                let damage = HostFault::from(damaged(&self.manifest, fault.to_string()));
                io::Error::new(io::ErrorKind::InvalidData, damage)
            })?;
        }
        let bytes = self.buffered.split_to(self.buffered.len().min(buffer.len()));
        buffer[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }
}

impl Drop for TableReader {
    fn drop(&mut self) {
        self.stream = None;
        if let Err(error) = remove_directory(&self.directory) {
            tracing::warn!(%error, "failed to remove temporary snapshot files; they will be removed at the next \
                start");
        }
    }
}

impl fmt::Debug for TableReader {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("TableReader").field("directory", &self.directory).finish_non_exhaustive()
    }
}
