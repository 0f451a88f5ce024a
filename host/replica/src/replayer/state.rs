//! Describes and streams the state at the end of a replay.

use super::ReplayIdentity;
use crate::{
    StoreStream,
    portable::PairReader,
    ports::{AppliedPoint, HostFault, PendingTimers, SnapshotHeader, StateDigest},
    tables::Tables,
};
use bytes::Bytes;
use quorate_types::{GroupSettings, MachineKind, PluginDigest, RangeState};
use std::{io::Read, sync::Arc};

/// The size of the chunks in which a snapshot is read.
const CHUNK_BYTES: u64 = 1 << 20;

/// Everything that an import needs besides the state's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateSummary {
    /// The kind of machine, which determines the format of the bytes.
    pub kind: MachineKind,
    /// The plugin that the group ran at this index.
    pub plugin: PluginDigest,
    /// The plugin's state version.
    pub state_version: u32,
    /// The execution version and the limits at this index.
    pub settings: GroupSettings,
    /// The pending timers.
    pub timers: PendingTimers,
    /// The retained events, consumers and idempotency keys. Any sessions in these tables are not imported.
    pub tables: Tables,
    /// The bounds, if the group is a range. The state does not include the keys of an outgoing slice.
    pub range: Option<Arc<RangeState>>,
    /// The number of consecutive traps that freezes the group; 0 means never.
    pub freeze_after: u32,
    /// Whether the group was frozen.
    pub is_frozen: bool,
    /// The index of the last recorded entry in the state.
    pub index: u64,
    /// The Raft term of the entry at `index`.
    pub term: u64,
    /// The group's time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The rolling digest at this index.
    pub digest: StateDigest,
}

impl StateSummary {
    /// Summarizes a base that can be imported without a replay. Returns `None` if the base has a tail, that
    /// is, log entries after the saved state.
    #[must_use]
    pub fn from_base(identity: &ReplayIdentity, header: &SnapshotHeader) -> Option<Self> {
        header.tail.is_none().then(|| Self::new(identity, &header.point, header.kind, header.state_version))
    }

    pub(super) fn new(
        identity: &ReplayIdentity,
        point: &AppliedPoint,
        kind: MachineKind,
        state_version: u32,
    ) -> Self {
        Self {
            kind,
            plugin: identity.code_at(point).plugin,
            state_version,
            settings: identity.settings_at(point).clone(),
            timers: point.timers.clone(),
            tables: point.tables.clone(),
            range: point.range.clone(),
            freeze_after: point.poison.freeze_after,
            is_frozen: point.poison.is_frozen(),
            index: point.index,
            term: point.term,
            time_ms: point.time_ms,
            digest: point.digest,
        }
    }
}

/// Streams a state from the replay's scratch storage: raw pairs for a store machine, and the snapshot for a
/// memory machine.
pub struct StateReader(Source);

enum Source {
    Store(Box<PairReader>),
    Snapshot(Box<dyn Read + Send>),
}

impl StateReader {
    pub(super) fn from_store(stream: StoreStream) -> Self {
        Self(Source::Store(Box::new(PairReader::new(stream))))
    }

    pub(super) fn from_snapshot(source: Box<dyn Read + Send>) -> Self {
        Self(Source::Snapshot(source))
    }

    /// Returns the next chunk of about 1 MiB, or `None` at the end.
    ///
    /// # Errors
    /// Fails if the scratch space cannot be read.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, HostFault> {
        match &mut self.0 {
            Source::Store(pairs) => pairs.next_chunk(),
            Source::Snapshot(source) => {
                let mut chunk = Vec::new();
                source.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)?;
                Ok((!chunk.is_empty()).then(|| chunk.into()))
            }
        }
    }
}
