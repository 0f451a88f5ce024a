//! Consensus at work: the thread that drives it, its inbox, and the thread that writes its logs.

mod awaited;
mod commit_time;
mod deferred_apply;
mod inbox;
mod log_turns;
pub(crate) mod log_writer;
mod storage_health;
mod thread;

pub(crate) use inbox::{InboxError, ShardInbox, Survey};
pub(crate) use storage_health::{StorageFailure, StorageHealth};
pub(crate) use thread::{Retirement, ShardThread, raft_failed};
