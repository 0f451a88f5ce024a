//! Notifies replicas when a periodic snapshot or divergence check is due. Each replica decides whether it
//! needs one.

use super::Registry;
use crate::LiveConfig;
use quorate_node::applying::ApplyInput;
use quorate_replica::GroupSchedule;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// How many times the schedule is polled during the shortest configured interval.
const POLLS_PER_INTERVAL: u32 = 100;
/// The maximum poll interval, which keeps the number of replicas that become due together small.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Sends the periodic notifications until the node stops. This wakes no hibernating group, because the apply
/// worker knows of new entries without consulting Raft.
pub(crate) async fn run_schedule(config: LiveConfig, registry: Arc<Registry>, stopping: CancellationToken) {
    let mut reloads = config.subscribe();
    let (started, mut last_poll) = (Instant::now(), Duration::ZERO);
    loop {
        let config = reloads.borrow_and_update().clone();
        let schedule = |interval: Option<Duration>| GroupSchedule::new(interval?, config.node);
        let (snapshots, checks) = (schedule(config.snapshot_interval), schedule(config.check_interval));
        let shortest = config.snapshot_interval.into_iter().chain(config.check_interval).min();
        let poll_interval = shortest
            .map_or(POLL_INTERVAL_MAX, |shortest| (shortest / POLLS_PER_INTERVAL).min(POLL_INTERVAL_MAX));
        tokio::select! {
            () = stopping.cancelled() => return,
            Ok(()) = reloads.changed() => continue,
            () = tokio::time::sleep(poll_interval) => {}
        }
        let now = started.elapsed();
        let due = |schedule: Option<GroupSchedule>| {
            let is_due = |schedule: GroupSchedule| {
                registry.filter_by_group(|group| schedule.is_due(group, last_poll, now))
            };
            schedule.map_or_default(is_due)
        };
        due(snapshots).iter().for_each(|replica| replica.apply(ApplyInput::SnapshotDue));
        due(checks).iter().for_each(|replica| replica.apply(ApplyInput::ComparisonDue));
        last_poll = now;
    }
}
