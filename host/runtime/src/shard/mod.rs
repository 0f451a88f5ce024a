//! The thread that drives consensus, and the thread that writes its logs.

mod commit_time;
mod deferred_apply;
mod log_turns;
pub(crate) mod log_writer;
mod outbound;
mod thread;

pub(crate) use outbound::Outbound;
pub(crate) use thread::ShardThread;
