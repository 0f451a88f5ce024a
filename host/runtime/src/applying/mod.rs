//! Owns one replica's applier, and carries out what that decides.

mod effects;
mod gathering;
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
    attesting::Attesting,
    clock, config,
    controller::Control,
    counters::Metrics,
    health::StorageHealth,
    inbox::ShardInbox,
    pool::{Mailbox, Worker, Workers},
    replicas::{ApplyQueue, ApplyWork, Caller, ReplicaShared},
    thread_priority::takes_short_turns,
    traces::Traces,
    waiters::Waiters,
};
use gathering::{GATHERED_FOR, Gathering};
use load::note_load;
use observe_worker::{ObserveWork, ObserveWorker};
use observers::{CloseSignal, Observers};
use quorate_node::applying::{Applier, ApplyEffect, ApplyInput, ApplyPolicy, Wake};
use quorate_replica::{Replica, ports::Plugin};
use quorate_types::MachineKind;
use std::{
    collections::BTreeMap,
    mem,
    sync::Arc,
    time::{Instant, SystemTime},
};
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, watch},
    task::AbortHandle,
};

/// The handles with which apply workers execute their effects. All replicas share one allocation.
pub(crate) struct ApplyHandles {
    pub(crate) inbox: Arc<ShardInbox>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) attesting: Attesting,
    pub(crate) control: Arc<Control>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) traces: Arc<Traces>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) runtime: Handle,
}

/// The worker.
struct ApplyWorker {
    handles: Arc<ApplyHandles>,
    shared: Arc<ReplicaShared>,
    config: watch::Receiver<Arc<NodeConfig>>,
    observers: Observers,
    applier: Applier<Caller>,
    /// What is to be carried out; kept, so that no entry has to allocate it.
    effects: Vec<ApplyEffect<Caller>>,
    /// When it began with what was committed last; only kept while requests are followed.
    began: SystemTime,
    /// What sleeps until the applier is to be woken.
    sleeps: BTreeMap<Wake, AbortHandle>,
    /// Whether the applier may have more to do of what it was handed.
    is_under_way: bool,
    /// When entries were handed to it that it has yet to apply.
    begun: Option<Instant>,
    /// A plugin that it may have waited for: held until it has gone on.
    ready: Option<Arc<dyn Plugin>>,
    gathering: Gathering,
    /// Whether the last entry was the command of a caller that has the node to itself.
    was_alone: bool,
    /// Held while the replica may hold the instance of its next entry.
    spare: Option<OwnedSemaphorePermit>,
}

impl ApplyWorker {
    fn new(
        handles: Arc<ApplyHandles>,
        config: &LiveConfig,
        shared: Arc<ReplicaShared>,
        observers: Observers,
        replica: Replica,
    ) -> Self {
        let policy =
            ApplyPolicy { entries_between_comparisons: shared.check_entries, ..ApplyPolicy::default() };
        let applier = Applier::new(shared.place(), policy, replica);
        let gathering = match shared.kind {
            MachineKind::Store => Gathering::Idle,
            MachineKind::Memory => Gathering::Never,
        };
        Self {
            config: config.subscribe(),
            handles,
            shared,
            observers,
            applier,
            effects: Vec::new(),
            began: SystemTime::UNIX_EPOCH,
            sleeps: BTreeMap::new(),
            is_under_way: false,
            begun: None,
            ready: None,
            gathering,
            was_alone: false,
            spare: None,
        }
    }

    /// Takes it in. What that makes due is done part by part: others may have a turn between two entries.
    fn take(&mut self, input: ApplyInput<Caller>) {
        if let Some(config) = config::changed(&mut self.config) {
            self.applier.set_intervals(config.checkpoints(), config.check_entries);
        }
        let now = clock::now();
        if let ApplyInput::Entries(entries) = &input
            && let Some((last, _)) = entries.last()
        {
            self.shared.history.committed(last.index);
            note_load(self.shared.meter.load(), entries.iter().map(|(entry, _)| &entry.body));
            self.begun = self.handles.metrics.begin();
            if self.handles.traces.is_following() {
                self.began = SystemTime::now();
            }
            if self.gathering.begins(now.monotonic) {
                self.shared.state.gather();
                self.work_after(GATHERED_FOR, ApplyWork::EndGathering);
            }
        }
        if matches!(input, ApplyInput::ShutDown | ApplyInput::Close) {
            self.end_gathering();
            self.gathering = Gathering::Never;
        }
        // A read makes nothing due.
        self.is_under_way |= !matches!(input, ApplyInput::Read { .. });
        self.applier.take(now, input, &mut self.effects);
        self.carry_out_all();
    }

    /// Whether a read is passed on without waiting for a disk: the view for it has gathered commits written first.
    fn reads_at_once(&self) -> bool {
        !matches!(self.gathering, Gathering::Gathers(_))
    }

    /// Has the instance for a lone caller's next command made while its reply is under way. Only while commits are
    /// gathered: then the next one comes soon, and the end of that lets go of the instance.
    fn settle_spare(&mut self) {
        let (shared, is_wanted) =
            (&self.shared, self.was_alone && matches!(self.gathering, Gathering::Gathers(_)));
        if is_wanted && !shared.meter.exceeds_memory() {
            let spares = &self.handles.workers.spares;
            self.spare = self.spare.take().or_else(|| spares.clone().try_acquire_owned().ok());
            self.applier.hold_spare(self.spare.is_some());
        }
        // The instance itself may be more than its tenant has memory for.
        if let Some(_permit) = self.spare.take_if(|_| !is_wanted || shared.meter.exceeds_memory()) {
            self.applier.hold_spare(false);
        }
    }

    fn end_gathering(&mut self) {
        self.gathering.end();
        self.settle_spare();
        if let Err(error) = self.shared.state.end_gathering() {
            // The next entry meets the same, and stops the replica.
            tracing::debug!(group = %self.shared.info.name, %error, "failed to flush buffered state changes");
        }
    }

    fn carry_out_all(&mut self) {
        let mut effects = mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            self.carry_out(effect);
        }
        self.effects = effects;
    }
}

impl Worker for ApplyWorker {
    type Work = ApplyWork;

    fn work(&mut self, work: ApplyWork) {
        match work {
            ApplyWork::Input(input) => self.take(input),
            ApplyWork::PluginReady { code, plugin } => {
                self.ready = Some(plugin);
                self.take(ApplyInput::PluginReady(code));
            }
            ApplyWork::EndGathering => self.end_gathering(),
            ApplyWork::Close(done) => {
                self.take(ApplyInput::Close);
                self.observers.close(done);
            }
        }
    }

    fn go_on(&mut self) -> bool {
        if !self.is_under_way {
            return false;
        }
        self.is_under_way = self.applier.advance(clock::now(), &mut self.effects);
        self.carry_out_all();
        if !self.is_under_way {
            self.ready = None;
            self.handles.metrics.apply.end(self.begun.take());
            self.settle_spare();
        }
        true
    }

    fn panicked(&mut self, message: String) {
        // What was decided before the panic still counts.
        self.carry_out_all();
        self.take(ApplyInput::Panicked(message));
    }
}

impl ApplyQueue for Mailbox<ApplyWorker> {
    fn send(self: Arc<Self>, work: ApplyWork) {
        self.push(work);
    }

    fn send_read(self: Arc<Self>, read: ApplyWork) {
        self.work_here_or_push(read, |worker| takes_short_turns() && worker.reads_at_once());
    }

    fn defer(&self, work: ApplyWork) -> bool {
        self.push_without_waking(work)
    }

    fn flush(self: Arc<Self>) {
        self.wake();
    }
}
