//! Derives events from successive views of the catalog.

use super::{
    events::{event, of_group, shorten},
    problems::problem_event,
};
use crate::monitoring::{Condition, HealthIssue};
use quorate_catalog::{CatalogState, FinishedResharding, Group, ReshardingGoal, Upgrade};
use quorate_proto::v1::{TimelineEvent, TimelineKind as Kind};
use quorate_types::{GroupName, Level};
use std::{collections::BTreeSet, sync::Arc};

/// Catalog changes that span more time than this are a backlog.
const CHANGES_SPAN_MS_MAX: u64 = 5_000;

/// Remembers the previous view of the catalog.
#[derive(Debug, Default)]
pub struct ChangeTracker {
    catalog: Arc<CatalogState>,
    /// The index and ordinal of the last audit record in `catalog`.
    audited: Option<(u64, u32)>,
}

impl ChangeTracker {
    /// Returns the changes since the previous call, with their log times. Takes constant time if there are none.
    pub fn catalog(&mut self, state: &Arc<CatalogState>) -> Vec<TimelineEvent> {
        let mut events = Vec::new();
        if Arc::ptr_eq(state, &self.catalog) {
            return events;
        }
        let older = std::mem::replace(&mut self.catalog, state.clone());
        let time_ms = self.time_of_changes();
        for group in state.changed_groups(&older).into_iter().filter_map(|id| state.group(id)) {
            let before = older.group(group.id);
            let moved = before.zip(time_ms).and_then(|(before, time_ms)| moved(before, group, time_ms));
            // A sharded group's own record has one upgrade for all its ranges.
            let changes = upgrades(before, group).filter(|_| group.range.is_none()).chain(moved);
            if !group.phase.is_deleted() {
                events.extend(changes.map(|event| of_group(state, &group.name, event)));
                events.extend(alarms(state, before, group));
            }
        }
        for sharded in state.sharded_groups().filter(|sharded| !sharded.record.phase.is_deleted()) {
            let (record, before) = (&sharded.record, older.sharded(sharded.record.id));
            if before.is_some_and(|before| Arc::ptr_eq(before, sharded)) {
                continue;
            }
            // The group may just have become sharded.
            let previous = before.map(|before| &before.record).or_else(|| older.group(record.id));
            events.extend(upgrades(previous, record).map(|event| of_group(state, &record.name, event)));
            let new =
                sharded.finished.iter().filter(|one| before.is_none_or(|old| !old.finished.contains(one)));
            events.extend(new.map(|finished| resharded(state, &record.name, finished)));
        }
        if let Some(time_ms) = time_ms
            && (Level::AUTOMATIC_MAX..state.level()).contains(&older.level())
        {
            let (before, after) = (older.level().0.to_string(), state.level().0.to_string());
            events.push(TimelineEvent { before, after, ..event(Kind::Finalized, time_ms) });
        }
        events
    }

    /// Dates the changes whose records have no time, by the new audit records. A node that catches up with a backlog
    /// cannot, and leaves those changes to the other nodes.
    fn time_of_changes(&mut self) -> Option<u64> {
        let records = self.catalog.audit_after(self.audited);
        let (first, last) = (records.first()?.position, records.last()?.position);
        self.audited = Some((last.index, last.ordinal));
        (last.time_ms.abs_diff(first.time_ms) <= CHANGES_SPAN_MS_MAX).then_some(last.time_ms)
    }
}

fn upgrades(before: Option<&Group>, group: &Group) -> impl Iterator<Item = TimelineEvent> {
    let finished = before.and_then(|before| before.upgrades.iter().rfind(|one| one.outcome.is_some()));
    let known = finished.map_or(0, |upgrade| upgrade.number);
    // After a recovery, a repeated upgrade can have the opposite outcome.
    let is_reversed = move |upgrade: &Upgrade| {
        let mut earlier = before.iter().flat_map(|before| &before.upgrades);
        earlier.any(|old| old.number == upgrade.number && old.has_succeeded() != upgrade.has_succeeded())
    };
    let new = group.upgrades.iter().filter(move |upgrade| {
        upgrade.edit.is_none() && (upgrade.number > known || group.epoch > 0 && is_reversed(upgrade))
    });
    new.filter_map(|upgrade| {
        let outcome = upgrade.outcome.as_ref()?;
        let kind = match outcome.failure {
            Some(_) => Kind::UpgradeFailed,
            None if upgrade.is_rollback => Kind::RolledBack,
            None => Kind::Upgraded,
        };
        Some(TimelineEvent {
            before: upgrade.from.to_string(),
            after: upgrade.to.to_string(),
            detail: shorten(outcome.failure.as_deref().unwrap_or_default()),
            ..event(kind, outcome.time_ms)
        })
    })
}

/// Returns the alarms that were raised or have ended. A replica can be replaced between two checks for problems.
fn alarms(
    state: &CatalogState,
    before: Option<&Group>,
    group: &Group,
) -> impl Iterator<Item = TimelineEvent> {
    let changed =
        group.alarms.iter().filter(move |alarm| before.is_none_or(|old| !old.alarms.contains(alarm)));
    changed.filter_map(|alarm| {
        let issue = HealthIssue::Alarm(alarm.node);
        let condition = Condition::Group {
            name: &group.name,
            kind: group.kind,
            level: state.level(),
            quotas: None,
            issue,
        };
        problem_event(state, condition, alarm.raised_ms, alarm.raised_ms.max(alarm.ended_ms))
    })
}

fn moved(before: &Group, after: &Group, time_ms: u64) -> Option<TimelineEvent> {
    let nodes = |group: &Group| group.members.iter().map(|member| member.node).collect::<BTreeSet<_>>();
    let only_in = |one: &Group, other: &Group| {
        nodes(one).difference(&nodes(other)).map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    let (before, after) = (only_in(before, after), only_in(after, before));
    (before != after).then(|| TimelineEvent { before, after, ..event(Kind::Moved, time_ms) })
}

fn resharded(state: &CatalogState, name: &GroupName, finished: &FinishedResharding) -> TimelineEvent {
    let FinishedResharding { resharding, ended_ms, failure, .. } = finished;
    let kind = match resharding.goal {
        _ if failure.is_some() || resharding.is_stopping => Kind::ReshardingFailed,
        ReshardingGoal::Merge => Kind::Merged,
        ReshardingGoal::At(_) | ReshardingGoal::Bytes(_) => Kind::Split,
    };
    TimelineEvent {
        groups: [resharding.source, resharding.target].map(|id| name.range(id).to_string()).into(),
        detail: failure.as_ref().map_or_default(|failure| shorten(&failure.cause)),
        ..of_group(state, name, event(kind, *ended_ms))
    }
}
