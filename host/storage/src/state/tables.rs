//! Stages the table files of a large snapshot that is being loaded, and ingests them into the state database.

use super::{
    database::{OpenDatabase, ingest},
    keys::DataKeys,
    table_writer::{Page, Table, TableWriter},
};
use crate::{
    StorageError,
    disk::{create_directory, remove_directory},
};
use std::{
    fs, mem,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The table files of one snapshot that is being loaded. They are written outside the database and then
/// ingested unchanged, so no pair passes through the WAL, a memtable or a compaction.
pub(super) struct StagedTables {
    directory: PathBuf,
    writer: Option<TableWriter<()>>,
    /// The paths of the tables, set once all are on disk.
    paths: Vec<PathBuf>,
}

impl StagedTables {
    /// Starts writing into `directory`, which is emptied first, and removed on drop.
    pub(super) fn begin(
        database: &Arc<OpenDatabase>,
        directory: PathBuf,
        data: DataKeys,
    ) -> Result<Self, StorageError> {
        let mut tables = Self::empty(directory)?;
        tables.writer =
            Some(TableWriter::begin(database, tables.directory.clone(), data, 0, |_: &Table, ()| Ok(()))?);
        Ok(tables)
    }

    /// Stages hard links to existing table files, so that ingestion leaves the originals in place.
    pub(super) fn linked<'a>(
        directory: PathBuf,
        sources: impl IntoIterator<Item = &'a Path>,
    ) -> Result<Self, StorageError> {
        let mut tables = Self::empty(directory)?;
        for (number, from) in sources.into_iter().enumerate() {
            let to = tables.directory.join(format!("{number}.sst"));
            fs::hard_link(from, &to).map_err(StorageError::io("link", from))?;
            tables.paths.push(to);
        }
        Ok(tables)
    }

    fn empty(directory: PathBuf) -> Result<Self, StorageError> {
        remove_directory(&directory)?;
        create_directory(&directory)?;
        Ok(Self { directory, writer: None, paths: Vec::new() })
    }

    /// Appends pairs, whose keys must follow all earlier ones.
    pub(super) fn put(&mut self, page: Page) -> Result<(), StorageError> {
        let is_accepted = self.writer.as_ref().is_some_and(|writer| writer.put(page, ()));
        if is_accepted { Ok(()) } else { self.close() }
    }

    /// Ends the input, and waits until all pairs are on disk.
    pub(super) fn close(&mut self) -> Result<(), StorageError> {
        if let Some(mut writer) = self.writer.take() {
            self.paths = writer.close()?.into_iter().map(|table| table.path).collect();
        }
        Ok(())
    }

    /// Durably ingests the tables into the database.
    pub(super) fn ingest_into(mut self, database: &OpenDatabase) -> Result<(), StorageError> {
        ingest(database, mem::take(&mut self.paths))
    }
}

impl Drop for StagedTables {
    fn drop(&mut self) {
        self.writer = None;
        if let Err(error) = remove_directory(&self.directory) {
            tracing::warn!(%error, "failed to remove the temporary files of a load; they will be removed at the \
                next start");
        }
    }
}
