//! Implements `quorate group upgrade`, `rollback` and `history`, which manage the plugin version that a group
//! runs.

use super::{Gathered, GroupNameArguments, gather, ranges::expand};
use crate::cli::{
    arguments::{ServerArguments, WaitArguments},
    failure::Failure,
    output::{Output, count, note},
    report::{HistoryReport, UpgradeReport, VerificationReport},
    server,
    typed::compatibility::{self, Compatibility},
};
use clap::{Args, Subcommand};
use quorate_client::{Client, ClientConfig, Group, ReplicaStatus, Upgrade};
use quorate_proto::reason;
use quorate_types::{GroupName, PluginReference};
use std::{
    io::{self, IsTerminal},
    time::Duration,
};
use tokio::time::{Instant, sleep};

#[derive(Debug, Subcommand)]
pub(crate) enum VersionsCommand {
    /// Upgrade a group to another version of its plugin.
    Upgrade(UpgradeArguments),
    /// Roll back a group to its previous plugin version.
    Rollback(RollbackArguments),
    /// List a group's upgrades, rollbacks and reconfigurations, with their outcomes.
    History(GroupNameArguments),
}

pub(super) async fn run(command: VersionsCommand, output: Output) -> Result<(), Failure> {
    match command {
        VersionsCommand::Upgrade(arguments) => upgrade(&arguments, output).await,
        VersionsCommand::Rollback(arguments) => rollback(&arguments, output).await,
        VersionsCommand::History(arguments) => history(&arguments, output).await,
    }
}

/// The arguments of `quorate group upgrade`.
#[derive(Args, Debug)]
pub(crate) struct UpgradeArguments {
    /// The group: tenant/name.
    #[arg(value_name = "GROUP")]
    pub(crate) name: GroupName,
    /// The published version to upgrade to: tenant/name@version.
    #[arg(value_name = "REFERENCE", required_unless_present = "cancel", conflicts_with = "cancel")]
    pub(crate) plugin: Option<PluginReference>,
    /// Cancel the upgrade or reconfiguration that is in progress, unless it is already in the group's log.
    #[arg(long)]
    pub(crate) cancel: bool,
    #[command(flatten)]
    pub(crate) verify: VerifyArguments,
    #[command(flatten)]
    pub(crate) wait: WaitArguments,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

/// Options for verifying a plugin version before a group is upgraded to it.
#[derive(Args, Debug)]
pub(crate) struct VerifyArguments {
    /// Verify first: in a copy of the group, replay the commands since the latest snapshot with both
    /// versions. If any outcome differs, or a typed plugin has breaking changes, the group is not upgraded.
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) verify: bool,
    /// Verify the version in a copy of the group, without upgrading.
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) verify_only: bool,
    /// Report differing outcomes and breaking changes, but do not treat them as a failure.
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) accept_differences: bool,
}

/// The arguments of `quorate group rollback`.
#[derive(Args, Debug)]
pub(crate) struct RollbackArguments {
    /// The group: tenant/name.
    #[arg(value_name = "GROUP")]
    pub(crate) name: GroupName,
    #[command(flatten)]
    pub(crate) wait: WaitArguments,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

/// The interval for polling an upgrade in progress.
const LOOK_PAUSE: Duration = Duration::from_millis(100);

async fn upgrade(arguments: &UpgradeArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let name = arguments.name.to_string();
    let Some(plugin) = &arguments.plugin else {
        let group = client.cancel_upgrade(&name).await?;
        return output.print(&last(&client, &group).await?);
    };
    let tries = &arguments.verify;
    if tries.verify || tries.verify_only {
        for range in expand(&client, &arguments.name).await? {
            verify(&client, &arguments.name, &range, plugin, tries.accept_differences, output).await?;
        }
    }
    if tries.verify_only {
        return Ok(());
    }
    let plugin = plugin.to_string();
    let taken = client.upgrade_group(&name, &plugin).await?;
    finish(&client, &taken, Some(&plugin), arguments.wait.no_wait, arguments.server.timeout, output).await
}

/// Runs a plugin version in a copy of the group and prints the report. Fails if the migration fails or,
/// unless `accepts_differences` is set, if the version behaves differently from the current version.
async fn verify(
    client: &Client,
    group: &GroupName,
    name: &str,
    plugin: &PluginReference,
    accepts_differences: bool,
    output: Output,
) -> Result<(), Failure> {
    let tried = client.verify_upgrade(name, &plugin.to_string()).await?;
    let compatibility = compatibility::compare(client, group, plugin).await;
    let report = VerificationReport::new(name.to_owned(), plugin.to_string(), tried).with(&compatibility);
    output.print(&report)?;
    if let Some(why) = report.activation_failure() {
        let message = format!("{plugin} failed to migrate the state of {name}: {why}");
        return Err(Failure::new(reason::UPGRADE_DIFFERS, message)
            .cause("verification ran in a copy of the group, and nothing was changed")
            .cure("upload a version that can migrate the state, and upgrade to it"));
    }
    if accepts_differences {
        return Ok(());
    }
    let answers = count(report.differing(), "outcome", "outcomes");
    let message = match compatibility {
        Compatibility::Compared(changes) if !changes.is_empty() => {
            let changes = count(changes.len() as u64, "breaking change", "breaking changes");
            format!("{plugin} has {changes} for {name}")
        }
        _ if report.differing() > 0 => format!("{answers} of {name} would differ with {plugin}"),
        Compatibility::Failed(failure) => {
            return Err(Failure::new(
                reason::UPGRADE_UNVERIFIED,
                format!("failed to check {plugin} for breaking changes"),
            )
            .cause(failure.message)
            .cure("fix the cause and retry, or use --accept-differences to proceed without this check"));
        }
        _ => return Ok(()),
    };
    Err(Failure::new(reason::UPGRADE_DIFFERS, message)
        .cause("verification ran in a copy of the group, and nothing was changed")
        .cure(
            "fix the plugin and upload it as a new version, or use --accept-differences if the \
             differences are intended",
        ))
}

async fn rollback(arguments: &RollbackArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let taken = client.rollback_group(&arguments.name.to_string()).await?;
    finish(&client, &taken, None, arguments.wait.no_wait, arguments.server.timeout, output).await
}

async fn history(arguments: &GroupNameArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let described = client.describe_group(&arguments.name.to_string()).await?;
    let plugin = described.group.map(|group| group.plugin).unwrap_or_default();
    output.print(&HistoryReport::new(arguments.name.to_string(), plugin, described.upgrades))
}

/// Fetches the report of a group's latest upgrade.
async fn last(client: &Client, group: &Group) -> Result<UpgradeReport, Failure> {
    let described = client.describe_group(&group.name).await?;
    let upgrade = described.upgrades.into_iter().find(|upgrade| upgrade.number == group.upgrades_asked);
    Ok(UpgradeReport::new(group, upgrade))
}

/// Returns the outcome of the latest upgrade, or `None` if the responding node has not applied the request
/// yet.
///
/// If the group already runs the `requested` version, the request started no upgrade, so an earlier failure
/// belongs to another version and is ignored.
fn outcome(
    taken: &Group,
    group: &Group,
    last: Option<Upgrade>,
    asked: Option<&str>,
) -> Option<UpgradeReport> {
    if group.upgrades_asked < taken.upgrades_asked {
        return None;
    }
    // In a sharded group, requesting the current version starts a rollout to the ranges that run another
    // version.
    let has_rollout =
        group.sharding.is_some() && last.as_ref().is_some_and(|last| Some(last.to.as_str()) == asked);
    let is_met = asked == Some(group.plugin.as_str()) && !has_rollout;
    let report = UpgradeReport::new(group, last);
    Some(if is_met && report.failure().is_some() { UpgradeReport::new(group, None) } else { report })
}

fn obstacle(replicas: &[ReplicaStatus]) -> Option<String> {
    replicas.iter().map(|replica| &replica.upgrade_waits_for).find(|what| !what.is_empty()).cloned()
}

/// Returns the first range that blocks the rollout of a sharded group, and the reason.
async fn rollout_obstacle(client: &Client, name: &str) -> Result<Option<String>, Failure> {
    let listed = client.list_ranges(name, false).await?;
    for range in &listed.ranges {
        let described = client.describe_group(&range.name).await?;
        if described.upgrades.iter().any(|upgrade| upgrade.outcome.is_none()) {
            let why = obstacle(&gather(client, &range.name).await?.replicas);
            return Ok(Some(format!("{} in range {}", why.as_deref().unwrap_or("a leader"), range.name)));
        }
    }
    Ok(listed.reshardings.first().map(|one| format!("the split or merge of range {} to end", one.source)))
}

/// Waits for the outcome of an upgrade or rollback and prints it. Fails if the upgrade fails or the wait
/// times out.
async fn finish(
    client: &Client,
    taken: &Group,
    asked: Option<&str>,
    no_wait: bool,
    timeout: Duration,
    output: Output,
) -> Result<(), Failure> {
    let name = &taken.name;
    if no_wait {
        return output.print(&last(client, taken).await?);
    }
    let (end, tells) = (Instant::now() + timeout, !output.is_json() && io::stderr().is_terminal());
    let mut told = String::new();
    loop {
        let Gathered { group, replicas, upgrades, .. } = gather(client, name).await?;
        let upgrade = upgrades
            .into_iter()
            .find(|upgrade| upgrade.number == taken.upgrades_asked && upgrade.settings.is_none());
        let report = outcome(taken, &group, upgrade, asked);
        if let Some(why) = report.as_ref().and_then(UpgradeReport::failure) {
            return Err(Failure::new(
                reason::UPGRADE_FAILED,
                format!("{name} still runs {}: {why}", group.plugin),
            )
            .cause(match group.sharding {
                Some(_) => "a range failed to switch; `quorate group ranges` shows the version of each",
                None => "the switch to the new version failed, and nothing was changed",
            })
            .cure("upload a version that can migrate the state, and upgrade to it"));
        }
        if let Some(report) = report.filter(|report| !report.is_under_way()) {
            return output.print(&report);
        }
        let waits_for = match group.sharding {
            Some(_) if tells || Instant::now() >= end => rollout_obstacle(client, name).await?,
            _ => obstacle(&replicas),
        };
        let waits_for = waits_for.unwrap_or_else(|| "the nodes to receive the change".to_owned());
        if Instant::now() >= end {
            let message =
                format!("{name} is still being upgraded after {timeout:?}: waiting for {waits_for}");
            return Err(Failure::new(reason::UPGRADE_UNDER_WAY, message)
                .cause("the operation continues in the background")
                .cure(format!(
                    "check progress with `quorate group history {name}`, increase --timeout, or cancel \
                     with `quorate group upgrade {name} --cancel`"
                )));
        }
        if tells && waits_for != told {
            note(&format!("waiting for {waits_for}"));
            told = waits_for;
        }
        sleep(LOOK_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::output::Report;
    use quorate_client::UpgradeOutcome;

    #[test]
    fn a_group_that_runs_what_was_asked_for_has_not_failed() {
        let group = Group { name: "acme/a".to_owned(), plugin: "acme/kv@1".to_owned(), ..Group::default() };
        let failed = UpgradeOutcome { failure: "it traps".to_owned(), ..UpgradeOutcome::default() };
        let last = Upgrade { to: "acme/kv@2".to_owned(), outcome: Some(failed), ..Upgrade::default() };
        let outcome = |asked| outcome(&group, &group, Some(last.clone()), asked).expect("the node has applied the request");
        let back = outcome(Some("acme/kv@1"));
        assert_eq!((back.failure(), back.human().as_str()), (None, "acme/a already runs acme/kv@1"));
        for asked in [Some("acme/kv@2"), None] {
            assert_eq!(outcome(asked).failure(), Some("it traps"));
        }
        let sharded = Group { plugin: last.to.clone(), sharding: Some(Default::default()), ..group.clone() };
        let rollout = super::outcome(&sharded, &sharded, Some(last.clone()), Some(&last.to));
        assert_eq!(rollout.expect("the node has applied the request").failure(), Some("it traps"));
    }

    #[test]
    fn a_node_that_has_not_heard_of_an_upgrade_does_not_end_it() {
        let group = |upgrades_asked| Group { upgrades_asked, ..Group::default() };
        assert!(outcome(&group(2), &group(1), None, Some("acme/kv@2")).is_none());
        assert!(outcome(&group(2), &group(2), None, Some("acme/kv@2")).is_some());
    }
}
