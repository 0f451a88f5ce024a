//! Provides `CompiledPlugin`, which implements the `Plugin` trait of the crate `replica`.

use crate::{
    CheckedPlugin, EngineConfig, PluginRefusal,
    check::{ANSWERS, LIFECYCLE, MACHINE, RESHARDING, SNAPSHOT, TIMERS, UPGRADE, check_upgrade_timer},
    diagnostics::Inspector,
    instance::{Purpose, TrappedOnStart, WasmInstance},
    instance_pool::InstancePool,
    memory::MemoryByTenant,
    rewind::Rewinder,
    state::HostState,
    text::sanitize,
};
use quorate_replica::ports::{GroupInfo, GroupLimits, HostFault, Instance, Plugin, Trap, TrapKind};
use quorate_types::{ExecutionVersion, GroupId, MachineKind, NameError, PluginDigest};
use std::{
    fmt,
    sync::{Arc, OnceLock},
};
use wasmtime::component::{Component, ComponentExportIndex, InstancePre};

/// A plugin's compiled code, linked with the host functions and ready to instantiate. Clones are cheap and
/// share the code.
#[derive(Clone)]
pub struct CompiledPlugin {
    inner: Arc<PluginInner>,
}

/// Whether a plugin's native code was compiled or loaded from the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodeOrigin {
    /// The code was just compiled.
    Compiled,
    /// The code was loaded from the node's code cache.
    Cached,
}

pub(crate) struct PluginInner {
    pub(crate) checked: CheckedPlugin,
    pub(crate) execution: ExecutionVersion,
    pub(crate) origin: CodeOrigin,
    pub(crate) instance_pre: InstancePre<HostState>,
    pub(crate) exports: Exports,
    pub(crate) config: Arc<EngineConfig>,
    /// The version of its state format that the plugin reports. Set by `try_start`.
    pub(crate) state_version: OnceLock<u32>,
    pub(crate) instance_pool: Arc<InstancePool>,
    /// The per-tenant counters that the memory of the plugin's instances is charged to.
    pub(crate) memory: MemoryByTenant,
    /// Resets the plugin's instances for reuse. `None` if they are never reused.
    pub(crate) rewinder: Option<Rewinder>,
    /// `None` unless the engine has diagnostics.
    pub(crate) inspector: Option<Arc<Inspector>>,
}

/// The indexes of the plugin's exported functions, resolved once so that calls need no lookup by name.
pub(crate) struct Exports {
    pub(crate) apply: ComponentExportIndex,
    pub(crate) query: ComponentExportIndex,
    pub(crate) snapshot: Option<SnapshotExports>,
    pub(crate) lifecycle: Option<LifecycleExports>,
    pub(crate) fired: Option<ComponentExportIndex>,
    pub(crate) answered: Option<ComponentExportIndex>,
    pub(crate) release: Option<ComponentExportIndex>,
    pub(crate) adopt: Option<ComponentExportIndex>,
    pub(crate) upgrade: Option<UpgradeExports>,
}

pub(crate) struct UpgradeExports {
    pub(crate) state_version: ComponentExportIndex,
    pub(crate) migrate: ComponentExportIndex,
}

pub(crate) struct SnapshotExports {
    pub(crate) save: ComponentExportIndex,
    pub(crate) load: ComponentExportIndex,
}

pub(crate) struct LifecycleExports {
    pub(crate) leader_start: ComponentExportIndex,
    pub(crate) leader_stop: ComponentExportIndex,
    pub(crate) start_following: ComponentExportIndex,
    pub(crate) stop_following: ComponentExportIndex,
    pub(crate) configuration_committed: ComponentExportIndex,
    pub(crate) error: ComponentExportIndex,
    pub(crate) shutdown: ComponentExportIndex,
}

impl Exports {
    /// Resolves the exports. Returns `None` if a required function is missing, which validation rules out.
    pub(crate) fn resolve(component: &Component) -> Option<Self> {
        let find = |interface: &str, name: &str| {
            let interface = component.get_export_index(None, interface)?;
            component.get_export_index(Some(&interface), name)
        };
        let machine = MACHINE.full_name();
        let snapshot = SNAPSHOT.full_name();
        let lifecycle = LIFECYCLE.full_name();
        let upgrade = UPGRADE.full_name();
        Some(Self {
            apply: find(&machine, "apply")?,
            query: find(&machine, "query")?,
            fired: find(&TIMERS.full_name(), "fired"),
            answered: find(&ANSWERS.full_name(), "answered"),
            release: find(&RESHARDING.full_name(), "release"),
            adopt: find(&RESHARDING.full_name(), "adopt"),
            upgrade: match find(&upgrade, "migrate") {
                Some(migrate) => {
                    Some(UpgradeExports { state_version: find(&upgrade, "state-version")?, migrate })
                }
                None => None,
            },
            snapshot: match find(&snapshot, "save") {
                Some(save) => Some(SnapshotExports { save, load: find(&snapshot, "load")? }),
                None => None,
            },
            lifecycle: match find(&lifecycle, "leader-start") {
                Some(leader_start) => Some(LifecycleExports {
                    leader_start,
                    leader_stop: find(&lifecycle, "leader-stop")?,
                    start_following: find(&lifecycle, "start-following")?,
                    stop_following: find(&lifecycle, "stop-following")?,
                    configuration_committed: find(&lifecycle, "configuration-committed")?,
                    error: find(&lifecycle, "error")?,
                    shutdown: find(&lifecycle, "shutdown")?,
                }),
                None => None,
            },
        })
    }
}

impl CompiledPlugin {
    pub(crate) fn new(inner: PluginInner) -> Self {
        Self { inner: Arc::new(inner) }
    }

    /// Starts and drops one instance, so that a plugin that cannot start is refused at upload instead of
    /// stopping replicas. Also records the plugin's state version.
    pub(crate) fn try_start(&self) -> Result<(), PluginRefusal> {
        let name = "check/start".parse().map_err(|error: NameError| start_refusal(&error))?;
        let group = GroupInfo { id: GroupId::CATALOG, name };
        let limits = GroupLimits {
            table_elements_max: u64::from(self.inner.config.table_elements_max),
            memory_bytes_max: GroupLimits::default()
                .memory_bytes_max
                .min(self.inner.config.memory_reservation_bytes),
            ..GroupLimits::default()
        };
        match WasmInstance::start(self.inner.clone(), &group, &limits, Purpose::Trial) {
            Ok(Ok(mut instance)) => {
                let version = instance.state_version().map_err(|fault| start_refusal(&fault))?;
                let version = version.map_err(|trap| start_refusal(&format!("state-version: {trap}")))?;
                // This is the only writer, so it cannot fail.
                let _ = self.inner.state_version.set(version);
                Ok(())
            }
            Ok(Err(trap)) => Err(start_refusal(&trap)),
            Err(fault) => Err(start_refusal(&fault)),
        }
    }

    /// Starts a concrete `WasmInstance`, so that a test can read its remaining fuel.
    #[cfg(test)]
    pub(crate) fn start_measured(&self, group: &GroupInfo, limits: &GroupLimits) -> WasmInstance {
        WasmInstance::start(self.inner.clone(), group, limits, Purpose::Trial)
            .expect("no fault")
            .expect("the plugin should start")
    }

    /// The properties that validation found.
    #[must_use]
    pub fn checked(&self) -> &CheckedPlugin {
        &self.inner.checked
    }

    /// Whether the native code was compiled or loaded from the cache.
    #[must_use]
    pub fn origin(&self) -> CodeOrigin {
        self.inner.origin
    }

    /// The hash of the plugin's file.
    #[must_use]
    pub fn digest(&self) -> PluginDigest {
        self.inner.checked.digest
    }
}

fn start_refusal(reason: &dyn fmt::Display) -> PluginRefusal {
    PluginRefusal::DoesNotStart { reason: sanitize(&reason.to_string()) }
}

impl fmt::Debug for CompiledPlugin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("CompiledPlugin").field(&self.inner.checked).finish()
    }
}

impl Plugin for CompiledPlugin {
    fn kind(&self) -> MachineKind {
        self.inner.checked.kind
    }

    fn execution(&self) -> ExecutionVersion {
        self.inner.execution
    }

    fn has_lifecycle(&self) -> bool {
        self.inner.checked.has_lifecycle
    }

    fn has_timers(&self) -> bool {
        self.inner.checked.has_timers
    }

    fn has_answers(&self) -> bool {
        self.inner.checked.has_answers
    }

    fn requests_upgrade_timer(&self) -> bool {
        let checked = &self.inner.checked;
        checked.requests_upgrade_timer && check_upgrade_timer(checked).is_ok()
    }

    fn imports_user(&self) -> bool {
        self.inner.checked.imports_user
    }

    fn method(&self, request: &[u8]) -> Option<String> {
        (self.inner.config.labels?.method)(request)
    }

    fn imports_caller(&self) -> bool {
        self.inner.checked.imports_caller
    }

    fn state_version(&self) -> u32 {
        self.inner.state_version.get().copied().unwrap_or_default()
    }

    fn migrates(&self) -> bool {
        self.inner.checked.has_upgrade
    }

    fn reshards(&self) -> bool {
        self.inner.checked.has_resharding
    }

    fn has_capacity(&self) -> bool {
        self.inner.instance_pool.has_long_lived_capacity(self.kind())
    }

    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        let newest = self.inner.checked.newest_execution;
        if self.inner.execution > newest {
            let message =
                format!("its components call each other, which only execution version {newest} supports");
            return Ok(Box::new(TrappedOnStart::new(Trap { kind: TrapKind::NotAllowed, message })));
        }
        Ok(match WasmInstance::start(self.inner.clone(), group, limits, Purpose::Group)? {
            Ok(instance) => Box::new(instance),
            // The plugin started successfully when it was uploaded, so the cause of this trap is specific to
            // this group, such as its limits.
            Err(trap) => Box::new(TrappedOnStart::new(trap)),
        })
    }
}
