//! Moves the selected states of groups that exchange messages back to a consistent cut.

use super::{
    Restorer,
    group::GroupPlan,
    selection::{CLOCK_SKEW_MS_MAX, Selection},
};
use crate::{
    BackupError, Result,
    archive::Archive,
    plan::{
        HistoryId, Selector, Target,
        cut::{
            KeyOwnership, Timeline,
            joint::{self, ArchivedGroup, ArchivedLog, Conflict},
        },
        format_time,
    },
    replay::read_dependencies,
};
use quorate_proto::errors;
use std::collections::BTreeMap;

/// A failure has the position of the plan that cannot be aligned.
type AlignResult = std::result::Result<(), (usize, BackupError)>;

impl Restorer {
    /// Aligns the ranges of a group that may send messages to itself. Without a cut it only warns, because there is no
    /// other way to get the state back.
    pub(super) async fn align_ranges(&self, archive: &Archive, plan: &mut GroupPlan) -> Result<()> {
        if matches!(plan.selection, Selection::Sharded(_))
            && let Err((_, error)) = self.align(archive, std::slice::from_mut(plan)).await
        {
            if !error.is(errors::BACKUP_POINT_NOT_COVERED) {
                return Err(error);
            }
            plan.warnings
                .push(format!("{}; a message between its keys may be lost or doubled", error.message));
        }
        Ok(())
    }

    /// Aligns the groups of one tenant. Changes no plan if it fails, and reads nothing unless a group uses messages.
    pub(super) async fn align(&self, archive: &Archive, plans: &mut [GroupPlan]) -> AlignResult {
        if !plans.iter().any(|plan| plan.selection.uses_messages()) {
            return Ok(());
        }
        let names: Vec<_> = plans.iter().map(|plan| source(plan).name.logical().name().to_owned()).collect();
        let mut groups = BTreeMap::new();
        for (at, plan) in plans.iter().enumerate() {
            let group = self.read_logs(archive, &plan.selection, plan.target).await;
            groups.insert(names[at].clone(), group.map_err(|error| (at, error))?);
        }
        // The earlier states that replace selected ones, each with the time of the conflict that it avoids.
        let (mut earlier, mut first_failure) = (BTreeMap::<usize, (u64, Selection)>::new(), None);
        let cuts = loop {
            let conflict = match joint::latest(&groups) {
                Ok(cuts) => break cuts,
                Err(conflict) => conflict,
            };
            let at = names
                .iter()
                .position(|name| *name == conflict.group)
                .expect("a conflict names a given group");
            // Later conflicts may only be consequences of the first.
            let failure =
                first_failure.get_or_insert_with(|| (at, conflict_error(&plans[at], &conflict))).clone();
            if earlier.get(&at).is_some_and(|(time_ms, _)| *time_ms <= conflict.time_ms)
                || is_too_early(plans[at].target, conflict.time_ms)
            {
                return Err(failure);
            }
            let (selection, group) = match self.select_before(archive, &plans[at], conflict.time_ms).await {
                Err(error)
                    if error.is(errors::BACKUP_POINT_NOT_COVERED) || error.is(errors::BACKUP_NOT_FOUND) =>
                {
                    return Err(failure);
                }
                selected => selected.map_err(|error| (at, error))?,
            };
            earlier.insert(at, (conflict.time_ms, selection));
            groups.insert(conflict.group, group);
        };
        let times: Vec<_> = names.iter().map(|name| groups[name].complete_until_ms(&cuts[name])).collect();
        if let Some(at) = (0..plans.len()).find(|at| is_too_early(plans[*at].target, times[*at])) {
            let detail = format!("it agrees with its partners only up to {}", format_time(times[at]));
            return Err((at, no_cut(&plans[at], &detail)));
        }
        for (at, plan) in plans.iter_mut().enumerate() {
            if plan.selection.until_ms(plan.target).saturating_sub(times[at]) > CLOCK_SKEW_MS_MAX {
                plan.warnings.push(format!(
                    "it is restored only up to {}, because later messages are not archived at both ends",
                    format_time(times[at])
                ));
            }
            if let Some((_, selection)) = earlier.remove(&at) {
                (plan.selection, plan.target) = (selection, Target::Before(times[at]));
            }
            plan.selection.shorten(&cuts[&names[at]], times[at]);
        }
        Ok(())
    }

    /// Selects the newest state of a plan's source before `time_ms`.
    async fn select_before(
        &self,
        archive: &Archive,
        plan: &GroupPlan,
        time_ms: u64,
    ) -> Result<(Selection, ArchivedGroup)> {
        let (id, target) = (source(plan), Target::Before(time_ms.saturating_sub(1)));
        let selector = Selector::new(id.name.logical().detached(id.logical_group()), target);
        let selection = self.select(&archive.for_cluster(id.cluster), &plan.inventory, &selector).await?;
        let group = self.read_logs(archive, &selection, target).await?;
        Ok((selection, group))
    }

    async fn read_logs(
        &self,
        archive: &Archive,
        selection: &Selection,
        target: Target,
    ) -> Result<ArchivedGroup> {
        let (points, mut logs) = (selection.all_points(), BTreeMap::new());
        let ranges: Vec<_> = points.iter().map(|point| point.history.id.group).collect();
        for point in points {
            let (history, last) = (&point.history, point.index);
            let timeline = match selection {
                Selection::Single(_) => {
                    Timeline { initial: KeyOwnership::default(), steps: Vec::new(), last }
                }
                Selection::Sharded(points) => {
                    Timeline { last, ..points.timelines[&history.id.group].clone() }
                }
            };
            let dependencies =
                Box::pin(read_dependencies(archive, point, &ranges, &self.options.replay, &self.progress))
                    .await?;
            let recovered_ms =
                history.bases.iter().map(|base| base.taken_ms).min().filter(|_| history.id.epoch > 0);
            logs.insert(history.id.group, ArchivedLog { timeline, dependencies, recovered_ms });
        }
        Ok(ArchivedGroup { logs, until_ms: selection.until_ms(target) })
    }
}

fn source(plan: &GroupPlan) -> &HistoryId {
    &plan.selection.all_points()[0].history.id
}

/// Whether a state at `time_ms` cannot stand for an exact target.
fn is_too_early(target: Target, time_ms: u64) -> bool {
    matches!(target, Target::Time(target_ms) if target_ms.saturating_sub(time_ms) > CLOCK_SKEW_MS_MAX)
}

fn conflict_error(plan: &GroupPlan, Conflict { partner, time_ms, .. }: &Conflict) -> BackupError {
    let (partner, time) = (partner.escape_debug(), format_time(*time_ms));
    no_cut(plan, &format!("the backup of {partner} lacks a message that it exchanged at {time}"))
}

fn no_cut(plan: &GroupPlan, detail: &str) -> BackupError {
    let message =
        format!("{} has no consistent cut for {}: {detail}", source(plan).name.logical(), plan.target);
    BackupError::new(errors::BACKUP_POINT_NOT_COVERED, message)
        .with_cause("groups that exchange messages were not archived up to a common instant")
        .with_remedy(
            "select an earlier time with --before, or restore the group by name and accept the difference",
        )
}
