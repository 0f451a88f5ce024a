//! Tracks the driver's replica moves, to detect and abandon those that cannot finish.

use super::{
    DriverPolicy, MoveInFlight,
    figures::Figures,
    liveness::Liveness,
    policy::doubled,
    schedule::{Horizon, Staleness},
};
use quorate_catalog::{CatalogState, DrivenMove, Group};
use quorate_placement::DiskFacts;
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, mem, time::Duration};

/// A move is stalled after this many consecutive rounds without a live target or without a leader.
const BLOCKED_ROUNDS_MAX: u32 = 30;
/// Any move is stalled after this many rounds, plus one per [`COPIED_BYTES_PER_ROUND_MIN`]. The limit doubles with
/// each failed move of the group, so that a slow link succeeds eventually.
const MOVE_ROUNDS_MAX: u32 = 300;
const COPIED_BYTES_PER_ROUND_MIN: u64 = 1 << 20;
/// A group avoids the targets of its failed moves for this many rounds, doubled with each further failure.
const AVOID_ROUNDS_MIN: u32 = 60;
const AVOID_ROUNDS_MAX: u32 = 3600;
/// The number of rounds that a node gets to reclaim the disk space of a removed replica.
const RECLAIM_ROUNDS: u32 = 60;

#[derive(Debug, Default)]
pub(super) struct Moves {
    in_flight: BTreeMap<GroupId, Watched>,
    failures: BTreeMap<GroupId, Failures>,
    /// The recent moves that the nodes' disk usage may not reflect yet.
    finished: Vec<Finished>,
}

#[derive(Debug)]
struct Watched {
    of: MoveInFlight,
    rounds: u32,
    blocked_rounds: u32,
    is_stalled: bool,
}

#[derive(Debug, Default)]
struct Failures {
    count: u32,
    targets: Vec<NodeId>,
    avoided_until: Duration,
}

#[derive(Debug)]
struct Finished {
    of: MoveInFlight,
    bytes: u64,
    at: Duration,
}

/// Returns the group's membership change in flight, if it is a move by the driver.
pub(super) fn move_in_flight(group: &Group) -> Option<MoveInFlight> {
    let change = group.change.as_ref()?;
    let DrivenMove { from, to, rule } = change.driven?;
    Some(MoveInFlight { group: group.id, from, to, rule, began_ms: change.began_ms })
}

impl Moves {
    /// Updates the tracked moves from the catalog, including those of earlier drivers.
    pub(super) fn follow(
        &mut self,
        now: Duration,
        catalog: &CatalogState,
        figures: &Figures,
        policy: &DriverPolicy,
    ) {
        for (id, watched) in mem::take(&mut self.in_flight) {
            let (Some(group), of) = (catalog.group(id), watched.of) else { continue };
            if move_in_flight(group) == Some(of) {
                self.in_flight.insert(id, watched);
            } else if group.wanted().iter().any(|member| member.node == of.to) {
                self.failures.remove(&id);
                self.finished.push(Finished { of, bytes: figures.bytes(id), at: now });
            } else {
                // The move was canceled by the driver, or by the catalog because the new replica was broken.
                let failures = self.failures.entry(id).or_default();
                let rounds = doubled(AVOID_ROUNDS_MIN, failures.count).min(AVOID_ROUNDS_MAX);
                failures.avoided_until = now + policy.rounds(rounds);
                failures.count += 1;
                failures.targets.retain(|target| *target != of.to);
                failures.targets.push(of.to);
            }
        }
        for of in catalog.changing_groups().filter_map(move_in_flight) {
            self.in_flight.entry(of.group).or_insert(Watched {
                of,
                rounds: 0,
                blocked_rounds: 0,
                is_stalled: false,
            });
        }
    }

    pub(super) fn count(&self) -> usize {
        self.in_flight.len()
    }

    pub(super) fn is_stalled(&self, group: GroupId) -> bool {
        self.in_flight.get(&group).is_some_and(|watched| watched.is_stalled)
    }

    pub(super) fn failed_targets(&self, group: GroupId, horizon: &mut Horizon) -> Vec<NodeId> {
        let failures = self.failures.get(&group).filter(|failures| horizon.is_before(failures.avoided_until));
        failures.map(|failures| failures.targets.clone()).unwrap_or_default()
    }

    /// Corrects a node's reported disk usage for the moves that have just finished. Otherwise, quick moves would
    /// overfill their target between two reports, and eviction would continue until compaction frees the space.
    pub(super) fn correct_disk(
        &self,
        node: NodeId,
        disk: DiskFacts,
        reported_at: Duration,
        evict_percent: u32,
    ) -> DiskFacts {
        let sum = |is_counted: &dyn Fn(&Finished) -> bool| {
            self.finished
                .iter()
                .filter(|done| is_counted(done))
                .map(|done| done.bytes)
                .fold(0, u64::saturating_add)
        };
        let used = disk.used_bytes.saturating_add(sum(&|done| done.of.to == node && done.at > reported_at));
        // Space that is not free yet may end an eviction, but must not attract replicas.
        let floor = (disk.capacity_bytes / 100).saturating_mul(evict_percent.into()).min(used);
        DiskFacts { used_bytes: used.saturating_sub(sum(&|done| done.of.from == node)).max(floor), ..disk }
    }

    pub(super) fn count_round(
        &mut self,
        now: Duration,
        policy: &DriverPolicy,
        liveness: &Liveness,
        figures: &Figures,
    ) -> Staleness {
        let before = self.finished.len();
        self.finished.retain(|done| now < done.at + policy.rounds(RECLAIM_ROUNDS));
        let mut staleness = Staleness::Drifted.when(self.finished.len() < before);
        self.failures.retain(|group, failures| {
            self.in_flight.contains_key(group)
                || now < failures.avoided_until + policy.rounds(AVOID_ROUNDS_MAX)
        });
        for (group, watched) in &mut self.in_flight {
            let leader = figures.leader(*group, liveness).map(|(_, node)| node);
            let can_proceed = liveness.is_live(watched.of.to) && leader.is_some();
            watched.rounds = watched.rounds.saturating_add(1);
            watched.blocked_rounds = if can_proceed { 0 } else { watched.blocked_rounds.saturating_add(1) };

            let copy_rounds =
                u32::try_from(figures.bytes(*group) / COPIED_BYTES_PER_ROUND_MIN).unwrap_or(u32::MAX);
            let failures = self.failures.get(group).map_or(0, |failures| failures.count);
            let is_stalled = watched.blocked_rounds >= BLOCKED_ROUNDS_MAX
                || watched.rounds >= doubled(MOVE_ROUNDS_MAX.saturating_add(copy_rounds), failures);
            if mem::replace(&mut watched.is_stalled, is_stalled) != is_stalled {
                staleness = Staleness::Changed;
            }
        }
        staleness
    }
}
