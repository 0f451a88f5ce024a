//! The queue through which other threads reach a replica's apply worker.

use super::Caller;
use quorate_node::{
    applying::ApplyInput,
    live::{BatchReport, LiveAnswer, LiveId, LiveRequest},
    quotas::Lane,
};
use quorate_replica::ports::{AppliedPoint, HostFault, Plugin, StoreView};
use quorate_types::CodeId;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};

/// A work item for a replica's apply worker.
#[allow(clippy::large_enum_variant)] // Nearly all items are `Input`, so boxing it would only add an allocation.
pub(crate) enum ApplyWork {
    /// An input for the applier.
    Input(ApplyInput<Caller>),
    /// A plugin that the replica may be waiting for has been compiled. `plugin` keeps it alive until the
    /// replica has been notified.
    PluginReady { code: CodeId, plugin: Arc<dyn Plugin> },
    /// Takes a view of the store between two entries. The sender is dropped if the replica has stopped.
    ViewStore(oneshot::Sender<Result<StoreState, HostFault>>),
    /// An input for the live queries.
    Live(LiveWork),
    /// Closes the replica. The sender is notified once all of the replica's resources are released.
    Close(oneshot::Sender<()>),
}

/// An input for a replica's live queries.
pub(crate) enum LiveWork {
    /// Adds a query. The sender is dropped if the replica cannot serve it any more.
    Open { id: LiveId, request: LiveRequest, answers: watch::Sender<Option<LiveAnswer>> },
    /// A query's caller has a new role.
    SetCaller(LiveId, Option<quorate_types::Caller>),
    /// Removes a query.
    Close(LiveId),
    /// An observer has run a batch.
    Finished(Lane, BatchReport),
    /// An observer has failed during a batch.
    Failed(Lane),
    /// A batch may be due.
    Woken,
}

/// A point-in-time view of a replica's store, with the applied point to which it belongs.
pub(crate) struct StoreState {
    pub(crate) point: Arc<AppliedPoint>,
    pub(crate) view: Arc<dyn StoreView>,
}

impl From<ApplyInput<Caller>> for ApplyWork {
    fn from(input: ApplyInput<Caller>) -> Self {
        Self::Input(input)
    }
}

/// The sending side of an apply worker's mailbox. Work runs in the order in which it was queued.
pub(crate) trait ApplyQueue: Send + Sync {
    /// Queues work and schedules the worker.
    fn send(self: Arc<Self>, work: ApplyWork);
}
