//! The decision logic of a node, as pure code without threads, clocks, disks or sockets.
//!
//! The server's runtime and the simulator both pass in events and execute the returned effects, so no
//! decision is implemented twice.

mod admission;
pub mod applying;
pub mod backup;
mod bootstrap;
pub mod control;
pub mod courier;
mod delivery;
pub mod finalization;
pub mod history;
pub mod importing;
mod incarnations;
mod isolation;
mod jwt_freshness;
mod leader_transfer;
mod leading;
mod lifecycle;
pub mod live;
mod log_scheduler;
mod log_writer;
pub mod monitoring;
mod observing;
pub mod opening;
pub mod ordinal;
mod permissions;
pub mod placement;
pub mod planted;
pub mod quotas;
mod refusals;
pub mod requests;
pub mod resharding;
pub mod storage_admission;
pub mod watching;

pub use admission::{admit_peer, recognize_peer};
pub use bootstrap::{Bootstrap, BootstrapStep, BootstrapWait, ProbeError, ProbeResponses};
pub use delivery::{
    Delivery, HeldReplicas, SnapshotDecision, receive_snapshot, route_message, waiting_requests,
};
pub use incarnations::Incarnations;
pub use isolation::Isolation;
pub use jwt_freshness::{JwtFacts, JwtFreshness};
pub use leader_transfer::successor_on_shutdown;
pub use leading::LeadingReplica;
pub use lifecycle::{LeaderTerm, LifecycleTracker, RoleChange};
pub use log_scheduler::LogScheduler;
pub use log_writer::{LogWork, LogWriter, RefusedWrite, WriteOutcome};
pub use observing::{ObserveEffect, ObserverDriver, QueryOutcome, may_propose};
pub use permissions::PermissionsAge;
pub use refusals::RefusalBuffer;
