//! The apply worker, which owns one replica's `Applier` (its I/O-free apply logic) and executes the effects
//! that it requests.

mod effects;
mod live;
mod load;
mod notices;
mod observe_worker;
mod observers;
mod opening;
mod snapshot_writing;

#[cfg(test)]
pub(crate) use opening::open_stored;
pub(crate) use opening::{OpenError, ReplicaOpener};
#[cfg(test)]
pub(crate) use snapshot_writing::write_durably;

use crate::{
    LiveConfig, NodeConfig,
    attestations::AttestationSender,
    clock, config,
    controller::ControllerHandle,
    counters::{CpuAccount, Metrics},
    health::StorageHealth,
    inbox::RaftInbox,
    pool::{Mailbox, Worker, Workers},
    replicas::{ApplyQueue, ApplyWork, Caller, NewSenders, ReplicaShared, StoreState},
    traces::Traces,
    waiters::Waiters,
};
use live::LiveState;
use load::record_load;
use observe_worker::{ObserveWork, ObserveWorker};
use observers::{CloseSignal, Observers};
use quorate_node::applying::{Applier, ApplyEffect, ApplyInput, ApplyPolicy, LocalSnapshotPolicy, Wake};
use quorate_replica::{Replica, ports::Plugin};
use quorate_storage::DataDirectory;
use std::{
    collections::BTreeMap,
    mem,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};
use tokio::{runtime::Handle, sync::watch, task::AbortHandle};

/// The handles with which apply workers execute their effects. All replicas share one allocation.
pub(crate) struct ApplyHandles {
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) attestations: AttestationSender,
    pub(crate) control: Arc<ControllerHandle>,
    /// Signals that a new leader has caught up, and may act.
    pub(crate) elected: Arc<watch::Sender<()>>,
    pub(crate) new_senders: Arc<NewSenders>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) traces: Arc<Traces>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) runtime: Handle,
}

/// Drives one replica's `Applier` on the apply pool.
struct ApplyWorker {
    handles: Arc<ApplyHandles>,
    shared: Arc<ReplicaShared>,
    config: watch::Receiver<Arc<NodeConfig>>,
    /// The policy for writing snapshots to the local disk, as last passed to the applier.
    local_snapshots: LocalSnapshotPolicy,
    observers: Observers,
    applier: Applier<Caller>,
    /// A reusable buffer for the applier's effects, which avoids an allocation per entry.
    effects: Vec<ApplyEffect<Caller>>,
    /// When the latest committed entries arrived, used as the start time of their tracing spans. Updated only
    /// while requests are traced.
    trace_start: SystemTime,
    /// The pending timer task for each reason to wake the applier.
    wake_timers: BTreeMap<Wake, AbortHandle>,
    /// Whether the applier may have unfinished work from earlier inputs.
    has_pending_work: bool,
    /// When the entries that are being applied arrived, for the apply latency metric.
    apply_start: Option<Instant>,
    /// The monotonic time at which the applier's latest step began.
    step_start: Duration,
    /// Keeps a newly compiled plugin in memory until the applier, which may be waiting for it, has finished
    /// its pending work.
    pinned_plugin: Option<Arc<dyn Plugin>>,
    /// `None` while the replica has no live queries.
    live: Option<Box<LiveState>>,
}

impl ApplyWorker {
    fn new(
        handles: Arc<ApplyHandles>,
        config: &LiveConfig,
        shared: Arc<ReplicaShared>,
        observers: Observers,
        replica: Replica,
    ) -> Self {
        let policy = ApplyPolicy {
            entries_between_comparisons: shared.divergence_check_entries,
            ..ApplyPolicy::default()
        };
        let applier = Applier::new(shared.location(), policy, replica, shared.limiter.clone());
        Self {
            config: config.subscribe(),
            local_snapshots: LocalSnapshotPolicy::default(),
            handles,
            shared,
            observers,
            applier,
            effects: Vec::new(),
            trace_start: SystemTime::UNIX_EPOCH,
            wake_timers: BTreeMap::new(),
            has_pending_work: false,
            apply_start: None,
            step_start: Duration::ZERO,
            pinned_plugin: None,
            live: None,
        }
    }

    /// Passes changed settings to the applier: a reloaded node configuration, or a higher protocol level
    /// after a cluster upgrade is finalized.
    fn refresh_settings(&mut self) {
        let mut policy =
            LocalSnapshotPolicy { level: self.handles.directory.level(), ..self.local_snapshots };
        if let Some(config) = config::changed(&mut self.config) {
            self.applier.set_intervals(config.checkpoint_policy(), config.check_entries);
            (policy.mode, policy.bytes_max) = (config.local_snapshots, config.local_snapshot_bytes_max);
        }
        if mem::replace(&mut self.local_snapshots, policy) != policy {
            self.applier.handle(clock::now(), ApplyInput::LocalSnapshots(policy), &mut self.effects);
        }
    }

    /// Passes an input to the applier. The resulting work runs in steps, so that other replicas can run
    /// between two entries.
    fn handle_input(&mut self, input: ApplyInput<Caller>) {
        self.refresh_settings();
        let now = clock::now();
        if let ApplyInput::Entries(entries) = &input
            && let Some((last, _)) = entries.last()
        {
            self.shared.history.committed_through(last.index);
            let cost = record_load(self.shared.meter.load(), entries.iter().map(|(entry, _)| &entry.body));
            self.shared.activity.add_replication(cost);
            self.apply_start = self.handles.metrics.start_timer();
            if self.handles.traces.has_traced_requests() {
                self.trace_start = SystemTime::now();
            }
        }
        // A read creates no further work.
        self.has_pending_work |= !matches!(input, ApplyInput::Read { .. });
        self.applier.handle(now, input, &mut self.effects);
        self.execute_effects();
    }

    fn flush_writes(&mut self) {
        if let Err(error) = self.shared.state.stop_buffering() {
            // Logging is enough: the next entry hits the same error, which stops the replica.
            tracing::debug!(group = %self.shared.info.name, %error, "failed to flush buffered state changes");
        }
    }

    fn execute_effects(&mut self) {
        let mut effects = mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            self.execute(effect);
        }
        self.effects = effects;
        self.poll_live();
    }
}

impl Worker for ApplyWorker {
    type Work = ApplyWork;

    fn account(&self) -> Option<CpuAccount> {
        Some(CpuAccount::Apply(self.shared.activity.clone()))
    }

    fn process(&mut self, work: ApplyWork) {
        match work {
            ApplyWork::Input(input) => self.handle_input(input),
            ApplyWork::PluginReady { code, plugin } => {
                self.pinned_plugin = Some(plugin);
                self.handle_input(ApplyInput::PluginReady(code));
            }
            ApplyWork::ViewStore(reply) => {
                if let Some(replica) = self.applier.replica().filter(|_| !reply.is_closed()) {
                    let point = replica.applied_point();
                    // The caller may have stopped waiting.
                    let _ = reply.send(replica.plugin_view().map(|view| StoreState { point, view }));
                }
            }
            ApplyWork::Live(work) => {
                self.handle_live(work);
                self.poll_live();
            }
            ApplyWork::Close(done) => {
                self.handle_input(ApplyInput::Close);
                self.observers.close(done);
            }
        }
    }

    fn resume(&mut self) -> bool {
        if !self.has_pending_work {
            return false;
        }
        self.shared.activity.mark_applying();
        let now = clock::now();
        self.step_start = now.monotonic;
        self.has_pending_work = self.applier.advance(now, &mut self.effects);
        self.execute_effects();
        if !self.has_pending_work {
            self.pinned_plugin = None;
            self.handles.metrics.apply_latency.record_since(self.apply_start.take());
        }
        true
    }

    fn on_panic(&mut self, message: String) {
        // Effects that were emitted before the panic are still valid.
        self.execute_effects();
        self.handle_input(ApplyInput::Panicked(message));
    }
}

impl ApplyQueue for Mailbox<ApplyWorker> {
    fn send(self: Arc<Self>, work: ApplyWork) {
        self.push(work);
    }
}
