//! Provides handles to the replicas on this node: their shared state, their work queues and their registry.
//! Their workers are in the `applying` module.

mod applied_index;
mod apply_queue;
mod callers;
mod events;
mod local_replica;
mod plugin_log;
mod recent_log;
mod registry;
pub(crate) mod report;
mod schedule;
mod senders;
mod views;
mod witness;

pub(crate) use apply_queue::{ApplyQueue, ApplyWork, LiveWork, StoreState};
pub(crate) use callers::Caller;
pub(crate) use events::{EVENT_DELIVERY_COST, StreamChanges};
pub use events::{EventReceiver, WatchItem};
pub(crate) use local_replica::{LocalReplica, ReplicaProgress, ReplicaShared, ReplicaStores};
pub(crate) use plugin_log::PluginLog;
pub use recent_log::LogRecord;
pub(crate) use registry::Registry;
pub(crate) use schedule::run_schedule;
pub(crate) use senders::NewSenders;
pub(crate) use views::{ReplicaViews, raft_failure_message};
pub(crate) use witness::LocalWitness;
