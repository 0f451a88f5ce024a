//! Keeps a node's events in bounded memory, and combines those of several nodes.

use super::events::{event, tenant_created_ms};
use quorate_catalog::CatalogState;
use quorate_proto::v1::{TimelineEvent, TimelineKind as Kind};
use quorate_types::{GroupName, NodeId};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    ops::RangeInclusive,
};

/// Events can quote a tenant's data, so they expire even if there is room.
const RETENTION_MS: u64 = 7 * 24 * 3_600_000;
/// The memory for each kind of event, and for each kind that comes in bursts.
const KIND_BYTES_MAX: usize = 192 << 10;
const BURST_KIND_BYTES_MAX: usize = 1 << 20;
pub(super) const GROUPS_NAMED_MAX: usize = 16;
/// A problem that returns within this time continues its entry.
pub(super) const PROBLEM_GAP_MS: u64 = 60_000;
/// How often the continuation of a problem is saved. The saved pieces must be close enough to join again.
const PROBLEM_SAVE_INTERVAL_MS: u64 = PROBLEM_GAP_MS / 2;
/// How far apart two nodes' times of one event can be.
const OBSERVER_SKEW_MS_MAX: u64 = 10_000;

/// The longest pause within a burst, or `None` if each occurrence is an event of its own.
fn burst_gap_ms(kind: Kind) -> Option<u64> {
    match kind {
        Kind::Elected => Some(5_000),
        Kind::Moved => Some(60_000),
        Kind::Problem => Some(PROBLEM_GAP_MS),
        Kind::Trapped => Some(300_000),
        _ => None,
    }
}

/// The fields that all occurrences of an event share.
fn identity(event: &TimelineEvent) -> impl Ord {
    let groups = if matches!(event.kind(), Kind::Elected | Kind::Moved | Kind::Problem) {
        &[][..]
    } else {
        &event.groups
    };
    let TimelineEvent { kind, node, tenant, tenant_created_ms, before, after, call, .. } = event;
    let problem = event.problem.as_ref().map(|problem| (&problem.kind, &problem.group, problem.critical));
    (kind, node, groups, tenant, tenant_created_ms, before, after, call, problem)
}

/// The time between two events; 0 if they overlap.
fn distance_ms(one: &TimelineEvent, other: &TimelineEvent) -> u64 {
    one.time_ms.max(other.time_ms).saturating_sub(one.last_ms.min(other.last_ms))
}

/// Extends an event's period and groups by those of `other`.
fn extend(event: &mut TimelineEvent, other: &TimelineEvent) {
    event.time_ms = event.time_ms.min(other.time_ms);
    event.last_ms = event.last_ms.max(other.last_ms);
    event.ongoing |= other.ongoing;
    for group in &other.groups {
        if event.groups.len() < GROUPS_NAMED_MAX && !event.groups.contains(group) {
            event.groups.push(group.clone());
        }
    }
}

fn bytes(event: &TimelineEvent) -> usize {
    let texts = [&event.tenant, &event.before, &event.after, &event.call, &event.detail];
    let problem = event.problem.iter().flat_map(|one| [&one.kind, &one.text, &one.group, &one.tenant]);
    let text_bytes: usize = texts.into_iter().chain(problem).chain(&event.groups).map(String::len).sum();
    size_of::<TimelineEvent>() + size_of_val(event.groups.as_slice()) + text_bytes
}

/// One tenant's events of one kind, least recently extended first.
#[derive(Debug, Default)]
struct Queue {
    events: VecDeque<TimelineEvent>,
    bytes: usize,
}

impl Queue {
    fn remove(&mut self, position: usize) -> Option<TimelineEvent> {
        self.events.remove(position).inspect(|event| self.bytes -= bytes(event))
    }

    fn add(&mut self, mut event: TimelineEvent) {
        let burst = burst_gap_ms(event.kind()).and_then(|gap_ms| {
            let continues =
                |known: &_| distance_ms(known, &event) <= gap_ms && identity(known) == identity(&event);
            self.events.iter().rposition(continues)
        });
        if let Some(mut burst) = burst.and_then(|position| self.remove(position)) {
            extend(&mut burst, &event);
            // Finding a problem again is not another occurrence.
            let added = if event.kind() == Kind::Problem { 0 } else { event.count };
            event = TimelineEvent { count: burst.count + added, ..burst };
        }
        self.bytes += bytes(&event);
        self.events.push_back(event);
    }
}

/// A node's events. Each kind has its own budget, and the tenant that uses most of it loses its oldest events first.
#[derive(Debug, Default)]
pub struct Timeline(BTreeMap<Kind, BTreeMap<String, Queue>>);

impl Timeline {
    /// Adds events, or extends the bursts that they continue.
    pub fn add(&mut self, events: impl IntoIterator<Item = TimelineEvent>) {
        for event in events {
            let bytes_max = burst_gap_ms(event.kind()).map_or(KIND_BYTES_MAX, |_| BURST_KIND_BYTES_MAX);
            let tenants = self.0.entry(event.kind()).or_default();
            tenants.entry(event.tenant.clone()).or_default().add(event);
            let rank =
                |queue: &Queue| (queue.bytes, Reverse(queue.events.front().map(|event| event.last_ms)));
            while tenants.values().map(|queue| queue.bytes).sum::<usize>() > bytes_max
                && let Some(largest) = tenants.values_mut().max_by_key(|queue| rank(queue))
            {
                largest.remove(0);
                largest.events.shrink_to(2 * largest.events.len());
                tenants.retain(|_, queue| queue.bytes > 0);
            }
        }
    }

    /// Whether an event that is about to be added must be saved, which most continuations of a problem need not.
    #[must_use]
    pub fn needs_saving(&self, event: &TimelineEvent) -> bool {
        let interval = |event: &TimelineEvent| event.last_ms / PROBLEM_SAVE_INTERVAL_MS;
        let problems = self.0.get(&Kind::Problem).and_then(|tenants| tenants.get(&event.tenant));
        event.kind() != Kind::Problem
            || !problems
                .into_iter()
                .flat_map(|queue| queue.events.iter().rev())
                .any(|known| interval(known) == interval(event) && identity(known) == identity(event))
    }

    /// Removes the events that ended over a week ago.
    pub fn expire(&mut self, now_ms: u64) {
        let cutoff_ms = now_ms.saturating_sub(RETENTION_MS);
        // The last start stays, because the next start is compared with it.
        let kinds =
            self.0.iter_mut().filter(|(kind, _)| !matches!(kind, Kind::NodeStarted | Kind::NodeRecovered));
        for (_, tenants) in kinds {
            tenants.retain(|_, queue| {
                while queue.events.front().is_some_and(|event| event.last_ms < cutoff_ms) {
                    queue.remove(0);
                }
                queue.bytes > 0
            });
        }
    }

    /// Iterates over all events, in an order from which [`Self::add`] rebuilds the timeline.
    pub fn iter(&self) -> impl Iterator<Item = &TimelineEvent> {
        self.0.values().flat_map(BTreeMap::values).flat_map(|queue| &queue.events)
    }

    /// Returns the event for a start of this node, which says how the previous process ended.
    #[must_use]
    pub fn start_event(&self, node: NodeId, version: &str, time_ms: u64) -> TimelineEvent {
        let last = |kinds: &[Kind]| {
            self.iter().filter(|event| kinds.contains(&event.kind())).max_by_key(|event| event.time_ms)
        };
        let (start, stop) = (last(&[Kind::NodeStarted, Kind::NodeRecovered]), last(&[Kind::NodeStopped]));
        let has_crashed = start.map(|start| start.time_ms) > stop.map(|stop| stop.time_ms);
        TimelineEvent {
            node: node.0,
            before: start.map(|start| start.after.clone()).filter(|old| old != version).unwrap_or_default(),
            after: version.to_owned(),
            ..event(if has_crashed { Kind::NodeRecovered } else { Kind::NodeStarted }, time_ms)
        }
    }
}

/// Selects events. Those of nodes and of the catalog match every tenant and group.
#[derive(Debug)]
pub struct EventFilter {
    /// In milliseconds since the Unix epoch.
    pub period: RangeInclusive<u64>,
    /// Selects the tenant that has this name now, and not an earlier one.
    pub tenant: Option<String>,
    pub group: Option<GroupName>,
}

impl EventFilter {
    #[must_use]
    pub fn matches(&self, state: &CatalogState, event: &TimelineEvent) -> bool {
        let has_tenant = |tenant: &str| {
            event.tenant == tenant && event.tenant_created_ms == tenant_created_ms(state, tenant)
        };
        let has_group = |group: &GroupName| {
            // A tenant's problem affects all its groups.
            if event.problem.as_ref().is_some_and(|problem| problem.group.is_empty()) {
                return has_tenant(group.tenant());
            }
            let mut names = event.groups.iter().filter_map(|name| name.parse::<GroupName>().ok());
            names
                .any(|name| name == group.base() || name == group.logical() || name.logical() == group.base())
        };
        event.last_ms >= *self.period.start()
            && event.time_ms <= *self.period.end()
            && (event.tenant.is_empty()
                || (self.tenant.as_deref().is_none_or(has_tenant)
                    && self.group.as_ref().is_none_or(has_group)))
    }
}

/// Combines the copies of each event that different observers recorded. The earliest copy provides the details.
#[must_use]
pub fn merge(mut events: Vec<TimelineEvent>) -> Vec<TimelineEvent> {
    events.sort_by(|one, other| (identity(one), one.time_ms).cmp(&(identity(other), other.time_ms)));
    events.dedup_by(|copy, event| {
        let is_new_observer = copy.observers.iter().any(|node| !event.observers.contains(node));
        // A node that was down during part of a burst has recorded it in pieces.
        let is_piece = burst_gap_ms(event.kind()).is_some_and(|gap_ms| distance_ms(event, copy) <= gap_ms);
        let is_copy = identity(event) == identity(copy)
            && (is_piece || (is_new_observer && distance_ms(event, copy) <= OBSERVER_SKEW_MS_MAX));
        if is_copy {
            extend(event, copy);
            event.count = event.count.max(copy.count);
            event.observers.append(&mut copy.observers);
            event.observers.sort_unstable();
            event.observers.dedup();
        }
        is_copy
    });
    events
}

/// Sorts events by time, and drops the oldest of the most frequent kinds beyond `count`. Returns whether it dropped any.
pub fn keep_newest(events: &mut Vec<TimelineEvent>, count: usize) -> bool {
    events.sort_by_key(|event| (event.kind, Reverse(event.last_ms)));
    let kinds = events.chunk_by(|one, other| one.kind == other.kind);
    let mut ranked: Vec<_> = kinds.flat_map(|kind| kind.iter().enumerate()).collect();
    ranked.sort_by_key(|(rank, event)| (*rank, Reverse(event.last_ms)));
    let is_truncated = ranked.len() > count;
    *events = ranked.into_iter().take(count).map(|(_, event)| event.clone()).collect();
    events.sort_by_key(|event| (event.time_ms, event.kind));
    is_truncated
}
