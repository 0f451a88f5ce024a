//! A node's limits and decisions for backup clients that export groups and follow their logs.

mod audit;
mod cursor;
mod holds;
mod limits;
mod plugins;

pub use audit::AuditLimiter;
pub use cursor::{Continuation, Cursor, Gap, ReplicaLog};
pub use holds::{FOLLOWERS_PER_GROUP_MAX, HOLD_TIMEOUT, Holder, LogHolds};
pub use limits::{TransferKind, Transfers};
pub use plugins::{PluginIdentity, may_download};
