//! Requests plugin upgrades and reconfigurations of groups through the catalog, and verifies plugin versions
//! beforehand.

mod candidate;
mod trial;
mod verification_queue;
mod verify;

pub use trial::{MigratedStore, Trial};
pub(crate) use verification_queue::VerificationQueue;
pub use verify::Verification;

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    cluster::Cluster,
    plugins::{PluginCache, PluginExchange},
    requests::{Requests, Router},
    view::GroupView,
};
use quorate_catalog::Change;
use quorate_replica::CheckpointPolicy;
use quorate_transport::Background;
use quorate_types::{GroupName, GroupSettings, PluginReference, SettingsEdit};
use std::sync::Arc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Handles requests to upgrade, reconfigure or verify a group.
pub struct Versions {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) router: Arc<Router>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) plugin_bytes: Arc<PluginExchange>,
    pub(crate) plugins: Arc<PluginCache>,
    pub(crate) checkpoints: CheckpointPolicy,
    /// Schedules verifications, which test a candidate plugin version by replaying a group's log with it.
    pub(crate) verifications: Arc<VerificationQueue>,
    /// Runs the test replays of candidate plugin versions at a low priority.
    pub(crate) background: Arc<Background>,
    pub(crate) stopping: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl Versions {
    /// Requests an upgrade of a group to `plugin`, or a rollback to the previous version if it is `None`.
    /// Returns once the catalog has recorded the request; the group's leader then carries it out.
    ///
    /// # Errors
    /// If the group cannot run that version, or has no previous version.
    pub async fn upgrade(
        &self,
        name: &GroupName,
        plugin: Option<PluginReference>,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        self.catalog.find_record(name, deadline).await?;
        self.catalog.change_group(Change::UpgradeGroup { name: name.clone(), plugin }, deadline).await
    }

    /// Requests a change of a group's settings. Returns once the catalog has recorded the request; the
    /// group's leader carries it out like an upgrade.
    ///
    /// # Errors
    /// If the cluster's rolling upgrade is not finalized, a limit is out of range or above the tenant's
    /// quota, or another upgrade or reconfiguration of the group is in progress.
    pub async fn reconfigure(
        &self,
        name: &GroupName,
        edit: SettingsEdit,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        let kind = self.catalog.find_record(name, deadline).await?.kind;
        let requested = edit.applied_to(&GroupSettings::default()).limits;
        self.catalog.require_disk_for(&requested, kind, deadline).await?;
        self.catalog.require_finalized(edit.level(), "reconfiguring a group", deadline).await?;
        self.catalog.change_group(Change::ReconfigureGroup { name: name.clone(), edit }, deadline).await
    }

    /// Cancels an upgrade that is not in the group's log yet.
    ///
    /// # Errors
    /// If no upgrade is in progress.
    pub async fn cancel(&self, name: &GroupName, deadline: Deadline) -> Result<GroupView, RequestError> {
        self.catalog.find_record(name, deadline).await?;
        self.catalog.change_group(Change::CancelUpgrade { name: name.clone() }, deadline).await
    }
}
