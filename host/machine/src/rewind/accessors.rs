//! Calls the accessors: functions added to a component that let the host access its globals and memories.

use crate::state::HostState;
use quorate_types::PluginDigest;
use wasmtime::{
    Result, Store,
    component::{Component, ComponentExportIndex, Instance, TypedFunc, WasmList},
};

/// A kind of accessor function. A component exports a numbered series of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accessor {
    /// `func(operation: u32) -> u64`: runs an [`Operation`] on one core instance.
    Control,
    /// `func() -> list<u8>`: returns one whole linear memory.
    Memory,
}

impl Accessor {
    /// The export's name. A plugin cannot contain its own digest, so it can neither imitate the name nor clash with it.
    pub(super) fn name(self, plugin: PluginDigest, index: usize) -> String {
        let kind = match self {
            Self::Control => "control",
            Self::Memory => "memory",
        };
        format!("rewind{plugin}-{kind}{index}")
    }
}

/// The argument of [`Accessor::Control`].
#[derive(Clone, Copy)]
pub(super) enum Operation {
    /// Copies each mutable global to its shadow global.
    Save,
    /// Copies each shadow global back to the original.
    Restore,
    /// Returns a hash of the mutable globals, and of the size and the null elements of each table. WebAssembly cannot
    /// compare function references.
    Hash,
}

/// The accessors of a compiled component.
pub(crate) struct Accessors {
    controls: Vec<ComponentExportIndex>,
    memories: Vec<ComponentExportIndex>,
}

impl Accessors {
    /// Returns `None` if the component was not instrumented.
    pub(crate) fn resolve(component: &Component, plugin: PluginDigest) -> Option<Self> {
        let series = |kind: Accessor| {
            (0..)
                .map_while(|number| component.get_export_index(None, kind.name(plugin, number).as_str()))
                .collect()
        };
        let accessors = Self { controls: series(Accessor::Control), memories: series(Accessor::Memory) };
        (!accessors.controls.is_empty()).then_some(accessors)
    }

    pub(super) fn controls(&self, store: &mut Store<HostState>, instance: &Instance) -> Result<Controls> {
        let functions = self.controls.iter().map(|index| instance.get_typed_func(&mut *store, index));
        functions.collect::<Result<_>>().map(Controls)
    }

    /// Returns views of the instance's memories, at their current sizes. Nothing is copied.
    pub(crate) fn memories(
        &self,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> Result<Vec<WasmList<u8>>> {
        remove_limits(store)?;
        let copy_limit = store.hostcall_fuel();
        store.set_hostcall_fuel(usize::MAX);
        let view = |index| {
            Ok(instance.get_typed_func::<(), (WasmList<u8>,)>(&mut *store, index)?.call(&mut *store, ())?.0)
        };
        let memories = self.memories.iter().map(view).collect();
        store.set_hostcall_fuel(copy_limit);
        memories
    }

    /// Returns a copy of all memories, and the hashes of all globals and tables.
    pub(crate) fn dump(
        &self,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> Result<(Vec<Vec<u8>>, Vec<u64>)> {
        let memories = self.memories(store, instance)?;
        let memories = memories.iter().map(|memory| memory.as_le_slice(&*store).to_vec()).collect();
        Ok((memories, self.controls(store, instance)?.run(store, Operation::Hash)?))
    }
}

/// The [`Accessor::Control`] functions of one instance.
pub(super) struct Controls(Vec<TypedFunc<(u32,), (u64,)>>);

impl Controls {
    /// Runs the operation on every core instance.
    pub(super) fn run(&self, store: &mut Store<HostState>, operation: Operation) -> Result<Vec<u64>> {
        remove_limits(store)?;
        self.0.iter().map(|control| Ok(control.call(&mut *store, (operation as u32,))?.0)).collect()
    }
}

/// Removes the fuel and time limits. Accessors run none of the plugin's code and always terminate, and the
/// next plugin call sets its own limits.
fn remove_limits(store: &mut Store<HostState>) -> Result<()> {
    store.set_epoch_deadline(u32::MAX.into());
    store.set_fuel(u32::MAX.into())
}
