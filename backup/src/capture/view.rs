//! Reads from the catalog which groups to back up, and where their replicas are.

use crate::{
    BackupError,
    archive::without_volatile_fields,
    nodes,
    plan::{HistoryId, Scope},
};
use quorate_client::Client;
use quorate_proto::{
    errors,
    v1::{ExportCatalogRequest, ExportCatalogResponse, Group, GroupPhase, MemberRole, RangeMembership},
};
use quorate_types::{ClusterId, GroupId, GroupName, Level, NodeId};
use std::{
    collections::BTreeMap,
    fmt::Display,
    str::FromStr,
    sync::Arc,
    time::{Duration, Instant, UNIX_EPOCH},
};

/// The cluster's time, extrapolated from a response. It trails the node's clock by the response's latency.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClusterClock {
    time_ms: u64,
    received: Instant,
}

impl ClusterClock {
    pub(super) fn now_ms(self) -> u64 {
        self.time_ms.saturating_add(millis(self.received.elapsed()))
    }
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A group to back up.
#[derive(Clone, Debug)]
pub(super) struct SourceGroup {
    /// The current name, which is `tenant/name~ID` for a deleted group.
    pub(super) name: GroupName,
    pub(super) history: HistoryId,
    pub(super) is_deleted: bool,
    pub(super) created_ms: u64,
    pub(super) membership: Option<RangeMembership>,
    /// For a range, the IDs and creation times of all ranges of its sharded group.
    pub(super) ranges: Arc<[(GroupId, u64)]>,
    /// The addresses of the nodes that have a replica with data.
    pub(super) replicas: BTreeMap<NodeId, String>,
}

/// The part of the catalog that a backup's scope covers, as of one catalog index.
#[derive(Debug)]
pub(super) struct CatalogView {
    pub(super) cluster: ClusterId,
    pub(super) catalog: ExportCatalogResponse,
    pub(super) groups: Vec<SourceGroup>,
    pub(super) clock: ClusterClock,
}

/// How to read the catalog.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ViewOptions {
    /// Whether to include tokens and the audit log. Applies only if the scope is the cluster.
    pub(super) with_access_control: bool,
    pub(super) local: bool,
}

impl CatalogView {
    pub(super) async fn read(
        client: &Client,
        scope: &Scope,
        options: ViewOptions,
    ) -> Result<Self, BackupError> {
        let tenant = match scope {
            Scope::Cluster => "",
            Scope::Tenant(tenant) => tenant.as_str(),
            Scope::Group(name) if name.range_id().is_some() => {
                let message = format!("{name} is only one range of a sharded group");
                let remedy = format!("name the whole group, {}", name.logical());
                return Err(BackupError::new(errors::INVALID_ARGUMENT, message).with_remedy(remedy));
            }
            Scope::Group(name) => name.tenant(),
        };
        let is_cluster = *scope == Scope::Cluster;
        let request = ExportCatalogRequest {
            tenant: tenant.to_owned(),
            access: options.with_access_control && is_cluster,
            local: options.local,
        };
        let catalog = match client.export_catalog(request).await.map_err(BackupError::from) {
            Ok(catalog) if is_cluster && !catalog.is_whole_cluster => return Err(cluster_denied()),
            Err(error) if is_cluster && error.is(errors::PERMISSION_DENIED) => return Err(cluster_denied()),
            catalog => catalog?,
        };
        let clock = ClusterClock { time_ms: catalog.time_ms, received: Instant::now() };
        let cluster = parse(&catalog.cluster)?;
        let addresses = nodes::addresses(client).await?;
        let mut groups = Vec::new();
        for group in &catalog.groups {
            let group = SourceGroup::new(cluster, group, &addresses)?;
            if !matches!(scope, Scope::Group(name) if *name != group.logical_name() && *name != group.name.logical())
            {
                groups.push(group);
            }
        }
        link_ranges(&mut groups);
        Ok(Self { cluster, catalog, groups, clock })
    }

    /// Fails if the catalog has no record of the scope, so that a misspelled name does not produce an empty
    /// backup.
    pub(super) fn check_exists(&self, scope: &Scope) -> Result<(), BackupError> {
        match scope {
            _ if !self.groups.is_empty() => Ok(()),
            Scope::Group(name) => self.group(name).map(drop),
            Scope::Tenant(_) if self.catalog.tenants.is_empty() && self.catalog.plugins.is_empty() => {
                Err(BackupError::new(errors::TENANT_NOT_FOUND, format!("{scope} does not exist")))
            }
            _ => Ok(()),
        }
    }

    /// Returns a warning if a backup of `scope` would lack a part of the catalog.
    pub(super) fn omission(&self, scope: &Scope) -> Option<&'static str> {
        let is_expected =
            !matches!(scope, Scope::Group(_)) && Level(self.catalog.level) >= Level::RELEASE_0_4;
        (is_expected && !self.catalog.has_issuers_and_grants).then_some(
            "issuers and message grants are not backed up; that needs the role `backup` or `admin`, and nodes of \
             release 0.5.0 or later",
        )
    }

    /// Returns the group that has exactly this name, or one of its ranges if it is sharded.
    pub(super) fn group(&self, name: &GroupName) -> Result<&SourceGroup, BackupError> {
        let missing = || BackupError::new(errors::GROUP_NOT_FOUND, format!("group {name} does not exist"));
        self.groups.iter().find(|group| group.logical_name() == *name).ok_or_else(missing)
    }

    /// Returns the catalog to use for pruning. Its time is capped by the local clock, so that one clock that
    /// is far ahead cannot expire backups early.
    pub(super) fn retention_catalog(&self) -> ExportCatalogResponse {
        let time_ms = self.catalog.time_ms.min(UNIX_EPOCH.elapsed().map_or(0, millis));
        ExportCatalogResponse { time_ms, ..self.catalog.clone() }
    }

    /// Whether the catalogs differ in anything that a restore uses.
    pub(super) fn differs_from(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.catalog, &other.catalog);
        (&ours.tenants, &ours.plugins, &ours.paused_groups, ours.security)
            != (&theirs.tenants, &theirs.plugins, &theirs.paused_groups, theirs.security)
            || (&ours.settings, &ours.versions) != (&theirs.settings, &theirs.versions)
            || (&ours.issuers, &ours.message_grants) != (&theirs.issuers, &theirs.message_grants)
            || ours
                .groups
                .iter()
                .map(without_volatile_fields)
                .ne(theirs.groups.iter().map(without_volatile_fields))
    }
}

impl SourceGroup {
    fn new(
        cluster: ClusterId,
        group: &Group,
        addresses: &BTreeMap<u64, String>,
    ) -> Result<Self, BackupError> {
        let name: GroupName = parse(&group.name)?;
        let replicas = group
            .members
            .iter()
            .filter(|member| matches!(member.role(), MemberRole::Voter | MemberRole::Learner))
            .filter_map(|member| Some((NodeId(member.node), addresses.get(&member.node)?.clone())));
        Ok(Self {
            history: HistoryId {
                cluster,
                name: name.base(),
                group: GroupId(group.id),
                epoch: group.epoch,
                sharded: group.range.map(|range| GroupId(range.sharded)),
            },
            name,
            is_deleted: group.phase() == GroupPhase::Deleted,
            created_ms: group.created_ms,
            membership: group.range,
            ranges: Arc::default(),
            replicas: replicas.collect(),
        })
    }

    /// Returns the current name of the sharded group if this is a range, and otherwise the group's own name.
    pub(super) fn logical_name(&self) -> GroupName {
        let name = self.name.logical();
        if self.is_deleted { name.detached(self.history.logical_group()) } else { name }
    }

    pub(super) fn unreachable_error(&self) -> BackupError {
        BackupError::new(errors::UNREACHABLE, format!("no replica of group {} responds", self.name))
    }
}

/// Fills in [`SourceGroup::ranges`].
fn link_ranges(groups: &mut [SourceGroup]) {
    let mut sharded: BTreeMap<GroupId, Vec<&mut SourceGroup>> = BTreeMap::new();
    for group in groups {
        if let Some(id) = group.history.sharded {
            sharded.entry(id).or_default().push(group);
        }
    }
    for members in sharded.into_values() {
        let ranges: Arc<[_]> = members.iter().map(|range| (range.history.group, range.created_ms)).collect();
        for member in members {
            member.ranges = Arc::clone(&ranges);
        }
    }
}

fn cluster_denied() -> BackupError {
    BackupError::new(errors::PERMISSION_DENIED, "the token cannot back up the whole cluster")
        .with_remedy("use a cluster-wide token with the backup role, or back up one tenant with --tenant")
}

/// Parses a name or ID that a node sent.
pub(super) fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, BackupError> {
    text.parse().map_err(|error| malformed(format_args!("{text:?}: {error}")))
}

pub(super) fn malformed(problem: impl Display) -> BackupError {
    BackupError::new(errors::INTERNAL, format!("a node sent a malformed response: {problem}"))
}
