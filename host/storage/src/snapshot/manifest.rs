//! Encodes and validates snapshot manifests, which describe a snapshot's header, storage form and checksums.

use crate::record::{seal, unseal};
use bytes::Bytes;
use prost::Message;
use quorate_proto::storage::v1::{SnapshotManifest, snapshot_manifest};
use quorate_replica::ports::{AppliedPoint, SnapshotHeader, SnapshotInfo, SnapshotTail};
use quorate_types::{GroupId, MachineKind, PluginDigest};

/// The size of the chunks in which a snapshot's data is checksummed.
pub const SNAPSHOT_CHUNK_BYTES: u32 = 1 << 20;
/// The maximum size of a manifest. With one checksum per chunk, this is enough for a terabyte of data.
pub const MANIFEST_BYTES_MAX: usize = 5 << 20;

/// The largest chunk size that is accepted. Another node's build may use a different size.
const CHUNK_BYTES_MAX: u32 = 16 << 20;
/// The maximum size of the session data, which is more than any group's limits allow.
const SESSIONS_BYTES_MAX: u64 = 2 << 30;
/// The key that is mixed into the checksum of a stored manifest.
pub(super) const MANIFEST_KEY: &[u8] = b"quorate snapshot manifest";

/// A validated manifest, together with its encoded bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Manifest {
    pub(super) group: GroupId,
    pub(super) info: SnapshotInfo,
    pub(super) chunk_bytes: u32,
    pub(super) chunk_crc32c: Vec<u32>,
    /// The size of the replicated data that the host keeps for the group, such as client sessions. Depending
    /// on the [`DataForm`], it is at the end of the data file, at the start of the stream, or in a file next
    /// to the table files.
    pub(super) sessions_bytes: u64,
    pub(super) form: DataForm,
    pub(super) encoded: Bytes,
}

/// How a snapshot's data is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DataForm {
    /// A single file, checksummed in chunks.
    File,
    /// Not stored: the data is generated while it is sent.
    Stream,
    Tables(TableFiles),
}

impl DataForm {
    /// Returns how many bytes of the snapshot's data are session data: all `sessions_bytes` for a single
    /// file, and 0 for the other forms, which keep the session data separately.
    fn table_bytes(&self, sessions_bytes: u64) -> u64 {
        if *self == Self::File { sessions_bytes } else { 0 }
    }
}

/// The RocksDB table files that hold a state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TableFiles {
    /// The generation number of the group's state, which prefixes the keys in these files. Each load of a
    /// snapshot starts a new generation.
    pub(super) incarnation: u64,
    /// The size of each table file in bytes, in order.
    pub(super) sizes: Vec<u64>,
}

impl Manifest {
    /// Creates the manifest of a data file that is checksummed in chunks of [`SNAPSHOT_CHUNK_BYTES`], and
    /// ends with `sessions_bytes` of session data.
    pub(super) fn new(
        group: GroupId,
        header: SnapshotHeader,
        data_bytes: u64,
        sessions_bytes: u64,
        chunk_crc32c: Vec<u32>,
    ) -> Self {
        Self::with_form(group, header, data_bytes, sessions_bytes, chunk_crc32c, DataForm::File)
    }

    /// Creates the manifest of a state that is streamed without being stored, after `sessions_bytes` of
    /// session data.
    pub(super) fn for_stream(group: GroupId, header: SnapshotHeader, sessions_bytes: u64) -> Self {
        Self::with_form(group, header, 0, sessions_bytes, Vec::new(), DataForm::Stream)
    }

    /// Creates the manifest of a state that was received as a stream of `stream_bytes`, and is stored in
    /// table files.
    pub(super) fn for_tables(
        group: GroupId,
        header: SnapshotHeader,
        stream_bytes: u64,
        sessions_bytes: u64,
        tables: TableFiles,
    ) -> Self {
        Self::with_form(group, header, stream_bytes, sessions_bytes, Vec::new(), DataForm::Tables(tables))
    }

    fn with_form(
        group: GroupId,
        header: SnapshotHeader,
        data_bytes: u64,
        sessions_bytes: u64,
        chunk_crc32c: Vec<u32>,
        form: DataForm,
    ) -> Self {
        let kind = match header.kind {
            MachineKind::Memory => snapshot_manifest::Kind::Memory,
            MachineKind::Store => snapshot_manifest::Kind::Store,
        };
        let message = SnapshotManifest {
            group: group.0,
            index: header.point.index,
            term: header.point.term,
            kind: kind.into(),
            plugin: Bytes::copy_from_slice(header.plugin.as_bytes()),
            state_version: header.state_version,
            applied_point: header.point.encode().into(),
            data_bytes,
            chunk_bytes: SNAPSHOT_CHUNK_BYTES,
            chunk_crc32c: chunk_crc32c.clone(),
            saved_point: header.tail.as_ref().map_or_default(|tail| tail.saved.encode().into()),
            saved_bytes: header.tail.as_ref().map_or(0, |tail| tail.saved_bytes),
            form: match form {
                DataForm::File => snapshot_manifest::Form::Unspecified,
                DataForm::Stream => snapshot_manifest::Form::Stream,
                DataForm::Tables(_) => snapshot_manifest::Form::Tables,
            }
            .into(),
            sessions_bytes,
            table_bytes: if let DataForm::Tables(tables) = &form { tables.sizes.clone() } else { Vec::new() },
            incarnation: if let DataForm::Tables(tables) = &form { tables.incarnation } else { 0 },
        };
        let encoded = seal(MANIFEST_KEY, &[&message.encode_to_vec()]).into();
        let info = SnapshotInfo { header, bytes: data_bytes, table_bytes: form.table_bytes(sessions_bytes) };
        Self { group, info, chunk_bytes: SNAPSHOT_CHUNK_BYTES, chunk_crc32c, sessions_bytes, form, encoded }
    }

    /// Parses and validates a manifest of this group, or returns a description of the problem.
    pub(super) fn read(group: GroupId, bytes: Bytes) -> Result<Self, String> {
        if bytes.len() > MANIFEST_BYTES_MAX {
            return Err(format!(
                "its manifest is {} bytes, which exceeds the limit of {MANIFEST_BYTES_MAX}",
                bytes.len()
            ));
        }
        let message = SnapshotManifest::decode(
            unseal(MANIFEST_KEY, &bytes).map_err(|detail| format!("its manifest: {detail}"))?,
        )
        .map_err(|error| format!("its manifest cannot be read: {error}"))?;
        if message.group != group.0 {
            return Err(format!("its manifest is for group {}", message.group));
        }
        let kind = match message.kind() {
            snapshot_manifest::Kind::Memory => MachineKind::Memory,
            snapshot_manifest::Kind::Store => MachineKind::Store,
            snapshot_manifest::Kind::Unspecified => {
                return Err("its machine kind is not supported by this version".into());
            }
        };
        let plugin = PluginDigest::try_from(message.plugin.as_ref()).map_err(|error| error.to_string())?;
        let point = AppliedPoint::decode(&message.applied_point).map_err(|fault| fault.to_string())?;
        if (point.index, point.term) != (message.index, message.term) {
            return Err("its manifest has conflicting log positions".into());
        }
        let tail = if message.saved_point.is_empty() {
            None
        } else {
            let saved = AppliedPoint::decode(&message.saved_point).map_err(|fault| fault.to_string())?;
            if saved.index >= point.index || message.saved_bytes > message.data_bytes {
                return Err("its manifest declares more saved bytes than the data contains".into());
            }
            Some(Box::new(SnapshotTail { saved, saved_bytes: message.saved_bytes }))
        };
        if message.chunk_bytes == 0 || message.chunk_bytes > CHUNK_BYTES_MAX {
            return Err(format!("invalid chunk size of {} bytes", message.chunk_bytes));
        }
        let form = match snapshot_manifest::Form::try_from(message.form) {
            Ok(snapshot_manifest::Form::Unspecified) => DataForm::File,
            Ok(snapshot_manifest::Form::Stream) => DataForm::Stream,
            Ok(snapshot_manifest::Form::Tables) => {
                DataForm::Tables(TableFiles { incarnation: message.incarnation, sizes: message.table_bytes })
            }
            Err(_) => return Err("its data format is not supported by this version".into()),
        };
        if form != DataForm::File && kind != MachineKind::Store {
            return Err("it belongs to a memory machine, but has the format of a store machine".into());
        }
        let sessions_max = if form == DataForm::File { message.data_bytes } else { SESSIONS_BYTES_MAX };
        if message.sessions_bytes > sessions_max {
            return Err("its manifest declares too much session data".into());
        }
        let chunked_bytes = if form == DataForm::File { message.data_bytes } else { 0 };
        let chunks = chunked_bytes.div_ceil(u64::from(message.chunk_bytes));
        if u64::try_from(message.chunk_crc32c.len()) != Ok(chunks) {
            return Err(format!(
                "its manifest has {} checksums for {chunks} chunks",
                message.chunk_crc32c.len()
            ));
        }
        Ok(Self {
            group,
            info: SnapshotInfo {
                header: SnapshotHeader { point, kind, plugin, state_version: message.state_version, tail },
                bytes: message.data_bytes,
                table_bytes: form.table_bytes(message.sessions_bytes),
            },
            chunk_bytes: message.chunk_bytes,
            chunk_crc32c: message.chunk_crc32c,
            sessions_bytes: message.sessions_bytes,
            form,
            encoded: bytes,
        })
    }

    pub(super) fn index(&self) -> u64 {
        self.info.header.point.index
    }

    pub(super) fn term(&self) -> u64 {
        self.info.header.point.term
    }

    /// Returns the chunk that contains `offset`, or `None` past the end of the data.
    pub(super) fn chunk_at(&self, offset: u64) -> Option<Chunk> {
        // The last chunk may be shorter than the others.
        let remaining = self.info.bytes.checked_sub(offset).filter(|remaining| *remaining > 0)?;
        let chunk_bytes = u64::from(self.chunk_bytes);
        let crc32c = *self.chunk_crc32c.get(usize::try_from(offset / chunk_bytes).ok()?)?;
        let within = offset % chunk_bytes;
        let (start, bytes) = (offset - within, usize::try_from(chunk_bytes.min(remaining + within)).ok()?);
        Some(Chunk { start, bytes, crc32c })
    }
}

/// The offset, length and checksum of one chunk of a snapshot's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Chunk {
    pub(super) start: u64,
    pub(super) bytes: usize,
    pub(super) crc32c: u32,
}

impl Chunk {
    pub(super) fn verify(&self, bytes: &[u8]) -> Result<(), String> {
        if crc32c::crc32c(bytes) == self.crc32c {
            return Ok(());
        }
        Err(format!("the {} bytes at offset {} do not match their checksum", bytes.len(), self.start))
    }
}
