//! The error type for failures of the host, as opposed to failures of a plugin.

use std::{error::Error, fmt, io};

/// A failure of the host itself, such as a disk error, a lack of memory, a watchdog interrupt or a bug.
///
/// A fault is never the outcome of a command, because other replicas do not share it. It stops this replica,
/// and the group continues without it.
#[derive(Debug)]
pub struct HostFault {
    doing: String,
    source: Option<Box<dyn Error + Send + Sync>>,
    kind: FaultKind,
}

/// The classification of a fault, which determines how callers react to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultKind {
    Other,
    NoRoom,
    Damage,
    DiskFull,
}

impl HostFault {
    /// Creates a fault from the operation that failed ("reading the state of group 7") and its cause.
    pub fn new(doing: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { doing: doing.into(), source: Some(source.into()), kind: FaultKind::Other }
    }

    /// Creates a fault that consists only of a message.
    pub fn because(what: impl Into<String>) -> Self {
        Self { doing: what.into(), source: None, kind: FaultKind::Other }
    }

    /// Creates a fault for a temporary lack of capacity for another instance on this node.
    pub fn no_room(what: impl Into<String>) -> Self {
        Self { kind: FaultKind::NoRoom, ..Self::because(what) }
    }

    /// Returns whether the node had no capacity for another instance. A retry may succeed once other
    /// instances have been dropped.
    #[must_use]
    pub fn is_no_room(&self) -> bool {
        self.kind == FaultKind::NoRoom
    }

    /// Creates a fault for corrupt data on disk. The arguments are as for [`HostFault::new`].
    pub fn damage(doing: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { kind: FaultKind::Damage, ..Self::new(doing, source) }
    }

    /// Returns whether the root cause is corrupt data, so that a retry would fail the same way.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        self.is_because_of(FaultKind::Damage)
    }

    /// Creates a fault for a write that failed because the disk is full. The arguments are as for
    /// [`HostFault::new`].
    pub fn disk_full(doing: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { kind: FaultKind::DiskFull, ..Self::new(doing, source) }
    }

    /// Returns whether the root cause is a full disk.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.is_because_of(FaultKind::DiskFull)
    }

    fn is_because_of(&self, kind: FaultKind) -> bool {
        if self.kind == kind {
            return true;
        }
        let mut cause = self.source.as_deref();
        while let Some(error) = cause {
            if let Some(fault) = error.downcast_ref::<Self>() {
                return fault.is_because_of(kind);
            }
            // A `Read` implementation can return a fault only by wrapping it in an `io::Error`.
            cause = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        }
        false
    }
}

impl fmt::Display for HostFault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.doing)?;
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
    fn damage_is_found_below_all_that_was_said_of_it() {
        let damage = HostFault::damage("reading a page", "its checksum is wrong");
        let read = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, damage));
        let fault = HostFault::new("loading a state", HostFault::from(read));
        assert!(fault.is_damage() && !fault.is_disk_full());
        assert!(!HostFault::from(io::Error::other("the disk is busy")).is_damage());
    }
}
