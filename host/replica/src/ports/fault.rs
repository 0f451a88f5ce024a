//! The error type for failures of the host, as opposed to failures of a plugin.

use std::{error::Error, fmt, io};

/// A failure of the host itself, such as a disk error, a lack of memory, a watchdog interrupt or a bug.
///
/// A fault is never the outcome of a command, because other replicas do not share it. It stops this replica,
/// and the group continues without it.
#[derive(Debug)]
pub struct HostFault {
    context: String,
    source: Option<Box<dyn Error + Send + Sync>>,
    kind: FaultKind,
}

/// The classification of a fault, which determines how callers react to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultKind {
    Other,
    OutOfCapacity,
    Corruption,
    DiskFull,
}

impl HostFault {
    /// Creates a fault from the operation that failed ("reading the state of group 7") and its cause.
    pub fn new(context: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { context: context.into(), source: Some(source.into()), kind: FaultKind::Other }
    }

    /// Creates a fault that consists only of a message.
    pub fn from_message(message: impl Into<String>) -> Self {
        Self { context: message.into(), source: None, kind: FaultKind::Other }
    }

    /// Creates a fault for a temporary lack of capacity for another instance on this node.
    pub fn out_of_capacity(message: impl Into<String>) -> Self {
        Self { kind: FaultKind::OutOfCapacity, ..Self::from_message(message) }
    }

    /// Returns whether the node had no capacity for another instance. A retry may succeed once other
    /// instances have been dropped.
    #[must_use]
    pub fn is_out_of_capacity(&self) -> bool {
        self.kind == FaultKind::OutOfCapacity
    }

    /// Creates a fault for corrupt data on disk. The arguments are as for [`HostFault::new`].
    pub fn corruption(context: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { kind: FaultKind::Corruption, ..Self::new(context, source) }
    }

    /// Returns whether the root cause is corrupt data, so that a retry would fail the same way.
    #[must_use]
    pub fn is_corruption(&self) -> bool {
        self.is_caused_by(FaultKind::Corruption)
    }

    /// Creates a fault for a write that failed because the disk is full. The arguments are as for
    /// [`HostFault::new`].
    pub fn disk_full(context: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { kind: FaultKind::DiskFull, ..Self::new(context, source) }
    }

    /// Returns whether the root cause is a full disk.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.is_caused_by(FaultKind::DiskFull)
    }

    fn is_caused_by(&self, kind: FaultKind) -> bool {
        if self.kind == kind {
            return true;
        }
        let mut cause = self.source.as_deref();
        while let Some(error) = cause {
            if let Some(fault) = error.downcast_ref::<Self>() {
                return fault.is_caused_by(kind);
            }
            // A `Read` implementation can return a fault only by wrapping it in an `io::Error`.
            cause = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        }
        false
    }
}

impl fmt::Display for HostFault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.context)?;
        match &self.source {
            Some(source) => write!(formatter, ": {source}"),
            None => Ok(()),
        }
    }
}

// `source` is not implemented: the message already includes the cause, which would be printed twice.
impl Error for HostFault {}

impl From<io::Error> for HostFault {
    fn from(error: io::Error) -> Self {
        Self::new("reading or writing", error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corruption_is_detected_through_wrapping_errors() {
        let corruption = HostFault::corruption("reading a page", "its checksum is wrong");
        let read = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, corruption));
        let fault = HostFault::new("loading a state", HostFault::from(read));
        assert!(fault.is_corruption() && !fault.is_disk_full());
        assert!(!HostFault::from(io::Error::other("the disk is busy")).is_corruption());
    }
}
