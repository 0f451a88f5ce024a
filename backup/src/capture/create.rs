//! Takes a one-off backup of a group, a tenant or the cluster.

use super::{
    Capture, ExportedBase, SMALL_REQUESTS_MAX,
    base::BaseRequest,
    view::{CatalogView, ClusterClock, SourceGroup, ViewOptions},
};
use crate::{
    BackupError, Progress, Unit,
    archive::{Archive, logical_identity},
    plan::{History, HistoryId, Inventory, Mark, Scope, follow::Poll},
};
use futures::{StreamExt, stream};
use quorate_client::Client;
use quorate_proto::v1::{ExportCatalogResponse, RecordBackupRequest};
use quorate_types::{ClusterId, GroupId, GroupName};
use std::collections::{BTreeMap, BTreeSet};

/// The options for exporting groups.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExportOptions {
    /// Whether to read replicas without confirming that they are current, which needs no quorum.
    pub local: bool,
    /// Whether to upload the whole state and the plugins of every group, even if the archive already has
    /// them.
    pub full: bool,
}

/// The outcome of a backup for one group.
#[derive(Clone, Debug)]
pub enum GroupOutcome {
    /// The archive has a new base.
    Exported(ExportedBase),
    /// The newest base, which ends at this index, is still current.
    Unchanged(u64),
    /// The group was deleted before it could be exported.
    Deleted,
    /// The group was not backed up. Its earlier backups are unaffected.
    Failed(BackupError),
}

/// The result of [`create`].
#[derive(Debug)]
pub struct BackupResult {
    /// The source cluster.
    pub cluster: ClusterId,
    /// The outcome for every group in the scope. A sharded group is listed by range, unless it failed.
    pub groups: BTreeMap<GroupName, GroupOutcome>,
    /// The archived catalog, or the reason why it was not archived. `None` if the scope is one group.
    pub catalog: Option<Result<ExportCatalogResponse, BackupError>>,
}

/// Backs up `scope`. A deleted group is included only if the scope names it as `tenant/name~ID`.
///
/// # Errors
/// Fails if the scope does not exist, or the catalog or the archive is inaccessible. Later failures do not stop the
/// backup, and are reported in the result.
pub async fn create(
    client: &Client,
    archive: &Archive,
    scope: &Scope,
    options: &ExportOptions,
    progress: &Progress,
) -> Result<BackupResult, BackupError> {
    let view =
        CatalogView::read(client, scope, ViewOptions { with_access_control: true, local: options.local })
            .await?;
    let mut groups: Vec<_> = match scope {
        Scope::Group(name) => vec![(view.group(name)?, None)],
        _ => view.groups.iter().filter(|group| !group.is_deleted).map(|group| (group, None)).collect(),
    };
    let sharded: BTreeMap<_, _> = groups
        .extract_if(.., |(group, _)| group.history.sharded.is_some())
        .map(|(range, _)| (range.history.logical_group(), range.logical_name()))
        .collect();
    let capture = Capture::prepare(client, archive, scope, &view, progress).await?;
    let capture = &Capture { rewrites_plugins: options.full, ..capture };
    let inventory = capture.archive.inventory(scope).await?;
    let (clock, polled_ms) = (view.clock, view.clock.now_ms());
    let polls = capture.poll(&groups, "").await;

    let task = progress.task("Backing up", Unit::Groups, Some((groups.len() + sharded.len()) as u64));
    // Groups that use messages come last, so that their common instant is later than all other bases.
    let (has_partners, mut joint) = (!matches!(scope, Scope::Group(_)), BTreeSet::new());
    if has_partners {
        joint = capture.using_messages(&view, &sharded.keys().copied().collect()).await;
        let using = groups.iter().zip(&polls).filter(|(_, poll)| poll.uses_messages);
        joint.extend(using.map(|((group, _), _)| group.history.group));
    }
    let separate = groups.iter().zip(&polls).filter(|((group, _), _)| !joint.contains(&group.history.group));
    let backups = separate.map(|(&(group, _), poll)| {
        let archived = inventory.histories.get(&group.history).filter(|_| !options.full);
        async move {
            let outcome = match capture.unchanged_index(archived, poll).await {
                Err(error) => Err(error),
                Ok(Some(index)) => capture.mark_unchanged(group, Mark { index, time_ms: polled_ms }).await,
                Ok(None) => capture.export(group, poll, *options, clock).await.map(GroupOutcome::Exported),
            };
            (group.name.clone(), outcome.unwrap_or_else(GroupOutcome::Failed))
        }
    });
    let backups = stream::iter(backups).buffer_unordered(SMALL_REQUESTS_MAX);
    let mut groups: BTreeMap<_, _> = backups.inspect(|_| task.advance(1)).collect().await;
    for (id, name) in sharded.into_iter().filter(|(id, _)| !joint.contains(id)) {
        let ranges = capture.store_sharded(id, &inventory, *options).await;
        groups.extend(ranges.unwrap_or_else(|error| vec![(name, GroupOutcome::Failed(error))]));
        task.advance(1);
    }
    if has_partners {
        groups.extend(capture.store_partners(&view, &joint, &inventory, *options).await);
        task.advance(joint.len() as u64);
    }
    let has_failure = |groups: &BTreeMap<GroupName, GroupOutcome>| {
        groups.values().any(|outcome| matches!(outcome, GroupOutcome::Failed(_)))
    };
    let record = async |groups: &BTreeMap<GroupName, GroupOutcome>| {
        if !options.local && !has_failure(groups) {
            capture
                .report_backup(RecordBackupRequest { archived_until_ms: polled_ms, ..Default::default() })
                .await;
        }
    };
    if matches!(scope, Scope::Group(_)) {
        if !has_failure(&groups) {
            capture.store_catalog(&view.catalog, &[]).await?;
        }
        record(&groups).await;
        return Ok(BackupResult { cluster: view.cluster, groups, catalog: None });
    }

    let mut catalog = view.catalog;
    // A long backup must not fail because a group or a plugin was deleted meanwhile.
    if let Ok(current_view) =
        capture.read_view(ViewOptions { with_access_control: false, local: options.local }).await
    {
        capture.warn_of_new_partners(&view.groups, &current_view).await;
        catalog.plugins.retain(|plugin| current_view.catalog.plugins.contains(plugin));
        for (name, outcome) in &mut groups {
            if matches!(outcome, GroupOutcome::Failed(_)) && current_view.group(name).is_err() {
                *outcome = GroupOutcome::Deleted;
                let name = name.to_string();
                catalog.groups.retain(|group| {
                    logical_identity(group).is_none_or(|(logical_name, _)| logical_name != name)
                });
            }
        }
    }
    let stored = capture.store_catalog(&catalog, &[]).await;
    if stored.is_ok() {
        record(&groups).await;
    }
    Ok(BackupResult { cluster: view.cluster, groups, catalog: Some(stored.map(|()| catalog)) })
}

/// Exports one group and the plugins that it needs, even if it is unchanged. `name` can be `tenant/name~ID`.
///
/// # Errors
/// Fails if the group does not exist, no replica can export it, or the archive cannot be written.
pub async fn export_group(
    client: &Client,
    archive: &Archive,
    name: &GroupName,
    options: &ExportOptions,
    progress: &Progress,
) -> Result<(), BackupError> {
    let scope = Scope::Group(name.clone());
    let view =
        CatalogView::read(client, &scope, ViewOptions { with_access_control: false, local: options.local })
            .await?;
    let group = view.group(name)?;
    let capture = Capture::prepare(client, archive, &scope, &view, progress).await?;
    let capture = Capture { rewrites_plugins: options.full, ..capture };
    capture.store_catalog(&view.catalog, &[]).await?;
    if let Some(sharded) = group.history.sharded {
        return capture.store_sharded(sharded, &Inventory::default(), *options).await.map(drop);
    }
    let polls = capture.poll(&[(group, None)], "").await;
    capture.export(group, &polls[0], *options, view.clock).await.map(drop)
}

impl Capture {
    /// Backs up each tenant's groups that use messages up to a common instant. These are `known`, and any that have
    /// begun to use messages since.
    async fn store_partners(
        &self,
        view: &CatalogView,
        known: &BTreeSet<GroupId>,
        inventory: &Inventory,
        options: ExportOptions,
    ) -> Vec<(GroupName, GroupOutcome)> {
        let mut using = known.clone();
        using.extend(self.flagged.lock().await.iter().map(HistoryId::logical_group));
        let mut tenants = BTreeMap::<_, BTreeMap<_, _>>::new();
        for group in view.groups.iter().filter(|group| !group.is_deleted) {
            tenants.entry(group.name.tenant()).or_default().insert(group.history.logical_group(), group);
        }
        let mut outcomes = Vec::new();
        for groups in tenants.into_values() {
            let (members, candidates): (BTreeSet<_>, _) =
                groups.keys().copied().partition(|id| using.contains(id));
            if members.is_empty() {
                continue;
            }
            for (id, result) in self.store_jointly(members, candidates, inventory, options).await {
                outcomes.extend(
                    result.unwrap_or_else(|error| {
                        vec![(groups[&id].logical_name(), GroupOutcome::Failed(error))]
                    }),
                );
            }
        }
        outcomes
    }

    /// Warns about groups that use messages, but are outside the cut because they are not among the `initial` groups.
    async fn warn_of_new_partners(&self, initial: &[SourceGroup], current: &CatalogView) {
        let live = current.groups.iter().filter(|group| !group.is_deleted);
        let mut created: BTreeMap<_, _> =
            live.map(|group| (group.history.logical_group(), group.logical_name())).collect();
        for group in initial {
            created.remove(&group.history.logical_group());
        }
        let ids: BTreeSet<_> = created.keys().copied().collect();
        for id in self.using_messages(current, &ids).await {
            self.progress.warn(format!(
                "{} uses messages, but was created too late to be included; repeat the backup",
                created[&id]
            ));
        }
    }

    /// Returns the group's last index, if the newest base ends at that index and has all its objects.
    pub(super) async fn unchanged_index(
        &self,
        history: Option<&History>,
        poll: &Poll,
    ) -> Result<Option<u64>, BackupError> {
        let Some((history, base)) = history.zip(history.and_then(History::newest_base)) else {
            return Ok(None);
        };
        let is_unchanged = poll.confirmed_index() == Some(base.end)
            && history.range_of(base.end).is_some()
            && self.archive.is_base_complete(&history.id, base).await?;
        Ok(is_unchanged.then_some(base.end))
    }

    async fn export(
        &self,
        group: &SourceGroup,
        poll: &Poll,
        options: ExportOptions,
        clock: ClusterClock,
    ) -> Result<ExportedBase, BackupError> {
        let sources = &if options.local { poll.newest_sources() } else { poll.sources() };
        self.store_base(&BaseRequest { group, sources, options, holder: "", clock, on_start: &|_| () }).await
    }

    /// Writes a mark that extends the period covered by an unchanged group's base.
    async fn mark_unchanged(&self, group: &SourceGroup, mark: Mark) -> Result<GroupOutcome, BackupError> {
        if !group.is_deleted {
            self.archive.write_mark(&group.history, mark).await?;
        }
        Ok(GroupOutcome::Unchanged(mark.index))
    }
}
