//! Reads a snapshot that is stored as RocksDB table files.

use super::{
    group_folder::{GroupFolder, damaged},
    manifest::{Manifest, TableFiles},
    snapshot_dir::table,
};
use crate::{
    StorageError,
    disk::{create_folder, remove_folder},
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
const PART_BYTES: usize = 1 << 20;

/// Reads a snapshot that is stored as table files, in the stream format in which it was received. It holds
/// hard links to the files, so reading continues to work if the snapshot is removed.
pub(super) struct TableReader {
    manifest: Arc<Manifest>,
    /// Opened on the first read, because most callers only need the snapshot's header.
    stream: Option<StoreStream>,
    store: Arc<GroupFolder>,
    folder: PathBuf,
    offset: u64,
    part: Bytes,
}

impl TableReader {
    pub(super) fn open(
        store: &Arc<GroupFolder>,
        manifest: Arc<Manifest>,
        from: &Path,
        tables: &TableFiles,
    ) -> Result<Self, StorageError> {
        let folder = store.reading_folder();
        let reader =
            Self { manifest, stream: None, store: store.clone(), folder, offset: 0, part: Bytes::new() };
        create_folder(&reader.folder)?;
        for number in 0..tables.bytes.len() {
            let (from, to) = (from.join(table(number)), reader.folder.join(table(number)));
            fs::hard_link(&from, to).map_err(StorageError::io("link", &from))?;
        }
        Ok(reader)
    }

    fn next_part(&mut self) -> Result<(), HostFault> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.begin()?,
        };
        self.part = stream.read_at(self.offset, PART_BYTES)?;
        self.offset = self.offset.saturating_add(u64::try_from(self.part.len()).unwrap_or(u64::MAX));
        self.stream = Some(stream);
        Ok(())
    }

    fn begin(&self) -> Result<StoreStream, StorageError> {
        let super::manifest::Form::Tables(tables) = &self.manifest.form else {
            return Err(damaged(&self.manifest, "it is not stored as tables"));
        };
        let cache = Cache::new_lru_cache(CACHE_BYTES);
        let lock = self.store.folder_lock();
        let database = Arc::new(OpenDatabase::to_look_into(&self.folder.join("database"), &cache, lock)?);
        let paths = (0..tables.bytes.len()).map(|number| self.folder.join(table(number))).collect();
        ingest(&database, paths)?;
        let group = self.store.group;
        let view = View::of_now(database, group, DataKeys::new(group, tables.incarnation));
        Ok(StoreStream::new(self.manifest.info.header.clone(), Arc::new(view)))
    }
}

impl Read for TableReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.is_empty() && !buffer.is_empty() {
            self.next_part().map_err(|fault| {
                // Callers detect a damaged snapshot by this kind of fault, so use it for every database
                // error.
                let damage = HostFault::from(damaged(&self.manifest, fault.to_string()));
                io::Error::new(io::ErrorKind::InvalidData, damage)
            })?;
        }
        let given = self.part.split_to(self.part.len().min(buffer.len()));
        buffer[..given.len()].copy_from_slice(&given);
        Ok(given.len())
    }
}

impl Drop for TableReader {
    fn drop(&mut self) {
        self.stream = None;
        if let Err(error) = remove_folder(&self.folder) {
            tracing::warn!(%error, "failed to remove temporary snapshot files; they will be removed at the next \
                start");
        }
    }
}

impl fmt::Debug for TableReader {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("TableReader").field("folder", &self.folder).finish_non_exhaustive()
    }
}
