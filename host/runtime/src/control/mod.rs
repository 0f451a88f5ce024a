//! Runs the node's controller, which decides how to bring the node's replicas and plugins in line with the
//! catalog, and executes the actions (effects) that the controller requests.

mod effects;
mod notices;
mod plugins;
mod replica_manager;
mod task;

pub(crate) use plugins::PluginManager;
pub(crate) use replica_manager::ReplicaManager;
pub(crate) use task::ControlTask;
