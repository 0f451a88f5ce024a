//! Tests the sandbox with plugins that are malicious or harmful by accident.
//!
//! Each [`Case`] is a component and its expected behavior. Either it is refused at upload for a stated
//! reason, or it runs on the real engine in a real replica, and every step has the stated result. Meanwhile,
//! healthy neighbor groups on the same engine must be unaffected. See [`corpus::CATEGORIES`] for the cases, and
//! [`runner::run`] for the checks.

pub mod case;
pub mod corpus;
mod group;
mod neighbor;
pub mod runner;

pub use case::Case;
