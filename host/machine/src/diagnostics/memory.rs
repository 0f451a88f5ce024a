//! Reads an instance's linear memory during a call and after a trap, when the instance cannot be entered.

use crate::{rewind::Accessors, state::HostState, text::sanitize};
use wasmtime::{Store, StoreContext, component::Instance};

/// A longer name of a function or file is truncated.
const NAME_CHARACTERS_MAX: u32 = 300;

/// Where the only linear memory of an instance starts.
#[derive(Clone, Copy)]
pub(crate) struct MemoryAddress(usize);

impl MemoryAddress {
    /// Returns `None` unless exactly one memory is not empty. This changes the store's fuel and deadline.
    pub(super) fn find(
        accessors: &Accessors,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> Option<Self> {
        let [memory] = &accessors.memories(store, instance).ok()?[..] else { return None };
        let bytes = memory.as_le_slice(&*store);
        (Some(bytes.len()) == store.data().memory.sole_memory_bytes())
            .then(|| Self(bytes.as_ptr().expose_provenance()))
    }

    /// Returns the memory at its current size, or nothing if another memory has grown.
    ///
    /// # Safety
    /// The address must have been found in `store`, and the running call must not have hit a host fault.
    #[allow(unsafe_code)]
    pub(super) unsafe fn memory<'a>(self, store: &StoreContext<'a, HostState>) -> Memory<'a> {
        let length = store.data().memory.sole_memory_bytes().unwrap_or_default();
        // SAFETY: The engine never moves or shrinks a memory, which lives as long as its store. All other memories are
        // empty, so the limiter has this one's size: a growth that it has counted can fail only with a host fault. No code
        // of the plugin runs while the store is borrowed.
        Memory(unsafe { std::slice::from_raw_parts(std::ptr::with_exposed_provenance(self.0), length) })
    }
}

/// A plugin's memory. Its content is untrusted, and may be in the middle of a change.
#[derive(Clone, Copy)]
pub(super) struct Memory<'a>(pub(super) &'a [u8]);

impl<'a> Memory<'a> {
    pub(super) fn bytes(self, base: u32, offset: u32, length: u32) -> Option<&'a [u8]> {
        self.0.get(base.checked_add(offset)? as usize..)?.get(..length as usize)
    }

    /// Reads the 32-bit field at `offset` of the structure at `base`.
    pub(super) fn word(self, base: u32, offset: u32) -> Option<u32> {
        self.bytes(base, offset, 4)?.try_into().ok().map(u32::from_le_bytes)
    }

    /// Like [`Self::word`], but a null pointer is `None`.
    pub(super) fn pointer(self, base: u32, offset: u32) -> Option<u32> {
        self.word(base, offset).filter(|pointer| *pointer != 0)
    }

    /// Reads a name whose characters have `width` bytes each, as both interpreters store their strings.
    pub(super) fn name(self, base: u32, offset: u32, characters: u32, width: u32) -> Option<String> {
        let bytes = self.bytes(base, offset, characters.min(NAME_CHARACTERS_MAX) * width)?;
        let code = |unit: &[u8]| unit.iter().rev().fold(0, |code, byte| code << 8 | u32::from(*byte));
        let characters =
            bytes.chunks(width.max(1) as usize).map(|unit| char::from_u32(code(unit)).unwrap_or('?'));
        Some(sanitize(&characters.collect::<String>()))
    }

    /// Returns the first address that is a multiple of four and satisfies `is_match`.
    pub(super) fn find(self, is_match: impl Fn(u32) -> bool) -> Option<u32> {
        (0..u32::try_from(self.0.len()).unwrap_or(u32::MAX)).step_by(4).find(|address| is_match(*address))
    }
}
