//! The traits through which a replica reaches plugins and storage, and the types that those traits use.
//!
//! `machine` implements [`Plugin`] and [`Instance`] with wasmtime, and `catalog` implements them natively.
//! `storage` implements [`StateStore`], [`Snapshots`] and [`History`].

mod activation;
mod call;
mod events;
mod fault;
mod full;
mod group;
mod history;
mod idempotency;
mod log_sink;
mod plugin;
mod point;
mod poison;
mod range;
mod retention;
mod sessions;
mod slices;
mod snapshots;
mod store;
mod tables;
mod timers;

pub use activation::{ActivationRecord, ActivePlugin, NoOtherPlugins, Plugins};
pub use call::{
    Call, CallFailure, Callback, Event, LifecycleEvent, LogLevel, LogLine, Outcome, Trap, TrapKind,
};
pub use events::{CONSUMERS_MAX, ConsumerStatus, EventStream, RetainedEvent};
pub(crate) use events::{EntryId, OpenPage};
pub use fault::HostFault;
pub use full::{QuotaFull, StoreGrowth};
pub use group::GroupInfo;
pub use history::History;
pub use idempotency::IdempotencyKeys;
pub use log_sink::{LogSink, NoLogSink};
pub use plugin::{Instance, Plugin};
pub use point::{AppliedPoint, Attested, StateDigest};
pub use poison::Poison;
pub use quorate_types::{COMMAND_BYTES_MAX, GroupLimits, LimitError, TABLE_ELEMENTS_MAX};
pub(crate) use range::MovedRows;
pub use retention::{RetentionAnswer, RetentionRefusal};
pub(crate) use sessions::{CachedReply, SessionDecision};
pub use sessions::{OpenedSession, SESSION_TIMEOUT_MS_MIN, SessionAnswer, SessionRefusal, Sessions};
pub use slices::SliceData;
pub use snapshots::{SnapshotHeader, SnapshotInfo, SnapshotTail, SnapshotWriter, Snapshots};
pub use store::{
    EmptyView, KeyRange, SCAN_BYTES_MAX, ScanRange, StateLoader, StateSize, StateStore, StoreChanges,
    StoreView,
};
pub(crate) use tables::RowKind;
pub use tables::{TableRows, Tables};
pub use timers::{PendingTimers, TimerChanges};
