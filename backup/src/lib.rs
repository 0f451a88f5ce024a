//! Backup archives, restore, fork and replay.
//!
//! This crate is a client of the cluster. Nodes never connect to an archive, and hold neither its credentials nor its key.

pub mod archive;
pub mod capture;
mod error;
mod limits;
mod nodes;
mod progress;
pub mod replay;
pub mod restore;

pub use error::{BackupError, RecoveryHint, Result};
pub use progress::{Progress, ProgressSink, Task, Unit};
pub use quorate_backup_plan as plan;
