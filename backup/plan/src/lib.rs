//! Makes the decisions about backup archives, without any I/O: object names, restorable ranges and retention.
//!
//! Object names carry the indexes and times that these decisions need, so a listing is their only input,
//! except for a [`cut`]. All times are milliseconds since the Unix epoch, on the source cluster's clock.

pub mod cut;
pub mod follow;
mod history;
mod inventory;
mod name_owners;
mod names;
mod resolve;
pub mod restore;
mod retention;
mod scope;
pub mod sharded;
mod summary;
#[cfg(test)]
mod tests;
pub mod trust;

pub use history::{History, RestorableRange};
pub use inventory::{Inventory, UnarchivedRange};
pub use names::{BaseName, ChunkName, HistoryId, HistoryPart, LogName, Mark, ObjectName};
pub use resolve::{ResolveError, Selector, Target, format_time};
pub use retention::{BACKUP_DURATION_MS_MAX, GRACE_MS, is_past_grace};
pub use scope::Scope;
