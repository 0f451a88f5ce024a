//! Manages the group that runs the plugin under development, and the plugin's `dev-N` versions.

use crate::cli::failure::Failure;
use bytes::Bytes;
use quorate_client::{Client, CreateGroupRequest, Group, UpgradeOutcome};
use quorate_proto::reason;
use quorate_types::GroupName;
use std::time::Duration;
use tokio::time::sleep;

const DEFAULT_TENANT: &str = "dev";
/// The interval for polling an upgrade in progress.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The alternative remedy that is offered whenever the group's state is incompatible with the new version.
pub(super) const RESET_REMEDY: &str = "restart `quorate dev` with --reset to delete this group's state";

#[derive(Clone)]
pub(super) struct Target {
    client: Client,
    pub(super) group: String,
    /// The plugin reference without the version number: `tenant/name@dev-`.
    prefix: String,
}

impl Target {
    /// Derives the names from the manifest's `package`. The plugin belongs to the group's tenant.
    pub(super) fn new(client: Client, package: &str, group: Option<&GroupName>) -> Result<Self, Failure> {
        let tenant = group.map_or(DEFAULT_TENANT, GroupName::tenant);
        let name = package.to_ascii_lowercase().replace('_', "-");
        let plugin: GroupName = format!("{tenant}/{}", name.trim_matches('-')).parse().map_err(|error| {
            Failure::new(reason::INVALID_ARGUMENT, format!("cannot publish the plugin {package}: {error}"))
                .remedy("change the name in the plugin's manifest")
        })?;
        Ok(Self { client, group: group.unwrap_or(&plugin).to_string(), prefix: format!("{plugin}@dev-") })
    }

    /// Returns the group, if it exists.
    pub(super) async fn find(&self) -> Result<Option<Group>, Failure> {
        match self.client.describe_group(&self.group).await {
            Err(error) if error.reason == reason::GROUP_NOT_FOUND => Ok(None),
            described => Ok(described?.group),
        }
    }

    /// Publishes the next version, and returns its reference.
    pub(super) async fn upload(&self, component: Bytes) -> Result<String, Failure> {
        let number = self.versions().await?.last().map_or(1, |newest| newest.saturating_add(1));
        let reference = format!("{}{number}", self.prefix);
        self.client.upload_plugin(&reference, component, |_| {}).await?;
        Ok(reference)
    }

    pub(super) async fn create(&self, plugin: &str) -> Result<(), Failure> {
        let (name, plugin) = (self.group.clone(), plugin.to_owned());
        self.client
            .create_group(CreateGroupRequest { name, plugin, ..CreateGroupRequest::default() })
            .await?;
        Ok(())
    }

    /// Upgrades the group, and waits for the outcome. The group's fuel limit bounds the migration.
    pub(super) async fn upgrade(&self, plugin: &str) -> Result<(), Failure> {
        match self.client.upgrade_group(&self.group, plugin).await {
            Err(error) if error.reason == reason::UPGRADE_REFUSED => {
                return Err(Failure::from(error).remedy(format!("undo the change, or {RESET_REMEDY}")));
            }
            accepted => accepted?,
        };
        let outcome = self.last_outcome().await?;
        if outcome.failure.is_empty() {
            return Ok(());
        }
        Err(Failure::new(reason::UPGRADE_FAILED, format!("failed to upgrade {}", self.group))
            .cause(outcome.failure)
            .remedy(format!("fix the migration and save, or {RESET_REMEDY}")))
    }

    /// Waits for the outcome of the latest upgrade, which is empty if there was none.
    pub(super) async fn last_outcome(&self) -> Result<UpgradeOutcome, Failure> {
        loop {
            let mut upgrades = self.client.describe_group(&self.group).await?.upgrades;
            match upgrades.pop().map(|upgrade| upgrade.outcome) {
                Some(None) => sleep(POLL_INTERVAL).await,
                outcome => return Ok(outcome.flatten().unwrap_or_default()),
            }
        }
    }

    /// Removes the versions that no group runs or can roll back to. The newest version stays, so that no
    /// version number is reused.
    pub(super) async fn remove_unused_versions(&self) -> Result<(), Failure> {
        for number in self.versions().await?.into_iter().rev().skip(1) {
            match self.client.remove_plugin(&format!("{}{number}", self.prefix)).await {
                Err(error) if error.reason == reason::PLUGIN_IN_USE => {}
                removed => removed?,
            }
        }
        Ok(())
    }

    /// Returns the published version numbers, in ascending order.
    async fn versions(&self) -> Result<Vec<u64>, Failure> {
        let plugins = self.client.list_plugins(None).await?;
        let numbers = plugins.iter().filter_map(|plugin| plugin.reference.strip_prefix(&self.prefix));
        let mut numbers: Vec<u64> = numbers.flat_map(str::parse).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }
}
