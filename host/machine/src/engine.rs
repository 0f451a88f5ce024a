//! Provides `Engine`, which validates, compiles and links plugins.

use crate::{
    CheckedPlugin, CodeCacheConfig, CompiledPlugin, EngineConfig, EngineFingerprint, PluginLimits,
    PluginRefusal, WASMTIME_VERSION, check,
    code_cache::CodeCache,
    compiler,
    diagnostics::Inspector,
    function_cache::FunctionCache,
    imports,
    instance_pool::{InstancePool, InstanceStats},
    map_limit,
    memory::MemoryByTenant,
    plugin::{CodeOrigin, Exports, PluginInner},
    rewind::{Accessors, Rewinder},
    slots::SlotsByKind,
    text::sanitize,
};
use quorate_os::PageMap;
use quorate_types::{CodeId, ExecutionVersion, MachineKind, PluginDigest};
use std::{
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    io,
    path::PathBuf,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};
use wasmtime::component::Component;

/// Validates, compiles and runs a node's plugins. Clones are cheap and share the same state.
///
/// Any thread may call instances. Calls are fastest on a stack of
/// [`THREAD_STACK_BYTES`](crate::THREAD_STACK_BYTES).
#[derive(Clone)]
pub struct Engine {
    inner: Arc<EngineInner>,
    /// The per-tenant memory accounting for instances of the plugins that this handle compiles.
    memory: MemoryByTenant,
    /// Serializes compilations, so that concurrent uploads cannot multiply the compiler's memory usage.
    compile_lock: Arc<Mutex<()>>,
}

struct EngineInner {
    slots: SlotsByKind,
    config: Arc<EngineConfig>,
    fingerprint: EngineFingerprint,
    instance_pool: Arc<InstancePool>,
    /// Finds the memory pages that an instance has modified. `None` if instances are not reset and reused.
    page_map: Option<Arc<PageMap>>,
    code_cache: Option<CodeCache>,
    function_cache: Option<Arc<FunctionCache>>,
}

/// An error creating an `Engine`.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// wasmtime rejected the settings, or could not reserve address space for its instance pool.
    #[error(
        "failed to start the WebAssembly engine: {reason}. The usual cause is a limit on virtual address space, \
        which uses no physical memory: run `ulimit -v unlimited` first, raise the container's limit, or lower \
        the node's plugin_instances_max"
    )]
    Wasmtime {
        /// wasmtime's error message.
        reason: String,
    },
    /// The system allows fewer memory maps than the instances would need.
    #[error(
        "{instances_max} plugin instances need up to {needed} memory maps, but this system allows {limit}: run \
        `sysctl -w vm.max_map_count={needed}`, or lower plugin_instances_max"
    )]
    MapLimit {
        /// The configured maximum number of instances.
        instances_max: u32,
        /// The number of memory maps that the process needs for that many instances.
        needed: u64,
        /// The system's limit on memory maps.
        limit: u64,
    },
    /// The code cache directory cannot be used.
    #[error("cannot use the code cache directory {path}: {source}", path = path.display())]
    CodeCache {
        /// The path of the directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl Engine {
    /// Creates an engine.
    ///
    /// # Errors
    /// If wasmtime rejects the settings, there is not enough address space for the instance pool, the system
    /// allows too few memory maps, or the code cache directory cannot be used.
    pub fn new(config: &EngineConfig) -> Result<Self, EngineError> {
        map_limit::check(config.instances_max)?;
        let wasmtime_error = |error: wasmtime::Error| EngineError::Wasmtime { reason: format!("{error:#}") };
        let (slots, config) = SlotsByKind::reserve(config).map_err(wasmtime_error)?;
        let fingerprint = EngineFingerprint::for_target();
        let open = |cache: &CodeCacheConfig| {
            CodeCache::open(cache, &build_id(&slots))
                .map_err(|source| EngineError::CodeCache { path: cache.directory.clone(), source })
        };
        let code_cache = config.code_cache.as_ref().map(open).transpose()?;
        Ok(Self {
            inner: Arc::new(EngineInner {
                slots,
                fingerprint,
                instance_pool: Arc::new(InstancePool::new(&config)),
                page_map: page_map(&config),
                function_cache: config.function_cache_bytes_max.map(FunctionCache::new).map(Arc::new),
                config: Arc::new(config),
                code_cache,
            }),
            memory: MemoryByTenant::default(),
            compile_lock: Arc::default(),
        })
    }

    /// Returns a handle for the test runs that validate plugins. The memory of their instances is not charged
    /// to any tenant, regardless of their group names.
    #[must_use]
    pub fn for_trials(&self) -> Self {
        Self { memory: MemoryByTenant::default(), ..self.clone() }
    }

    /// Returns a handle with its own compilation lock, so that it can [compile](Self::compile) concurrently
    /// with `self`.
    #[must_use]
    pub fn with_own_compile_lock(&self) -> Self {
        Self { compile_lock: Arc::default(), ..self.clone() }
    }

    /// The largest `memory_bytes_max` that a group can have on this node. Below 4 GiB only if address space is limited.
    #[must_use]
    pub fn group_memory_bytes_max(&self) -> u64 {
        self.inner.config.memory_reservation_bytes
    }

    /// Identifies how this engine runs version 1 of the deterministic execution rules. A group that uses
    /// version 1 can run on two nodes only if their fingerprints are equal.
    #[must_use]
    pub fn fingerprint(&self) -> &EngineFingerprint {
        &self.inner.fingerprint
    }

    /// Advances the watchdog's clock. Call this at a steady rate (every 100 ms for the default limits).
    /// Otherwise the watchdog never interrupts a query, callback or command, and idle instances never expire.
    pub fn tick(&self) {
        self.inner.slots.tick();
        self.inner.instance_pool.tick();
    }

    /// Validates an uploaded plugin without compiling it.
    ///
    /// # Errors
    /// If the bytes are not a plugin that implements this host's contract, or exceed the limits.
    pub fn check(&self, bytes: &[u8]) -> Result<CheckedPlugin, PluginRefusal> {
        let checked = check::check(bytes, &self.inner.config.plugin)?;
        check::check_upgrade_timer(&checked)?;
        Ok(checked)
    }

    /// How often instances were created and reused.
    #[must_use]
    pub fn instance_stats(&self) -> InstanceStats {
        self.inner.instance_pool.stats()
    }

    /// The number of instances that are in use.
    #[must_use]
    pub fn instances(&self) -> u32 {
        self.inner.instance_pool.instances()
    }

    /// The memory used by the instances of each tenant's groups.
    #[must_use]
    pub fn memory_by_tenant(&self) -> &MemoryByTenant {
        &self.memory
    }

    /// Checks a plugin against the upload limits, compiles it for the newest execution version that it
    /// supports, and starts it once. Cached code is reused. Large plugins take seconds and compile one at a
    /// time, so never call this on a latency-sensitive thread.
    ///
    /// # Errors
    /// If the plugin is refused by [`check`](Self::check), does not compile, or does not start.
    pub fn compile(&self, bytes: &[u8]) -> Result<Arc<CompiledPlugin>, PluginRefusal> {
        self.compile_up_to(bytes, ExecutionVersion::LATEST)
    }

    /// Like [`compile`](Self::compile), but uses an execution version no newer than `newest`.
    ///
    /// # Errors
    /// See [`compile`](Self::compile).
    pub fn compile_up_to(
        &self,
        bytes: &[u8],
        newest: ExecutionVersion,
    ) -> Result<Arc<CompiledPlugin>, PluginRefusal> {
        let checked = self.check(bytes)?;
        let execution = newest.min(checked.newest_execution);
        self.link(bytes, checked, execution)
    }

    /// Compiles a published plugin for exactly this execution version. The upload limits do not apply.
    ///
    /// If the plugin does not support the version, its instances trap at start. A log entry that selects this
    /// combination thus fails on every replica, instead of blocking them.
    ///
    /// # Errors
    /// If the plugin is invalid, does not compile, or does not start.
    pub fn load(
        &self,
        bytes: &[u8],
        execution: ExecutionVersion,
    ) -> Result<Arc<CompiledPlugin>, PluginRefusal> {
        self.link(bytes, check::check(bytes, &PluginLimits::UNLIMITED)?, execution)
    }

    fn link(
        &self,
        bytes: &[u8],
        checked: CheckedPlugin,
        execution: ExecutionVersion,
    ) -> Result<Arc<CompiledPlugin>, PluginRefusal> {
        let does_not_compile = |error: wasmtime::Error| PluginRefusal::DoesNotCompile {
            reason: sanitize(&format!("{error:#}")),
        };
        let diagnostics = self.inner.config.diagnostics.clone();
        let inspector = diagnostics.map(|diagnostics| Inspector::new(diagnostics, checked.digest, bytes));
        let needs_accessors = inspector.as_ref().is_some_and(Inspector::needs_accessors);
        let (component, origin) =
            self.load_or_compile(bytes, &checked, execution, needs_accessors).map_err(does_not_compile)?;
        let mut linker = self.inner.slots.get(checked.kind, execution).linker.clone();
        imports::wasi::add_to_linker(&mut linker, &component, checked.wasi.iter())
            .map_err(does_not_compile)?;
        let instance_pre = linker.instantiate_pre(&component).map_err(does_not_compile)?;
        let exports = Exports::resolve(&component).ok_or_else(|| PluginRefusal::DoesNotCompile {
            reason: "the compiled exports do not match the validated exports".into(),
        })?;
        let (config, instance_pool) = (self.inner.config.clone(), self.inner.instance_pool.clone());
        let (state_version, memory) = (OnceLock::new(), self.memory.clone());
        let page_map = self.inner.page_map.clone().filter(|_| compiler::may_rewind(&checked, execution));
        let rewinder = page_map.and_then(|page_map| {
            Some(Rewinder::new(Accessors::resolve(&component, checked.digest)?, page_map))
        });
        let inner = PluginInner {
            checked,
            execution,
            origin,
            instance_pre,
            exports,
            config,
            instance_pool,
            memory,
            state_version,
            rewinder,
            inspector: inspector.map(|inspector| Arc::new(inspector.with_accessors_of(&component))),
        };
        let plugin = CompiledPlugin::new(inner);
        plugin.try_start()?;
        Ok(Arc::new(plugin))
    }

    /// Removes a plugin's compiled code from the disk cache. Running instances are unaffected, and other
    /// programs that share the directory will recompile the plugin.
    pub fn remove_cached_code(&self, plugin: PluginDigest) {
        if let Some(cache) = &self.inner.code_cache {
            cache.remove(plugin);
        }
    }

    fn load_or_compile(
        &self,
        bytes: &[u8],
        checked: &CheckedPlugin,
        execution: ExecutionVersion,
        needs_accessors: bool,
    ) -> wasmtime::Result<(Component, CodeOrigin)> {
        let EngineInner { slots, config, code_cache, function_cache, .. } = self.inner.as_ref();
        let engine = &slots.get(checked.kind, execution).engine;
        let mut code = CodeId { plugin: checked.digest, execution };
        let mut rewind_digest = compiler::may_rewind(checked, execution).then_some(checked.digest);
        if needs_accessors && rewind_digest.is_none() && compiler::allows_accessors(checked, execution) {
            // A node compiles a memory machine without accessors, and may share the cache.
            (rewind_digest, code.plugin) =
                (Some(checked.digest), PluginDigest::of(checked.digest.as_bytes()));
        }
        let cached = || code_cache.as_ref()?.load(engine, code);
        if let Some(component) = cached() {
            if let Some(functions) = function_cache {
                compiler::warm_up(config, functions, execution, bytes, checked);
            }
            return Ok((component, CodeOrigin::Cached));
        }
        let _guard = self.compile_lock.lock().unwrap_or_else(PoisonError::into_inner);
        // Another thread may have compiled the plugin while this one waited for the lock.
        if let Some(component) = cached() {
            return Ok((component, CodeOrigin::Cached));
        }
        let component =
            compiler::compile(engine, config, function_cache.as_ref(), execution, bytes, rewind_digest)?;
        if let Some(cache) = code_cache {
            cache.store(code, &component);
        }
        Ok((component, CodeOrigin::Compiled))
    }
}

fn page_map(config: &EngineConfig) -> Option<Arc<PageMap>> {
    let opened = config.rewind_instances.then(|| PageMap::open(config.use_page_scan))?;
    let log = |error: &io::Error| tracing::info!(%error, "cannot use the system's page map, so plugin instances are not rewound");
    opened.inspect_err(log).ok().map(Arc::new)
}

/// Identifies everything that compiled code depends on, other than the plugin: the Quorate release (which
/// instruments the code), the wasmtime release, and the compiler's target and settings.
fn build_id(slots: &SlotsByKind) -> String {
    let mut settings = DefaultHasher::new();
    compiler::INSTRUMENTATION_REVISION.hash(&mut settings);
    for version in ExecutionVersion::ALL {
        slots.get(MachineKind::Memory, version).engine.precompile_compatibility_hash().hash(&mut settings);
    }
    format!("quorate-{}/wasmtime-{WASMTIME_VERSION}/{:016x}", env!("CARGO_PKG_VERSION"), settings.finish())
}

impl fmt::Debug for Engine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Engine").field("fingerprint", &self.inner.fingerprint).finish_non_exhaustive()
    }
}
