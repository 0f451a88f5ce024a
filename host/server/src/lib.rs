//! The binary `quorate`: a node, and the commands for a cluster.

pub mod cli;
pub mod config;
mod quotes;
pub mod release;
