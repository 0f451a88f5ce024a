//! Captures the state of a newly started instance, and restores it.

use super::{
    Rewinder,
    accessors::{Controls, Operation},
    saved_pages::SavedPages,
};
use crate::state::HostState;
use quorate_os::revert_to_backing;
use std::{mem, ptr, slice};
use wasmtime::{
    Result, Store,
    component::{Instance, WasmList},
    ensure,
};

/// Larger instances are not rewound, because the search for modified pages takes time in proportion to the size.
const MEMORY_BYTES_MAX: u64 = 256 << 20;
/// An instance that has modified more than this many bytes is discarded.
const SAVED_BYTES_MAX: usize = 16 << 20;
/// The number of rewinds before the first trim, which drops the pages that the slot's previous instance left
/// resident.
const FIRST_TRIM_REWINDS: u64 = 16;
/// The number of rewinds between later trims, which drop the pages that only unusual calls have used.
const TRIM_INTERVAL_REWINDS: u64 = 1_024;

/// The state of one instance just after its start.
pub(crate) struct Baseline {
    controls: Controls,
    memories: Vec<(WasmList<u8>, SavedPages)>,
    memory_bytes: u64,
    rewinds: u64,
    /// Whether instantiation depended on the group's identity, so that no other group may use the instance.
    pub(crate) depends_on_group: bool,
}

impl Baseline {
    /// Captures an instance that has not been called yet.
    ///
    /// # Errors
    /// If the instance cannot be rewound. Its state is unchanged.
    pub(crate) fn capture(
        rewinder: &Rewinder,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> Result<Self> {
        let memory_bytes = store.data().memory.bytes();
        ensure!(memory_bytes <= MEMORY_BYTES_MAX, "its memory is too large");
        let views = rewinder.accessors.memories(store, instance)?;
        let reachable_bytes: usize = views.iter().map(WasmList::len).sum();
        ensure!(u64::try_from(reachable_bytes) == Ok(memory_bytes), "one of its memories has no accessor");
        let (mut memories, mut bytes_left) = (Vec::new(), SAVED_BYTES_MAX);
        for view in views {
            let saved = SavedPages::capture(view.as_le_slice(&*store), &rewinder.page_map, bytes_left)?;
            bytes_left -= saved.bytes();
            memories.push((view, saved));
        }
        let controls = rewinder.accessors.controls(store, instance)?;
        controls.run(store, Operation::Save)?;
        let state = store.data_mut();
        state.has_changed_handles = false;
        let depends_on_group = mem::take(&mut state.has_read_group);
        Ok(Self { controls, memories, memory_bytes, rewinds: 0, depends_on_group })
    }

    /// Restores the memories and globals of the captured instance, whose calls must all have returned normally.
    ///
    /// # Errors
    /// If the instance must be discarded.
    pub(crate) fn restore(&mut self, rewinder: &Rewinder, store: &mut Store<HostState>) -> Result<()> {
        ensure!(store.data().memory.bytes() == self.memory_bytes, "its memory has grown");
        ensure!(!store.data().has_changed_handles, "it has created or dropped a WASI resource");
        self.rewinds += 1;
        let mut bytes_left = SAVED_BYTES_MAX - self.saved_bytes();
        for (view, saved) in &mut self.memories {
            let memory = writable(view, store);
            if self.rewinds % TRIM_INTERVAL_REWINDS == FIRST_TRIM_REWINDS {
                saved.trim(memory)?;
            } else {
                bytes_left -= saved.extend(memory, &rewinder.page_map, bytes_left)?;
            }
            saved.restore(memory);
        }
        self.controls.run(store, Operation::Restore).map(drop)
    }

    /// Unmaps the zero pages that were mapped by reading a rewound instance, because they would count as
    /// modified.
    pub(crate) fn unmap_read_pages(&self, store: &mut Store<HostState>) -> Result<()> {
        for (view, saved) in &self.memories {
            let memory = writable(view, store);
            revert_to_backing(memory)?;
            saved.restore(memory);
        }
        Ok(())
    }

    /// The size of the saved pages. The instance's private pages take at most as much again.
    pub(crate) fn saved_bytes(&self) -> usize {
        self.memories.iter().map(|(_, saved)| saved.bytes()).sum()
    }
}

/// Returns write access to a linear memory, which wasmtime's component API does not offer.
#[allow(unsafe_code)]
fn writable<'a>(view: &WasmList<u8>, store: &'a mut Store<HostState>) -> &'a mut [u8] {
    let address = view.as_le_slice(&*store).as_ptr().addr();
    // SAFETY: wasmtime has just checked that these bytes are in a linear memory of this store, which is writable and not
    // shared. The exclusive borrow of the store excludes all other access, as it does in `Memory::data_mut`. The pointer
    // has the provenance of the mapping, which wasmtime exposes to compiled code, and not that of the shared slice.
    unsafe { slice::from_raw_parts_mut(ptr::with_exposed_provenance_mut(address), view.len()) }
}
