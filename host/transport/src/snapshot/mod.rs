//! Transfers snapshots between nodes.
//!
//! The sender opens a stream and describes the snapshot. The receiver replies with the offset that an earlier
//! attempt reached. Chunks follow, each with its offset and checksum, within a small window ahead of the
//! receiver's writes. The receiver verifies the complete snapshot, and only then delivers the Raft message
//! and confirms that the snapshot is stored.

mod concurrency;
mod receive;
mod refusal;
mod send;
mod throttle;
mod transfer;

pub(crate) use concurrency::ConcurrencyLimit;
pub(crate) use receive::{IncomingSnapshots, ReceiveTask};
pub use throttle::Throttle;
pub use transfer::{
    RESUME_AT_END, SnapshotOffer, SnapshotReceiver, SnapshotRefusal, SnapshotSendError, SnapshotSource,
    SnapshotTransfer,
};
