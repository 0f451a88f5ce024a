//! Implements `quorate tenant quota`, which sets and removes a tenant's quotas.

use super::{TenantReport, find_tenant, purges};
use crate::{arguments::ServerArguments, shared::connection};
use clap::Args;
use quorate_client::{ChangeTenantRequest, ClientConfig, LimitMax, Quotas, Tenant};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    limits,
    output::{Output, Report, note},
};
use quorate_types::TenantName;
use serde::Serialize;
use std::collections::BTreeMap;

/// `quorate tenant quota`
#[derive(Args, Debug)]
#[command(after_help = "Without --update or --remove, every quota that is not named is removed.")]
pub(crate) struct TenantQuotaArguments {
    /// The tenant.
    #[arg(value_name = "TENANT")]
    name: TenantName,
    /// Change only the named quotas, and keep the others.
    #[arg(long)]
    update: bool,
    /// Remove one quota, such as stored-bytes or memory_bytes_max. Implies --update; may be repeated.
    #[arg(long, value_name = "QUOTA", value_parser = parse_name)]
    remove: Vec<String>,
    /// Maximum number of groups. [default: unlimited]
    #[arg(long, value_name = "COUNT")]
    groups: Option<u64>,
    /// Maximum total size of all plugin versions. [default: unlimited]
    #[arg(long, value_name = "BYTES")]
    plugin_bytes: Option<u64>,
    /// Maximum total size of the state of all groups. [default: unlimited]
    #[arg(long, value_name = "BYTES")]
    stored_bytes: Option<u64>,
    /// Rate limit for commands, across all nodes. [default: unlimited]
    #[arg(long, value_name = "COUNT")]
    commands_per_second: Option<u64>,
    /// Rate limit for fuel, across all nodes. [default: unlimited]
    #[arg(long, value_name = "FUEL")]
    fuel_per_second: Option<u64>,
    /// Maximum number of watches on each node. [default: unlimited]
    #[arg(long, value_name = "COUNT")]
    watches: Option<u64>,
    /// Maximum number of connections on each node. [default: unlimited]
    #[arg(long, value_name = "COUNT")]
    connections: Option<u64>,
    /// Maximum memory of all plugin instances on each node. [default: unlimited]
    #[arg(long, value_name = "BYTES")]
    plugin_memory_bytes: Option<u64>,
    /// Share of a busy node, relative to the weights of other tenants. [default: 100]
    #[arg(long, value_name = "NUMBER")]
    weight: Option<u32>,
    /// Maximum value of a group limit, such as memory_bytes_max=67108864; may be repeated.
    #[arg(long = "limit", value_name = "NAME=NUMBER", value_parser = limits::parse)]
    limits: Vec<(String, u64)>,
    #[command(flatten)]
    server: ServerArguments,
}

/// The quotas that are set, keyed by the names that errors and metrics use.
type QuotaValues = BTreeMap<String, u64>;

const WEIGHT: &str = "weight";

fn fields(quotas: &mut Quotas) -> [(&'static str, &mut Option<u64>); 8] {
    [
        ("groups", &mut quotas.groups_max),
        ("plugin_bytes", &mut quotas.plugin_bytes_max),
        ("stored_bytes", &mut quotas.stored_bytes_max),
        ("commands_per_second", &mut quotas.commands_per_second_max),
        ("fuel_per_second", &mut quotas.fuel_per_second_max),
        ("watches", &mut quotas.watches_max),
        ("connections", &mut quotas.connections_max),
        ("plugin_memory_bytes", &mut quotas.plugin_memory_bytes_max),
    ]
}

fn to_values(mut quotas: Quotas) -> QuotaValues {
    let set = fields(&mut quotas).into_iter().filter_map(|(name, max)| Some((name.to_owned(), (*max)?)));
    let mut values: QuotaValues = set.collect();
    values.extend(quotas.weight.map(|weight| (WEIGHT.to_owned(), weight.into())));
    values.extend(quotas.limits_max.into_iter().map(|limit| (limit.name, limit.max)));
    values
}

fn to_quotas(mut values: QuotaValues) -> Quotas {
    let mut quotas = Quotas::default();
    for (name, max) in fields(&mut quotas) {
        *max = values.remove(name);
    }
    quotas.weight = values.remove(WEIGHT).and_then(|weight| weight.try_into().ok());
    quotas.limits_max = values.into_iter().map(|(name, max)| LimitMax { name, max }).collect();
    quotas
}

fn parse_name(text: &str) -> Result<String, String> {
    let name = text.replace('-', "_");
    let quotas = fields(&mut Quotas::default()).map(|(name, _)| name);
    let known = [&quotas[..], &[WEIGHT], limits::NAMES].concat();
    if known.contains(&name.as_str()) {
        Ok(name)
    } else {
        Err(format!("unknown quota; use one of: {}", known.join(", ")))
    }
}

impl TenantQuotaArguments {
    /// Returns the quotas to set. Fails if the arguments neither set nor remove any, or contradict each
    /// other.
    fn requested_quotas(&self) -> Result<QuotaValues, Failure> {
        let requested = to_values(Quotas {
            groups_max: self.groups,
            plugin_bytes_max: self.plugin_bytes,
            stored_bytes_max: self.stored_bytes,
            commands_per_second_max: self.commands_per_second,
            fuel_per_second_max: self.fuel_per_second,
            watches_max: self.watches,
            connections_max: self.connections,
            plugin_memory_bytes_max: self.plugin_memory_bytes,
            weight: self.weight,
            limits_max: self.limits.iter().cloned().map(|(name, max)| LimitMax { name, max }).collect(),
        });
        if requested.is_empty() && self.remove.is_empty() {
            let name = &self.name;
            return Err(Failure::usage(format!("no quota is named for tenant {name}")).remedy(format!(
                "show the quotas with `quorate tenant describe {name}`, or remove all with `--weight 100` alone"
            )));
        }
        if let Some(conflicting) = self.remove.iter().find(|name| requested.contains_key(*name)) {
            return Err(Failure::usage(format!("the quota {conflicting} is both set and removed"))
                .remedy("omit one of the two options"));
        }
        Ok(requested)
    }
}

pub(super) async fn run(arguments: &TenantQuotaArguments, output: Output) -> Result<Exit, Failure> {
    let requested = arguments.requested_quotas()?;
    let client = connection::client(&arguments.server, ClientConfig::default())?;
    let previous = find_tenant(&client, arguments.name.as_str()).await?;
    let deleted = purges::deleted_groups(&client, &previous.name).await;
    let before = to_values(previous.quotas.clone().unwrap_or_default());
    let keeps_others = arguments.update || !arguments.remove.is_empty();
    let unnamed = before.into_iter().filter(|(name, _)| !requested.contains_key(name));
    let (mut after, removed_quotas): (QuotaValues, QuotaValues) =
        unnamed.partition(|(name, _)| keeps_others && !arguments.remove.contains(name));
    after.extend(requested);
    let request = ChangeTenantRequest {
        name: arguments.name.to_string(),
        quotas: Some(to_quotas(after)),
        ..Default::default()
    };
    let tenant = client.change_tenant(request).await?;
    let with_usage = Tenant { quotas: tenant.quotas.clone(), ..previous };
    if !deleted.is_empty()
        && let Some(warning) = purges::storage_warning(&with_usage, &deleted.join(", "))
    {
        note(&format!("warning: {warning}"));
    }
    output.print(&QuotaReport { tenant: tenant.into(), removed_quotas, keeps_others }).map(|()| Exit::Success)
}

#[derive(Debug, Serialize)]
struct QuotaReport {
    #[serde(flatten)]
    tenant: TenantReport,
    /// The removed quotas, with their previous values.
    removed_quotas: QuotaValues,
    #[serde(skip)]
    keeps_others: bool,
}

impl Report for QuotaReport {
    fn human(&self) -> String {
        let mut text = self.tenant.human();
        text.extend(self.removed_quotas.iter().map(|(name, max)| format!("\nremoved:  {name} (was {max})")));
        if !self.keeps_others && !self.removed_quotas.is_empty() {
            text.push_str("\nuse --update to keep the quotas that a command does not name");
        }
        text
    }
}
