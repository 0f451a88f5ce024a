//! Defines the versions of the simulated plugins, and tracks which of them a node has compiled.

use super::{SharedInstance, SimulatedPlugin};
use crate::disk::lock;
use quorate_replica::ports::{Plugin, Plugins};
use quorate_replica_testing::Flaw;
use quorate_types::{CodeId, ExecutionVersion, MachineKind, PluginDigest, PluginReference};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, atomic::AtomicBool},
};

/// The number of versions of each machine kind. Groups start with version 1.
pub(crate) const VERSIONS: u32 = 3;

/// The plugins that a node has compiled since it started.
pub(crate) type CompiledPlugins = Arc<Mutex<BTreeSet<CodeId>>>;

/// Returns the version of the state format that a plugin version uses. The first two plugin versions share a
/// format, and the third needs a migration.
pub(crate) fn state_version(version: u32) -> u32 {
    if version < VERSIONS { 1 } else { version }
}

pub(crate) fn reference(kind: MachineKind, version: u32) -> PluginReference {
    format!("acme/{kind}@{version}").parse().expect("a valid plugin reference")
}

pub(crate) fn digest(kind: MachineKind, version: u32) -> PluginDigest {
    PluginDigest::of(reference(kind, version).to_string().as_bytes())
}

/// Returns the kind and version of the plugin with this digest.
pub(crate) fn find_by_digest(wanted: PluginDigest) -> Option<(MachineKind, u32)> {
    let kinds = [MachineKind::Memory, MachineKind::Store];
    let mut all = kinds.into_iter().flat_map(|kind| (1..=VERSIONS).map(move |version| (kind, version)));
    all.find(|(kind, version)| digest(*kind, *version) == wanted)
}

/// The plugin versions that one replica can run, and the state that they share.
#[derive(Clone)]
pub(crate) struct PluginVersions {
    pub(super) compiled: CompiledPlugins,
    /// Whether the node has no capacity for more instances.
    pub(super) is_at_capacity: Arc<AtomicBool>,
    pub(super) is_observing: Arc<AtomicBool>,
    pub(super) fails_to_start: Arc<AtomicBool>,
    pub(super) apply_instance: Arc<Mutex<Option<SharedInstance>>>,
    /// The version that runs regardless of the requested version. Set only by a planted bug.
    pub(super) forced_version: Option<u32>,
    /// Overrides the version of the deterministic execution rules, such as fuel costs, for all code. Set only
    /// by a planted bug.
    pub(super) forced_execution: Option<ExecutionVersion>,
    /// Whether these are versions of the counter plugin, which runs in the scenario that splits and merges
    /// ranges.
    pub(crate) uses_counter_plugin: bool,
    pub(crate) counter_flaw: Option<Flaw>,
}

impl PluginVersions {
    pub(crate) fn new(
        compiled: CompiledPlugins,
        is_at_capacity: Arc<AtomicBool>,
        forced_version: Option<u32>,
        forced_execution: Option<ExecutionVersion>,
    ) -> Self {
        let (is_observing, fails_to_start, apply_instance) = Default::default();
        Self {
            compiled,
            is_at_capacity,
            is_observing,
            fails_to_start,
            apply_instance,
            forced_version,
            forced_execution,
            uses_counter_plugin: false,
            counter_flaw: None,
        }
    }

    /// Returns all versions of one kind, already compiled.
    pub(crate) fn all(kind: MachineKind) -> Self {
        let plugins = (1..=VERSIONS).map(|version| digest(kind, version));
        let codes =
            plugins.flat_map(|plugin| ExecutionVersion::ALL.map(|execution| CodeId { plugin, execution }));
        Self::new(Arc::new(Mutex::new(codes.collect())), Arc::default(), None, None)
    }

    /// Returns the plugin for `code`, even if the node has not compiled it.
    pub(crate) fn plugin_for(&self, code: CodeId) -> Option<SimulatedPlugin> {
        let (kind, version) = find_by_digest(code.plugin)?;
        Some(SimulatedPlugin::new(kind, self.forced_version.unwrap_or(version), code.execution, self))
    }
}

impl Plugins for PluginVersions {
    fn compiled(&self, code: CodeId) -> Option<Arc<dyn Plugin>> {
        let is_compiled = lock(&self.compiled).contains(&code);
        let plugin = self.plugin_for(code).filter(|_| is_compiled)?;
        Some(Arc::new(plugin))
    }
}
