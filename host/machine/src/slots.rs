//! Reserves the slots that instances run in. Each machine kind has its own wasmtime engines, which reset
//! slots differently.
//!
//! A store machine that is not rewound gets a new instance for every entry, so its slot keeps its first pages
//! resident and overwrites them. That also writes to pages that no instance has touched. Memory machines
//! occupy thousands of slots and seldom release them, so their slots return all pages to the system.

use crate::{EngineConfig, imports, settings, state::HostState};
use quorate_types::{ExecutionVersion, MachineKind};
use wasmtime::{Engine, Result, component::Linker};

/// The minimum address space reserved for a linear memory, which equals a group's default memory limit.
const MEMORY_RESERVATION_BYTES_MIN: u64 = 256 << 20;

/// A wasmtime engine with its pool of instance slots, and a linker with the host functions.
pub(crate) struct Slots {
    pub(crate) engine: Engine,
    pub(crate) linker: Linker<HostState>,
}

impl Slots {
    fn new(config: &EngineConfig, version: ExecutionVersion, keep_resident_bytes: usize) -> Result<Self> {
        let mut settings = settings::config(config, version)?;
        settings.allocation_strategy(settings::pool(config, keep_resident_bytes));
        let engine = Engine::new(&settings)?;
        Ok(Self { linker: imports::linker(&engine)?, engine })
    }
}

/// The instance slots for each version of the execution rules. Each version needs its own, because stack size
/// and fuel costs are settings of a wasmtime engine.
struct SlotsByVersion {
    v1: Slots,
    v2: Slots,
}

impl SlotsByVersion {
    fn new(config: &EngineConfig, keep_resident_bytes: usize) -> Result<Self> {
        let slots = |version| Slots::new(config, version, keep_resident_bytes);
        Ok(Self { v1: slots(ExecutionVersion::V1)?, v2: slots(ExecutionVersion::V2)? })
    }

    fn get(&self, version: ExecutionVersion) -> &Slots {
        match version {
            ExecutionVersion::V1 => &self.v1,
            ExecutionVersion::V2 => &self.v2,
        }
    }
}

pub(crate) struct SlotsByKind {
    memory: SlotsByVersion,
    /// `None` if address space is limited. Store machines then use the slots of memory machines.
    store: Option<SlotsByVersion>,
}

impl SlotsByKind {
    /// Reserves address space, and returns the slots and the effective configuration. If there is too little,
    /// the reservation per memory is halved until it fits. Plugins then run slower, and groups with a higher
    /// memory limit cannot run on this node.
    pub(crate) fn reserve(requested: &EngineConfig) -> Result<(Self, EngineConfig)> {
        let mut config = requested.clone();
        let memory = loop {
            let is_minimum = config.memory_reservation_bytes <= MEMORY_RESERVATION_BYTES_MIN;
            match SlotsByVersion::new(&config, 0) {
                Err(_) if !is_minimum => config.memory_reservation_bytes /= 2,
                slots => break slots?,
            }
        };
        if config.memory_reservation_bytes < requested.memory_reservation_bytes {
            let mebibytes = config.memory_reservation_bytes >> 20;
            tracing::warn!(
                mebibytes,
                "address space is limited (`ulimit -v`); plugin memory is capped at this size"
            );
            return Ok((Self { memory, store: None }, config));
        }
        let store = SlotsByVersion::new(&config, config.memory_keep_resident_bytes).inspect_err(|_| {
            tracing::info!(
                "not enough address space for a separate store machine pool; applying entries will be slower"
            );
        });
        let store = store.ok();
        Ok((Self { memory, store }, config))
    }

    pub(crate) fn get(&self, kind: MachineKind, version: ExecutionVersion) -> &Slots {
        match (kind, &self.store) {
            (MachineKind::Store, Some(store)) => store.get(version),
            _ => self.memory.get(version),
        }
    }

    /// Advances the watchdog's clock in every wasmtime engine.
    pub(crate) fn tick(&self) {
        for slots in self.store.iter().chain([&self.memory]) {
            for version in ExecutionVersion::ALL {
                slots.get(version).engine.increment_epoch();
            }
        }
    }
}
