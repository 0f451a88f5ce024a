//! `quorate-nacos upgrade`: moves groups from earlier built-in plugins to the current ones.

use crate::arguments::{ArgumentError, Arguments};
use crate::callers::Secret;
use crate::partitioning::{DataKind, Partitioning};
use quorate_client::{Client, ClientError};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(600);

/// An error that prevented some groups from being upgraded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpgradeError {
    #[error(transparent)]
    Argument(#[from] ArgumentError),
    #[error("{0}; {cure}", cure = .0.cure)]
    Cluster(#[from] ClientError),
    #[error("the tenant {0} has no naming or config groups; check --tenant")]
    NoGroups(String),
    #[error("failed to upgrade {group}: {cause}; see `quorate group describe {group}`")]
    Failed { group: String, cause: String },
}

/// Upgrades one group at a time. Groups that run a newer plugin, or one under another name, are left alone.
#[expect(clippy::print_stdout, reason = "the output of the command")]
pub(crate) async fn upgrade(arguments: &Arguments) -> Result<(), UpgradeError> {
    let client = &arguments.nodes()?.client(arguments.token()?.as_ref().map(Secret::reveal))?;
    let tenant = arguments.tenant.as_str();
    let groups = client.list_groups(Some(tenant)).await?;
    let partitioning =
        Partitioning::from_groups(&groups).ok_or_else(|| UpgradeError::NoGroups(tenant.to_owned()))?;
    for kind in DataKind::ALL {
        let names: Vec<String> =
            partitioning.partitions().map(|partition| partition.group_name(tenant, kind)).collect();
        for group in groups.iter().filter(|group| names.contains(&group.name)) {
            if !kind.is_outdated(tenant, group) {
                println!("{} runs {}; unchanged", group.name, group.plugin);
                continue;
            }
            let plugin = kind.upload(client, tenant).await?;
            let cause = format!("still in progress after {UPGRADE_TIMEOUT:?}");
            let timed_out = |_| UpgradeError::Failed { group: group.name.clone(), cause };
            timeout(UPGRADE_TIMEOUT, upgrade_group(client, &group.name, &plugin))
                .await
                .map_err(timed_out)??;
            println!("upgraded {} to {plugin}", group.name);
        }
    }
    Ok(())
}

async fn upgrade_group(client: &Client, group: &str, plugin: &str) -> Result<(), UpgradeError> {
    let number = client.upgrade_group(group, plugin).await?.upgrades_asked;
    loop {
        let upgrades = client.describe_group(group).await?.upgrades;
        match upgrades
            .into_iter()
            .find(|upgrade| upgrade.number == number)
            .and_then(|upgrade| upgrade.outcome)
        {
            None => sleep(POLL_INTERVAL).await,
            Some(outcome) if outcome.failure.is_empty() => return Ok(()),
            Some(outcome) => {
                return Err(UpgradeError::Failed { group: group.to_owned(), cause: outcome.failure });
            }
        }
    }
}
