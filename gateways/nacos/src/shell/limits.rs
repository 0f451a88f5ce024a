//! Implements `quorate-nacos limits`.

use super::report::Report;
use super::{Groups, ShellError};
use crate::partitioning::DataKind;
use crate::refusal::UPGRADE_REMEDY;
use clap::Args;
use nacos_rules::limits::{HistoryUsage, LimitName, Limits, Usage};
use nacos_rules::{config, naming};
use serde_json::json;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::str::FromStr;

const UNLIMITED: &str = "none";
const MIB: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct LimitChanges {
    /// Maximum number of configurations, or `none`.
    #[arg(long, value_name = "COUNT")]
    configs: Option<Limit>,
    /// Maximum number of instances, or `none`.
    #[arg(long, value_name = "COUNT")]
    instances: Option<Limit>,
    /// Maximum number of connections on each gateway, or `none`.
    #[arg(long, value_name = "COUNT")]
    connections: Option<Limit>,
    /// Maximum request rate on each gateway, or `none`.
    #[arg(long, value_name = "COUNT")]
    requests_per_second: Option<Limit>,
    /// Size of the history of all configurations, beyond which the oldest entries are deleted. [initially: 256]
    #[arg(long, value_name = "MIB")]
    history_mib: Option<NonZeroU32>,
}

#[derive(Clone, Copy, Debug)]
struct Limit(Option<u32>);

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // Zero is ambiguous: it removes a limit over HTTP, but a stored zero admits nothing.
        let limit = (text != UNLIMITED).then(|| text.parse().map(NonZeroU32::get)).transpose();
        limit.map(Self).map_err(|_| {
            format!("expected a whole number from 1 to {}, or `{UNLIMITED}` for no limit", u32::MAX)
        })
    }
}

/// Returns `None` if the group's plugin is too old for the request.
fn if_supported<T>(result: Result<T, ShellError>) -> Result<Option<T>, ShellError> {
    match result {
        Err(ShellError::Refused(message)) if message.contains(UPGRADE_REMEDY) => Ok(None),
        result => result.map(Some),
    }
}

pub(super) async fn run(
    groups: &Groups,
    namespace: &str,
    changes: LimitChanges,
) -> Result<Report, ShellError> {
    // Read both groups first, so that nothing changes if one is unavailable or outdated.
    let query = naming::Query::Usage { namespace: namespace.to_owned() };
    let mut usage: Usage = groups.query(DataKind::Naming, namespace, &query).await?;
    let all: BTreeMap<String, Limits> =
        groups.query(DataKind::Config, namespace, &config::Query::Limits).await?;
    let namespaces: Vec<config::Namespace> =
        groups.query(DataKind::Config, namespace, &config::Query::Namespaces).await?;

    // This comes first, because an earlier plugin refuses it.
    if let Some(mib) = changes.history_mib {
        let command = config::Command::LimitHistory {
            namespace: namespace.to_owned(),
            bytes_max: Some(u64::from(mib.get()) * MIB),
        };
        groups.change_config(namespace, &command, "").await?;
    }
    let current = all.get(namespace).copied().unwrap_or_default();
    let changed = |change: Option<Limit>, current| change.map_or(current, |limit| limit.0);
    let limits = Limits {
        configs: changed(changes.configs, current.configs),
        connections: changed(changes.connections, current.connections),
        requests_per_second: changed(changes.requests_per_second, current.requests_per_second),
    };
    let only = LimitName::of_given([changes.configs, changes.connections, changes.requests_per_second]);
    if !only.is_empty() {
        let set = |only| config::Command::SetLimits { namespace: namespace.to_owned(), limits, only };
        if if_supported(groups.change_config(namespace, &set(Some(only)), "").await)?.is_none() {
            groups.change_config(namespace, &set(None), "").await?;
        }
    }
    if let Some(Limit(instances_max)) = changes.instances {
        let operation = naming::Operation::LimitInstances { namespace: namespace.to_owned(), instances_max };
        groups.change_naming(namespace, &operation).await?;
        usage.instances_max = instances_max;
    }

    let configs = namespaces.iter().find(|found| found.id == namespace).map_or(0, |found| found.configs);
    let query = config::Query::HistoryUsage { namespace: namespace.to_owned() };
    let history: Option<HistoryUsage> =
        if_supported(groups.query(DataKind::Config, namespace, &query).await)?;
    let history = history.map(|history| {
        (
            "history_mib",
            u32::try_from(history.bytes_max.div_ceil(MIB)).ok(),
            Some(history.bytes.div_ceil(MIB)),
        )
    });
    let rows = [
        ("configs", limits.configs, Some(configs)),
        ("instances", usage.instances_max, (!usage.counting).then_some(usage.totals.instances)),
        ("connections", limits.connections, None),
        ("requests_per_second", limits.requests_per_second, None),
    ];
    let rows = Vec::from_iter(rows.into_iter().chain(history));
    let json =
        rows.iter().map(|(name, limit, used)| (*name, json!({ "limit": limit, "used": used }))).collect();
    let rows = rows.into_iter().map(|(name, limit, used)| {
        let limit = limit.map_or_else(|| UNLIMITED.to_owned(), |limit| limit.to_string());
        [name.to_owned(), limit, used.map_or_default(|used| used.to_string())]
    });
    Ok(Report::table(["RESOURCE", "LIMIT", "USED"], rows, json))
}
