//! A `quorate backup run` process. The product's [`HistoryFollower`] and [`Schedule`] make its decisions.

use super::history_of;
use crate::{
    archive::Write, checks::Invariant, cluster::Simulation, faults::FaultKind, plan::BackupPlan, planted::Bug,
};
use quorate_backup_plan::{
    BACKUP_DURATION_MS_MAX, HistoryId, HistoryPart,
    follow::{Action, FetchResult, HistoryFollower, Poll, Position, Schedule},
};
use quorate_catalog::{CatalogState, Group, Phase};
use quorate_node::backup::Gap;
use quorate_types::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    time::Duration,
};

/// The shares of rounds in which a backup process is killed, hangs, or polls the nodes.
const KILLS_PER_MILLE: u64 = 8;
const HANGS_PER_MILLE: u64 = 8;
const POLLS_PER_MILLE: u64 = 150;
/// The longest hang of a backup process. It is long enough for log holds to expire.
const HANG_MS_MAX: u64 = 2_500;
const WRITES_PER_ROUND_MAX: u64 = 4;
/// The size limit of a log object, small enough that a backlog needs several objects.
const LOG_OBJECT_BYTES_MAX: usize = 400;

/// The in-memory state of a backup process, which is lost when the process is killed.
pub(super) struct BackupProcess {
    id: u64,
    is_continuous: bool,
    /// Whether the process delays queued fetches while their group is being recovered, so that they carry a
    /// cursor of the old epoch.
    delays_fetches: bool,
    hangs_until: Duration,
    schedule: Schedule,
    followers: BTreeMap<HistoryId, HistoryFollower>,
    jobs: Vec<(HistoryId, Job)>,
}

impl BackupProcess {
    /// Whether a fetch of this group is queued, and would wait for a recovery.
    pub(super) fn is_delaying_fetch(&self, group: GroupId) -> bool {
        self.delays_fetches
            && self
                .jobs
                .iter()
                .any(|(id, job)| id.group == group && matches!(job, Job::Queued(Action::Fetch { .. })))
    }
}

enum Job {
    Queued(Action),
    Writing { writes: VecDeque<Write>, started_ms: u64, success_result: JobResult },
}

/// The result of a job whose writes all succeed.
#[derive(Clone, Copy)]
enum JobResult {
    Exported(Position),
    Fetched(FetchResult),
    Pruned,
}

impl Simulation {
    /// Starts a process, which resumes from the archive.
    pub(super) fn start_process(&mut self, plan: BackupPlan) -> BackupProcess {
        let (archive, random) = (&self.backups.archive, &mut self.random.backups);
        let is_continuous = random.chance(700);
        let followers = archive.inventory().histories.into_iter().filter_map(|(id, history)| {
            Some((id, HistoryFollower::resume(is_continuous, &history, archive.tip(&history)?)))
        });
        BackupProcess {
            id: random.next(),
            is_continuous,
            delays_fetches: random.chance(500),
            hangs_until: Duration::ZERO,
            schedule: Schedule::new(plan.interval_ms, self.archive_ms()),
            followers: followers.collect(),
            jobs: Vec::new(),
        }
    }

    /// Advances a process by one round. Returns `false` if it is killed.
    pub(super) fn run_process(
        &mut self,
        process: &mut BackupProcess,
        plan: BackupPlan,
        catalog: &CatalogState,
    ) -> bool {
        if self.backup_fault(FaultKind::Clients, KILLS_PER_MILLE) {
            self.coverage.backups_killed += u64::from(!process.jobs.is_empty());
            return false;
        }
        if self.backup_fault(FaultKind::Clients, HANGS_PER_MILLE) {
            process.hangs_until = self.now + Duration::from_millis(self.random.backups.below(HANG_MS_MAX));
        }
        if self.now < process.hangs_until {
            return true;
        }
        for (id, job) in mem::take(&mut process.jobs) {
            let next = self.advance_job(process, &id, job);
            process.jobs.extend(next.map(|job| (id, job)));
        }
        // Pruning with an outdated catalog would treat newer groups as purged.
        if self.random.backups.chance(POLLS_PER_MILLE) && self.is_catalog_current() {
            self.poll_groups(process, catalog);
            if let Some(write) =
                process.schedule.next_catalog_write(process.followers.values(), self.archive_ms())
            {
                process.schedule.catalog_written(write);
            }
            if process.schedule.take_pruning_due() {
                self.prune(process, plan, catalog);
            }
        }
        true
    }

    fn poll_groups(&mut self, process: &mut BackupProcess, catalog: &CatalogState) {
        let (mut previous, now_ms) = (mem::take(&mut process.followers), self.archive_ms());
        for group in catalog.groups().filter(|group| !matches!(group.phase, Phase::Importing(_))) {
            let Some(id) = history_of(catalog, group) else { continue };
            let mut follower =
                previous.remove(&id).unwrap_or_else(|| HistoryFollower::new(process.is_continuous));
            let poll = self.poll(process.id, group, &id, follower.cursor());
            let actions = follower.on_poll(&poll, now_ms, process.schedule.due_ms(now_ms));
            process.jobs.extend(actions.into_iter().map(|action| (id.clone(), Job::Queued(action))));
            let archived = self.backups.archive.history(&id).ranges().pop().map(|range| range.last);
            let claimed = follower.restorable().map(|mark| mark.index);
            if claimed > archived {
                self.checks.violate(
                    Invariant::Restorable,
                    format!("{id}: {claimed:?} is reported as archived, but {archived:?} is"),
                );
            }
            process.followers.insert(id, follower);
        }
    }

    fn poll(&mut self, client: u64, group: &Group, id: &HistoryId, cursor: Option<Position>) -> Poll {
        let mut poll = Poll::new(id.epoch);
        for member in &group.members {
            match self.poll_replica_log(member.node, id, cursor) {
                Ok((report, _)) => {
                    poll.add(report);
                    if let Some(cursor) = cursor {
                        self.hold_log(member.node, id.group, client, cursor.index);
                    }
                }
                Err(Gap::NoReplica) => {}
                Err(_) => poll.add_gap(member.node),
            }
        }
        poll
    }

    /// Advances a job by one step, and returns the remaining work.
    fn advance_job(&mut self, process: &mut BackupProcess, id: &HistoryId, job: Job) -> Option<Job> {
        let now_ms = self.archive_ms();
        let (mut writes, started_ms, success_result) = match job {
            Job::Queued(Action::Fetch { .. })
                if process.delays_fetches && self.has_lost_majority(id.group) =>
            {
                return Some(job);
            }
            Job::Queued(Action::Fetch { after, sources }) => {
                let (write, fetched) = self.fetch_entries(id, after, &sources);
                (write.into_iter().collect(), now_ms, JobResult::Fetched(fetched))
            }
            Job::Queued(Action::Export { sources, holds_log }) => {
                return self.start_export(process, id, &sources, holds_log);
            }
            Job::Queued(Action::Check { index }) => {
                let is_restorable = self.backups.archive.history(id).range_of(index).is_some();
                process.followers.get_mut(id)?.on_check_finished(is_restorable, now_ms);
                return None;
            }
            Job::Writing { writes, started_ms, success_result } => (writes, started_ms, success_result),
        };
        let count = usize::try_from(self.random.backups.between(0, WRITES_PER_ROUND_MAX)).unwrap_or(0);
        let is_ok = now_ms - started_ms <= BACKUP_DURATION_MS_MAX
            && writes.drain(..count.min(writes.len())).all(|write| self.send_write(id, write));
        if is_ok && !writes.is_empty() {
            return Some(Job::Writing { writes, started_ms, success_result });
        }
        let follower = process.followers.get_mut(id)?;
        match success_result {
            JobResult::Fetched(result) => {
                return follower
                    .on_fetch_finished(if is_ok { result } else { FetchResult::Failed })
                    .map(Job::Queued);
            }
            JobResult::Exported(end) if is_ok => follower.on_export_finished(end, started_ms),
            JobResult::Exported(_) => follower.on_export_failed(now_ms),
            JobResult::Pruned => {}
        }
        None
    }

    fn start_export(
        &mut self,
        process: &mut BackupProcess,
        id: &HistoryId,
        sources: &[NodeId],
        holds_log: bool,
    ) -> Option<Job> {
        let (follower, started_ms) = (process.followers.get_mut(id)?, self.archive_ms());
        let Some((node, export)) = sources.iter().find_map(|node| Some((*node, self.export(*node, id)?)))
        else {
            follower.on_export_failed(started_ms);
            return None;
        };
        follower.on_export_started(export.start);
        if holds_log {
            self.hold_log(node, id.group, process.id, export.end.index);
        }
        let success_result = JobResult::Exported(export.end);
        let mut writes = self.backups.archive.base_writes(id, export, started_ms, &mut self.random.backups);
        if self.settings.bug == Some(Bug::ManifestBeforeChunks) {
            writes.sort_by_key(|write| matches!(write, Write::Put(HistoryPart::Chunk(_), _)));
        }
        Some(Job::Writing { writes: writes.into(), started_ms, success_result })
    }

    fn fetch_entries(
        &mut self,
        id: &HistoryId,
        after: Position,
        sources: &[NodeId],
    ) -> (Option<Write>, FetchResult) {
        let mut failure = FetchResult::Failed;
        for &node in sources {
            match self.poll_replica_log(node, id, Some(after)) {
                Ok((report, Some(indexes))) => {
                    let entries = self.read_log(node, id.group, indexes, LOG_OBJECT_BYTES_MAX);
                    let Some((write, end)) = Write::log(after, entries, None) else { continue };
                    return (
                        Some(write),
                        if end.index < report.applied.index {
                            FetchResult::Partial(end)
                        } else {
                            FetchResult::CaughtUp(end)
                        },
                    );
                }
                Ok(_) | Err(Gap::NoReplica) => {}
                Err(_) => failure = FetchResult::Gap,
            }
        }
        self.coverage.archive_gaps += u64::from(failure == FetchResult::Gap);
        (None, failure)
    }

    fn prune(&mut self, process: &mut BackupProcess, plan: BackupPlan, catalog: &CatalogState) {
        let (archive, now_ms) = (&self.backups.archive, self.archive_ms());
        let (inventory, cutoff_ms) = (archive.inventory(), now_ms - plan.retention_ms);
        for (id, history) in &inventory.histories {
            let mut steps =
                inventory.plan_expiry(history, catalog.group(id.group).is_some(), cutoff_ms, now_ms);
            if self.settings.bug == Some(Bug::PruneNeededBase) {
                steps.extend(
                    history
                        .bases
                        .iter()
                        .filter(|base| base.taken_ms <= cutoff_ms)
                        .map(|base| vec![HistoryPart::Base(*base)]),
                );
            }
            let mut writes = archive.prune_writes(id, steps, now_ms, &mut self.random.backups);
            if history.may_have_garbage(now_ms) {
                writes.extend(archive.garbage_writes(id, now_ms));
            }
            process.jobs.push((
                id.clone(),
                Job::Writing { writes: writes.into(), started_ms: now_ms, success_result: JobResult::Pruned },
            ));
        }
    }
}
