//! Restores a tenant or a cluster: first plans everything, and then changes the target.

use super::{
    RestoreReport, Restorer,
    access::AccessPlan,
    group::{GroupPlan, name_taken},
    joint_start::{JointStart, MessageUse, SkippedGroup},
    messages::outsiders_warning,
    parse,
    plugins::digest_of,
};
use crate::{
    BackupError, Unit,
    archive::{Archive, RestorePoint, logical_identity, tenant_prefix},
    plan::{Inventory, Scope, Selector, Target, format_time, trust::owner},
};
use futures::{StreamExt, stream};
use quorate_proto::{
    errors,
    v1::{ClusterSettings, ExportCatalogResponse, Group},
};
use quorate_types::{ClusterId, GroupId, GroupName, PluginDigest, PluginReference, TenantName};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

/// The maximum number of concurrent imports. One uploads its state while the others wait for their replicas.
const IMPORTS_MAX: usize = 8;
/// The maximum number of problems that an error message lists.
const LISTED_PROBLEMS_MAX: usize = 10;

/// A tenant or a cluster to restore.
#[derive(Clone, Debug)]
pub struct ScopeRequest {
    /// The tenant; `None` for the whole cluster.
    pub tenant: Option<TenantName>,
    /// The point to restore in each group.
    pub target: Target,
    /// Whether to import the archived tokens, which only a backup of the whole cluster has.
    pub tokens: bool,
    /// Whether to proceed even if some groups or plugins are known to fail.
    pub partial: bool,
}

struct ScopePlan {
    cluster: ClusterId,
    access: AccessPlan,
    plugins: Vec<(PluginReference, PluginDigest)>,
    groups: Vec<GroupPlan>,
    starts: Vec<JointStart>,
    settings: Option<ClusterSettings>,
}

impl Restorer {
    /// Restores tenants with their plugins, groups, pauses and quotas, and a cluster's settings. Repeating
    /// the call resumes the restore, except that a tenant that uses messages is always replaced as a whole.
    ///
    /// Each group is restored completely or not at all. A group or plugin that fails or is canceled does not
    /// stop the others, and is listed in [`RestoreReport::failed`]. Groups that exchange messages return to a
    /// consistent cut, and stay paused until all of them exist.
    ///
    /// # Errors
    /// Fails without changing the cluster if a name is in use, the archive does not cover a group, or the replacements
    /// exceed a quota, unless [`ScopeRequest::partial`] is set. Also fails if the cluster refuses the tenants or the
    /// tokens.
    pub async fn restore_scope(
        self,
        archive: &Archive,
        request: &ScopeRequest,
    ) -> Result<RestoreReport, BackupError> {
        let mut report = RestoreReport::default();
        let plan = self.cancellable(self.plan(archive, request, &mut report)).await?;
        if !request.partial {
            fail_on_problems(&report.failed)?;
        }
        self.cancellable(self.restore_access(&plan.access, &mut report)).await?;
        for (reference, digest) in &plan.plugins {
            let (name, tenant) = (reference.to_string(), parse(reference.name.tenant())?);
            let component = archive.read_plugin(plan.cluster, &tenant, *digest);
            let mut plugins = self.plugins.lock().await;
            let published = self.cancellable(plugins.publish(&self.client, &name, *digest, component)).await;
            report.failed.extend(published.err().map(|error| (name, error)));
        }
        let concurrency = if self.options.replace && plan.access.has_group_quota { 1 } else { IMPORTS_MAX };
        self.import_all(archive, plan.groups, concurrency, &mut report).await;
        for start in plan.starts {
            self.start_jointly(start, &mut report).await;
        }
        self.restore_quotas(plan.access, &mut report).await;
        if let Some(settings) = plan.settings {
            self.restore_settings(settings, &mut report).await;
        }
        self.drop_purged(request.tenant.as_ref(), &mut report).await;
        let warnings = self.lost_group_warnings(&report.groups).await;
        report.warnings.extend(warnings);
        report.plugins = self.plugins.into_inner().uploaded;
        Ok(report)
    }

    async fn plan(
        &self,
        archive: &Archive,
        request: &ScopeRequest,
        report: &mut RestoreReport,
    ) -> Result<ScopePlan, BackupError> {
        self.check_permission(request.tenant.as_ref().map(TenantName::as_str))?;
        self.check_placement()?;
        let scope = request.tenant.clone().map_or(Scope::Cluster, Scope::Tenant);
        let inventory = Arc::new(archive.inventory(&scope).await?);
        let catalog = archive.read_catalog(&inventory, &scope, request.target, &self.progress).await?;
        let catalog = restrict_to_tenant(catalog, request.tenant.as_ref());
        let cluster = parse(&catalog.cluster)?;
        if catalog.tenants.is_empty()
            && catalog.plugins.is_empty()
            && catalog.groups.is_empty()
            && !request.tokens
        {
            let earlier_ms = archive.last_time_with_groups(&inventory, cluster, &scope).await?;
            let empty = empty_backup_error(&scope, catalog.time_ms, earlier_ms);
            // An empty backup of a tenant means that the tenant did not exist, but an empty cluster is valid.
            if scope != Scope::Cluster {
                return Err(empty);
            }
            report.warnings.extend(earlier_ms.map(|_| format!("{empty}; {}", empty.remedy)));
        }
        report.warnings.extend(omitted_groups(&inventory, cluster, &catalog, request.target));
        if let Some(time) = archive.last_time_with_trust(&inventory, &scope, &catalog).await.map(format_time)
        {
            self.progress.warn(format!(
                "only an older backup has issuers or message grants; to get them, restore with --before {time} while \
                 the tenant has no groups, and then restore this backup with --replace"
            ));
        }
        let access = self.plan_access(&catalog, request.tokens, report).await?;
        let plugins = self.plan_plugins(&catalog, report).await?;
        let (groups, starts) =
            self.plan_groups(&archive.for_cluster(cluster), &inventory, &catalog, request, report).await?;
        Ok(ScopePlan { cluster, access, plugins, groups, starts, settings: catalog.settings })
    }

    async fn plan_plugins(
        &self,
        catalog: &ExportCatalogResponse,
        report: &mut RestoreReport,
    ) -> Result<Vec<(PluginReference, PluginDigest)>, BackupError> {
        let (plugins, mut missing) = (self.plugins.lock().await, Vec::new());
        for plugin in &catalog.plugins {
            let (reference, digest) = (parse::<PluginReference>(&plugin.reference)?, digest_of(plugin)?);
            match plugins.published.get(&plugin.reference) {
                None => missing.push((reference, digest)),
                Some(published) if *published == digest => {}
                Some(_) => {
                    let message = format!("plugin {reference} is already published with different content");
                    let error = BackupError::new(errors::VERSION_TAKEN, message)
                        .with_remedy("remove that version with `quorate plugin remove`");
                    report.failed.push((plugin.reference.clone(), error));
                }
            }
        }
        Ok(missing)
    }

    async fn plan_groups(
        &self,
        archive: &Archive,
        inventory: &Arc<Inventory>,
        catalog: &ExportCatalogResponse,
        request: &ScopeRequest,
        report: &mut RestoreReport,
    ) -> Result<(Vec<GroupPlan>, Vec<JointStart>), BackupError> {
        let listed = self
            .client
            .list_groups_and_ranges(request.tenant.as_ref().map(TenantName::as_str), false)
            .await?;
        let mut existing = HashMap::<&str, Vec<&Group>>::new();
        for (group, (name, _)) in listed.iter().filter_map(|group| Some((group, logical_identity(group)?))) {
            existing.entry(name).or_default().push(group);
        }
        let earlier_failures = report.failed.len();
        let tenants = self.select_groups(archive, inventory, catalog, request, report).await?;
        let mut senders_by_tenant = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (group, evidence) in self.groups_using_messages(&listed).await {
            senders_by_tenant.entry(tenant_prefix(group)).or_default().insert(group, evidence);
        }
        let records = if self.options.replace { self.client.list_tenants(None).await? } else { Vec::new() };
        let (mut all_plans, mut starts) = (Vec::new(), Vec::new());
        for (tenant, selected) in tenants {
            let senders = senders_by_tenant.remove(tenant.as_str()).unwrap_or_default();
            let live = senders
                .keys()
                .copied()
                .filter(|group| report.failed.iter().all(|(failed, _)| failed != group));
            let outsiders = outsiders_warning(live, &selected);
            let live_use = senders.values().copied().max().filter(|_| self.options.replace);
            let uses_messages = live_use == Some(MessageUse::Confirmed)
                || selected.iter().any(|plan| plan.selection.uses_messages());
            let replaces_senders = self.options.replace && (uses_messages || live_use.is_some());
            // A matching source does not prove that a group is unchanged. It may come from an earlier restore, and have
            // exchanged messages since with a partner that this run replaces, or that an interrupted run has replaced.
            let may_skip = !(self.options.replace && uses_messages);
            let (mut plans, mut skipped) = (Vec::new(), Vec::new());
            for plan in selected {
                match existing.get(&*plan.name.to_string()) {
                    Some(current)
                        if may_skip
                            && plan
                                .selection
                                .points()
                                .iter()
                                .all(|point| is_restored_from(current, point)) =>
                    {
                        skipped
                            .push(SkippedGroup { plan, is_paused: current.iter().any(|group| group.paused) });
                    }
                    Some(_) if !self.options.replace => {
                        let error =
                            name_taken(&plan.name).with_remedy("add --replace to replace existing groups");
                        report.failed.push((plan.name.to_string(), error));
                    }
                    _ => plans.push(plan),
                }
            }
            if let Some(record) = records.iter().find(|record| record.name == tenant)
                && let Err(error) = Box::pin(self.check_quotas(archive, record, &plans, &existing)).await
            {
                report.failed.push((tenant, error));
                continue;
            }
            report.warnings.extend(outsiders);
            if live_use == Some(MessageUse::Possible) && !skipped.is_empty() {
                report.warnings.push(format!(
                    "a group of {tenant} did not report whether it uses messages; if it does, the skipped groups may \
                     not match the others, so repeat the command when all groups are available"
                ));
            }
            report.skipped.extend(skipped.iter().map(|group| group.plan.name.clone()));
            let mut start = JointStart::plan(&mut plans, &skipped, replaces_senders, &mut report.warnings);
            if uses_messages {
                start.add_failed(&tenant, &report.failed[earlier_failures..]);
            }
            starts.push(start);
            all_plans.append(&mut plans);
        }
        report.skipped.sort();
        if self.options.replace && !report.skipped.is_empty() {
            report.warnings.push(
                "skipped groups keep the changes since their restore; to discard those, restore each group by name \
                 with --replace"
                    .to_owned(),
            );
        }
        Ok((all_plans, starts))
    }

    /// Selects a consistent state of the catalog's groups, by tenant. The result does not depend on the target cluster,
    /// so that a repeated restore selects the same states.
    async fn select_groups(
        &self,
        archive: &Archive,
        inventory: &Arc<Inventory>,
        catalog: &ExportCatalogResponse,
        request: &ScopeRequest,
        report: &mut RestoreReport,
    ) -> Result<BTreeMap<String, Vec<GroupPlan>>, BackupError> {
        let (mut tenants, mut seen) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        let (cluster, target) = (parse(&catalog.cluster)?, request.target);
        for group in &catalog.groups {
            let Some((text, id)) = logical_identity(group).filter(|identity| seen.insert(*identity)) else {
                continue;
            };
            let name: GroupName = parse(text)?;
            // A backup of only this group or its tenant may be newer than the catalog snapshot, and contain a
            // later group with the same name.
            let successor = inventory
                .last_archived_owner(cluster, &name, target.time_ms().unwrap_or(u64::MAX))
                .filter(|owner| owner.0 > id);
            report.warnings.extend(successor.map(|owner| {
                format!("{name} is restored from group {owner}, which replaced group {id} after the catalog was archived")
            }));
            let selector = Selector::new(name.detached(successor.unwrap_or(GroupId(id))), target);
            match self.select(archive, inventory, &selector).await {
                Err(error) => report.failed.push((text.to_owned(), error)),
                Ok(selection) => tenants.entry(name.tenant().to_owned()).or_default().push(GroupPlan {
                    name,
                    selection,
                    inventory: inventory.clone(),
                    target,
                    paused: self.options.paused
                        || successor.is_none() && catalog.paused_groups.contains(&group.id),
                    is_forked_copy: false,
                    restored_with: Arc::default(),
                    warnings: Vec::new(),
                }),
            }
        }
        for plans in tenants.values_mut() {
            while let Err((at, error)) = Box::pin(self.align(archive, plans)).await {
                report.failed.push((plans.remove(at).name.to_string(), error));
            }
        }
        Ok(tenants)
    }

    async fn import_all(
        &self,
        archive: &Archive,
        plans: Vec<GroupPlan>,
        concurrency: usize,
        report: &mut RestoreReport,
    ) {
        let task = self.progress.task("restoring", Unit::Groups, Some(plans.len() as u64));
        let imports = plans
            .into_iter()
            .map(|plan| async move { (plan.name.to_string(), self.import(archive, plan).await) });
        let mut results = stream::iter(imports).buffer_unordered(concurrency);
        while let Some((name, result)) = results.next().await {
            match result {
                Ok(group) => report.groups.push(group),
                Err(error) => report.failed.push((name, error)),
            }
            task.advance(1);
        }
        report.groups.sort_by(|left, right| left.group.name.cmp(&right.group.name));
    }

    /// Removes replaced groups from the report if a quota has since caused them to be purged, so that they
    /// are not offered for an undo.
    async fn drop_purged(&self, tenant: Option<&TenantName>, report: &mut RestoreReport) {
        if report.groups.iter().all(|group| group.replaced.is_none()) {
            return;
        }
        let listing = async { Ok(self.client.list_all_groups(tenant.map(TenantName::as_str)).await?) };
        let Ok(listed) = self.cancellable(listing).await else { return };
        let retained: BTreeSet<_> = listed.iter().map(|group| &group.name).collect();
        for group in &mut report.groups {
            if let Some(purged) = group.replaced.take_if(|name| !retained.contains(&*name)) {
                group
                    .warnings
                    .push(format!("the replaced group {purged} was purged, because of its tenant's quotas"));
            }
        }
    }
}

/// Drops the records of other tenants. They are untrusted, because a tenant can write its own part of an
/// archive, which an admin may then restore.
fn restrict_to_tenant(
    mut catalog: ExportCatalogResponse,
    tenant: Option<&TenantName>,
) -> ExportCatalogResponse {
    if let Some(tenant) = tenant {
        let is_own = |name: &str| tenant_prefix(name) == tenant.as_str();
        catalog.tenants.retain(|tenant| is_own(&tenant.name));
        catalog.plugins.retain(|plugin| is_own(&plugin.reference));
        catalog.groups.retain(|group| is_own(&group.name));
        // An issuer of operators can have the tenant's name.
        catalog.issuers.retain(|issuer| owner(&issuer.name) == Some(tenant.as_str()));
        catalog.message_grants.retain(|grant| is_own(&grant.receiver));
        catalog.is_whole_cluster = false;
        catalog.tokens.clear();
        catalog.settings = None;
    }
    catalog
}

fn empty_backup_error(scope: &Scope, time_ms: u64, earlier_ms: Option<u64>) -> BackupError {
    let message = format!("the backup of {scope} at {} is empty", format_time(time_ms));
    let error = BackupError::new(errors::BACKUP_NOT_FOUND, message)
        .with_cause("it had been deleted by then, or had no content yet");
    match earlier_ms.map(format_time) {
        Some(time) => error.with_remedy(format!("restore its last groups with --before {time}")),
        None => error,
    }
}

/// Returns a warning for each group name that has a backup up to the target, but is not in the catalog.
fn omitted_groups(
    inventory: &Inventory,
    cluster: ClusterId,
    catalog: &ExportCatalogResponse,
    target: Target,
) -> Vec<String> {
    let until_ms = target.time_ms().unwrap_or(u64::MAX);
    let archived = inventory.histories.values().filter(|history| {
        history.id.cluster == cluster && history.bases.iter().any(|base| base.time_ms <= until_ms)
    });
    let mut names: BTreeSet<_> = archived.map(|history| history.id.name.logical().to_string()).collect();
    for (name, _) in catalog.groups.iter().filter_map(logical_identity) {
        names.remove(name);
    }
    let time = format_time(catalog.time_ms);
    let warning = |name: String| {
        format!("group {name} is omitted, because it did not exist at {time}; you can restore it by name")
    };
    names.into_iter().map(warning).collect()
}

/// Whether a group, or one of its ranges, was created from the point.
fn is_restored_from(groups: &[&Group], point: &RestorePoint) -> bool {
    let id = &point.history.id;
    groups.iter().filter_map(|group| group.source.as_ref()).any(|source| {
        source.cluster == id.cluster.to_string() && (source.group, source.index) == (id.group.0, point.index)
    })
}

/// Fails if planning found problems, combining them into one error with the reason of the first.
fn fail_on_problems(problems: &[(String, BackupError)]) -> Result<(), BackupError> {
    let Some((_, first)) = problems.first() else { return Ok(()) };
    let mut lines = vec!["nothing was restored:".to_owned()];
    lines.extend(problems.iter().take(LISTED_PROBLEMS_MAX).map(|(_, error)| error.message.clone()));
    if problems.len() > LISTED_PROBLEMS_MAX {
        lines.push(format!("and {} more", problems.len() - LISTED_PROBLEMS_MAX));
    }
    let remedy = format!("{}; or add --partial to restore everything else", first.remedy);
    Err(BackupError { message: lines.join("\n  "), remedy, ..first.clone() })
}
