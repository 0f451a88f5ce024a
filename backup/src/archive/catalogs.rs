//! Writes and reads catalog snapshots, which record the tenants, plugins and groups that existed at a given
//! time.

use super::{Archive, envelope::sha256, objects::check_level};
use crate::{
    BackupError, Progress, Result,
    plan::{Inventory, ObjectName, Scope, Target, format_time, trust::owner},
};
use prost::Message;
use quorate_proto::{
    errors,
    v1::{ExportCatalogResponse as Catalog, Group, GroupPhase, GroupVersions},
};
use quorate_types::{ClusterId, GroupName};
use std::collections::{BTreeMap, BTreeSet};

/// The most catalog snapshots that are read for the sake of a warning.
const SEARCHED_SNAPSHOTS_MAX: usize = 100;

impl Archive {
    /// Stores a snapshot of a cluster's or a tenant's catalog, whose plugins must already be archived. Each tenant gets
    /// its own part under its own key, unless that part is unchanged. For a group, only its own records are stored.
    pub async fn write_catalog(&self, scope: &Scope, catalog: &Catalog) -> Result<()> {
        let cluster = cluster_of(catalog)?;
        self.observe_level(cluster, catalog.level).await;
        let parts: BTreeSet<Scope> = match scope {
            Scope::Group(_) | Scope::Tenant(_) => [scope.clone()].into(),
            // A cluster without authentication can have groups and plugins of tenants that have no record.
            Scope::Cluster => (catalog.tenants.iter().map(|tenant| &tenant.name))
                .chain(catalog.groups.iter().map(|group| &group.name))
                .chain(catalog.plugins.iter().map(|plugin| &plugin.reference))
                .filter_map(|name| tenant_prefix(name).parse().ok().map(Scope::Tenant))
                .collect(),
        };
        let mut written = self.shared.catalogs.lock().await;
        for scope in parts {
            let (part, scope) = match scope {
                Scope::Group(name) => (group_part(catalog, &name), Scope::Group(name.logical())),
                tenant => (tenant_part(catalog, &tenant.name()), tenant),
            };
            let (key, digest) = ((cluster, scope), sha256(&[&part.encode_to_vec()]));
            if written.get(&key) != Some(&digest) {
                // A write that fails may still take effect, so invalidate the cached digest first.
                written.remove(&key);
                let name = ObjectName::Catalog(cluster, key.1.clone(), catalog.time_ms);
                self.put_message(&name, &Catalog { time_ms: catalog.time_ms, ..part }).await?;
                written.insert(key, digest);
            }
        }
        if *scope == Scope::Cluster {
            self.put_message(&ObjectName::Catalog(cluster, Scope::Cluster, catalog.time_ms), catalog).await?;
        }
        Ok(())
    }

    /// Reads the catalog of `scope` as of `target`. For a group, this is the catalog of its tenant. The
    /// result includes deleted groups that the cluster still retained. A corrupt snapshot is skipped with a
    /// warning.
    ///
    /// # Errors
    /// Fails with `BACKUP_NOT_FOUND`, `BACKUP_POINT_NOT_COVERED` or `ARCHIVE_AMBIGUOUS` unless exactly one
    /// cluster matches.
    pub async fn read_catalog(
        &self,
        inventory: &Inventory,
        scope: &Scope,
        target: Target,
        progress: &Progress,
    ) -> Result<Catalog> {
        let scope = scope.tenant().map_or(Scope::Cluster, Scope::Tenant);
        let cluster = inventory.resolve_cluster(self.cluster, &scope, target)?;
        let at_ms = target.time_ms().unwrap_or(u64::MAX);
        let (before, after): (Vec<u64>, Vec<u64>) =
            inventory.catalogs[&(cluster, scope.clone())].iter().partition(|time| **time <= at_ms);
        let earlier = self.read_first_intact(cluster, &scope, before.into_iter().rev(), progress).await?;
        // `Before` ignores the next snapshot, because a group created after the earlier snapshot may not have
        // had a backup yet.
        let needs_later = earlier.is_none() || !matches!(target, Target::Before(_));
        // Groups that were created between the two snapshots appear only in the later one.
        let after = after.into_iter().filter(|_| needs_later);
        let Some(mut later) = self.read_first_intact(cluster, &scope, after, progress).await? else {
            return Ok(earlier.unwrap_or_default());
        };
        later.groups.retain(|group| group.created_ms <= at_ms);
        later.tenants.retain(|tenant| tenant.created_ms <= at_ms);
        Ok(match earlier {
            Some(earlier) => with_new_groups(earlier, later),
            None => later,
        })
    }

    /// Reads the first of these snapshots that is not corrupt. Fails if all are.
    async fn read_first_intact(
        &self,
        cluster: ClusterId,
        scope: &Scope,
        times: impl Iterator<Item = u64>,
        progress: &Progress,
    ) -> Result<Option<Catalog>> {
        let mut damage = None;
        for time_ms in times {
            match self.get_catalog(cluster, scope, time_ms).await {
                Err(error) if error.is(errors::ARCHIVE_CORRUPT) => damage = damage.or(Some(error)),
                catalog => {
                    if let Some(error) = damage {
                        progress
                            .warn(format!("{error}; using the catalog of {} instead", format_time(time_ms)));
                    }
                    return catalog.map(Some);
                }
            }
        }
        damage.map_or(Ok(None), Err)
    }

    /// Returns the last time at which `scope` had an active group, according to the catalog snapshots other
    /// than the newest. Each snapshot counts as current until the next one.
    pub(crate) async fn last_time_with_groups(
        &self,
        inventory: &Inventory,
        cluster: ClusterId,
        scope: &Scope,
    ) -> Result<Option<u64>> {
        let Some(times) = inventory.catalogs.get(&(cluster, scope.clone())) else { return Ok(None) };
        for (time, next) in times.iter().rev().skip(1).zip(times.iter().rev()) {
            let catalog = self.get_catalog(cluster, scope, *time).await?;
            if catalog.groups.iter().any(|group| group.phase() == GroupPhase::Unspecified) {
                return Ok(Some(next - 1));
            }
        }
        Ok(None)
    }

    /// If `catalog` was taken without issuers and grants, returns the last time before it at which the archive had some.
    pub(crate) async fn last_time_with_trust(
        &self,
        inventory: &Inventory,
        scope: &Scope,
        catalog: &Catalog,
    ) -> Option<u64> {
        let cluster = cluster_of(catalog).ok().filter(|_| !catalog.has_issuers_and_grants)?;
        let times = inventory.catalogs.get(&(cluster, scope.clone()))?;
        let times: Vec<u64> = times.iter().copied().filter(|time| *time <= catalog.time_ms).collect();
        for pair in times.windows(2).rev().take(SEARCHED_SNAPSHOTS_MAX) {
            let older = self.get_catalog(cluster, scope, pair[0]).await.ok()?;
            if older.has_issuers_and_grants {
                return (!older.issuers.is_empty() || !older.message_grants.is_empty()).then(|| pair[1] - 1);
            }
        }
        None
    }

    pub(crate) async fn get_catalog(
        &self,
        cluster: ClusterId,
        scope: &Scope,
        time_ms: u64,
    ) -> Result<Catalog> {
        let name = ObjectName::Catalog(cluster, scope.clone(), time_ms);
        let catalog: Catalog = self.get_message(&name).await?;
        check_level(format!("object {name}"), catalog.level)?;
        Ok(catalog)
    }
}

pub(super) fn cluster_of(catalog: &Catalog) -> Result<ClusterId> {
    catalog
        .cluster
        .parse()
        .map_err(|_| BackupError::new(errors::BACKUP_INCOMPLETE, "the catalog has no cluster ID"))
}

/// The tenant in a tenant name, group name or plugin reference.
pub(crate) fn tenant_prefix(name: &str) -> &str {
    name.split_once('/').map_or(name, |(tenant, _)| tenant)
}

/// Returns the name and ID of an active group, or `None` for a group in any other phase. For a range, returns
/// those of its sharded group.
pub(crate) fn logical_identity(group: &Group) -> Option<(&str, u64)> {
    let name = group.name.split(':').next().filter(|_| group.phase() == GroupPhase::Unspecified)?;
    Some((name, logical_id(group)))
}

fn logical_id(group: &Group) -> u64 {
    group.range.map_or(group.id, |range| range.sharded)
}

/// Extracts the records of one tenant, without tokens, audit records or the snapshot time.
fn tenant_part(catalog: &Catalog, tenant: &str) -> Catalog {
    let groups: Vec<_> =
        catalog.groups.iter().filter(|group| tenant_prefix(&group.name) == tenant).cloned().collect();
    Catalog {
        cluster: catalog.cluster.clone(),
        level: catalog.level,
        security: catalog.security,
        tenants: catalog.tenants.iter().filter(|record| record.name == tenant).cloned().collect(),
        plugins: catalog
            .plugins
            .iter()
            .filter(|plugin| tenant_prefix(&plugin.reference) == tenant)
            .cloned()
            .collect(),
        paused_groups: groups
            .iter()
            .map(|group| group.id)
            .filter(|id| catalog.paused_groups.contains(id))
            .collect(),
        versions: versions_of(catalog, &groups),
        has_issuers_and_grants: catalog.has_issuers_and_grants,
        issuers: catalog
            .issuers
            .iter()
            .filter(|issuer| owner(&issuer.name) == Some(tenant))
            .cloned()
            .collect(),
        message_grants: catalog
            .message_grants
            .iter()
            .filter(|grant| owner(&grant.receiver) == Some(tenant))
            .cloned()
            .collect(),
        groups,
        ..Catalog::default()
    }
}

/// Extracts the records of the groups that `name` selects. They must be archived because a change of their
/// settings writes no log entry.
fn group_part(catalog: &Catalog, name: &GroupName) -> Catalog {
    let scope = Scope::Group(name.clone());
    let groups = catalog.groups.iter().filter(|group| {
        group.name.parse().is_ok_and(|name| scope.contains(&name))
            && name.detached_id().is_none_or(|id| id.0 == logical_id(group))
    });
    let groups: Vec<_> = groups.map(without_volatile_fields).collect();
    let (cluster, versions) = (catalog.cluster.clone(), versions_of(catalog, &groups));
    Catalog { cluster, level: catalog.level, groups, versions, ..Catalog::default() }
}

fn versions_of(catalog: &Catalog, groups: &[Group]) -> Vec<GroupVersions> {
    let ids: BTreeSet<_> = groups.iter().map(logical_id).collect();
    catalog.versions.iter().filter(|versions| ids.contains(&versions.group)).cloned().collect()
}

/// Returns a group's record without its volatile fields: the leader and the alarms.
pub(crate) fn without_volatile_fields(group: &Group) -> Group {
    Group { leader_node: 0, alarms: Vec::new(), node_alarms: Vec::new(), ..group.clone() }
}

/// Adds to `catalog` the tenants and groups that only `later` contains, with their issuers, grants and plugins.
fn with_new_groups(mut catalog: Catalog, mut later: Catalog) -> Catalog {
    let known: BTreeSet<u64> = catalog.groups.iter().map(|group| group.id).collect();
    later.groups.retain(|group| !known.contains(&group.id));
    later.tenants.retain(|tenant| catalog.tenants.iter().all(|known| known.name != tenant.name));
    later.plugins.retain(|plugin| {
        later.groups.iter().any(|group| group.plugin == plugin.reference)
            && catalog.plugins.iter().all(|known| known.reference != plugin.reference)
    });
    let successors: BTreeMap<_, _> = later.groups.iter().filter_map(logical_identity).collect();
    catalog.groups.retain(|group| {
        logical_identity(group)
            .is_none_or(|(name, id)| successors.get(name).is_none_or(|successor| *successor == id))
    });
    catalog.paused_groups.extend(later.paused_groups.iter().filter(|id| !known.contains(id)));
    catalog.groups.extend(later.groups);
    let is_new = |name: &str| later.tenants.iter().any(|tenant| owner(name) == Some(&tenant.name));
    catalog.issuers.extend(later.issuers.into_iter().filter(|issuer| is_new(&issuer.name)));
    catalog.message_grants.extend(later.message_grants.into_iter().filter(|grant| is_new(&grant.receiver)));
    catalog.tenants.extend(later.tenants);
    catalog.plugins.extend(later.plugins);
    catalog
}
