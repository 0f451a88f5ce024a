//! Runs the Raft workers' threads, and the thread that writes their logs.

mod commit_latency;
mod confirmed_reads;
pub(crate) mod log_writer;
mod outbound;
mod thread;

pub(crate) use outbound::Outbound;
pub(crate) use thread::RaftThread;
