//! Opens a replica's snapshots, and checks their headers against the running plugin.

use crate::{
    ReplicaFault, ReplicaStart,
    ports::{HostFault, SnapshotHeader},
};
use std::io::Read;

type OpenedSnapshot = (SnapshotHeader, Box<dyn Read + Send>);

/// Opens a snapshot, and checks that its index, machine kind, plugin and state version are the expected ones.
pub(crate) fn open_snapshot(start: &ReplicaStart, index: u64) -> Result<OpenedSnapshot, ReplicaFault> {
    check_header(start, index, start.snapshots.open(index))
}

/// Like [`open_snapshot`], for a caller that needs only the plugin's state, and not the host's tables.
pub(crate) fn open_state(start: &ReplicaStart, index: u64) -> Result<OpenedSnapshot, ReplicaFault> {
    check_header(start, index, start.snapshots.open_state(index))
}

fn check_header(
    start: &ReplicaStart,
    index: u64,
    opened: Result<OpenedSnapshot, HostFault>,
) -> Result<OpenedSnapshot, ReplicaFault> {
    let (header, source) = opened.map_err(ReplicaFault::context("opening a snapshot"))?;
    if header.point.index != index {
        let found = header.point.index;
        let fault =
            HostFault::from_message(format!("the snapshot at entry {index} has index {found} in its header"));
        return Err(ReplicaFault::Host { operation: "opening a snapshot", fault });
    }
    let expected = start.header(header.point.clone());
    let identity = |header: &SnapshotHeader| (header.kind, header.plugin, header.state_version);
    if identity(&header) != identity(&expected) {
        return Err(ReplicaFault::SnapshotMismatch {
            index,
            found: describe(&header),
            expected: describe(&expected),
        });
    }
    Ok((header, source))
}

fn describe(SnapshotHeader { kind, plugin, state_version, .. }: &SnapshotHeader) -> String {
    format!("a {kind} machine of plugin {plugin} with state version {state_version}")
}
