//! The queue through which other threads reach a replica's apply worker.

use super::Caller;
use quorate_node::applying::ApplyInput;
use quorate_replica::ports::Plugin;
use quorate_types::CodeId;
use std::sync::Arc;
use tokio::sync::oneshot;

/// What the worker is handed.
#[allow(clippy::large_enum_variant)] // Nearly all are inputs, which would only be boxed to be unboxed.
pub(crate) enum ApplyWork {
    /// Something for the applier.
    Input(ApplyInput<Caller>),
    /// A plugin that the replica may wait for is compiled. Held until the replica has been told.
    PluginReady { code: CodeId, plugin: Arc<dyn Plugin> },
    /// The replica goes: everything that it holds is let go, and then this is told.
    Close(oneshot::Sender<()>),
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
