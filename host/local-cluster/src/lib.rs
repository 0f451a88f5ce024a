//! Clusters of real `quorate serve` processes on this machine, for the demo, the tests and the benchmarks.
//!
//! Each node of a [`Cluster`] has a configuration, a data folder and logs of its own below one temporary
//! folder. It can be killed, stopped, paused and started again. Processes and folder go with the cluster,
//! also when a test panics; when this process is killed, the nodes end by themselves.

mod certificates;
mod cluster;
mod error;
mod node;
mod ports;
pub mod wait;

pub use cluster::{Cluster, Settings};
pub use error::ClusterError;
pub use node::Node;
pub use ports::Ports;
