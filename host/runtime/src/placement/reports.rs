//! Answers the placement driver's surveys with reports of this node's health and load. Runs on every node.

use super::{
    disk::{DiskGauge, DiskUsage},
    samples::Samples,
    warm_up,
};
use crate::{LiveConfig, clock, leadership::Leadership};
use quorate_transport::{Background, spawn_blocking_on};
use quorate_types::{NodeId, NodeReport, NodeVitals, Survey};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Mutex, watch},
    time::sleep,
};
use tokio_util::task::TaskTracker;

const DISK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a message counts as recent contact with its sender. Exceeds the survey interval, so that every
/// message is reported.
const CONTACT_WINDOW: Duration = Duration::from_secs(2);

/// Measures this node, and starts the leader transfers that the driver requests.
pub(crate) struct SurveyResponder {
    leadership: Leadership,
    background: Arc<Background>,
    tasks: TaskTracker,
    started: Duration,
    has_applied_logs: AtomicBool,
    disk: watch::Sender<DiskUsage>,
    /// Locked before a background thread is requested, so that surveys never occupy more than one.
    samples: Arc<Mutex<Samples>>,
}

impl SurveyResponder {
    pub(crate) fn new(leadership: Leadership, background: Arc<Background>, tasks: TaskTracker) -> Self {
        Self {
            leadership,
            background,
            tasks,
            started: clock::monotonic(),
            has_applied_logs: AtomicBool::new(false),
            disk: watch::Sender::default(),
            samples: Arc::default(),
        }
    }

    /// Refreshes the slow measurements, such as disk usage, in the background, so that a stalled disk cannot
    /// delay a report.
    pub(crate) async fn measure(self: Arc<Self>, config: LiveConfig) {
        let warm_up = async {
            warm_up::logs_applied(&self.leadership.requests).await;
            self.has_applied_logs.store(true, Ordering::Relaxed);
        };
        tokio::join!(warm_up, self.measure_disk(&config));
    }

    async fn measure_disk(&self, config: &LiveConfig) {
        let mut gauge = DiskGauge::default();
        loop {
            let config = config.current();
            let measure = move || (gauge.measure(&config.data_directory, config.disk_capacity_bytes), gauge);
            let Ok((usage, updated)) = self.background.handle().spawn_blocking(measure).await else { return };
            gauge = updated;
            self.disk.send_replace(usage);
            sleep(DISK_INTERVAL).await;
        }
    }

    pub(crate) fn disk(&self) -> DiskUsage {
        *self.disk.borrow()
    }

    /// Starts the survey's transfers, and builds the report on a background thread. Returns `None` during shutdown.
    pub(crate) async fn respond(self: Arc<Self>, survey: Survey) -> Option<NodeReport> {
        for &transfer in &survey.transfers {
            let leadership = self.leadership.clone();
            let stopping = leadership.router.stopping.clone();
            self.tasks.spawn(stopping.run_until_cancelled_owned(async move {
                if let Err(error) = leadership.transfer_for_driver(transfer).await {
                    tracing::info!(group = %transfer.group, to = %transfer.to, %error, "planned leadership transfer failed");
                }
            }));
        }
        let mut samples = self.samples.clone().lock_owned().await;
        // Read here, because a low-priority thread must not hold the locks of the peer lanes.
        let vitals = self.vitals();
        let report = spawn_blocking_on(&self.background.handle(), move || {
            let Leadership { cluster, registry, .. } = &self.leadership;
            let led = samples.refresh(registry);
            cluster.reporter().report(clock::monotonic(), &survey, vitals, led)
        });
        report.await.ok()
    }

    fn vitals(&self) -> NodeVitals {
        let Leadership { cluster, router, is_yielding, .. } = &self.leadership;
        let (disk, uptime) = (self.disk(), clock::monotonic().saturating_sub(self.started));
        let is_clock_wrong = cluster.clocks.borrow().is_wrong(cluster.node());
        NodeVitals {
            directory: cluster.directory,
            uptime_ms: u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX),
            disk_total_bytes: disk.capacity_bytes,
            disk_used_bytes: disk.used_bytes,
            is_failed: router.health.failure().is_some(),
            is_ready: self.has_applied_logs.load(Ordering::Relaxed) && !is_yielding.load(Ordering::Relaxed),
            is_clock_wrong,
            reachable_peers: self.peers_in_contact(),
        }
    }

    /// Returns the healthy peers that this node is in contact with. Includes peers with only inbound traffic,
    /// so that a one-way partition does not look like a dead node.
    fn peers_in_contact(&self) -> Vec<NodeId> {
        let cluster = &self.leadership.cluster;
        let mut nodes = cluster.reachable();
        nodes.extend(
            cluster.incarnations().contacted_since(clock::monotonic().saturating_sub(CONTACT_WINDOW)),
        );
        nodes.retain(|node| *node != cluster.node() && cluster.peer_problems.failure_of(*node).is_none());
        nodes.into_iter().collect()
    }
}
