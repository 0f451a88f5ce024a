//! Tests of the placement driver against a real catalog, real reporters and the real planner.

pub(crate) mod cluster;
mod leaders;
mod liveness;
mod moves;
mod ranges;
mod reporter;
mod resizing;
