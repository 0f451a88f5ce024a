//! The placement driver, and the reports that feed it.
//!
//! Every node has a [`Reporter`]. The catalog's leader also runs a [`Driver`], which surveys the nodes, turns their
//! reports and the catalog into facts for `quorate_placement`, and proposes the resulting decisions to the catalog.
//! The groups' leaders execute accepted moves like any other membership change, so a driver has no durable state.

mod backoff;
mod creation;
mod driver;
mod facts;
mod group_stats;
mod inspection;
mod liveness;
mod messages;
mod moves;
mod policy;
mod range_report;
mod ranges;
mod reporter;
mod resizing;
mod schedule;
mod smoothing;
mod surveys;
#[cfg(test)]
pub(crate) mod tests;
mod transfers;
mod views;

pub use creation::{creation_facts, range_nodes};
pub use driver::Driver;
pub use inspection::Inspection;
pub use messages::{DriverEffect, DriverInput, DriverView};
pub use policy::DriverPolicy;
pub use range_report::range_report;
pub use reporter::{GroupSample, Reporter, priorities};
pub use views::{
    DriverMetrics, DriverWait, GroupExplanation, MoveInFlight, NodeOverview, Overview, RebalancePlan,
};

use std::time::Duration;

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
