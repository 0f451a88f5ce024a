//! All metrics of a node, as they are at a moment.

use super::{Family, calls, family::label};
use crate::{
    Node, NodeConfig,
    nodes::Cluster,
    replicas::{Registry, ReplicaViews},
    services::Services,
    shard::Survey,
};
use quorate_machine::Engine;
use quorate_proto::errors;
use quorate_tls::Certificates;
use quorate_transport::spawn_blocking_on;
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long the shard may take to answer. Without it, what only the shard knows is left out.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(1);

/// Shows what a node has counted and measured.
pub struct NodeMetrics {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) engine: Engine,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) services: Services,
    pub(crate) certificates: Option<Arc<Certificates>>,
    pub(crate) views: Arc<ReplicaViews>,
}

crate::thread_safety::threads_share!(NodeMetrics {
    config,
    engine,
    cluster,
    registry,
    services,
    certificates,
    views
});

impl Node {
    /// What `write` makes of all metrics of this node; none: it panicked. With many groups that takes a core for tens
    /// of milliseconds, so a thread does it that gives way to commands.
    pub async fn write_metrics<T: Send + 'static>(
        self: &Arc<Self>,
        write: impl FnOnce(Vec<Family>) -> T + Send + 'static,
    ) -> Option<T> {
        let survey = timeout(SURVEY_TIMEOUT, self.metrics.services.inbox.survey()).await;
        let (node, survey) = (self.clone(), survey.ok().and_then(Result::ok));
        let written = spawn_blocking_on(&self.metrics.services.background.handle(), move || {
            let mut families = node.metrics.families(survey.as_ref());
            families.extend(node.metrics.tenants(&node.quotas));
            families.push(node.metrics.giving_way());
            write(families)
        });
        written.await.ok()
    }
}

impl NodeMetrics {
    /// Counts a request that was answered with an error of this reason.
    pub fn note_refusal(&self, reason: &str) {
        self.services.metrics.note_refusal(reason);
    }

    fn families(&self, survey: Option<&Survey>) -> Vec<Family> {
        let mut families = calls::families(&self.services.metrics.calls);
        families.extend(self.requests());
        families.extend(self.replicas(survey));
        families.extend(self.system());
        families
    }

    /// What became of requests, and where they spend their time.
    fn requests(&self) -> Vec<Family> {
        let Services { metrics, inbox, waiters, traces, .. } = &self.services;
        let refusals = errors::ALL.iter().zip(&metrics.refusals).filter(|(kind, _)| kind.code.is_some());
        let hops = [
            ("inbox", inbox.waits()),
            ("disk", &metrics.disk),
            ("majority", &metrics.majority),
            ("apply", &metrics.apply),
        ];
        let (taken, lost) = traces.told();
        let queues = [
            ("inbox", inbox.count()),
            ("apply", self.services.workers.apply.waiting()),
            ("observe", self.services.workers.observe.waiting()),
        ];
        vec![
            Family::counters(
                "quorate_refusals_total",
                "Requests that failed with an error, by reason.",
                refusals.map(|(kind, count)| (label("reason", kind.reason), count.get())),
            ),
            Family::histograms(
                "quorate_command_duration_seconds",
                "Command latency from request to response, measured at the leader.",
                [(Vec::new(), metrics.commands_took.read())],
            ),
            Family::histograms(
                "quorate_query_duration_seconds",
                "Query latency from request to response.",
                [(Vec::new(), metrics.queries_took.read())],
            ),
            Family::histograms(
                "quorate_hop_duration_seconds",
                "Latency of each stage of the write path: queuing for the shard, one log write with fsync, \
                 replication to a quorum (sampled from one group at a time), and applying a committed \
                 batch.",
                hops.map(|(hop, took)| (label("hop", hop), took.read())),
            ),
            Family::gauges(
                "quorate_queue_length",
                "Requests and messages queued for the shard, and replicas queued for a thread.",
                queues.map(|(queue, length)| (label("queue", queue), length)),
            ),
            Family::counters(
                "quorate_trace_spans_total",
                "Trace spans accepted by the collector, and spans that were lost.",
                [("taken", taken), ("lost", lost)].map(|(result, count)| (label("result", result), count)),
            ),
            Family::gauge("quorate_requests_in_flight", "Commands and queries in flight.", waiters.count()),
            Family::counter(
                "quorate_elections_begun_total",
                "Elections started by replicas on this node.",
                metrics.elections_begun.get(),
            ),
            Family::counter(
                "quorate_elections_won_total",
                "Elections won by replicas on this node.",
                metrics.elections_won.get(),
            ),
            Family::counter(
                "quorate_snapshots_taken_total",
                "Snapshots taken.",
                metrics.snapshots_taken.get(),
            ),
            Family::counter(
                "quorate_snapshot_bytes_total",
                "Total size of the snapshots taken, in bytes.",
                metrics.snapshot_bytes.get(),
            ),
            Family::counter(
                "quorate_snapshots_failed_total",
                "Snapshots that failed.",
                metrics.snapshots_failed.get(),
            ),
            Family::counter(
                "quorate_snapshots_restored_total",
                "Snapshots received from another node and restored.",
                metrics.snapshots_restored.get(),
            ),
            Family::counter(
                "quorate_audit_lost_total",
                "Audit log records that this node failed to write: denied requests, failed logins and local \
                 actions.",
                metrics.refusals_lost.get(),
            ),
        ]
    }
}
