//! Simulates restores and forks. A client replays the archive up to the target index, begins an import,
//! uploads the state, and finishes the import.

use super::{history_of, store::replay};
use crate::{
    actions::clients::OPERATIONS_PER_KEY_SET,
    archive::{Archive, State},
    checks::Invariant,
    cluster::Simulation,
    faults::FaultKind,
    planted::Bug,
};
use quorate_backup_plan::{History, HistoryId, Selector, Target};
use quorate_catalog::{CatalogState, Group, ImportSource, LifecycleChange, NewGroup, NewImport, Phase};
use quorate_replica::{ports::SnapshotTail, replayer::StateSummary};
use quorate_types::{CheckpointMode, GroupPlacement, NodeId};
use std::{mem, time::Duration};

/// Imports stop when the catalog has this many more groups than planned.
const EXTRA_GROUPS_MAX: u64 = 2;
/// The share of rounds in which a client is killed.
const KILLS_PER_MILLE: u64 = 2;
/// The time after which a client abandons its import, unless its upload has been accepted.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// A client with an import in progress.
pub(super) struct Import {
    source: ImportSource,
    /// The state to upload. `None` once it is uploaded.
    payload: Option<Payload>,
    /// The requested number of voters, including witnesses.
    voters: usize,
    started: Duration,
    retry_at: Duration,
}

struct Payload {
    state: State,
    /// The snapshot's tail: the entries since the plugin saved its state. Set only by `Bug::ImportWithTail`.
    tail: Option<Box<SnapshotTail>>,
}

impl Import {
    pub(super) fn owns(&self, group: &Group) -> bool {
        group.origin.as_ref().is_some_and(|origin| origin.source == self.source)
    }
}

impl Simulation {
    /// Restores a random index that the archive lists.
    pub(super) fn restore(&mut self, catalog: &CatalogState) -> Option<()> {
        let (inventory, random) = (self.backups.archive.inventory(), &mut self.random.backups);
        let history = random.pick(&inventory.histories.values().collect::<Vec<_>>())?;
        let (id, range) = (&history.id, random.pick(&history.ranges())?);
        let index = random.between(range.first, range.last);
        let selector = Selector {
            name: id.name.detached(id.group),
            epoch: Some(id.epoch),
            target: Target::Index(index),
        };
        let resolved = inventory.resolve(None, &selector);
        if resolved != Ok((history, range)) {
            self.checks.violate(
                Invariant::Restorable,
                format!("{selector:?} is listed, but resolves to {resolved:?}"),
            );
        }
        let payload = self.replay_payload(None, history, index)?;
        self.begin_import(catalog, id, payload)?;
        self.coverage.restores += 1;
        Some(())
    }

    /// Copies a live or deleted group through a private archive.
    pub(super) fn fork(&mut self, catalog: &CatalogState) -> Option<()> {
        let group = self.pick_group(catalog, |phase| !matches!(phase, Phase::Importing(_)))?;
        let (id, member) = (history_of(catalog, group)?, self.random.backups.pick(&group.members)?);
        let export = self.export(member.node, &id)?;
        let (mut archive, index) = (Archive::default(), export.end.index);
        for write in archive.base_writes(&id, export, self.archive_ms(), &mut self.random.backups) {
            archive.apply(&id, write);
        }
        let mut payload = self.replay_payload(Some(&archive), &archive.history(&id), index)?;
        payload.state.with_consumers = false;
        self.begin_import(catalog, &id, payload)?;
        self.coverage.forks += 1;
        Some(())
    }

    fn replay_payload(
        &mut self,
        private: Option<&Archive>,
        history: &History,
        index: u64,
    ) -> Option<Payload> {
        let (archive, base) = (private.unwrap_or(&self.backups.archive), history.base_for(index)?);
        if self.settings.bug == Some(Bug::ImportWithTail)
            && let Ok((header, bytes)) = archive.read_base(history, base)
            && header.tail.is_some()
        {
            let state = replay(archive, history, base, base.index, &mut self.checks)?;
            return Some(Payload { state: State { bytes, ..state }, tail: header.tail });
        }
        Some(Payload { state: replay(archive, history, base, index, &mut self.checks)?, tail: None })
    }

    fn begin_import(&mut self, catalog: &CatalogState, id: &HistoryId, payload: Payload) -> Option<()> {
        if catalog.groups().count() as u64 >= self.plan.groups + EXTRA_GROUPS_MAX {
            return None;
        }
        let (unique_id, random) = (self.next_request_id().0, &mut self.random.backups);
        let mut nodes: Vec<NodeId> = catalog.nodes().map(|node| node.id).collect();
        nodes.sort_by_cached_key(|_| random.next());
        let (replicas, voters) = random.pick(&[(1, 1), (2, 3), (3, 3), (3, 3), (3, 4)])?;
        let (mut nodes, mut witnesses) = nodes.get(..voters)?.split_at(replicas);
        if self.settings.bug == Some(Bug::NameBeforeMembers) {
            (nodes, witnesses) = (&nodes[..1], &[]);
        }
        let StateSummary { plugin, ref settings, freeze_after, index, term, time_ms, digest, .. } =
            payload.state.summary;
        let group = NewGroup {
            name: if random.chance(750) { id.name.clone() } else { "acme/copy".parse().ok()? },
            plugin: catalog.plugin_with_digest(plugin)?.reference.clone(),
            nodes: nodes.to_vec(),
            witnesses: witnesses.to_vec(),
            execution: settings.execution,
            limits: settings.limits.clone(),
            checkpoints: random.pick(&[CheckpointMode::Inline, CheckpointMode::Background])?,
            freeze_after_traps: freeze_after,
            placement: GroupPlacement::default(),
        };
        // The catalog stores only the source cluster's ID, so a unique ID lets the client recognize its own
        // import.
        let source = ImportSource {
            cluster: unique_id.to_string(),
            group: id.group,
            name: id.name.clone(),
            index,
            term,
            time_ms,
            digest,
            previous_plugins: Vec::new(),
        };
        let new = NewImport { group, source: source.clone(), replace: random.chance(900), paused: false };
        self.change_lifecycle(LifecycleChange::BeginImport(Box::new(new)));
        self.backups.imports.push(Import {
            source,
            payload: Some(payload),
            voters,
            started: self.now,
            retry_at: self.now,
        });
        Some(())
    }

    pub(super) fn advance_imports(&mut self, catalog: &CatalogState) {
        let mut imports = mem::take(&mut self.backups.imports);
        imports.retain_mut(|import| {
            let is_killed = self.backup_fault(FaultKind::Clients, KILLS_PER_MILLE);
            self.coverage.imports_killed += u64::from(is_killed);
            !is_killed && (self.now < import.retry_at || self.advance_import(import, catalog))
        });
        self.backups.imports = imports;
    }

    /// Takes or retries the next step of an import. Returns `false` if the client has finished or abandoned
    /// it.
    fn advance_import(&mut self, import: &mut Import, catalog: &CatalogState) -> bool {
        let has_time = self.now < import.started + UPLOAD_TIMEOUT;
        let Some(group) = catalog.groups().find(|group| import.owns(group)) else { return has_time };
        let Phase::Importing(phase) = &group.phase else { return false };
        if let Some(Payload { state, tail }) = &import.payload {
            let Some(point) = self.upload(group, state, tail.as_deref()) else { return has_time };
            self.checks.record_import(group, point, state, import.voters);
            // The linearizability check expects keys to start at zero, so clients avoid those of the source.
            let used = self.operation_counts.get(&import.source.group).copied().unwrap_or(0);
            *self.operation_counts.entry(group.id).or_default() += used + OPERATIONS_PER_KEY_SET;
            import.payload = None;
        }
        import.retry_at = self.now + RETRY_DELAY;
        if !phase.has_state {
            self.change_lifecycle(LifecycleChange::StateUploaded(group.name.clone()));
            return has_time;
        }
        // Unlike a node, the client does not wait for the other replicas, so the catalog itself must refuse.
        self.change_lifecycle(LifecycleChange::FinishImport(group.name.clone()));
        let replaces = group.origin.as_ref().and_then(|origin| origin.replaces);
        let is_name_taken =
            catalog.group_named(&group.name.base()).is_some_and(|holder| Some(holder.id) != replaces);
        let voters = group.desired_members().iter().filter(|member| member.role.is_voting()).count();
        !is_name_taken && voters >= import.voters
    }
}
