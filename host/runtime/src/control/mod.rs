//! The node's controller at work: shown what the node knows, and what it decides carried out.

mod effects;
mod hosting;
mod notices;
mod plugins;
mod task;

pub(crate) use hosting::Hosting;
pub(crate) use plugins::HeldPlugins;
pub(crate) use task::ControlTask;
