//! The interface through which a replica reads committed entries back from its log.

use super::HostFault;
use crate::CommittedEntry;

/// Read access to the committed entries of a group's log.
///
/// A memory machine needs every entry after its replica's checkpoint, to rebuild an instance after a trap and
/// to let observers catch up. The log may therefore be compacted only up to the newest checkpoint.
pub trait History: Send + Sync {
    /// Returns the entries from `first` to `last`, inclusive, in order and without gaps. Returns fewer if
    /// they would exceed `bytes_max`, but at least one. An entry that is missing or not known to be committed
    /// is a fault.
    fn entries(&self, first: u64, last: u64, bytes_max: u64) -> Result<Vec<CommittedEntry>, HostFault>;

    /// Returns the index up to which the log has been compacted. An older state cannot catch up from the log.
    fn compacted_index(&self) -> Result<u64, HostFault>;
}
