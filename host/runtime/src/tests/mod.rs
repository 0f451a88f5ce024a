//! Tests of whole nodes that run in one process, with real disks and connections.

mod cluster;
mod consistency;
mod crash_recovery;
mod instance_limit;
mod machines;
mod one_node;
mod placement;
mod three_nodes;
mod unused_snapshots;
mod watches;
