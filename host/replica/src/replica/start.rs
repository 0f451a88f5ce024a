use crate::{
    CheckpointPolicy, ReplicaFault,
    ports::{
        ActivationRecord, AppliedPoint, Call, CallFailure, GroupInfo, GroupLimits, History, Instance,
        LogSink, Plugin, Plugins, SnapshotHeader, SnapshotInfo, Snapshots, StateStore,
    },
};
use quorate_proto::entry::Configuration;
use quorate_types::{CodeId, GroupSettings, PluginDigest, RangeState};
use std::sync::Arc;

/// What a replica is made of.
#[derive(Clone)]
pub struct ReplicaStart {
    pub group: GroupInfo,
    /// The limits in effect. Opening a replica replaces them, like the plugin, with those that its state names.
    pub limits: GroupLimits,
    /// The plugin the replica's state is of, as far as is known before its disk is read.
    pub plugin: Arc<dyn Plugin>,
    pub plugin_digest: PluginDigest,
    /// The plugin the group began with.
    pub initial_plugin: PluginDigest,
    /// The settings that the group was created with.
    pub initial_settings: Arc<GroupSettings>,
    /// Plugins that the state on disk is of, and those that the group is to run later.
    pub plugins: Arc<dyn Plugins>,
    /// Where a store machine's state is; not touched for a memory machine.
    pub state: Arc<dyn StateStore>,
    pub snapshots: Arc<dyn Snapshots>,
    pub history: Arc<dyn History>,
    /// Takes what the plugin logs while its state is saved, loaded or migrated.
    pub log_sink: Arc<dyn LogSink>,
    /// Where the replica began: [`AppliedPoint::initial`] with the members the group was created with, or
    /// [`AppliedPoint::joining`].
    pub initial: AppliedPoint,
    /// When checkpoints are due.
    pub checkpoints: CheckpointPolicy,
}

impl ReplicaStart {
    pub(crate) fn begins_behind(&self) -> Result<u64, ReplicaFault> {
        self.history.begins_behind().map_err(ReplicaFault::while_doing("finding the start of the log"))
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

    /// Starts an instance of the plugin.
    pub(crate) fn instance(
        &self,
        range: Option<&Arc<RangeState>>,
    ) -> Result<Box<dyn Instance>, ReplicaFault> {
        let instance = self.plugin.start(&self.group, &self.limits);
        let mut instance = instance.map_err(ReplicaFault::while_doing("starting an instance"))?;
        if let Some(range) = range {
            instance.set_range(range);
        }
        Ok(instance)
    }

    /// The code that runs.
    pub(crate) fn code(&self) -> CodeId {
        CodeId { plugin: self.plugin_digest, execution: self.plugin.execution() }
    }

    /// The settings for the entries after a point.
    pub(crate) fn settings_at<'a>(&'a self, point: &'a AppliedPoint) -> &'a GroupSettings {
        point.settings.as_ref().unwrap_or(&self.initial_settings)
    }

    /// The code for the entries after a point.
    pub(crate) fn code_at(&self, point: &AppliedPoint) -> CodeId {
        CodeId { plugin: point.plugin(self.initial_plugin), execution: self.settings_at(point).execution }
    }

    /// The compiled plugin with this code.
    pub(crate) fn compiled(&self, code: CodeId) -> Result<Arc<dyn Plugin>, ReplicaFault> {
        if code == self.code() {
            return Ok(self.plugin.clone());
        }
        self.plugins.compiled(code).ok_or(ReplicaFault::PluginMissing { code })
    }

    /// Changes the plugin and the limits to those that a point names.
    pub(crate) fn at(&self, point: &AppliedPoint) -> Result<Self, ReplicaFault> {
        let (code, limits) = (self.code_at(point), self.settings_at(point).limits.clone());
        Ok(Self { plugin: self.compiled(code)?, plugin_digest: code.plugin, limits, ..self.clone() })
    }

    /// Changes the plugin to that of the snapshot at `index`.
    pub(crate) fn for_snapshot(&self, index: u64) -> Result<Self, ReplicaFault> {
        let opened = self.snapshots.open_state(index);
        let (header, _) = opened.map_err(ReplicaFault::while_doing("opening a snapshot"))?;
        // A snapshot of another plugin than it should be is refused by whoever opens it.
        self.at(&header.point)
    }

    /// Changes the plugin to that of a snapshot; none when that is not of the plugin that the group ran
    /// there, as one is that was written on the way from one plugin to another, if the node went down before
    /// the way was done.
    pub(crate) fn running_snapshot(&self, header: &SnapshotHeader) -> Result<Option<Self>, ReplicaFault> {
        let point = &header.point;
        let running = self.at(point)?;
        let is_activation = || point.activation.as_ref().is_some_and(|last| last.index == point.index);
        let is_of_it = header.plugin == running.plugin_digest;
        Ok((is_of_it || !is_activation()).then_some(running))
    }
}

/// What came of one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryResult {
    pub index: u64,
    /// What came of each of its commands, or of each timer that fired, in order.
    pub commands: Vec<Call>,
    /// What came of the checkpoint, when it was one for a memory machine.
    pub checkpoint: Option<CheckpointResult>,
    /// What came of the order to run another plugin, when it was one.
    pub activation: Option<Arc<ActivationRecord>>,
    /// The members from here on, when it changed them: for the callback `configuration-committed`.
    pub configuration: Option<Configuration>,
    /// The state of the range, if the entry was a range order.
    pub range: Option<Arc<RangeState>>,
}

/// What came of a checkpoint, the same on every replica but for the size on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // One an entry at most, and taken apart at once.
pub enum CheckpointResult {
    /// A checkpoint is under way in the background, begun at this entry or an earlier one.
    UnderWay {
        /// Where it began.
        checkpoint: u64,
    },
    /// The state was saved, and the machine goes on from what was saved. The log may be cut behind it.
    Taken(SnapshotInfo),
    /// The plugin could not save, or not load what it saved: the machine goes on from the checkpoint before.
    Failed(CallFailure),
}
