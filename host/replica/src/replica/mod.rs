//! Defines `Replica`, which opens a group's local state, applies committed entries, and takes and installs
//! snapshots.

mod activation;
mod background;
mod changed_keys;
mod checkpoints;
mod entry;
mod memory;
mod resharding;
mod shared_view;
mod size;
mod snapshots;
mod start;
mod store;
mod synced_state;
mod undo;
mod upgrade_timer;

pub use activation::try_migration;
pub use background::{BackgroundCheckpoint, PreparedCheckpoint};
pub use changed_keys::ChangedKeys;
pub use start::{CheckpointResult, EntryResult, ReplicaStart};
pub use store::UsedInstance;
pub use synced_state::StateSync;
pub use upgrade_timer::{FIRST_UPGRADE_TIMER, REPEATED_UPGRADE_TIMER, fire_upgrade_timer};

use crate::{
    Observer, ReadPoint, ReplicaFault, TimerTraps,
    checkpoint_policy::{CheckpointPolicy, LogGrowth},
    overlay::EmptyRangeCache,
    ports::{AppliedPoint, EmptyView, GroupLimits, HostFault, Plugin, StateSize, StateStore, StoreView},
    stored_size::SizeCounter,
};
pub(crate) use memory::MemoryPoint;
#[cfg(test)]
pub(crate) use shared_view::READ_POINTS_PER_VIEW_MAX;

use memory::MemoryMachine;
use quorate_proto::entry::{EntryBody, Order};
use quorate_types::{CodeId, MachineKind, PluginDigest};
use shared_view::SharedView;
use std::sync::Arc;

/// The state machine of one replica. It applies the committed entries of one group in log order.
///
/// A single worker owns it, and it shares state only through the traits in `ports`. After a [`ReplicaFault`],
/// it applies no further entries.
pub struct Replica {
    start: Arc<ReplicaStart>,
    applied: Arc<AppliedPoint>,
    machine: Machine,
    /// A cached view of a store machine's store, which all reads at the same applied index share.
    view: SharedView,
    /// The growth of the log since the last checkpoint, snapshot or size measurement.
    growth: LogGrowth,
    size: SizeCounter,
    /// The state's size, as last recorded in the state store.
    recorded_size: Option<StateSize>,
    /// The log may be compacted up to this index, whether or not a local snapshot covers it.
    synced_index: u64,
    checkpoint_policy: CheckpointPolicy,
    /// The number of entries that could change the machine's state since the last `ComputeDigest` entry.
    unattested_entries: u64,
    timer_traps: TimerTraps,
    stop_cause: Option<String>,
    /// `None` unless changes are tracked for live queries.
    changed: Option<ChangedKeys>,
}

enum Machine {
    Memory(MemoryMachine),
    /// A store machine keeps its state in the store, and its instances last for only one entry. Between
    /// entries, it caches only which key ranges are known to be empty.
    Store(EmptyRangeCache),
}

impl Replica {
    /// Opens a replica from its state store or its newest snapshot, whichever is more recent, or starts empty
    /// if there is neither. The caller must then reapply the entries after [`Replica::applied`].
    #[allow(clippy::needless_pass_by_value)] // Callers build the argument only for this call, and the replica keeps a copy.
    pub fn open(start: ReplicaStart) -> Result<Self, ReplicaFault> {
        let (start, applied, machine) = match start.plugin.kind() {
            MachineKind::Memory => {
                let (start, applied, machine) = MemoryMachine::open(&start)?;
                (start, applied, Machine::Memory(machine))
            }
            MachineKind::Store => {
                let (start, applied) = store::open(&start)?;
                (start, applied, Machine::Store(EmptyRangeCache::default()))
            }
        };
        let start = Arc::new(start);
        let compacted_index = start.compacted_index()?;
        if applied.index < compacted_index {
            return Err(ReplicaFault::StateBehindLog { applied: applied.index, compacted_index });
        }
        let newest = start.snapshots.newest().map_err(ReplicaFault::context("listing the snapshots"))?;
        let baseline_index = newest.map_or(start.initial.index, |newest| newest.header.point.index);
        let recorded_size = match machine {
            Machine::Store(_) => {
                start.state.recorded_size().map_err(ReplicaFault::context("reading the state's size"))?
            }
            Machine::Memory(_) => None,
        };
        let baseline_index = recorded_size.map_or(baseline_index, |size| size.index.max(baseline_index));
        let growth = LogGrowth {
            entries: applied.index.saturating_sub(baseline_index),
            synced_entries: compacted_index.saturating_sub(baseline_index),
            is_resized: applied.range.as_ref().is_some_and(|range| range.resized_at_index > baseline_index),
            ..LogGrowth::default()
        };
        let (applied, view) = (Arc::new(applied), SharedView::default());
        let mut replica = Self {
            size: SizeCounter::default(),
            checkpoint_policy: start.checkpoint_policy,
            start,
            applied,
            machine,
            view,
            growth,
            recorded_size,
            synced_index: compacted_index,
            unattested_entries: 0,
            timer_traps: TimerTraps::default(),
            stop_cause: None,
            changed: None,
        };
        replica.restart_count()?;
        Ok(replica)
    }

    /// Returns the replica's index, digest and other metadata as of the last applied entry.
    #[must_use]
    pub fn applied(&self) -> &AppliedPoint {
        &self.applied
    }

    /// Like `applied`, but returns a shared handle that the caller can retain cheaply.
    #[must_use]
    pub fn applied_point(&self) -> Arc<AppliedPoint> {
        self.applied.clone()
    }

    /// Returns the traps that occurred in timer handlers since the replica was opened or restored from a
    /// snapshot.
    #[must_use]
    pub fn timer_traps(&self) -> &TimerTraps {
        &self.timer_traps
    }

    /// Returns the replica's store, from which [retained events](crate::tables::EventStream) are read.
    #[must_use]
    pub fn state(&self) -> &dyn StateStore {
        self.start.state.as_ref()
    }

    /// Returns the resource limits that currently apply to the plugin.
    #[must_use]
    pub fn limits(&self) -> &GroupLimits {
        &self.start.limits
    }

    /// Returns whether this is a memory machine or a store machine.
    #[must_use]
    pub fn kind(&self) -> MachineKind {
        match self.machine {
            Machine::Memory(_) => MachineKind::Memory,
            Machine::Store(_) => MachineKind::Store,
        }
    }

    /// Returns the running plugin.
    #[must_use]
    pub fn plugin(&self) -> &dyn Plugin {
        self.start.plugin.as_ref()
    }

    /// Returns the hash of the running plugin's file.
    #[must_use]
    pub fn plugin_digest(&self) -> PluginDigest {
        self.start.plugin_digest
    }

    /// Returns the ID of the running code: the plugin's digest, and the version of the execution rules that
    /// it runs under.
    #[must_use]
    pub fn code(&self) -> CodeId {
        self.start.code()
    }

    /// Returns the code that must be compiled on this node before the entry can be applied, or `None` if
    /// nothing is missing.
    #[must_use]
    pub fn missing_code_for(&self, body: &EntryBody) -> Option<CodeId> {
        match body {
            EntryBody::Order { order: Order::Reconfigure { edit, .. }, .. } => {
                self.missing_code(CodeId { execution: edit.execution()?, ..self.code() })
            }
            EntryBody::Order { order, .. } => {
                self.missing_code(CodeId { plugin: order.activation()?.plugin, ..self.code() })
            }
            _ => None,
        }
    }

    /// Returns the code that must be compiled on this node before the snapshot at `index` can be installed,
    /// if any.
    pub fn missing_code_for_snapshot(&self, index: u64) -> Result<Option<CodeId>, ReplicaFault> {
        let opened = self.start.snapshots.open_state(index);
        let (header, _) = opened.map_err(ReplicaFault::context("opening a snapshot"))?;
        Ok(self.missing_code(self.start.code_at(&header.point)))
    }

    /// Whether the entry must wait because it needs a memory machine's instance that has been dropped, and
    /// the node has no capacity to rebuild the instance.
    #[must_use]
    pub fn lacks_capacity_for(&self, body: &EntryBody) -> bool {
        let needs_instance = match body {
            EntryBody::Commands { .. }
            | EntryBody::Timers { .. }
            | EntryBody::Checkpoint { .. }
            | EntryBody::TakeOver { .. }
            | EntryBody::Order { .. } => true,
            EntryBody::Empty
            | EntryBody::BackgroundCheckpoint { .. }
            | EntryBody::ComputeDigest { .. }
            | EntryBody::VerifyDigest { .. }
            | EntryBody::Configuration(_)
            | EntryBody::Withheld { .. } => false,
        };
        needs_instance && self.is_instance_released() && !self.start.plugin.has_capacity()
    }

    /// Whether this is a memory machine that currently has no instance. The instance is rebuilt on demand.
    #[must_use]
    pub fn is_instance_released(&self) -> bool {
        matches!(&self.machine, Machine::Memory(machine) if machine.is_instance_released())
    }

    fn missing_code(&self, code: CodeId) -> Option<CodeId> {
        self.start.compiled_plugin(code).is_err().then_some(code)
    }

    /// Frees the memory of an idle group. A memory machine drops its instance, and rebuilds it on demand from
    /// its checkpoint and the later entries, as after a trap. A store machine clears its cache of empty
    /// ranges.
    pub fn release_instance(&mut self) {
        match &mut self.machine {
            Machine::Memory(machine) => machine.release_instance(),
            Machine::Store(empty_ranges) => *empty_ranges = EmptyRangeCache::default(),
        }
    }

    /// Returns a point-in-time view of a store machine's pairs, as its plugin sees them.
    pub fn plugin_view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        let create = || Ok(self.start.plugin_view(&self.applied, self.start.state.view()?));
        self.view.get_or_create(&self.applied, create)
    }

    /// Captures the current state, so that queries can run against it.
    pub fn read_point(&self) -> Result<ReadPoint, ReplicaFault> {
        let applied = self.applied.clone();
        Ok(match &self.machine {
            Machine::Store(_) => {
                let view = self.plugin_view().map_err(ReplicaFault::context("taking a view of the state"))?;
                ReadPoint { start: self.start.clone(), applied, view, memory: None }
            }
            Machine::Memory(machine) => {
                let memory = Some(machine.read_point());
                ReadPoint { start: self.start.clone(), applied, view: Arc::new(EmptyView), memory }
            }
        })
    }

    /// Creates an observer, which runs queries and lifecycle callbacks on its own instances.
    #[must_use]
    pub fn observer(&self) -> Observer {
        Observer::new(self.start.clone())
    }

    /// Returns the number of entries that could change the machine's state since the replicas' digests were
    /// last compared. The leader proposes another comparison when the number is high enough, or when it is
    /// nonzero and enough time has passed.
    #[must_use]
    pub fn unattested_entries(&self) -> u64 {
        self.unattested_entries
    }

    /// Returns the total size of the commands since the newest checkpoint, snapshot or size measurement.
    #[must_use]
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.growth.bytes
    }

    fn check_running(&self) -> Result<(), ReplicaFault> {
        match &self.stop_cause {
            Some(cause) => Err(ReplicaFault::Stopped { cause: cause.clone() }),
            None => Ok(()),
        }
    }

    fn stop_on_fault<T>(&mut self, result: Result<T, ReplicaFault>) -> Result<T, ReplicaFault> {
        if let Err(fault) = &result {
            self.stop_cause = Some(fault.to_string());
        }
        result
    }
}
