//! Receives the streamed state of a store machine directly into RocksDB table files.

use super::{
    group_directory::{GroupDirectory, check_tables, read_manifest},
    manifest::{DataForm, Manifest, TableFiles},
    snapshot_dir::{MANIFEST_FILE, PROGRESS_FILE, SESSIONS_FILE, table_file_name},
    snapshot_index::Origin,
};
use crate::{
    StorageError,
    disk::{create_directory, list_names, remove_directory, write_file_atomically},
    record::{seal, unseal},
    state::{DataKeys, GroupState, Table, TableWriter},
};
use bytes::{Bytes, BytesMut};
use prost::Message;
use quorate_proto::storage::v1::ReceivedTables;
use quorate_replica::{
    StreamDecoder, StreamPosition,
    ports::{SnapshotHeader, SnapshotInfo},
};
use std::{
    fmt, fs,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The key that is mixed into the checksum of the record of a transfer's progress.
const PROGRESS_KEY: &[u8] = b"quorate received tables";
/// The key that is mixed into the checksum of the sessions file.
const SESSIONS_KEY: &[u8] = b"quorate received sessions";

/// A store machine's state that is being received from a peer as a stream. It is written only once, into
/// table files that the database ingests unchanged, and that then serve as this replica's snapshot.
///
/// If this is dropped before it is finished, the completed table files are retained.
/// [`SnapshotStore::receive_stream`](crate::SnapshotStore::receive_stream) then resumes after them, even
/// after a restart.
pub struct IncomingTables {
    store: Arc<GroupDirectory>,
    state: Arc<GroupState>,
    header: SnapshotHeader,
    /// `None` if a snapshot with the same header is already stored.
    transfer: Option<Transfer>,
}

struct Transfer {
    directory: PathBuf,
    decoder: StreamDecoder,
    writer: TableWriter<StreamPosition>,
    /// The table files completed by earlier transfers, and the generation number (incarnation) of the state,
    /// which prefixes the keys in all the files.
    tables: TableFiles,
    sessions: IncomingSessions,
}

/// The replicated data that the host keeps for the group, such as client sessions. It precedes the streamed
/// state, and is stored in a separate file.
struct IncomingSessions {
    bytes: BytesMut,
    /// The expected size in bytes.
    total: usize,
}

impl IncomingSessions {
    fn is_complete(&self) -> bool {
        self.bytes.len() >= self.total
    }
}

impl IncomingTables {
    pub(super) fn begin(
        store: Arc<GroupDirectory>,
        state: Arc<GroupState>,
        manifest: &Bytes,
    ) -> Result<Self, StorageError> {
        let group = store.group;
        let refused = |reason: String| StorageError::SnapshotRefused { group, reason };
        let manifest = Manifest::read(group, manifest.clone()).map_err(refused)?;
        if manifest.form != DataForm::Stream {
            return Err(refused("expected a streamed snapshot".into()));
        }
        let header = manifest.info.header.clone();
        if store.find(manifest.index()).is_ok_and(|finished| finished.manifest.info.header == header) {
            return Ok(Self { store, state, header, transfer: None });
        }
        store.begin_receiving()?;
        match Transfer::begin(&store, &state, &manifest) {
            Ok(transfer) => Ok(Self { store, state, header, transfer: Some(transfer) }),
            Err(error) => {
                store.lock().is_receiving = false;
                Err(error)
            }
        }
    }

    /// The header of the snapshot being received.
    #[must_use]
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// The number of bytes received so far, which is the offset of the next write. `None` if the snapshot is
    /// already stored.
    #[must_use]
    pub fn received_bytes(&self) -> Option<u64> {
        self.transfer.as_ref().map(Transfer::received_bytes)
    }

    /// Appends `bytes` at `offset`, which must equal [`received_bytes`](Self::received_bytes).
    ///
    /// # Errors
    /// If the offset is wrong, or the bytes cannot be written. Also if they are corrupt, in which case all
    /// received data is discarded.
    pub fn write(&mut self, offset: u64, bytes: &Bytes) -> Result<(), StorageError> {
        let Some(transfer) = &mut self.transfer else { return Ok(()) };
        let expected = transfer.received_bytes();
        if offset != expected {
            return Err(StorageError::ChunkOffsetMismatch { expected, found: offset });
        }
        let mut bytes = bytes.clone();
        transfer.consume_sessions(&mut bytes)?;
        if bytes.is_empty() {
            return Ok(());
        }
        transfer.decoder.push(bytes);
        loop {
            match transfer.decoder.next_block() {
                Ok(None) => return Ok(()),
                Ok(Some(page)) => {
                    if !transfer.writer.put(page, transfer.decoder.position().clone()) {
                        transfer.writer.close()?;
                    }
                }
                Err(fault) => return Err(self.discard(fault.to_string())),
            }
        }
    }

    /// Makes the fully received state durable, and then installs it as a snapshot.
    ///
    /// # Errors
    /// If bytes are missing (the received data is then retained), or the snapshot cannot be installed.
    pub fn finish(mut self) -> Result<SnapshotInfo, StorageError> {
        let Some(transfer) = &mut self.transfer else {
            let index = self.header.point.index;
            return self.store.record_redelivery(index, &self.header).ok_or_else(|| {
                StorageError::SnapshotRefused {
                    group: self.store.group,
                    reason: "the local copy was removed during the transfer; send it again".into(),
                }
            });
        };
        if !transfer.decoder.has_ended() {
            return Err(self.damaged("the stream is incomplete".into()));
        }
        let written = transfer.writer.close()?;
        let mut tables = transfer.tables.clone();
        tables.sizes.extend(written.iter().map(|table| table.bytes));
        let (incarnation, count) = (tables.incarnation, tables.sizes.len());
        let (directory, stream_bytes) = (transfer.directory.clone(), transfer.received_bytes());
        let sessions = transfer.sessions.bytes.split().freeze();
        let (group, header) = (self.store.group, self.header.clone());
        let manifest = Manifest::for_tables(group, header, stream_bytes, sessions.len() as u64, tables);
        let mut point = self.header.point.clone();
        if let Err(fault) = point.tables.decode(sessions) {
            return Err(self.discard(fault.to_string()));
        }
        write_file_atomically(&directory.join(MANIFEST_FILE), &manifest.encoded)?;
        let info = self.store.install(&directory, manifest, Origin::Received { deliveries: 1 })?;
        if let Some((installed, _)) = self.store.tables_at(info.header.point.index) {
            let paths = (0..count).map(|number| installed.join(table_file_name(number))).collect();
            self.state.set_prepared(point, incarnation, paths);
        }
        Ok(info)
    }

    /// Discards the corrupt received data, so that the next transfer starts over. Returns the error to
    /// report.
    fn discard(&mut self, detail: String) -> StorageError {
        let damaged = self.damaged(detail);
        if let Some(Transfer { directory, writer, .. }) = &mut self.transfer {
            // The result is irrelevant, because the files are deleted next.
            let _ = writer.close();
            if let Err(error) = remove_directory(directory) {
                return error;
            }
        }
        damaged
    }

    fn damaged(&self, detail: String) -> StorageError {
        StorageError::SnapshotDamaged { group: self.store.group, index: self.header.point.index, detail }
    }
}

impl Transfer {
    /// Resumes an earlier transfer of the same snapshot, or starts a new one.
    fn begin(store: &GroupDirectory, state: &GroupState, manifest: &Manifest) -> Result<Self, StorageError> {
        let directory = store.incoming_directory(manifest)?;
        let incarnation = state.incarnation_for(manifest.index())?;
        let is_same_snapshot = read_manifest(&directory, store.group)
            .is_ok_and(|previous| previous.form == DataForm::Stream && previous.info == manifest.info);
        let resumable = if is_same_snapshot { read_progress(&directory, incarnation) } else { None };
        let total = usize::try_from(manifest.sessions_bytes).unwrap_or(usize::MAX);
        let resumable = resumable.zip(read_sessions(&directory, total));
        let (tables, position, bytes) = match resumable {
            Some(((tables, position), sessions)) => {
                remove_unfinished(&directory, tables.sizes.len())?;
                (tables, position, sessions)
            }
            None => {
                remove_directory(&directory)?;
                create_directory(&directory)?;
                write_file_atomically(&directory.join(MANIFEST_FILE), &manifest.encoded)?;
                (TableFiles { incarnation, sizes: Vec::new() }, StreamPosition::default(), BytesMut::new())
            }
        };
        let (mut completed, progress_directory) = (tables.clone(), directory.clone());
        let save_progress = move |table: &Table, position: StreamPosition| {
            completed.sizes.push(table.bytes);
            write_file_atomically(
                &progress_directory.join(PROGRESS_FILE),
                &encode_progress(&completed, &position),
            )
        };
        let data = DataKeys::new(store.group, incarnation);
        let writer =
            TableWriter::begin(state.database(), directory.clone(), data, tables.sizes.len(), save_progress)?;
        let sessions = IncomingSessions { bytes, total };
        Ok(Self { directory, decoder: StreamDecoder::new(position), writer, tables, sessions })
    }

    fn received_bytes(&self) -> u64 {
        self.decoder.received().saturating_add(self.sessions.bytes.len() as u64)
    }

    /// Splits the session data off the front of `bytes`. It is made durable before any of the stream is
    /// written.
    fn consume_sessions(&mut self, bytes: &mut Bytes) -> Result<(), StorageError> {
        let Self { sessions, directory, .. } = self;
        if sessions.is_complete() {
            return Ok(());
        }
        let missing = sessions.total - sessions.bytes.len();
        sessions.bytes.extend_from_slice(&bytes.split_to(missing.min(bytes.len())));
        if sessions.is_complete() {
            write_file_atomically(&directory.join(SESSIONS_FILE), &seal(SESSIONS_KEY, &[&sessions.bytes]))?;
        }
        Ok(())
    }
}

/// Reads the sessions file next to the table files. Returns `None` unless it is intact and holds `total`
/// bytes.
pub(super) fn read_sessions(directory: &Path, total: usize) -> Option<BytesMut> {
    if total == 0 {
        return Some(BytesMut::new());
    }
    let record = fs::read(directory.join(SESSIONS_FILE)).ok()?;
    let sessions = unseal(SESSIONS_KEY, &record).ok()?;
    (sessions.len() == total).then(|| sessions.into())
}

fn encode_progress(tables: &TableFiles, position: &StreamPosition) -> Vec<u8> {
    let message = ReceivedTables {
        table_bytes: tables.sizes.clone(),
        incarnation: tables.incarnation,
        offset: position.offset,
        pairs: position.pairs,
        checksum: position.checksum,
        last_key: position.last_key.clone(),
    };
    seal(PROGRESS_KEY, &[&message.encode_to_vec()])
}

/// Reads an earlier transfer's progress. Returns `None` if that transfer cannot be resumed.
fn read_progress(directory: &Path, incarnation: u64) -> Option<(TableFiles, StreamPosition)> {
    let record = fs::read(directory.join(PROGRESS_FILE)).ok()?;
    let message = ReceivedTables::decode(unseal(PROGRESS_KEY, &record).ok()?).ok()?;
    let tables = TableFiles { incarnation: message.incarnation, sizes: message.table_bytes };
    let is_resumable = tables.incarnation == incarnation && check_tables(directory, &tables.sizes).is_ok();
    let ReceivedTables { offset, pairs, checksum, last_key, .. } = message;
    is_resumable.then_some((tables, StreamPosition { offset, pairs, checksum, last_key }))
}

/// Removes the files that an earlier transfer wrote after its last complete table.
fn remove_unfinished(directory: &Path, tables: usize) -> Result<(), StorageError> {
    let complete_files: Vec<String> = (0..tables).map(table_file_name).collect();
    for name in list_names(directory)? {
        let path = directory.join(&name);
        if ![MANIFEST_FILE, PROGRESS_FILE, SESSIONS_FILE].contains(&&*name) && !complete_files.contains(&name)
        {
            fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
        }
    }
    Ok(())
}

impl Drop for IncomingTables {
    fn drop(&mut self) {
        if let Some(transfer) = self.transfer.take() {
            // Dropping the transfer waits until the current table file is written, so that the next transfer
            // can resume after that file.
            drop(transfer);
            self.store.lock().is_receiving = false;
        }
    }
}

impl fmt::Debug for IncomingTables {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let received = self.received_bytes();
        formatter.debug_struct("IncomingTables").field("received", &received).finish_non_exhaustive()
    }
}
