//! The driver against a real catalog, real reporters and the real planner.

mod cluster;
mod leaders;
mod liveness;
mod moves;
mod reporter;
