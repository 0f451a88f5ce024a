//! Runs the node's controller, which reconciles the node with the catalog, and executes its effects.

mod effects;
mod notices;
mod plugins;
mod replica_manager;
mod task;

pub(crate) use plugins::PluginManager;
pub(crate) use replica_manager::ReplicaManager;
pub(crate) use task::ControlTask;
