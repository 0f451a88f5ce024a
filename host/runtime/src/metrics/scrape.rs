//! Assembles all metrics of a node for one scrape.

use super::Family;
use crate::{
    LiveConfig,
    cluster::Cluster,
    counters::{Metrics, calls, label},
    health::StorageHealth,
    inbox::{RaftInbox, RaftStats},
    meters::Meters,
    placement::Placement,
    pool::Workers,
    quotas::TenantQuotas,
    replicas::{Registry, ReplicaViews},
    resharding::Resharders,
    traces::Traces,
    waiters::Waiters,
};
use quorate_machine::Engine;
use quorate_node::history::is_redirect;
use quorate_proto::errors;
use quorate_tls::Certificates;
use quorate_transport::{Background, spawn_blocking_on};
use quorate_types::NodeId;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::timeout;

/// How long a scrape waits for the Raft workers. After the timeout, their metrics are omitted.
const RAFT_STATS_TIMEOUT: Duration = Duration::from_secs(1);

/// Collects a node's metrics from its components.
pub struct NodeMetrics {
    pub(crate) engine: Engine,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) config: LiveConfig,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) traces: Arc<Traces>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) meters: Arc<Meters>,
    pub(crate) quotas: Arc<TenantQuotas>,
    pub(crate) placement: Arc<Placement>,
    pub(crate) resharders: Arc<Resharders>,
    pub(crate) background: Arc<Background>,
    pub(crate) certificates: Option<Arc<Certificates>>,
    pub(crate) views: Arc<ReplicaViews>,
}

crate::thread_safety::impl_send_sync!(NodeMetrics {
    engine,
    cluster,
    registry,
    config,
    metrics,
    inbox,
    waiters,
    traces,
    workers,
    health,
    meters,
    quotas,
    placement,
    resharders,
    background,
    certificates,
    views
});

impl NodeMetrics {
    /// Collects all metrics and passes them to `write` on a background thread. Returns `None` if that panics.
    pub(crate) async fn scrape<T: Send + 'static>(
        self: Arc<Self>,
        write: impl FnOnce(Vec<Family>) -> T + Send + 'static,
    ) -> Option<T> {
        let stats = timeout(RAFT_STATS_TIMEOUT, self.inbox.stats()).await.ok().and_then(Result::ok);
        let written = spawn_blocking_on(&self.background.handle(), move || {
            let mut families = self.families(stats.as_ref());
            families.extend(self.tenants(&self.quotas));
            families.push(self.throttled_tenants());
            families.extend(self.placement());
            families.extend(self.ranges());
            write(families)
        });
        written.await.ok()
    }

    /// Counts an error response with this reason code. `leader` is the node to which it redirects the client, if any.
    pub fn record_refusal(&self, reason: &str, leader: Option<NodeId>) {
        self.metrics.record_refusal(reason);
        if !is_redirect(reason, leader.is_some_and(|leader| self.cluster.is_reachable(leader))) {
            self.metrics.failures.add(1);
        }
    }

    fn families(&self, stats: Option<&RaftStats>) -> Vec<Family> {
        let mut families = calls::families(&self.metrics.calls);
        families.push(self.metrics.messages.family());
        families.extend(self.requests());
        families.extend(self.replicas(stats));
        let busy = stats.into_iter().flat_map(|stats| &stats.busy_times).enumerate();
        families.push(Family::counters(
            "quorate_shard_busy_seconds_total",
            "Time that each Raft worker has spent running Raft. A rate near 1 means that its consensus \
             thread is saturated.",
            busy.map(|(raft_worker, busy)| (label("shard", raft_worker.to_string()), busy.as_secs_f64())),
        ));
        families.extend(self.system());
        families
    }

    /// Returns the metrics of request outcomes, latencies and queues, and of elections and snapshots.
    fn requests(&self) -> Vec<Family> {
        let Self { metrics, inbox, waiters, traces, .. } = self;
        let refusals = errors::ALL.iter().zip(&metrics.refusals).filter(|(kind, _)| kind.code.is_some());
        let hops = [
            ("inbox", inbox.queue_delay()),
            ("disk", &metrics.log_write_latency),
            ("majority", &metrics.commit_latency),
            ("apply", &metrics.apply_latency),
        ];
        let (exported, lost) = traces.export_counts();
        let queues = [
            ("inbox", inbox.count()),
            ("apply", self.workers.apply.queued_mailboxes()),
            ("observe", self.workers.observe.queued_mailboxes()),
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
                [(Vec::new(), metrics.command_latency.read())],
            ),
            Family::histograms(
                "quorate_query_duration_seconds",
                "Query latency from request to response.",
                [(Vec::new(), metrics.query_latency.read())],
            ),
            Family::histograms(
                "quorate_hop_duration_seconds",
                "Latency of each stage of the write path: queuing for the Raft worker, one log write with \
                 fsync, replication to a quorum (sampled from one group at a time), and applying a \
                 committed batch.",
                hops.map(|(hop, latency)| (label("hop", hop), latency.read())),
            ),
            Family::gauges(
                "quorate_queue_length",
                "Requests and messages queued for the Raft workers, and replicas queued for a thread.",
                queues.map(|(queue, length)| (label("queue", queue), length)),
            ),
            Family::counters(
                "quorate_trace_spans_total",
                "Trace spans accepted by the collector, and spans that were lost.",
                [("taken", exported), ("lost", lost)].map(|(result, count)| (label("result", result), count)),
            ),
            Family::gauge("quorate_requests_in_flight", "Commands and queries in flight.", waiters.count()),
            Family::gauge(
                "quorate_live_queries",
                "Open live queries.",
                metrics.live_queries.load(Ordering::Relaxed),
            ),
            Family::counter(
                "quorate_live_query_reruns_total",
                "Reruns of live queries, whether or not the answer changed.",
                metrics.live_reruns.get(),
            ),
            Family::counter(
                "quorate_elections_begun_total",
                "Elections started by replicas on this node.",
                metrics.elections_started.get(),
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
                "quorate_state_syncs_total",
                "Syncs of a store that allowed log compaction without a local snapshot.",
                metrics.state_syncs.get(),
            ),
            Family::counter(
                "quorate_audit_lost_total",
                "Audit log records that this node failed to write: denied requests, failed logins and local \
                 actions.",
                metrics.audit_records_lost.get(),
            ),
        ]
    }
}
