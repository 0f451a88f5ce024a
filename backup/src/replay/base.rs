//! Reads an archived base in the form that the replayer needs.

use super::ReplayContext;
use crate::{
    BackupError, Task,
    archive::{Archive, Base, StateReader},
    plan::{BaseName, History},
};
use bytes::{Buf, Bytes};
use quorate_proto::errors;
use quorate_replica::{
    portable::decode_header,
    ports::{GroupInfo, SnapshotHeader},
    replayer::ReplayIdentity,
};
use quorate_types::{ExecutionVersion, GroupSettings, PluginDigest};
use std::{
    fmt::Display,
    io::{self, Read},
};

/// A base whose header and settings have been decoded and validated.
pub(super) struct DecodedBase {
    pub(super) stored: Base,
    pub(super) header: SnapshotHeader,
    pub(super) identity: ReplayIdentity,
}

impl DecodedBase {
    /// Reads the newest base from which `index` can be reached.
    pub(super) async fn for_index(
        archive: &Archive,
        history: &History,
        index: u64,
    ) -> Result<Self, BackupError> {
        Self::read(archive, history, base_for(history, index)?).await
    }

    pub(super) async fn read(
        archive: &Archive,
        history: &History,
        name: BaseName,
    ) -> Result<Self, BackupError> {
        let stored = archive.read_base(&history.id, name).await?;
        let header = stored.header().await?;
        let read_error = |kind, cause: &dyn Display| {
            BackupError::new(
                kind,
                format!("cannot read the base at index {} of {}: {cause}", name.index, history.id),
            )
            .in_base(&history.id, name)
        };
        let corrupt = |cause: &dyn Display| read_error(errors::ARCHIVE_CORRUPT, cause);
        let header = decode_header(header).map_err(|fault| corrupt(&fault))?;
        if header.point.index != name.index {
            return Err(corrupt(&format!("its header has index {}", header.point.index)));
        }
        let description = &stored.description;
        let execution = ExecutionVersion::from_wire(description.initial_execution)
            .map_err(|error| read_error(errors::ARCHIVE_FORMAT_UNSUPPORTED, &error))?;
        let limits = description.initial_limits.ok_or_else(|| corrupt(&"it has no limits"))?.into();
        let identity = ReplayIdentity {
            group: GroupInfo { id: history.id.group, name: history.id.name.logical() },
            initial_plugin: PluginDigest::try_from(&description.initial_plugin[..])
                .map_err(|error| corrupt(&error))?,
            initial_settings: GroupSettings { execution, limits },
        };
        identity.settings_at(&header.point).limits.validate().map_err(|error| corrupt(&error))?;
        Ok(Self { stored, header, identity })
    }
}

pub(super) fn base_for(history: &History, index: u64) -> Result<BaseName, BackupError> {
    history.base_for(index).ok_or_else(|| {
        let message = format!("the archive does not cover index {index} of {}", history.id);
        BackupError::new(errors::BACKUP_POINT_NOT_COVERED, message)
    })
}

/// Returns the older base with which to retry after `error`. Returns the error itself unless a damaged base
/// caused it and the log connects an older base to it.
pub(crate) fn older_base(history: &History, error: &BackupError) -> Result<BaseName, BackupError> {
    let damaged = error.damaged_base().filter(|(id, _)| **id == history.id);
    damaged.and_then(|(_, base)| history.fallback_base(base)).ok_or_else(|| error.clone())
}

/// Returns the warning to show when [`older_base`] replaces a damaged base.
pub(crate) fn fallback_warning(error: &BackupError, older: BaseName) -> String {
    format!("{error}; replaying the log from the older base at index {}", older.index)
}

/// Adapts a base's state to a blocking reader.
pub(super) struct Download<'a> {
    context: &'a ReplayContext,
    reader: StateReader,
    chunk: Bytes,
    task: Task,
    /// The original archive error, saved because conversion to `io::Error` would lose its reason.
    failure: Option<BackupError>,
}

impl<'a> Download<'a> {
    pub(super) fn new(context: &'a ReplayContext, base: &Base, task: Task) -> Self {
        Self { context, reader: base.read_state(), chunk: Bytes::new(), task, failure: None }
    }

    /// Returns the archive's error if a read failed.
    pub(super) fn finish(self) -> Result<(), BackupError> {
        self.failure.map_or(Ok(()), Err)
    }
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.context.wait(self.reader.next()).flatten() {
                Ok(Some(chunk)) => self.chunk = chunk,
                Ok(None) => return Ok(0),
                Err(error) => return Err(io::Error::other(self.failure.insert(error).to_string())),
            }
            self.task.advance(self.chunk.len() as u64);
        }
        (&mut self.chunk).reader().read(buffer)
    }
}
