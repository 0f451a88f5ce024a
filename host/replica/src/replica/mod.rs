//! The replica: opens, applies entry by entry, takes and loads snapshots.

mod activation;
mod background;
mod checkpoints;
mod entry;
mod memory;
mod resharding;
mod shared_view;
mod snapshots;
mod start;
mod store;
mod synced_state;
mod undo;

pub use background::{BackgroundCheckpoint, PreparedCheckpoint};
pub use start::{CheckpointResult, EntryResult, ReplicaStart};
pub use synced_state::StateSync;

use crate::{
    Observer, ReadPoint, ReplicaFault, TimerTraps,
    checkpoint_policy::{CheckpointPolicy, Growth},
    overlay::EmptyRangeCache,
    ports::{AppliedPoint, EmptyView, GroupLimits, Plugin, StateSize},
};
pub(crate) use memory::MemoryPoint;
#[cfg(test)]
pub(crate) use shared_view::READ_POINTS_PER_VIEW_MAX;

use memory::MemoryMachine;
use quorate_proto::entry::{EntryBody, Order};
use quorate_types::{CodeId, MachineKind, PluginDigest};
use shared_view::SharedView;
use std::sync::Arc;

/// A replica's machine: applies the committed entries of one group, one after the other.
///
/// Owned by one worker; nothing in here is shared but through the ports. After a [`ReplicaFault`] it applies
/// no more.
pub struct Replica {
    start: Arc<ReplicaStart>,
    applied: Arc<AppliedPoint>,
    machine: Machine,
    /// What read points of a store machine show.
    view: SharedView,
    /// What has grown since the last checkpoint, snapshot or measurement.
    growth: Growth,
    /// The size that the state store has recorded.
    recorded_size: Option<StateSize>,
    /// The log may be compacted up to this index, whether or not a local snapshot covers it.
    synced_index: u64,
    checkpoint_policy: CheckpointPolicy,
    /// Entries that asked something of the machine, since the last one that asked for its digest.
    unattested_entries: u64,
    timer_traps: TimerTraps,
    stopped: Option<String>,
}

enum Machine {
    Memory(MemoryMachine),
    /// A store machine has instances for one entry and its state in the store. What is held is only known of
    /// that: where nothing is.
    Store(EmptyRangeCache),
}

impl Replica {
    /// Opens a replica from its disk: from its state store or its newest snapshot, whichever has come
    /// further, or else from nothing. Entries behind [`Replica::applied`] are then to be applied again.
    #[allow(clippy::needless_pass_by_value)] // Made for this alone, and kept but for the plugin.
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
        let begins_behind = start.begins_behind()?;
        if applied.index < begins_behind {
            return Err(ReplicaFault::StateBehindLog { applied: applied.index, begins_behind });
        }
        let newest = start.snapshots.newest().map_err(ReplicaFault::while_doing("listing the snapshots"))?;
        let from = newest.map_or(start.initial.index, |newest| newest.header.point.index);
        let recorded_size = match machine {
            Machine::Store(_) => {
                start.state.recorded_size().map_err(ReplicaFault::while_doing("reading the state's size"))?
            }
            Machine::Memory(_) => None,
        };
        let from = recorded_size.map_or(from, |size| size.index.max(from));
        let growth = Growth {
            entries: applied.index.saturating_sub(from),
            synced_entries: begins_behind.saturating_sub(from),
            is_resized: applied.range.as_ref().is_some_and(|range| range.resized_at > from),
            ..Growth::default()
        };
        let (applied, view) = (Arc::new(applied), SharedView::default());
        Ok(Self {
            checkpoint_policy: start.checkpoints,
            start,
            applied,
            machine,
            view,
            growth,
            recorded_size,
            synced_index: begins_behind,
            unattested_entries: 0,
            timer_traps: TimerTraps::default(),
            stopped: None,
        })
    }

    /// How far it has come.
    #[must_use]
    pub fn applied(&self) -> &AppliedPoint {
        &self.applied
    }

    /// The same, to be kept: cheap to take.
    #[must_use]
    pub fn applied_point(&self) -> Arc<AppliedPoint> {
        self.applied.clone()
    }

    /// The timer traps since the replica was opened or restored from a snapshot.
    #[must_use]
    pub fn timer_traps(&self) -> &TimerTraps {
        &self.timer_traps
    }

    /// What the plugin may use.
    #[must_use]
    pub fn limits(&self) -> &GroupLimits {
        &self.start.limits
    }

    /// Where its machine keeps its state.
    #[must_use]
    pub fn kind(&self) -> MachineKind {
        match self.machine {
            Machine::Memory(_) => MachineKind::Memory,
            Machine::Store(_) => MachineKind::Store,
        }
    }

    /// The plugin that it runs.
    #[must_use]
    pub fn plugin(&self) -> &dyn Plugin {
        self.start.plugin.as_ref()
    }

    /// The digest of that plugin.
    #[must_use]
    pub fn plugin_digest(&self) -> PluginDigest {
        self.start.plugin_digest
    }

    /// The plugin and the execution version that it runs.
    #[must_use]
    pub fn code(&self) -> CodeId {
        self.start.code()
    }

    /// The code that must be compiled here before this entry can be applied; none when nothing is missing.
    #[must_use]
    pub fn lacks_for(&self, body: &EntryBody) -> Option<CodeId> {
        match body {
            EntryBody::Order { order: Order::Reconfigure { edit, .. }, .. } => {
                self.lacks(CodeId { execution: edit.execution()?, ..self.code() })
            }
            EntryBody::Order { order, .. } => {
                self.lacks(CodeId { plugin: order.activation()?.plugin, ..self.code() })
            }
            _ => None,
        }
    }

    /// The plugin that must be compiled here before the snapshot at `index` can be installed.
    pub fn lacks_for_snapshot(&self, index: u64) -> Result<Option<CodeId>, ReplicaFault> {
        let opened = self.start.snapshots.open_state(index);
        let (header, _) = opened.map_err(ReplicaFault::while_doing("opening a snapshot"))?;
        Ok(self.lacks(self.start.code_at(&header.point)))
    }

    /// Whether this entry has to wait because a machine that sleeps must be woken for it, and the node has no
    /// room for that.
    #[must_use]
    pub fn lacks_room_for(&self, body: &EntryBody) -> bool {
        let asks_the_machine = match body {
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
        asks_the_machine && self.sleeps() && !self.start.plugin.has_room()
    }

    /// Whether it is a memory machine without its instance, which is made again when it is needed.
    #[must_use]
    pub fn sleeps(&self) -> bool {
        matches!(&self.machine, Machine::Memory(machine) if machine.sleeps())
    }

    fn lacks(&self, code: CodeId) -> Option<CodeId> {
        self.start.compiled(code).is_err().then_some(code)
    }

    /// Lets go of the instance of a memory machine, which is made again when there is something to apply:
    /// from its checkpoint and the entries since, as after a trap. For groups that nobody uses.
    pub fn rest(&mut self) {
        match &mut self.machine {
            Machine::Memory(machine) => machine.rest(),
            Machine::Store(empty_ranges) => *empty_ranges = EmptyRangeCache::default(),
        }
    }

    /// Takes this moment, for observers.
    pub fn read_point(&self) -> Result<ReadPoint, ReplicaFault> {
        let applied = self.applied.clone();
        Ok(match &self.machine {
            Machine::Store(_) => {
                let view = self.view.at(&applied, || self.start.state.view());
                let view = view.map_err(ReplicaFault::while_doing("taking a view of the state"))?;
                ReadPoint { start: self.start.clone(), applied, view, memory: None }
            }
            Machine::Memory(machine) => {
                let memory = Some(machine.read_point());
                ReadPoint { start: self.start.clone(), applied, view: Arc::new(EmptyView), memory }
            }
        })
    }

    /// A new observer.
    #[must_use]
    pub fn observer(&self) -> Observer {
        Observer::new(self.start.clone())
    }

    /// How many entries have asked something of the machine since the replicas were last compared: the leader
    /// proposes that they be compared again when there are enough, or when there are any and time has passed.
    #[must_use]
    pub fn unattested_entries(&self) -> u64 {
        self.unattested_entries
    }

    /// The bytes of the commands since the newest checkpoint, snapshot or measurement.
    #[must_use]
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.growth.bytes
    }

    fn check_running(&self) -> Result<(), ReplicaFault> {
        match &self.stopped {
            Some(cause) => Err(ReplicaFault::Stopped { cause: cause.clone() }),
            None => Ok(()),
        }
    }

    fn stop_on_fault<T>(&mut self, result: Result<T, ReplicaFault>) -> Result<T, ReplicaFault> {
        if let Err(fault) = &result {
            self.stopped = Some(fault.to_string());
        }
        result
    }
}
