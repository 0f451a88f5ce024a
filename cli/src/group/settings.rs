//! Implements `quorate group set`, which changes the execution version and the limits of existing groups.

use crate::{
    arguments::{ServerArguments, WaitArguments},
    report::UpgradeRow,
    shared::connection,
    typed::timers,
};
use clap::{ArgGroup, Args};
use futures::{StreamExt, stream};
use quorate_client::{ClientConfig, ReconfigureGroupRequest};
use quorate_command::{
    failure::Failure,
    limits,
    output::{Output, Report, count},
};
use quorate_deploy::groups::reconfigure;
use quorate_types::{ExecutionVersion, GroupName};
use serde::Serialize;
use std::collections::BTreeSet;

/// The number of groups that `--all` changes concurrently. Each change compiles the group's plugin and writes
/// a snapshot.
const GROUPS_IN_FLIGHT_MAX: usize = 4;
/// The arguments of `quorate group set`.
#[derive(Args, Debug)]
#[command(
    override_usage = "quorate group set [OPTIONS] <GROUP|--all> <--execution <VERSION>|--limit <NAME=NUMBER>>",
    group(ArgGroup::new("groups").required(true).args(["name", "all"])),
    group(ArgGroup::new("settings").required(true).multiple(true).args(["execution", "limits"])),
    mut_arg("timeout", |timeout| timeout.default_value("2min").help("How long to wait for each group, such as 30s or 10min")),
    after_help = "If the plugin does not start, or cannot save and load its state, under the new settings, the group keeps \
        its old ones. Groups that already have the settings are skipped, so an interrupted run can be repeated."
)]
pub(crate) struct GroupSetArguments {
    /// The group: tenant/name.
    #[arg(value_name = "GROUP")]
    name: Option<GroupName>,
    /// Change all groups, four at a time.
    #[arg(long)]
    all: bool,
    /// With --all: only the groups of this tenant.
    #[arg(long, conflicts_with = "name")]
    tenant: Option<String>,
    /// The execution version: 1 or 2.
    #[arg(long, value_name = "VERSION", value_parser = parse_execution)]
    execution: Option<ExecutionVersion>,
    /// A new value for a limit, such as fuel_per_command=400000000; may be repeated.
    #[arg(long = "limit", value_name = "NAME=NUMBER", value_parser = limits::parse)]
    limits: Vec<(String, u64)>,
    #[command(flatten)]
    wait: WaitArguments,
    #[command(flatten)]
    server: ServerArguments,
}

fn parse_execution(text: &str) -> Result<ExecutionVersion, String> {
    let number: u32 = text.parse().map_err(|_| format!("{text:?} is not a number"))?;
    ExecutionVersion::try_from(number).map_err(|error| error.to_string())
}

/// The result for one group.
#[derive(Debug, Serialize)]
struct GroupResult {
    name: String,
    /// `None` if the group already had the settings, or on an error.
    reconfiguration: Option<UpgradeRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Failure>,
}

#[derive(Debug, Serialize)]
struct SetReport {
    groups: Vec<GroupResult>,
}

impl Report for SetReport {
    fn human(&self) -> String {
        let line = |GroupResult { name, reconfiguration, error }: &GroupResult| match (reconfiguration, error)
        {
            (_, Some(error)) => format!("{name}: error: {}", error.message),
            (Some(row), None) if row.is_in_progress() => format!("{name}: requested {}", row.target()),
            (Some(row), None) => format!("{name}: set {}", row.target()),
            (None, None) => format!("{name}: already has these settings"),
        };
        if self.groups.is_empty() {
            return "no groups".to_owned();
        }
        self.groups.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

pub(super) async fn run(arguments: &GroupSetArguments, output: Output) -> Result<(), Failure> {
    let mut named = BTreeSet::new();
    if let Some((name, _)) = arguments.limits.iter().find(|(name, _)| !named.insert(name)) {
        return Err(Failure::usage(format!("--limit {name} is given twice")));
    }
    let client = connection::client(&arguments.server, ClientConfig::default())?;
    let names = match &arguments.name {
        Some(name) => vec![name.to_string()],
        None => client
            .list_groups(arguments.tenant.as_deref())
            .await?
            .into_iter()
            .map(|group| group.name)
            .collect(),
    };
    let set = |name: String| async {
        let request = ReconfigureGroupRequest {
            name: name.clone(),
            execution: arguments.execution.map_or(0, ExecutionVersion::number),
            limits: Some(limits::to_message(&arguments.limits)),
        };
        match reconfigure(&client, &request, arguments.wait.no_wait)
            .await
            .map(|change| change.map(UpgradeRow::from))
        {
            Ok(reconfiguration) => {
                if let Ok(group) = name.parse() {
                    timers::warn_about_options(&client, &group, &arguments.limits).await;
                }
                GroupResult { name, reconfiguration, error: None }
            }
            Err(error) => GroupResult { name, reconfiguration: None, error: Some(error) },
        }
    };
    let mut groups: Vec<_> =
        stream::iter(names).map(set).buffer_unordered(GROUPS_IN_FLIGHT_MAX).collect().await;
    groups.sort_by(|left, right| left.name.cmp(&right.name));
    let errors: Vec<Failure> = groups.iter().filter_map(|group| group.error.clone()).collect();
    if arguments.all || errors.is_empty() {
        output.print(&SetReport { groups })?;
    }
    match &errors[..] {
        [] => Ok(()),
        [only] => Err(only.clone()),
        [first, ..] => {
            let failed = count(u64::try_from(errors.len()).unwrap_or(u64::MAX), "group", "groups");
            Err(Failure {
                message: format!("{failed} could not be changed; the first error: {}", first.message),
                ..first.clone()
            })
        }
    }
}
