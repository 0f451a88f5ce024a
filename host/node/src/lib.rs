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
mod hand_over;
pub mod importing;
mod isolation;
mod lifecycle;
mod log_turns;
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
mod rights;
mod runs;
pub mod watching;

pub use admission::{recognize_peer, admit_peer};
pub use bootstrap::{ProbeResponses, Bootstrap, BootstrapStep, BootstrapWait, ProbeError};
pub use delivery::{Delivery, HeldReplicas, SnapshotDecision, route_message, receive_snapshot, waiting_requests};
pub use hand_over::successor_at_stop;
pub use isolation::Isolation;
pub use lifecycle::{LifecycleTracker, RoleChange, TermOfLeader};
pub use log_turns::LogTurns;
pub use log_writer::{LogWork, LogWriter, RefusedWrite, WriteOutcome};
pub use observing::{ObserveEffect, ObserverDriver, QueryOutcome};
pub use refusals::Refusals;
pub use rights::RightsAge;
pub use runs::Runs;
