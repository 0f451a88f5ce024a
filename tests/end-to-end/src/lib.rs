//! Provides the harness with which the end-to-end tests and the benchmarks drive a cluster of real processes.
//!
//! A [`Cluster`] is a set of `quorate serve` processes that can be killed, restarted and sent requests. Every
//! wait is for a condition, never for a fixed time. [`wait::WAIT_TIMEOUT`] only fails a test that would
//! otherwise hang.

mod background;
pub mod careless;
pub mod churn;
mod clock;
mod cluster;
mod compiled;
pub mod damage;
mod dev_loop;
mod environment;
pub mod kills;
mod leadership;
pub mod memory;
pub mod metrics;
pub mod mixed;
pub mod plain_http;
pub mod power_cuts;
mod proxy;
mod quorate;
pub mod requests;
mod scenarios;
mod sessions;
mod snapshot_files;
pub mod wait;
mod walkthrough;

pub use background::BackgroundProcess;
pub use clock::ShiftedClock;
pub use cluster::{Cluster, DISK_CAPACITY};
pub use compiled::precompile;
pub use dev_loop::DevLoop;
pub use environment::{binary, component, helm, nginx, prometheus, skip_if_unbuildable};
pub use proxy::Proxy;
pub use quorate::{Output, quorate, quorate_in, run_in};
pub use quorate_cluster::{Node, Settings};
pub use quorate_skip::report_skipped;
pub use snapshot_files::snapshot_indexes;
pub use walkthrough::{Walkthrough, commands_of, pages};
