//! The in-memory stand-ins for a replica's disk and for a node's compiled plugins.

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

/// A set of compiled plugins, keyed by file digest and by the version of the execution rules that they were
/// compiled for. Clones share the set.
#[derive(Clone, Default)]
pub struct CompiledPlugins(Arc<Mutex<BTreeMap<CodeId, Arc<dyn Plugin>>>>);

impl CompiledPlugins {
    /// Registers a compiled plugin under its digest.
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

/// A replica's simulated disk, and the plugins of its node. Clones share the contents.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    /// The state of a store machine.
    pub state: MemoryStore,
    pub snapshots: MemorySnapshots,
    pub history: Arc<MemoryHistory>,
    /// The plugins that the group can be upgraded to.
    pub plugins: CompiledPlugins,
}

impl MemoryDisk {
    /// Returns the parameters for opening a replica on this disk, as the only member of [the default
    /// group](group()) with `plugin` as its initial plugin.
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
            checkpoint_policy: CheckpointPolicy::default(),
        }
    }
}
