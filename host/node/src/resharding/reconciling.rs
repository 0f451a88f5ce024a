//! Reconciles a range that is not being resharded with the catalog's map, and deletes it once it is retired
//! and unused.
//!
//! The range and the map differ only after data loss. A recovered or replaced range takes its bounds from the
//! map. A recovered catalog takes a border from the upper of its two ranges, which has the newer data, since
//! keys only ever move up.

use super::{Facts, RETRY_BACKOFF_MAX, RangeContext, Resharder, Step};
use crate::planted::planted;
use quorate_catalog::{Change, RangeChange};
use quorate_replica::{RangeOrder, SetBounds, ports::GroupLimits, tables::Tables};
use quorate_types::{Bounds, GroupId, RangeState, Verdict};
use std::time::Duration;

/// A retired range is kept at least this long, so that routers and watches learn where its keys went.
const RETIRED_MS_MIN: u64 = 10_000;
/// The interval between the log entries that let the sessions of a retired range expire.
const SESSION_EXPIRY_INTERVAL: Duration = Duration::from_secs(5);

fn restore_border(source: GroupId, target: GroupId, upper: &RangeState) -> Step {
    let (border, generation) = (upper.bounds.start.clone(), upper.generation);
    Step::Change(Change::Ranges(RangeChange::RestoreBorder { source, target, border, generation }))
}

/// Describes why the events of a range that was emptied `age_ms` ago block its deletion, if they do.
fn events_blocking_deletion(tables: &Tables, limits: &GroupLimits, age_ms: u64) -> Option<&'static str> {
    let events = tables.events.as_ref().filter(|events| events.count() > 0)?;
    if events.pending_bytes() > 0 {
        return Some("its consumers to acknowledge its events");
    }
    (age_ms < limits.event_retention_ms).then_some("its retained events to expire")
}

/// Describes what blocks the deletion of a range that a merge has emptied. Returns `None` for any other
/// range.
#[must_use]
pub fn deletion_waits_for(facts: &Facts<'_>) -> Option<&'static str> {
    let group = facts.catalog.group(facts.group)?;
    let retired =
        facts.catalog.sharded_of(group)?.retired.iter().find(|retired| retired.group == group.id)?;
    let (tables, age_ms) = (&facts.applied.tables, facts.wall_ms.saturating_sub(retired.since_ms));
    events_blocking_deletion(tables, &group.limits, age_ms)
        .or_else(|| (!tables.sessions.is_empty()).then_some("its sessions to end"))
}

impl Resharder {
    pub(super) fn reconcile(&mut self, now: Duration, context: &RangeContext<'_>) -> Step {
        let RangeContext { facts, sharded, range } = *context;
        let wanted = sharded.range(facts.group).map_or(Bounds::empty(), |entry| entry.bounds.clone());
        let fits = range.bounds == wanted || (range.bounds.is_empty() && wanted.is_empty());
        if (fits || planted!(RecoveredKeepsBounds)) && !facts.applied.is_fenced() {
            let resharding = range.newest_resharding();
            if range.closed_through < resharding {
                // The range was a target, and missed the end of the resharding. Closing makes it measure its
                // size.
                return self
                    .refresh(context)
                    .unwrap_or_else(|| context.order(RangeOrder::Close { resharding }));
            }
            return self.retire(now, context).unwrap_or(Step::Done);
        }
        if let Some(step) = self.refresh(context).or_else(|| self.correct_map(context, &wanted)) {
            return step;
        }
        if let Some(slice) = &range.outgoing {
            // The slice's resharding has ended, so the catalog's map shows whether the target adopted it.
            let is_kept = wanted.overlaps(&slice.bounds);
            let verdict = if is_kept {
                Verdict::Refused("the source was recovered".to_owned())
            } else {
                Verdict::Adopted
            };
            return context.order(RangeOrder::Settle { slice: slice.id, verdict });
        }
        context.order(RangeOrder::SetBounds(SetBounds {
            expected_generation: range.generation,
            epoch: facts.applied.configuration.epoch,
            bounds: if planted!(RecoveredKeepsBounds) { range.bounds.clone() } else { wanted },
            generation: sharded
                .ranges
                .iter()
                .map(|entry| entry.generation)
                .fold(0, u64::max)
                .saturating_add(1),
            closed: facts.catalog.last_resharding(),
            neighbor: sharded.upper_neighbor(facts.group).map(|above| above.group).or(range.neighbor),
        }))
    }

    /// Returns the next step if the catalog may have lost a merge into this range or out of it.
    fn correct_map(&mut self, context: &RangeContext<'_>, wanted: &Bounds) -> Option<Step> {
        let RangeContext { facts, sharded, range } = *context;
        if !range.bounds.is_empty() && range.bounds.start < wanted.start {
            return Some(restore_border(sharded.range_at(&wanted.start, true).group, facts.group, range));
        }
        let above = sharded.upper_neighbor(facts.group).filter(|_| facts.catalog.epoch() > 0)?;
        match self.state_of(above.group) {
            None => Some(Step::Call { group: above.group, order: None }),
            // The upper range may have passed this range's keys on, and must correct its own map entry first.
            Some(upper) if upper.bounds.is_empty() => {
                self.peer = None;
                Some(Step::Wait(RETRY_BACKOFF_MAX))
            }
            Some(upper) => (upper.bounds.start < above.bounds.start)
                .then(|| restore_border(facts.group, above.group, upper)),
        }
    }

    /// Returns the next step toward deleting the range, or `None` if it is not retired or its events are
    /// still needed.
    fn retire(&mut self, now: Duration, context: &RangeContext<'_>) -> Option<Step> {
        let RangeContext { facts, sharded, range } = *context;
        let retired = sharded.retired.iter().find(|retired| retired.group == facts.group)?;
        let limits = &facts.catalog.group(facts.group).filter(|group| group.phase.is_active())?.limits;
        let (tables, age_ms) = (&facts.applied.tables, facts.wall_ms.saturating_sub(retired.since_ms));
        if !planted!(DeleteRangeWithSessions) {
            if age_ms < RETIRED_MS_MIN || events_blocking_deletion(tables, limits, age_ms).is_some() {
                return None;
            }
            // Only this range can tell a session whether its command was applied.
            if !tables.sessions.is_empty() && age_ms < limits.session_timeout_ms_max {
                // Repeating this control entry does not count as a retry, so it causes no backoff.
                (self.resume_at, self.last_step) = (now + SESSION_EXPIRY_INTERVAL, None);
                return Some(context.order(RangeOrder::Close { resharding: range.closed_through }));
            }
        }
        self.refresh(context).or(Some(Step::Change(Change::Ranges(RangeChange::Remove(facts.group)))))
    }
}
