//! Runs the node's controller, which reconciles the node with the catalog, and executes its effects.

mod effects;
mod hosting;
mod notices;
mod plugins;
mod task;

pub(crate) use hosting::Hosting;
pub(crate) use plugins::HeldPlugins;
pub(crate) use task::ControlTask;
