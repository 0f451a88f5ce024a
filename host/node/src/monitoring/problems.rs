//! The severity, description and remedy of each condition that needs attention.
//!
//! The texts never quote a plugin, because operators may not see tenants' data.

use super::{FailedMessages, HealthIssue, group_problems::group_problem, is_nearly_full};
use crate::quotas::{low_watermark, streams_for_users};
use quorate_catalog::{BackupScope, IssuerName, Quotas};
use quorate_proto::v1;
use quorate_types::{GroupName, Level, MachineKind, NodeId, TenantShare};
use std::fmt::Display;

/// An observed condition that needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition<'a> {
    /// This node is out of contact with a quorum of the catalog.
    NoQuorum(NodeId),
    NodeUnreachable(NodeId),
    /// A recovery of the catalog has excluded this node.
    NodeExcluded {
        node: NodeId,
        is_reachable: bool,
    },
    NodeFailed {
        node: NodeId,
        message: &'a str,
        remedy: &'a str,
    },
    NodeAlarm(NodeId, &'a str),
    CertificateAlarm(NodeId, &'a str),
    Unfinalized,
    BackupOverdue(&'a BackupScope),
    IssuerKeysStale(&'a IssuerName),
    Quota {
        tenant: &'a str,
        quota: &'static str,
        used: u64,
        max: u64,
        /// Whether groups refuse to grow because of this quota. That lasts until the usage is well below it.
        is_full: bool,
        /// The group that uses most of the quota, if that is known.
        largest: Option<&'a GroupName>,
    },
    /// The limits on users' long-lived idempotency keys, in this many ranges, exceed their tenant's storage quota.
    UserKeysAboveQuota {
        largest: &'a GroupName,
        ranges: u64,
        quota_bytes: u64,
    },
    /// The kind of machine, the cluster's level and the tenant's quotas determine how far a remedy can raise a limit.
    Group {
        name: &'a GroupName,
        kind: MachineKind,
        level: Level,
        quotas: Option<&'a Quotas>,
        issue: HealthIssue,
    },
    /// Messages from this group or range have recently failed.
    MessagesFailed(&'a GroupName, &'a FailedMessages),
    /// An upgrade or rollback of this sharded group has failed after it changed some ranges.
    VersionsDiffer(&'a GroupName),
    /// No gateway renews its lease in this group.
    GatewayMissing(&'a GroupName),
}

/// A condition as it is shown to users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problem {
    /// The problem's stable name in the API.
    pub kind: &'static str,
    /// Whether requests are failing, or are about to.
    pub is_critical: bool,
    pub text: String,
    pub remedy: String,
    pub node: Option<NodeId>,
    pub group: Option<GroupName>,
    pub tenant: Option<String>,
}

impl Problem {
    pub(super) fn new(kind: &'static str, text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { kind, text: text.into(), remedy: remedy.into(), ..Self::default() }
    }

    /// Adds the time of the last contact with the node, if it is known. It must be an absolute time, because page tokens
    /// contain the text.
    #[must_use]
    pub fn with_last_contact(self, time: Option<impl Display>) -> Self {
        let Some(time) = time else { return self };
        Self { text: format!("{} The last contact was at {time}.", self.text), ..self }
    }

    /// Sorts critical problems first, and within each severity the likely causes before the affected groups.
    #[must_use]
    pub fn sort_key(&self) -> String {
        format!(
            "{}{}{} {}",
            u8::from(!self.is_critical),
            u8::from(self.group.is_some()),
            self.kind,
            self.text
        )
    }
}

impl From<Problem> for v1::Problem {
    fn from(Problem { kind, is_critical, text, remedy, node, group, tenant }: Problem) -> Self {
        Self {
            kind: kind.to_owned(),
            critical: is_critical,
            text,
            remedy,
            node: node.map_or(0, |node| node.0),
            group: group.map_or_default(|name| name.to_string()),
            tenant: tenant.unwrap_or_default(),
        }
    }
}

impl Condition<'_> {
    /// Describes the condition. Returns `None` if it only repeats the problem of a node.
    #[must_use]
    pub fn problem(self) -> Option<Problem> {
        let on_node = |node, is_critical, problem| Problem { node: Some(node), is_critical, ..problem };
        Some(match self {
            Self::NoQuorum(node) => {
                let text = format!(
                    "Node {node} cannot reach a quorum of the catalog, so it cannot change the cluster."
                );
                let remedy = "Start the stopped nodes, or repair the network. If most nodes are permanently lost, see \
                    `quorate group recover --help`.";
                on_node(node, true, Problem::new("no_quorum", text, remedy))
            }
            Self::NodeUnreachable(node) => {
                let remedy = format!(
                    "Start the node, or repair the network. If it is permanently lost, add a node to take its replicas, \
                     then run `quorate node drain {node}` and `quorate node remove {node}`."
                );
                on_node(
                    node,
                    true,
                    Problem::new("node_unreachable", format!("Node {node} is unreachable."), remedy),
                )
            }
            Self::NodeExcluded { node, is_reachable } => {
                on_node(node, true, excluded_node(node, is_reachable))
            }
            Self::NodeFailed { node, message, remedy } => on_node(
                node,
                true,
                Problem::new("node_failed", format!("Node {node} has failed: {message}."), remedy),
            ),
            Self::NodeAlarm(node, alarm) => {
                let remedy = "Correct the cause on the node. The alarm then clears by itself.";
                on_node(node, false, Problem::new("node_alarm", format!("Node {node}: {alarm}."), remedy))
            }
            Self::CertificateAlarm(node, alarm) => {
                let remedy = "Replace the node's TLS files. It reloads them without a restart.";
                on_node(
                    node,
                    false,
                    Problem::new("certificate_expiring", format!("Node {node}: {alarm}."), remedy),
                )
            }
            Self::Unfinalized => Problem::new(
                "upgrade_unfinalized",
                "The upgrade of Quorate is not finalized, so its new features are disabled.",
                "Upgrade all nodes, and then run `quorate cluster finalize`. That rules out a rollback.",
            ),
            Self::BackupOverdue(scope) => overdue_backup(scope),
            Self::IssuerKeysStale(name) => stale_keys(name),
            Self::Quota { tenant, quota, used, max, is_full, largest } => {
                quota_problem(tenant, quota, (used, max), is_full, largest)
            }
            Self::UserKeysAboveQuota { largest, ranges, quota_bytes } => {
                user_keys(&largest.logical(), ranges, quota_bytes)
            }
            Self::MessagesFailed(sender, failed) => failed.problem(sender),
            Self::Group { name, kind, level, quotas, issue } => {
                group_problem(name, kind, level, quotas, issue)?
            }
            Self::VersionsDiffer(name) => differing_versions(name),
            Self::GatewayMissing(name) => missing_gateway(name),
        })
    }
}

fn excluded_node(node: NodeId, is_reachable: bool) -> Problem {
    let (kind, stop) = if is_reachable { ("node_failed", "Stop it. ") } else { ("node_unreachable", "") };
    let remedy = format!(
        "{stop}Run `quorate node drain {node}` and `quorate node remove {node}`, and add a node with an empty data \
         directory and a new ID."
    );
    Problem::new(
        kind,
        format!("Node {node} was excluded when the catalog was recovered, and cannot rejoin."),
        remedy,
    )
}

fn refuses_users(quota: &str, used: u64, max: u64) -> bool {
    quota == "watches" && used > 0 && used >= streams_for_users(max)
}

fn quota_problem(
    tenant: &str,
    quota: &str,
    (used, max): (u64, u64),
    is_full: bool,
    largest: Option<&GroupName>,
) -> Problem {
    let state = if is_full || used >= max { "has reached" } else { "is close to" };
    let group = largest.map_or_default(|name| format!(" Its largest group is {name}."));
    let users =
        if refuses_users(quota, used, max) { " New live queries of end users are refused." } else { "" };
    let text = format!("Tenant {tenant} {state} its {quota} quota ({used} of {max}).{group}{users}");
    let (option, raised) = (quota.replace('_', "-"), used.max(max).saturating_mul(2).max(1));
    let target = if is_full { format!(" to {}", low_watermark(max)) } else { String::new() };
    let remedy = format!(
        "Reduce the usage{target}, or raise the quota with `quorate tenant quota {tenant} --update --{option} {raised}`."
    );
    // The other quotas only prevent growth, or delay requests.
    let is_critical = is_full || (quota == "stored_bytes" && used >= max);
    Problem { tenant: Some(tenant.to_owned()), is_critical, ..Problem::new("quota", text, remedy) }
}

fn missing_gateway(name: &GroupName) -> Problem {
    let tenant = name.tenant();
    let text = format!(
        "No Nacos gateway of tenant {tenant} is reporting, so its clients get no changes, and no instance is checked or \
         expires."
    );
    let remedy = format!(
        "Start `quorate-nacos`, or check its log. If the tenant no longer uses Nacos, pause or delete group {name}."
    );
    Problem {
        is_critical: true,
        group: Some(name.clone()),
        tenant: Some(tenant.to_owned()),
        ..Problem::new("nacos_gateway_missing", text, remedy)
    }
}

fn differing_versions(name: &GroupName) -> Problem {
    let text = format!(
        "The ranges of group {name} run different plugin versions, because an upgrade failed in one of them."
    );
    let remedy = format!(
        "Find the cause with `quorate group history {name}`. Then repeat the upgrade, or upgrade to a corrected plugin."
    );
    Problem {
        group: Some(name.clone()),
        tenant: Some(name.tenant().to_owned()),
        ..Problem::new("versions_differ", text, remedy)
    }
}

fn user_keys(group: &GroupName, ranges: u64, quota_bytes: u64) -> Problem {
    let tenant = group.tenant();
    let text = format!(
        "End users can fill the stored_bytes quota of tenant {tenant} with idempotency keys, because the groups that keep \
         them longer have limits above it."
    );
    // The other half remains for the state.
    let limit = (quota_bytes / 2).div_ceil(ranges).max(1);
    let remedy =
        format!("Raise the quota, or run `quorate group set {group} --limit idempotency_bytes_max={limit}`.");
    Problem { tenant: Some(tenant.to_owned()), ..Problem::new("quota", text, remedy) }
}

fn stale_keys(name: &IssuerName) -> Problem {
    let text = format!("The keys of issuer {name} are stale, so a key rotation would lock its users out.");
    let remedy = format!("Run `quorate issuer sync {name}`, and keep it running with `--every 5m`.");
    Problem {
        tenant: name.tenant().map(ToString::to_string),
        ..Problem::new("issuer_keys_stale", text, remedy)
    }
}

fn overdue_backup(scope: &BackupScope) -> Problem {
    let (subject, argument) = match scope {
        BackupScope::Cluster => ("the cluster".to_owned(), "--cluster".to_owned()),
        BackupScope::Tenant(tenant) => (format!("tenant {tenant}"), format!("--tenant {tenant}")),
        BackupScope::Group(name) => (format!("group {name}"), name.to_string()),
    };
    let remedy = format!(
        "Restart the backup service, or repair the job that takes single backups. If these backups have ended on purpose, run \
         `quorate backup forget {argument}`."
    );
    let problem = Problem::new("backup_stale", format!("The backup of {subject} is overdue."), remedy);
    Problem { tenant: scope.tenant().map(str::to_owned), ..problem }
}

/// Returns a condition for each quota of which a tenant uses at least 80%, or which refuses its end users.
pub fn quota_conditions<'a>(
    tenant: &'a str,
    quotas: &Quotas,
    (groups, plugin_bytes): (u64, u64),
    share: TenantShare,
) -> impl Iterator<Item = Condition<'a>> + use<'a> {
    let usage = [
        ("groups", groups, quotas.groups_max),
        ("plugin_bytes", plugin_bytes, quotas.plugin_bytes_max),
        ("stored_bytes", share.stored.counted, quotas.stored_bytes_max),
        ("commands_per_second", share.used.commands, quotas.rates_max.commands),
        ("fuel_per_second", share.used.fuel, quotas.rates_max.fuel),
        ("watches", share.peak_resources.watches, quotas.per_node_max.watches),
        ("connections", share.peak_resources.connections, quotas.per_node_max.connections),
        ("plugin_memory_bytes", share.peak_resources.memory_bytes, quotas.per_node_max.memory_bytes),
    ];
    usage.into_iter().filter_map(move |(quota, used, max)| {
        max.filter(|max| is_nearly_full(used, *max) || refuses_users(quota, used, *max)).map(|max| {
            Condition::Quota {
                tenant,
                quota,
                used,
                max,
                is_full: share.stored.is_full
                    && matches!(quota, "stored_bytes" | "plugin_memory_bytes")
                    && used > low_watermark(max),
                largest: None,
            }
        })
    })
}
