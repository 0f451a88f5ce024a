//! Backup clients, and an operator who restores, forks, deletes and undeletes groups.

mod capture;
mod deletion;
mod imports;
mod store;

use crate::{
    archive::{Archive, TIME_SCALE, Write},
    clock::EPOCH_MS,
    cluster::Simulation,
    events::Event,
    faults::FaultKind,
    node::{ApplyInput, Waiter},
    plan::BackupPlan,
};
use capture::BackupProcess;
use imports::Import;
use quorate_backup_plan::HistoryId;
use quorate_catalog::{CatalogState, Change, Group, LifecycleChange, Phase};
use quorate_consensus::Command;
use quorate_types::{GroupId, Level};
use std::{collections::BTreeSet, mem, time::Duration};

/// The maximum time between two rounds. In a round, every client takes a step.
const ROUND_MS_MAX: u64 = 60;
/// The number of backup processes that share the archive.
const PROCESSES: usize = 2;
/// The share of rounds with a `draw` command, whose result depends on the group's identity.
const DRAWS_PER_MILLE: u64 = 300;
/// The share of `draw` commands that are accompanied by a snapshot request.
const SNAPSHOTS_PER_MILLE: u64 = 200;
/// The share of rounds that create a group, while there is none.
const CREATIONS_PER_MILLE: u64 = 150;
/// The share of rounds in which a group with a delayed fetch loses its majority.
const RECOVERIES_PER_MILLE: u64 = 60;

/// The archive and its clients.
#[derive(Default)]
pub(crate) struct Backups {
    archive: Archive,
    /// Requests that timed out, and that the object store executes in the next round.
    late_writes: Vec<(HistoryId, Write)>,
    /// Histories that received a base older than all their others, from a stale replica or a slow export.
    backfilled: BTreeSet<HistoryId>,
    processes: Vec<BackupProcess>,
    imports: Vec<Import>,
}

impl Simulation {
    /// Runs one round, and schedules the next.
    pub(crate) fn backup_round(&mut self) {
        let Some(plan) = self.plan.backups else { return };
        let delay = self.random.backups.between(1, ROUND_MS_MAX);
        self.schedule(Duration::from_millis(delay), Event::BackupRound);
        for (id, write) in mem::take(&mut self.backups.late_writes) {
            self.apply_write(&id, write);
        }
        let catalog = self.catalog();
        self.advance_imports(&catalog);
        if self.is_healing {
            return self.clean_up_inactive_groups(&catalog);
        }
        let mut processes = mem::take(&mut self.backups.processes);
        processes.retain_mut(|process| self.run_process(process, plan, &catalog));
        if processes.len() < PROCESSES && self.random.backups.chance(100) {
            processes.push(self.start_process(plan));
        }
        self.backups.processes = processes;
        self.exercise_groups(&catalog);
        if catalog.level() >= Level::BACKUPS && self.leader_of(GroupId::CATALOG).is_some() {
            self.if_enabled(FaultKind::Groups, |simulation| simulation.change_lifecycles(plan, &catalog));
        }
    }

    /// Provokes the situations in which backups are most likely to go wrong.
    fn exercise_groups(&mut self, catalog: &CatalogState) {
        let Some(&Group { id, .. }) = self.pick_group(catalog, |phase| *phase == Phase::Active) else {
            if self.random.backups.chance(CREATIONS_PER_MILLE) {
                self.change_groups();
            }
            return;
        };
        let Some(leader) = self.leader_of(id) else { return };
        if self.random.backups.chance(DRAWS_PER_MILLE) {
            // A command during a background checkpoint becomes part of the snapshot's tail.
            if self.backup_fault(FaultKind::Snapshots, SNAPSHOTS_PER_MILLE) {
                self.enqueue_apply(leader, id, ApplyInput::SnapshotRequested(Waiter::Operator));
            }
            self.submit_command(leader, id, Command::new("draw"));
        }
        if !self.in_final_isolation
            && self.backups.processes.iter().any(|process| process.is_delaying_fetch(id))
            && self.backup_fault(FaultKind::QuorumLoss, RECOVERIES_PER_MILLE)
        {
            self.lose_majority(id);
        }
    }

    fn change_lifecycles(&mut self, plan: BackupPlan, catalog: &CatalogState) {
        let retention_ms = plan.delete_retention_ms;
        match self.random.backups.below(1_000) {
            200.. => {}
            _ if catalog.delete_retention_ms() != retention_ms => {
                self.change_lifecycle(LifecycleChange::SetRetention { retention_ms });
            }
            0..24 => _ = self.restore(catalog),
            24..36 => _ = self.fork(catalog),
            36..44 => self.soft_delete(catalog),
            44..74 => self.undelete(catalog),
            _ => {}
        }
    }

    fn change_lifecycle(&mut self, change: LifecycleChange) {
        self.change_catalog(Change::Lifecycle(change));
    }

    fn pick_group<'a>(&mut self, catalog: &'a CatalogState, wanted: fn(&Phase) -> bool) -> Option<&'a Group> {
        let groups: Vec<_> = catalog.groups().filter(|group| wanted(&group.phase)).collect();
        self.random.backups.pick(&groups)
    }

    /// Whether a fault of this kind happens now.
    fn backup_fault(&mut self, kind: FaultKind, per_mille: u64) -> bool {
        self.random.backups.chance(per_mille) && self.faults.is_enabled(kind)
    }

    /// Returns the true time in milliseconds, scaled by the archive's `TIME_SCALE`.
    fn archive_ms(&self) -> u64 {
        (EPOCH_MS + u64::try_from(self.now.as_millis()).unwrap_or(0)) * TIME_SCALE
    }
}

fn history_of(catalog: &CatalogState, group: &Group) -> Option<HistoryId> {
    Some(HistoryId {
        cluster: catalog.cluster_id()?,
        name: group.name.base(),
        group: group.id,
        epoch: group.epoch,
        sharded: group.range.as_ref().map(|range| range.sharded),
    })
}
