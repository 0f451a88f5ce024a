//! The replicas on this node: opened from their disks, found by their groups, told when they are due, and
//! shown to those who ask.

mod applied_index;
mod events;
mod local_replica;
mod opening;
mod plugin_log;
mod registry;
mod schedule;
mod snapshot_writing;
mod views;
mod witness;

pub use events::{EventReceiver, EventsSince, WatchItem};
pub(crate) use local_replica::{LocalReplica, ReplicaShared, ReplicaStores};
#[cfg(test)]
pub(crate) use opening::open_stored;
pub(crate) use opening::{OpenError, ReplicaOpener};
pub(crate) use registry::Registry;
pub(crate) use schedule::run_schedule;
#[cfg(test)]
pub(crate) use snapshot_writing::write_durably;
pub(crate) use snapshot_writing::write_snapshot;
pub(crate) use views::ReplicaViews;
pub(crate) use witness::LocalWitness;
