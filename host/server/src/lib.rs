//! The implementation of the `quorate` binary: the node server and the command-line client.

pub mod cli;
pub mod config;
mod quotes;
pub mod release;
