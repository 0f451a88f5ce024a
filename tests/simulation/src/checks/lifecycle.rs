//! Follows the catalog command by command, and checks how groups get and lose their names.

use super::{Checks, Invariant};
use crate::{cluster::Simulation, disk::lock};
use quorate_backup_plan::HistoryId;
use quorate_catalog::{CatalogCommand, CatalogState, Change, Group, LifecycleChange, Phase};
use quorate_consensus::EntryBody;
use quorate_replica::ports::AppliedPoint;
use quorate_types::{GroupId, GroupName, MemberRole, NodeId, Position, ReplicaId};
use std::{collections::BTreeMap, sync::Arc};

/// The number of terms that each attempt to recover a group skips.
const RECOVERY_TERMS_SKIPPED: u64 = 1 << 24;

#[derive(Debug, Default)]
pub(super) struct Lifecycles {
    /// The newest catalog that any node has had, and the index of its last command.
    catalog: Arc<CatalogState>,
    index: u64,
    /// The groups that have had each name, in order.
    holders: BTreeMap<GroupName, Vec<GroupId>>,
    /// The end of each deleted group's retention period, in the catalog's time.
    retained_until_ms: BTreeMap<GroupId, u64>,
}

impl Checks {
    /// Whether the group exists, and is in this history's epoch.
    pub(crate) fn is_current_history(&self, history: &HistoryId) -> bool {
        self.lifecycles.catalog.epoch_of(history.group) == Some(history.epoch)
    }
}

impl Simulation {
    /// Returns whether [`Self::catalog`] is as new as a linearizable read would be. It is not while restarted
    /// nodes replay their logs.
    pub(crate) fn is_catalog_current(&self) -> bool {
        let mut replicas =
            self.nodes.values().filter_map(|node| node.running.as_ref()?.replicas.get(&GroupId::CATALOG));
        replicas.any(|local| local.applied().index >= self.checks.lifecycles.index)
    }

    /// Checks an entry of the catalog when the first node applies it.
    pub(crate) fn check_lifecycles(&mut self, id: NodeId, body: &EntryBody, point: &AppliedPoint) {
        let EntryBody::Commands { commands, time_ms } = body else { return };
        if self.plan.backups.is_none() || point.index <= self.checks.lifecycles.index {
            return;
        }
        let mut before = self.checks.lifecycles.catalog.clone();
        // One entry can give a name to a group and take it away again.
        for (ordinal, command) in (0..).zip(commands) {
            let Some(Ok(command)) = command.bytes().map(CatalogCommand::decode) else { continue };
            let mut after = CatalogState::clone(&before);
            if after.apply(Position { index: point.index, ordinal, time_ms: *time_ms }, &command).is_ok() {
                for group in before.groups().filter(|group| after.group(group.id).is_none()) {
                    self.check_purge(group, &command.change, *time_ms);
                }
                after.groups().for_each(|group| self.check_phase(&before, group, *time_ms));
                before = Arc::new(after);
            }
        }
        self.checks.lifecycles.catalog = self.node_catalog(id);
        self.checks.lifecycles.index = point.index;
    }

    fn check_purge(&mut self, group: &Group, change: &Change, time_ms: u64) {
        let has_expired = self
            .checks
            .lifecycles
            .retained_until_ms
            .get(&group.id)
            .is_some_and(|until_ms| *until_ms <= time_ms);
        match (&group.phase, change) {
            (Phase::Importing(_), _) => self.coverage.imports_aborted += 1,
            (_, Change::DeleteGroup { name }) if *name == group.name => {}
            (Phase::Deleted { is_superseded: false, .. }, Change::DeleteGroup { name })
                if *name == group.name.base() => {}
            (Phase::Deleted { .. }, Change::Lifecycle(LifecycleChange::Expire)) if has_expired => {
                self.coverage.groups_expired += 1;
            }
            _ => self.checks.violate(Invariant::Undelete, format!("{change:?} purges group {}", group.name)),
        }
    }

    fn check_phase(&mut self, before: &CatalogState, group: &Group, time_ms: u64) {
        let lifecycles = &mut self.checks.lifecycles;
        match (before.group(group.id).map(|group| &group.phase), &group.phase) {
            (Some(Phase::Active), Phase::Deleted { .. }) => {
                lifecycles.retained_until_ms.insert(group.id, time_ms + before.delete_retention_ms());
            }
            (Some(Phase::Deleted { .. }), Phase::Active) => {
                self.coverage.groups_undeleted += 1;
                if lifecycles.holders.get(&group.name).and_then(|holders| holders.last()) != Some(&group.id) {
                    let description =
                        format!("group {} is undeleted, but {} has been used since", group.id, group.name);
                    self.checks.violate(Invariant::IndexesMonotonic, description);
                }
            }
            (None | Some(Phase::Importing(_)), Phase::Active) => {
                if let Some(origin) = &group.origin {
                    self.coverage.imports_finished += 1;
                    self.coverage.groups_replaced += u64::from(origin.replaces.is_some());
                    if let Err((invariant, description)) = self.check_import(group) {
                        self.checks.violate(
                            invariant,
                            format!("group {} becomes {}, but {description}", group.id, group.name),
                        );
                    }
                }
                self.checks.lifecycles.holders.entry(group.name.clone()).or_default().push(group.id);
            }
            _ => {}
        }
    }

    /// Checks an imported group at the moment when it gets its name.
    fn check_import(&self, group: &Group) -> Result<(), (Invariant, String)> {
        let known = self
            .checks
            .groups
            .get(&group.id)
            .and_then(|checks| Some((checks.reference.start()?, checks.requested_voters)));
        let (start, requested) =
            known.ok_or_else(|| (Invariant::ImportComplete, "it has no state".to_owned()))?;
        let voters = group.members.iter().filter(|member| member.role.is_voting()).count();
        if voters < requested {
            return Err((Invariant::ImportComplete, format!("it has {voters} of {requested} voters")));
        }
        for member in group.members.iter().filter(|member| member.role == MemberRole::Voter) {
            let disk = &self.nodes[&member.node].disk;
            let has_state = disk.log(group.id).is_some_and(|log| lock(log).last().index >= start.index);
            if !has_state && !disk.has_lost(group.id, member.replica) {
                return Err((Invariant::ImportComplete, format!("node {} lacks its state", member.node)));
            }
        }
        for earlier in self.checks.lifecycles.holders.get(&group.name).into_iter().flatten() {
            let Some(reference) = self.checks.groups.get(earlier).map(|checks| &checks.reference) else {
                continue;
            };
            // A known limit: recovering an imported group moves its term ahead of the clock, which the catalog cannot see.
            let terms =
                start.term..reference.start().map_or(u64::MAX, |first| first.term + RECOVERY_TERMS_SKIPPED);
            if let Some(point) =
                reference.points().find(|point| point.index >= start.index || terms.contains(&point.term))
            {
                let description = format!(
                    "it starts at index {} in term {}, and group {earlier} reached index {} in term {}",
                    start.index, start.term, point.index, point.term
                );
                return Err((Invariant::IndexesMonotonic, description));
            }
        }
        Ok(())
    }

    /// Checks that a replica that a node is about to destroy is not needed for an undelete.
    pub(crate) fn check_retained(&mut self, id: NodeId, group: GroupId, replica: ReplicaId) {
        let known = self.checks.lifecycles.catalog.group(group);
        if known.is_some_and(|group| group.phase.is_deleted() && group.replica_on(id) == Some(replica)) {
            self.checks.violate(
                Invariant::Undelete,
                format!("node {id} destroys its replica of the retained group {group}"),
            );
        }
    }
}
