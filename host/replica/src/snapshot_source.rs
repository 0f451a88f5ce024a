//! Opens a replica's snapshots, and checks their headers against the running plugin.

use crate::{
    ReplicaFault, ReplicaStart,
    ports::{HostFault, SnapshotHeader},
};
use std::io::Read;

type Opened = (SnapshotHeader, Box<dyn Read + Send>);

/// Opens a snapshot, and checks that its index, machine kind, plugin and state version are the expected ones.
pub(crate) fn open_snapshot(start: &ReplicaStart, index: u64) -> Result<Opened, ReplicaFault> {
    checked(start, index, start.snapshots.open(index))
}

/// Like [`open_snapshot`], for a caller that needs only the plugin's state.
pub(crate) fn open_state(start: &ReplicaStart, index: u64) -> Result<Opened, ReplicaFault> {
    checked(start, index, start.snapshots.open_state(index))
}

fn checked(
    start: &ReplicaStart,
    index: u64,
    opened: Result<Opened, HostFault>,
) -> Result<Opened, ReplicaFault> {
    let (header, source) = opened.map_err(ReplicaFault::while_doing("opening a snapshot"))?;
    if header.point.index != index {
        let found = header.point.index;
        let fault =
            HostFault::because(format!("the snapshot at entry {index} has index {found} in its header"));
        return Err(ReplicaFault::Host { doing: "opening a snapshot", fault });
    }
    let expected = start.header(header.point.clone());
    let of = |header: &SnapshotHeader| (header.kind, header.plugin, header.state_version);
    if of(&header) != of(&expected) {
        return Err(ReplicaFault::SnapshotOfOther { index, found: text(&header), expected: text(&expected) });
    }
    Ok((header, source))
}

fn text(SnapshotHeader { kind, plugin, state_version, .. }: &SnapshotHeader) -> String {
    format!("a {kind} machine of plugin {plugin} with state version {state_version}")
}
