//! A deterministic simulator that runs a whole cluster on one thread. It drives the host's I/O-free crates
//! with virtual time and with faulty networks, disks and clocks, and checks invariants after every step.
//!
//! ```text
//!   actions ──► Node: inbox ─► RaftWorker ─► effects ─► log writer ─► Disk      survives crashes
//!   (clients,         ▲                        ├───► Network ─► other nodes     drops, delays, duplicates,
//!    crashes,         │                        └───► apply ─► Replica, Observer     and partitions
//!    members)         └─────────────────────────────────┘
//!                           checks: leaders, logs, states, snapshots, histories
//! ```
//!
//! The seed determines the entire run, so the same seed gives the same trace. Every violation is reported
//! with the command that reproduces it.

mod actions;
mod archive;
mod campaign;
mod checks;
mod clock;
mod cluster;
mod control;
mod disk;
mod events;
mod faults;
pub mod history;
pub mod large_cluster;
mod machine;
mod network;
mod node;
mod placement;
mod plan;
mod planted;
mod random;
mod ranges;
mod report;
mod scenario;
mod shrink;
mod trace;

pub use campaign::{BugSearch, Campaign, catch, cover, run_seeds};
pub use checks::{Invariant, Violation};
pub use faults::FaultKind;
pub use planted::Bug;
pub use report::{Coverage, Outcome, Settings};
pub use scenario::Scenario;
pub use shrink::shrink;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs one seed.
#[must_use]
pub fn run(settings: &Settings) -> Outcome {
    quorate_node::planted::plant(settings.bug.and_then(Bug::node_bug));
    let result = catch_unwind(AssertUnwindSafe(|| cluster::Simulation::new(settings.clone()).run()));
    result.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        let description = text.unwrap_or_else(|| "the panic has no message".to_owned());
        let violation = Violation { invariant: Invariant::Panic, description, step: settings.steps };
        let coverage = Coverage::default();
        Outcome { violation: Some(violation), trace_hash: 0, trace: Vec::new(), coverage }
    })
}
