//! The decision logic of a node, as pure code without threads, clocks, disks or sockets.
//!
//! The server's runtime and the simulator both pass in events and execute the returned effects, so no
//! decision is implemented twice.

mod admission;
pub mod applying;
pub mod backup;
mod bootstrap;
pub mod control;
mod delivery;
pub mod finalization;
mod leader_transfer;
pub mod importing;
mod isolation;
mod lifecycle;
mod log_scheduler;
mod log_writer;
pub mod monitoring;
mod observing;
pub mod opening;
pub mod ordinal;
pub mod placement;
pub mod planted;
pub mod quotas;
mod refusals;
pub mod requests;
pub mod resharding;
mod permissions;
mod incarnations;
pub mod watching;

pub use admission::{recognize_peer, admit_peer};
pub use bootstrap::{ProbeResponses, Bootstrap, BootstrapStep, BootstrapWait, ProbeError};
pub use delivery::{Delivery, HeldReplicas, SnapshotDecision, route_message, receive_snapshot, waiting_requests};
pub use leader_transfer::successor_on_shutdown;
pub use isolation::Isolation;
pub use lifecycle::{LifecycleTracker, RoleChange, LeaderTerm};
pub use log_scheduler::LogScheduler;
pub use log_writer::{LogWork, LogWriter, RefusedWrite, WriteOutcome};
pub use observing::{ObserveEffect, ObserverDriver, QueryOutcome};
pub use refusals::RefusalBuffer;
pub use permissions::PermissionsAge;
pub use incarnations::Incarnations;
