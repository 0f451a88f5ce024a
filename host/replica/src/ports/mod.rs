//! The traits through which a replica reaches plugins and storage, and the types that those traits use.
//!
//! `machine` implements [`Plugin`] and [`Instance`] with wasmtime, and `catalog` implements them natively.
//! `storage` implements [`StateStore`], [`Snapshots`] and [`History`].

mod activation;
mod call;
mod fault;
mod full;
mod group;
mod history;
mod log_sink;
mod messages;
mod plugin;
mod point;
mod poison;
mod snapshots;
mod store;
mod timers;

pub use activation::{ActivationRecord, ActivePlugin, NoOtherPlugins, Plugins};
pub use call::{
    Call, CallFailure, Callback, Event, LifecycleEvent, LogLevel, LogLine, Outcome, Trap, TrapKind,
    limit_remedy,
};
pub use fault::HostFault;
pub use full::{Outgrown, QuotaFull, StoreGrowth};
pub use group::GroupInfo;
pub use history::History;
pub use log_sink::{LogSink, NoLogSink};
pub use messages::{ANSWER_BYTES_MAX, MESSAGE_BYTES_MAX, SentMessage, TAG_BYTES_MAX};
pub use plugin::{Instance, Plugin};
pub use point::{AppliedPoint, Attested, StateDigest};
pub use poison::Poison;
pub use quorate_types::{COMMAND_BYTES_MAX, GroupLimits, LimitError, TABLE_ELEMENTS_MAX};
pub use snapshots::{SnapshotHeader, SnapshotInfo, SnapshotTail, SnapshotWriter, Snapshots};
pub use store::{
    EmptyView, KeyRange, SCAN_BYTES_MAX, ScanRange, StateLoader, StateSize, StateStore, StoreChanges,
    StoreView,
};
pub use timers::{PendingTimers, TimerChanges};
