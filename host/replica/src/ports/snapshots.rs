//! Defines the interface through which a replica writes, opens and discards its snapshots.

use super::{AppliedPoint, HostFault};
use quorate_types::{MachineKind, PluginDigest};
use std::io::{Read, Write};

/// The description of a snapshot's content, stored in its manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotHeader {
    /// The applied point as of the last entry in the snapshot, including the membership and the host's
    /// tables.
    pub point: AppliedPoint,
    /// The kind of machine, which determines how the content is loaded.
    pub kind: MachineKind,
    /// The plugin that the state belongs to.
    pub plugin: PluginDigest,
    /// The version of the state's format, as declared by the plugin.
    pub state_version: u32,
    /// If a memory machine saved its state before `point`, describes the log entries in between, which the
    /// snapshot also contains.
    pub tail: Option<Box<SnapshotTail>>,
}

/// Describes a snapshot's tail: the log entries between the state that the plugin saved and the snapshot's
/// own index. Every load replays them, skipping the commands that trapped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotTail {
    /// The applied point at which the plugin saved its state.
    pub saved: AppliedPoint,
    /// The size of the saved state, and thus the offset at which the tail starts.
    pub saved_bytes: u64,
}

/// The header and size of a finished, durable snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    pub header: SnapshotHeader,
    /// The size of the snapshot's content.
    pub bytes: u64,
    /// The part of `bytes` that holds the host's tables.
    pub table_bytes: u64,
}

/// The local snapshots of one replica.
///
/// There is at most one snapshot per index. A visible snapshot is always complete: it appears atomically,
/// either in [`SnapshotWriter::finish`] or once the last chunk from a peer has been verified.
pub trait Snapshots: Send + Sync {
    /// Starts writing a snapshot. Once finished, it replaces any existing snapshot at the same index.
    fn begin(&self, header: &SnapshotHeader) -> Result<Box<dyn SnapshotWriter>, HostFault>;

    /// Returns the snapshot with the highest index. Its header may omit the host's tables, such as sessions
    /// and retained events.
    fn newest(&self) -> Result<Option<SnapshotInfo>, HostFault>;

    /// Returns the size of the newest snapshot. Called frequently, so it should be cheap.
    fn newest_bytes(&self) -> Result<Option<u64>, HostFault> {
        Ok(self.newest()?.map(|newest| newest.bytes))
    }

    /// Opens the snapshot at `index`, including its tables. A missing snapshot is a fault. The reader must
    /// return an error for damaged content, at the latest when it reaches the end.
    fn open(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault>;

    /// Like [`open`](Self::open), but may omit the tables, which can be far larger than the plugin's state.
    fn open_state(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        self.open(index)
    }

    /// Removes the snapshot at `index`, if it exists.
    fn discard(&self, index: u64) -> Result<(), HostFault>;

    /// Removes all snapshots up to and including this index, and any damaged ones. They may reappear after a
    /// power failure.
    fn discard_through(&self, index: u64) -> Result<(), HostFault>;
}

/// A snapshot that is being written. Dropping an unfinished writer deletes the partial snapshot.
pub trait SnapshotWriter: Write + Send {
    /// Returns a reader over the bytes written so far.
    fn read_back(&mut self) -> Result<Box<dyn Read + Send>, HostFault>;

    /// Replaces the header that will be stored in the manifest.
    fn set_header(&mut self, header: &SnapshotHeader);

    /// Makes the snapshot durable, and then visible.
    fn finish(self: Box<Self>) -> Result<SnapshotInfo, HostFault>;
}
