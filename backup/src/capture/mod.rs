//! Copies groups, their logs, plugins and the catalog from a cluster into an archive.
//!
//! Every object is written after the objects that it refers to, so the process can be killed at any time.
//! [`crate::plan::follow`] makes the decisions, and this module executes them.

mod base;
mod catalog;
mod create;
mod joint;
mod log;
mod metrics;
mod poll;
mod prune;
mod run;
mod view;

pub use base::ExportedBase;
pub use create::{BackupResult, ExportOptions, GroupOutcome, create, export_group};
pub use metrics::Metrics;
pub(crate) use poll::poll_node;
pub use prune::prune;
pub use run::{BackupService, ServiceOptions};

use crate::{
    BackupError, Progress,
    archive::Archive,
    plan::{HistoryId, Scope, follow::Position},
};
use quorate_client::Client;
use quorate_proto::{
    errors,
    v1::{LogPosition, RecordBackupRequest},
};
use quorate_types::{ClusterId, NodeId, PluginDigest, TenantName};
use std::{collections::BTreeSet, time::Duration};
use tokio::sync::{Mutex, Semaphore, watch};
use view::{CatalogView, ViewOptions};

/// The maximum number of concurrent exports. A node serves at most four per caller.
const EXPORTS_MAX: u32 = 4;
/// The maximum number of concurrent log reads. A node serves at most eight per caller, and the caller may run
/// a second service.
const LOG_READS_MAX: usize = 6;
/// The maximum number of log objects in memory, that is, being read or uploaded.
const LOG_OBJECTS_MAX: usize = 12;
/// The maximum number of concurrent requests for small objects.
const SMALL_REQUESTS_MAX: usize = 16;
/// The time allowed for recording a backup in the cluster.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster, the archive and the concurrency limits that all transfers of one command share.
struct Capture {
    client: Client,
    archive: Archive,
    cluster: ClusterId,
    scope: Scope,
    progress: Progress,
    /// The nodes that did not respond to the latest poll.
    unresponsive: watch::Sender<BTreeSet<NodeId>>,
    exports: Semaphore,
    log_reads: Semaphore,
    log_objects: Semaphore,
    checks: Semaphore,
    /// Whether to upload plugins even if the archive already has them, which repairs corrupt copies.
    rewrites_plugins: bool,
    /// The plugins that this command has uploaded. Locked while a plugin is in memory.
    uploaded_plugins: Mutex<BTreeSet<(TenantName, PluginDigest)>>,
    /// The histories that this command has flagged as using messages.
    flagged: Mutex<BTreeSet<HistoryId>>,
}

impl Capture {
    /// Checks that the scope exists, and that the archive is writable with its key.
    async fn prepare(
        client: &Client,
        archive: &Archive,
        scope: &Scope,
        view: &CatalogView,
        progress: &Progress,
    ) -> Result<Self, BackupError> {
        view.check_exists(scope)?;
        let archive = archive.for_cluster(view.cluster);
        archive.prepare(view.cluster, scope).await?;
        archive.observe_level(view.cluster, view.catalog.level).await;
        if let Some(warning) = view.omission(scope) {
            progress.warn(warning);
        }
        Ok(Self {
            client: client.clone(),
            archive,
            cluster: view.cluster,
            scope: scope.clone(),
            progress: progress.clone(),
            unresponsive: watch::Sender::default(),
            exports: Semaphore::new(EXPORTS_MAX as usize),
            log_reads: Semaphore::new(LOG_READS_MAX),
            log_objects: Semaphore::new(LOG_OBJECTS_MAX),
            checks: Semaphore::new(SMALL_REQUESTS_MAX),
            rewrites_plugins: false,
            uploaded_plugins: Mutex::default(),
            flagged: Mutex::default(),
        })
    }

    async fn flag_messages(&self, history: &HistoryId) -> Result<(), TransferError> {
        self.archive.write_messages_flag(history).await.map_err(TransferError::Archive)?;
        self.flagged.lock().await.insert(history.clone());
        Ok(())
    }

    /// Reports to the cluster how far the scope is archived, for monitoring. The backup is valid even if the
    /// report fails.
    async fn report_backup(&self, request: RecordBackupRequest) {
        let request = RecordBackupRequest { scope: self.scope.name(), ..request };
        if let Err(error) = self.client.with_deadline(RECORD_TIMEOUT).monitor().record_backup(request).await {
            tracing::info!("cannot record the backup in the cluster: {}", error.message);
        }
    }

    /// Reads the catalog again. Fails with `BACKUP_INCOMPLETE` if the nodes now belong to another cluster.
    async fn read_view(&self, options: ViewOptions) -> Result<CatalogView, BackupError> {
        let view = CatalogView::read(&self.client, &self.scope, options).await?;
        if view.cluster != self.cluster {
            let message = format!("the nodes now belong to cluster {}, not {}", view.cluster, self.cluster);
            return Err(BackupError::new(errors::BACKUP_INCOMPLETE, message)
                .with_cause("a new cluster was bootstrapped at the same addresses")
                .with_remedy("run the command again to back up the new cluster"));
        }
        Ok(view)
    }
}

/// A failed transfer, classified by the side that failed. Retrying on another replica helps only if the node
/// failed.
enum TransferError {
    Node(BackupError),
    Archive(BackupError),
}

impl TransferError {
    fn node(error: impl Into<BackupError>) -> Self {
        Self::Node(error.into())
    }
}

impl From<TransferError> for BackupError {
    fn from((TransferError::Node(error) | TransferError::Archive(error)): TransferError) -> Self {
        error
    }
}

fn from_wire(position: &LogPosition) -> Position {
    Position { index: position.index, term: position.term, time_ms: position.time_ms }
}

fn to_wire(epoch: u64, Position { index, term, time_ms }: Position) -> LogPosition {
    LogPosition { epoch, index, term, time_ms, ..LogPosition::default() }
}
