//! Inspects the stores of the local replicas in the background, and adds the findings to their reports.
//!
//! Followers are inspected too, so that a failover does not interrupt a problem.

use super::reading::RangeStore;
use quorate_runtime::{Deadline, NodeHandle, RequestError, backups::StoreReader, monitor::Findings};
use quorate_schema::browse::{FailingCalls, Inspection, Revision};
use quorate_types::GroupId;
use std::{collections::BTreeMap, mem, time::Duration};
use tokio::time::{Instant, sleep};

/// The pause between two rounds over all replicas, unless a search is unfinished.
const ROUND_PAUSE: Duration = Duration::from_secs(2);
/// The rate of all inspections of a node: about 4,000 reads per second.
const FUEL_PER_MS: u64 = 10_000;
/// The least pause after a step, which accounts for opening the view.
const STEP_PAUSE_MIN: Duration = Duration::from_millis(5);
/// How long a busy replica can hold up a round.
const VIEW_TIMEOUT: Duration = Duration::from_secs(5);

/// The time after which a tenant's further replicas wait for the next round, so that it cannot delay other tenants.
const TENANT_TURN: Duration = Duration::from_millis(500);

#[derive(Default)]
struct Inspected {
    inspection: Inspection,
    visited: Option<Instant>,
    stepped: Option<Instant>,
}

/// Gives each replica that needs it at most one step per round, longest waiting first. Never returns.
pub(crate) async fn run(node: NodeHandle) {
    let mut replicas = BTreeMap::<GroupId, Inspected>::new();
    loop {
        let (mut earlier, mut is_searching) = (mem::take(&mut replicas), false);
        let (catalog, mut turns) = (node.tenants.local_state(), BTreeMap::<_, Duration>::new());
        let mut groups = node.monitor.local_groups();
        groups.sort_by_cached_key(|group| earlier.get(group).and_then(|replica| replica.stepped));
        for group in groups {
            tokio::task::coop::consume_budget().await;
            let Some(now) = revision(&node, group) else { continue };
            let Inspected { mut inspection, visited, mut stepped } =
                earlier.remove(&group).unwrap_or_default();
            inspection.advance(visited.map_or_default(|time| time.elapsed()));
            if inspection.is_due(now) {
                let turn = turns.entry(catalog.group(group).map(|group| group.name.tenant())).or_default();
                if *turn < TENANT_TURN {
                    let started = *stepped.insert(Instant::now());
                    match step(&node, group, &mut inspection, now).await {
                        Ok(()) => is_searching |= inspection.is_searching(),
                        Err(error) => tracing::debug!(group = group.0, %error, "failed to inspect a store"),
                    }
                    *turn += started.elapsed();
                }
            }
            node.monitor.set_findings(group, findings(&inspection, node.authorizer.time_ms()));
            replicas.insert(group, Inspected { inspection, visited: Some(Instant::now()), stepped });
        }
        if !is_searching {
            sleep(ROUND_PAUSE).await;
        }
    }
}

fn revision(node: &NodeHandle, group: GroupId) -> Option<Revision> {
    let (point, has_traps) = node.monitor.store_progress(group)?;
    Some(Revision {
        applied: point.index,
        time_ms: point.time_ms,
        upgraded: point.activation.as_ref().map_or(0, |activation| activation.index),
        generation: point.range.as_ref().map_or(0, |range| range.generation),
        may_have_calls: has_traps || point.timers.iter().any(|(id, _)| id == Revision::DISPATCHER_TIMER),
    })
}

/// Takes one step on a background thread, and then pauses in proportion to its work.
async fn step(
    node: &NodeHandle,
    group: GroupId,
    inspection: &mut Inspection,
    now: Revision,
) -> Result<(), RequestError> {
    let reader = node.backups.open_local_store(group, Deadline::after(VIEW_TIMEOUT)).await?;
    let mut moved = mem::take(inspection);
    let read = move |reader: &StoreReader| (moved.step(&RangeStore(reader), now), moved, reader.fuel_used());
    let (result, advanced, fuel) = node.backups.read_store(reader, read).await?;
    *inspection = advanced;
    sleep(Duration::from_millis(fuel / FUEL_PER_MS).max(STEP_PAUSE_MIN)).await;
    result.map_err(|error| RequestError::QueryFailed { detail: format!("{error:?}") })
}

fn findings(inspection: &Inspection, now_ms: u64) -> Findings {
    let FailingCalls { count, since_ms, resolved_timers } = inspection.calls;
    Findings {
        failing_calls: count,
        failing_age_ms: since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms)),
        violations: inspection.violations,
        resolved_timers,
    }
}
