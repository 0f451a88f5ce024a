//! Defines the inputs with which a replica is opened, and the result of applying an entry.

use crate::{
    CheckpointPolicy, ReplicaFault,
    host_keys::PluginView,
    ports::{
        ActivationRecord, AppliedPoint, Call, CallFailure, GroupInfo, GroupLimits, History, Instance,
        LogSink, Plugin, Plugins, SnapshotHeader, SnapshotInfo, Snapshots, StateStore, StoreView,
    },
};
use quorate_proto::entry::Configuration;
use quorate_types::{CodeId, GroupSettings, PluginDigest, RangeState};
use std::sync::Arc;

/// The group identity, plugin, settings and storage interfaces with which a replica is opened and runs.
#[derive(Clone)]
pub struct ReplicaStart {
    pub group: GroupInfo,
    /// The limits in effect. Opening a replica replaces these and `plugin` with the ones that its stored
    /// state specifies.
    pub limits: GroupLimits,
    /// The running plugin. Until the replica has read its disk, this is only the caller's best guess.
    pub plugin: Arc<dyn Plugin>,
    pub plugin_digest: PluginDigest,
    /// The plugin that the group was created with.
    pub initial_plugin: PluginDigest,
    /// The settings that the group was created with.
    pub initial_settings: Arc<GroupSettings>,
    /// Provides the compiled plugins that the stored state or a later upgrade needs.
    pub plugins: Arc<dyn Plugins>,
    /// The store that holds a store machine's state. Unused by a memory machine.
    pub state: Arc<dyn StateStore>,
    pub snapshots: Arc<dyn Snapshots>,
    pub history: Arc<dyn History>,
    /// Receives the lines that the plugin logs while its state is saved, loaded or migrated.
    pub log_sink: Arc<dyn LogSink>,
    /// The replica's starting point: [`AppliedPoint::initial`] with the group's initial members, or
    /// [`AppliedPoint::joining`].
    pub initial: AppliedPoint,
    /// Determines when checkpoints are due.
    pub checkpoint_policy: CheckpointPolicy,
}

impl ReplicaStart {
    pub(crate) fn compacted_index(&self) -> Result<u64, ReplicaFault> {
        self.history.compacted_index().map_err(ReplicaFault::context("finding the start of the log"))
    }

    pub(crate) fn header(&self, point: AppliedPoint) -> SnapshotHeader {
        SnapshotHeader {
            point,
            kind: self.plugin.kind(),
            plugin: self.plugin_digest,
            state_version: self.plugin.state_version(),
            tail: None,
        }
    }

    /// Whether the host's part of the store's key space is reserved at `point`. The limits reserve it even before
    /// the first entry has moved the events and keys there.
    pub(crate) fn reserves_host_keys(&self, point: &AppliedPoint) -> bool {
        point.tables.is_on_disk() || self.limits.needs_disk()
    }

    /// Returns the part of the store's `view` that the plugin may see at `point`.
    pub(crate) fn plugin_view(&self, point: &AppliedPoint, view: Arc<dyn StoreView>) -> Arc<dyn StoreView> {
        if self.reserves_host_keys(point) { Arc::new(PluginView(view)) } else { view }
    }

    /// Starts an instance of the plugin.
    pub(crate) fn start_instance(
        &self,
        range: Option<&Arc<RangeState>>,
    ) -> Result<Box<dyn Instance>, ReplicaFault> {
        let instance = self.plugin.start(&self.group, &self.limits);
        let mut instance = instance.map_err(ReplicaFault::context("starting an instance"))?;
        if let Some(range) = range {
            instance.set_range(range);
        }
        Ok(instance)
    }

    /// Returns the ID of the running code: the plugin's digest, and the version of the execution rules that
    /// it runs under.
    pub(crate) fn code(&self) -> CodeId {
        CodeId { plugin: self.plugin_digest, execution: self.plugin.execution() }
    }

    /// Returns the settings for the entries after `point`.
    pub(crate) fn settings_at<'a>(&'a self, point: &'a AppliedPoint) -> &'a GroupSettings {
        point.settings.as_ref().unwrap_or(&self.initial_settings)
    }

    /// Returns the ID of the plugin code that runs the entries after `point`.
    pub(crate) fn code_at(&self, point: &AppliedPoint) -> CodeId {
        CodeId { plugin: point.plugin(self.initial_plugin), execution: self.settings_at(point).execution }
    }

    /// Returns the compiled plugin for `code`, or `PluginMissing` if this node has not compiled it yet.
    pub(crate) fn compiled_plugin(&self, code: CodeId) -> Result<Arc<dyn Plugin>, ReplicaFault> {
        if code == self.code() {
            return Ok(self.plugin.clone());
        }
        self.plugins.compiled(code).ok_or(ReplicaFault::PluginMissing { code })
    }

    /// Returns a copy with the plugin and limits that are in effect at `point`.
    pub(crate) fn for_point(&self, point: &AppliedPoint) -> Result<Self, ReplicaFault> {
        let (code, limits) = (self.code_at(point), self.settings_at(point).limits.clone());
        Ok(Self { plugin: self.compiled_plugin(code)?, plugin_digest: code.plugin, limits, ..self.clone() })
    }

    /// Returns a copy with the plugin and limits of the snapshot at `index`.
    pub(crate) fn for_snapshot(&self, index: u64) -> Result<Self, ReplicaFault> {
        let opened = self.snapshots.open_state(index);
        let (header, _) = opened.map_err(ReplicaFault::context("opening a snapshot"))?;
        // The plugin in the header is not checked here. `open_snapshot` refuses a snapshot that belongs to
        // the wrong plugin.
        self.for_point(&header.point)
    }

    /// Returns a copy with the plugin and limits of a snapshot. Returns `None` if the snapshot is the
    /// intermediate result of a migration that a crash interrupted, and so does not belong to the plugin that
    /// the group runs at that point.
    pub(crate) fn for_complete_snapshot(
        &self,
        header: &SnapshotHeader,
    ) -> Result<Option<Self>, ReplicaFault> {
        let point = &header.point;
        let running = self.for_point(point)?;
        let is_activation = || point.activation.as_ref().is_some_and(|last| last.index == point.index);
        let plugin_matches = header.plugin == running.plugin_digest;
        Ok((plugin_matches || !is_activation()).then_some(running))
    }
}

/// The result of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryResult {
    pub index: u64,
    /// The result of each command, or of each timer that fired, in execution order.
    pub commands: Vec<Call>,
    /// The result of the checkpoint, if this was a checkpoint entry of a memory machine.
    pub checkpoint: Option<CheckpointResult>,
    /// The result of the upgrade or reconfiguration, if the entry requested one.
    pub activation: Option<Arc<ActivationRecord>>,
    /// The new membership, if the entry changed it. It is passed to the `configuration-committed` callback.
    pub configuration: Option<Configuration>,
    /// The state of the group's key range, if the entry was a resharding step (`RangeOrder`).
    pub range: Option<Arc<RangeState>>,
}

/// The result of a checkpoint. It is the same on every replica, except for the size on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // An entry yields at most one `CheckpointResult`, which is consumed immediately, so its size does not matter.
pub enum CheckpointResult {
    /// A background checkpoint is in progress. It started at this entry or an earlier one.
    InProgress {
        /// The index of the entry that started the checkpoint.
        checkpoint: u64,
    },
    /// The state was saved, and the machine continues from the snapshot. The log may be compacted up to this
    /// entry.
    Taken(SnapshotInfo),
    /// The plugin could not save its state, or could not load what it saved. The machine continues from the
    /// previous checkpoint.
    Failed(CallFailure),
}
