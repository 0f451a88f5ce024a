//! Restores groups, tenants and clusters from an archive, and forks live groups.
//!
//! A restore always creates a new group, which gets its name only when it is complete on all its replicas. After a
//! failure or a cancellation, the unfinished group is deleted, and a group that was to be replaced is untouched.

mod access;
mod alignment;
mod counters;
mod fork;
mod group;
mod hold;
mod import;
mod joint_start;
mod messages;
mod placement;
mod plugins;
mod quotas;
mod report;
mod retained;
mod scope;
mod selection;
mod settings;
mod sharded;
mod trust;

pub use placement::Placement;
pub use report::{RestoreReport, RestoredGroup};
pub use retained::RetainedCounts;
pub use scope::ScopeRequest;
pub use selection::StateResolver;

use crate::{BackupError, Progress, replay::ReplayOptions};
use quorate_client::{Client, Node, Token, TokenRole};
use quorate_proto::errors;
use quorate_types::{Level, SettingsEdit};
use std::{fmt::Display, str::FromStr, sync::Once};
use tokio::sync::{Mutex, OnceCell};
use tokio_util::sync::CancellationToken;

/// The options of a restore, which determine how the new groups differ from their sources.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// Whether to replace an existing group with the same name. It is deleted only when the new group is
    /// complete.
    pub replace: bool,
    /// Whether new groups stay paused, so that no timer fires.
    pub paused: bool,
    /// The number and the nodes of the new replicas.
    pub placement: Placement,
    /// Overrides of the limits and the execution version. During the replay, they affect only a memory
    /// machine's final save.
    pub settings: SettingsEdit,
    /// The local resources for replaying logs.
    pub replay: ReplayOptions,
}

/// Performs one restore or fork into a cluster.
pub struct Restorer {
    client: Client,
    options: RestoreOptions,
    progress: Progress,
    cancel: CancellationToken,
    /// The caller's token; `None` for an unauthenticated caller, who has all permissions.
    caller: Option<Token>,
    nodes: Vec<Node>,
    /// The target cluster's level, which is read only if it is needed.
    level: OnceCell<Level>,
    /// The target cluster's plugins. Locked while a state is replayed and uploaded, so that only one state
    /// uses memory at a time.
    plugins: Mutex<plugins::Plugins>,
    snapshots: Mutex<settings::SnapshotCache>,
    calls_warning: Once,
}

impl Restorer {
    /// Reads the target cluster's nodes and plugins, and changes nothing.
    ///
    /// To stop an operation, trigger `cancel` and keep awaiting it: it cleans up and returns `INTERRUPTED`. Dropping it
    /// instead leaves an unfinished import, which the cluster deletes after an hour.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or refuses the token.
    pub async fn connect(
        client: Client,
        options: RestoreOptions,
        progress: Progress,
        cancel: CancellationToken,
    ) -> Result<Self, BackupError> {
        let read =
            async { tokio::try_join!(client.caller(), client.list_nodes(), client.list_plugins(None)) };
        let (caller, nodes, published) = cancel.run_until_cancelled(read).await.ok_or_else(interrupted)??;
        let plugins = Mutex::new(plugins::Plugins::new(&published)?);
        Ok(Self {
            client,
            options,
            progress,
            cancel,
            caller,
            nodes: nodes.nodes,
            level: OnceCell::new(),
            plugins,
            snapshots: Mutex::default(),
            calls_warning: Once::new(),
        })
    }

    /// Runs `step` until it completes or the restore is canceled. The future must be safe to drop.
    async fn cancellable<T>(
        &self,
        step: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<T, BackupError> {
        self.cancel.run_until_cancelled(step).await.ok_or_else(interrupted)?
    }

    fn is_cluster_admin(&self) -> bool {
        self.caller.as_ref().is_none_or(|token| token.tenant.is_empty() && token.role() == TokenRole::Admin)
    }

    /// Checks that the caller may create groups in `tenant` (`None`: all tenants), so that a restore that the
    /// cluster would refuse fails before a long replay.
    fn check_permission(&self, tenant: Option<&str>) -> Result<(), BackupError> {
        let can_publish = |token: &Token| {
            tenant == Some(&token.tenant) && matches!(token.role(), TokenRole::Publish | TokenRole::Admin)
        };
        if self.is_cluster_admin() || self.caller.as_ref().is_some_and(can_publish) {
            return Ok(());
        }
        let message = match tenant {
            Some(tenant) => format!("creating a group in tenant {tenant} requires its publish role"),
            None => "restoring a cluster requires the cluster admin role".to_owned(),
        };
        Err(BackupError::new(errors::PERMISSION_DENIED, message))
    }
}

fn interrupted() -> BackupError {
    BackupError::new(errors::INTERRUPTED, "the command was interrupted")
        .with_remedy("run the command again; no group is partly restored")
}

fn refused(message: impl Into<String>, remedy: &str) -> BackupError {
    BackupError::new(errors::RESTORE_REFUSED, message.into()).with_remedy(remedy)
}

/// Parses a name or an ID of an archived catalog.
fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, BackupError> {
    text.parse().map_err(|error| {
        BackupError::new(errors::ARCHIVE_CORRUPT, format!("the archived catalog contains {text:?}: {error}"))
    })
}
