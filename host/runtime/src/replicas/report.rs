//! Summarizes a replica's health.

use super::ReplicaShared;
use crate::{clock, view::ReplicaState};
use quorate_catalog::{CatalogState, Group};
use quorate_node::{
    monitoring::{OutboxReport, ReplicaReport, ReplicaRunState, TimerObstacles, near_limits},
    resharding::is_oversized,
};
use quorate_replica::tables::EventStream;
use quorate_types::{NodeId, has_lost_quorum};
use std::collections::BTreeSet;

pub(crate) fn run_state(state: &ReplicaState) -> ReplicaRunState {
    match state {
        ReplicaState::Starting { .. } => ReplicaRunState::Starting,
        ReplicaState::Running => ReplicaRunState::Running,
        ReplicaState::Failed { .. } => ReplicaRunState::Failed,
    }
}

/// Builds a replica's report, from which both the cluster's problems and the metrics that alert on them are
/// derived.
pub(crate) fn report(
    shared: &ReplicaShared,
    state: &CatalogState,
    group: &Group,
    reachable: &BTreeSet<NodeId>,
) -> ReplicaReport {
    let (raft_role, is_leader) = (shared.raft_role(), shared.is_leader());
    // Work on a copy, because counting unexpired keys is too slow to do while holding the replica's lock.
    let progress = shared.progress().clone();
    let (applied, size) = (&progress.applied, progress.size);
    // A hibernating leader does not notice that its quorum is gone.
    let is_isolated = is_leader && has_lost_quorum(&applied.configuration.members, reachable);
    let (outbox, wall_ms) = (&applied.tables.messages.outbox, clock::now().wall_ms);
    let outbox =
        shared.leading().and_then(|_| OutboxReport::new(outbox, &shared.outbox_obstacles(), wall_ms));
    let trapped = progress.timer_traps.report(&applied.timers, progress.findings.resolved_timers);
    ReplicaReport {
        run_state: run_state(&progress.state),
        term: raft_role.term,
        leader: raft_role.leader.map(|leader| leader.node).filter(|_| !is_isolated),
        applied: applied.index,
        is_frozen: applied.poison.is_frozen(),
        has_trapped_timer: !trapped.is_empty(),
        timers: TimerObstacles::new(group, applied, &trapped),
        failed_messages: progress.failed_messages.report(wall_ms),
        has_failed_snapshot: progress.snapshot_failure.is_some(),
        state_bytes: size.for_display().total_bytes(),
        pending_bytes: applied.tables.events.as_ref().map_or(0, EventStream::pending_bytes),
        traps_in_a_row: applied.poison.traps_in_a_row,
        near_limits: near_limits(applied, &group.limits, size, wall_ms),
        has_stuck_slice: applied
            .range
            .as_ref()
            .is_some_and(|range| range.outgoing.is_some() && range.progress.failure.is_some()),
        throttled_by: shared.limiter.throttled_by(clock::monotonic()),
        is_oversized: is_leader
            && progress.can_reshard
            && state.sharded_of(group).is_some_and(|sharded| is_oversized(sharded, group.id, size)),
        outbox,
        findings: progress.findings,
    }
}
