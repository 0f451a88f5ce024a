use super::{MemoryHistory, MemorySnapshots, MemoryStore, group};
use crate::{
    CheckpointPolicy, Configuration, ReplicaStart,
    ports::{AppliedPoint, GroupLimits, NoLogSink, Plugin, Plugins},
};
use quorate_types::{CodeId, GroupSettings, Member, MemberRole, NodeId, PluginDigest, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// Plugins that are compiled and at hand, by their digests. Clones share them.
#[derive(Clone, Default)]
pub struct CompiledPlugins(Arc<Mutex<BTreeMap<CodeId, Arc<dyn Plugin>>>>);

impl CompiledPlugins {
    /// Adds one.
    pub fn add(&self, digest: PluginDigest, plugin: Arc<dyn Plugin>) {
        let code = CodeId { plugin: digest, execution: plugin.execution() };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(code, plugin);
    }
}

impl Plugins for CompiledPlugins {
    fn compiled(&self, code: CodeId) -> Option<Arc<dyn Plugin>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&code).cloned()
    }
}

/// What a replica has on its disk, and the plugins of its node. Clones share it.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    /// The state of a store machine.
    pub state: MemoryStore,
    pub snapshots: MemorySnapshots,
    pub history: Arc<MemoryHistory>,
    /// The plugins that the group may go over to.
    pub plugins: CompiledPlugins,
}

impl MemoryDisk {
    /// What a replica is opened with that has this disk and is alone in [its group](group()), which begins
    /// with this plugin.
    #[must_use]
    pub fn start(&self, plugin: Arc<dyn Plugin>, digest: PluginDigest, limits: GroupLimits) -> ReplicaStart {
        let member = Member { replica: ReplicaId(1), node: NodeId(1), role: MemberRole::Voter };
        ReplicaStart {
            group: group(),
            initial_settings: Arc::new(GroupSettings {
                execution: plugin.execution(),
                limits: limits.clone(),
            }),
            limits,
            plugin,
            plugin_digest: digest,
            initial_plugin: digest,
            plugins: Arc::new(self.plugins.clone()),
            state: Arc::new(self.state.clone()),
            snapshots: Arc::new(self.snapshots.clone()),
            history: self.history.clone(),
            log_sink: Arc::new(NoLogSink),
            initial: AppliedPoint::initial(Configuration::new(vec![member])),
            checkpoints: CheckpointPolicy::default(),
        }
    }
}
