//! The lifecycle of nodes, from bootstrap to removal.

mod bootstrap;
mod catalog_members;
mod configuration;
mod copied_directories;
mod drain;
mod moved_nodes;
mod process;
mod refused_starts;
mod removed_nodes;
mod restarts;
