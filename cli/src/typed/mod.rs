//! The commands that use a typed plugin's description.

pub(super) mod call;
pub(super) mod compatibility;
mod component;
pub(super) mod generate;
pub(super) mod pending;
pub(super) mod timers;

pub(super) use component::describe_component;
