//! Tells replicas that the time has come for a snapshot, or for being compared. Whether it is worth it each
//! decides for itself.

use super::Registry;
use crate::LiveConfig;
use quorate_node::applying::ApplyInput;
use quorate_replica::GroupSchedule;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// How often to look who is due: in this part of the shortest interval.
const LOOKS_PER_INTERVAL: u32 = 100;
/// The longest pause between looks, so that those that became due together are few.
const LOOK_PAUSE_MAX: Duration = Duration::from_secs(10);

/// Has replicas look whether they need something, for as long as the node runs. It costs no group its sleep:
/// apply knows what is new without asking raft.
pub(crate) async fn run_schedule(config: LiveConfig, registry: Arc<Registry>, stopping: CancellationToken) {
    let mut reloads = config.subscribe();
    let (started, mut seen) = (Instant::now(), Duration::ZERO);
    loop {
        let config = reloads.borrow_and_update().clone();
        let schedule = |interval: Option<Duration>| GroupSchedule::new(interval?, config.node);
        let (snapshots, checks) = (schedule(config.snapshot_interval), schedule(config.check_interval));
        let shortest = config.snapshot_interval.into_iter().chain(config.check_interval).min();
        let pause =
            shortest.map_or(LOOK_PAUSE_MAX, |shortest| (shortest / LOOKS_PER_INTERVAL).min(LOOK_PAUSE_MAX));
        tokio::select! {
            () = stopping.cancelled() => return,
            Ok(()) = reloads.changed() => continue,
            () = tokio::time::sleep(pause) => {}
        }
        let now = started.elapsed();
        let due = |schedule: Option<GroupSchedule>| {
            let is_due = |schedule: GroupSchedule| registry.all_of(|group| schedule.is_due(group, seen, now));
            schedule.map(is_due).unwrap_or_default()
        };
        due(snapshots).iter().for_each(|replica| replica.apply(ApplyInput::SnapshotDue));
        due(checks).iter().for_each(|replica| replica.apply(ApplyInput::ComparisonDue));
        seen = now;
    }
}
