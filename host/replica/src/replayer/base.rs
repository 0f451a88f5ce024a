//! Opens a replica from a base: a group's exported state at one log index.

use super::ReplayFault;
use crate::{
    CheckpointPolicy, CommittedEntry, Replica, ReplicaFault, ReplicaStart,
    in_memory::MemoryDisk,
    ports::{
        AppliedPoint, GroupInfo, History, HostFault, LogSink, Plugins, SnapshotHeader, Snapshots, StateStore,
    },
};
use bytes::Bytes;
use quorate_types::{CodeId, GroupSettings, MachineKind, PluginDigest};
use std::{
    io::{self, BufRead, BufReader, ErrorKind, Read},
    mem,
    sync::Arc,
};

/// An upper bound that no real log reaches. Refusing a base at or above it keeps index arithmetic from
/// overflowing.
const INDEX_MAX: u64 = 1 << 63;
/// Bounds the allocation for a key or a value. A snapshot block cannot hold more.
const FIELD_BYTES_MAX: u32 = 64 << 20;
/// The approximate memory size of one batch of pairs that is passed to the store.
const BATCH_BYTES: usize = 1 << 20;

/// The properties of the original group that affect its outcomes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayIdentity {
    /// The ID and the name that the plugin saw.
    pub group: GroupInfo,
    /// The plugin that the group was created with.
    pub initial_plugin: PluginDigest,
    /// The settings that the group was created with.
    pub initial_settings: GroupSettings,
}

impl ReplayIdentity {
    /// Returns the code that executes the entries after `point`.
    #[must_use]
    pub fn code_at(&self, point: &AppliedPoint) -> CodeId {
        CodeId { plugin: point.plugin(self.initial_plugin), execution: self.settings_at(point).execution }
    }

    /// Returns the settings for the entries after `point`.
    #[must_use]
    pub fn settings_at<'a>(&'a self, point: &'a AppliedPoint) -> &'a GroupSettings {
        point.settings.as_deref().unwrap_or(&self.initial_settings)
    }
}

/// The code and the storage of one replay.
#[derive(Clone)]
pub struct ReplayPorts {
    /// Must hold the code of the base, and that of each upgrade by the time it is applied.
    pub plugins: Arc<dyn Plugins>,
    /// Scratch space for a store machine.
    pub state: Arc<dyn StateStore>,
    /// Scratch space for a memory machine.
    pub snapshots: Arc<dyn Snapshots>,
    /// For a memory machine, must return the entries that were applied since the last successful checkpoint.
    pub history: Arc<dyn History>,
}

impl ReplayPorts {
    /// Creates ports that keep everything in memory.
    #[must_use]
    pub fn in_memory(disk: &MemoryDisk) -> Self {
        Self {
            plugins: Arc::new(disk.plugins.clone()),
            state: Arc::new(disk.state.clone()),
            snapshots: Arc::new(disk.snapshots.clone()),
            history: disk.history.clone(),
        }
    }
}

pub(super) fn open(
    identity: &ReplayIdentity,
    header: &SnapshotHeader,
    state: Option<&mut dyn Read>,
    ports: &ReplayPorts,
    log_sink: Arc<dyn LogSink>,
) -> Result<Replica, ReplayFault> {
    let index = header.point.index;
    if index >= INDEX_MAX || header.tail.as_ref().is_some_and(|tail| tail.saved.index >= index) {
        return Err(ReplayFault::invalid(index, "the base has an impossible index"));
    }
    let code = identity.code_at(&header.point);
    let plugin = ports.plugins.compiled(code).ok_or(ReplicaFault::PluginMissing { code })?;
    if (header.kind, header.plugin) != (plugin.kind(), code.plugin) {
        return Err(ReplayFault::invalid(index, "the base belongs to another plugin"));
    }
    let loaded = match (state, header.kind) {
        (Some(state), MachineKind::Store) => load_pairs(state, &header.point, ports.state.as_ref()),
        (Some(state), MachineKind::Memory) => copy_snapshot(state, header, ports.snapshots.as_ref()),
        (None, _) if index <= AppliedPoint::FIRST => Ok(()),
        (None, _) => return Err(ReplayFault::invalid(index, "the base has no state")),
    };
    loaded.map_err(ReplicaFault::context("loading the base"))?;
    Ok(Replica::open(ReplicaStart {
        group: identity.group.clone(),
        limits: identity.settings_at(&header.point).limits.clone(),
        plugin,
        plugin_digest: code.plugin,
        initial_plugin: identity.initial_plugin,
        initial_settings: Arc::new(identity.initial_settings.clone()),
        plugins: ports.plugins.clone(),
        state: ports.state.clone(),
        snapshots: ports.snapshots.clone(),
        history: Arc::new(HistoryAfterBase { base: index, history: ports.history.clone() }),
        log_sink,
        initial: header.point.clone(),
        checkpoint_policy: CheckpointPolicy::default(),
    })?)
}

/// Presents the log as starting at the base. Otherwise, a replica would discard a base that fails to load,
/// and start with an empty state.
struct HistoryAfterBase {
    base: u64,
    history: Arc<dyn History>,
}

impl History for HistoryAfterBase {
    fn entries(&self, first: u64, last: u64, bytes_max: u64) -> Result<Vec<CommittedEntry>, HostFault> {
        self.history.entries(first, last, bytes_max)
    }

    fn compacted_index(&self) -> Result<u64, HostFault> {
        Ok(self.base)
    }
}

fn copy_snapshot(
    source: &mut dyn Read,
    header: &SnapshotHeader,
    to: &dyn Snapshots,
) -> Result<(), HostFault> {
    let mut writer = to.begin(header)?;
    io::copy(source, &mut writer)?;
    writer.finish().map(drop)
}

fn load_pairs(source: &mut dyn Read, point: &AppliedPoint, store: &dyn StateStore) -> Result<(), HostFault> {
    let mut source = BufReader::new(source);
    let mut loader = store.begin_load()?;
    let (mut batch, mut bytes, mut previous) = (Vec::new(), 0, None);
    while !source.fill_buf()?.is_empty() {
        let (key, value) = (read_field(&mut source)?, read_field(&mut source)?);
        if previous.replace(key.clone()).is_some_and(|previous: Bytes| previous >= key) {
            return Err(malformed("the keys are not in ascending order"));
        }
        bytes += size_of::<(Bytes, Bytes)>() + key.len() + value.len();
        batch.push((key, value));
        if bytes >= BATCH_BYTES {
            loader.put(mem::take(&mut batch))?;
            bytes = 0;
        }
    }
    if !batch.is_empty() {
        loader.put(batch)?;
    }
    loader.finish(point)
}

fn read_field(source: &mut impl Read) -> Result<Bytes, HostFault> {
    let truncated = |error: io::Error| match error.kind() {
        ErrorKind::UnexpectedEof => malformed("the last pair is truncated"),
        _ => error.into(),
    };
    let mut length = [0; size_of::<u32>()];
    source.read_exact(&mut length).map_err(truncated)?;
    let length = u32::from_le_bytes(length);
    if length > FIELD_BYTES_MAX {
        return Err(malformed("a key or value is too large"));
    }
    let mut field = vec![0; length as usize];
    source.read_exact(&mut field).map_err(truncated)?;
    Ok(field.into())
}

fn malformed(cause: &str) -> HostFault {
    HostFault::corruption("the state is malformed", cause)
}
