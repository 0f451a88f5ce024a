//! Explains traps and profiles fuel in local runs. A node's engine has no [`Diagnostics`].
//!
//! Diagnostics only observe. They run the same code as a node, with the same fuel, and read the stack from outside:
//! [`symbols`] names WebAssembly frames, and [`quickjs`] and [`cpython`] read an interpreter's frames from its memory.

mod cpython;
mod inspector;
mod memory;
mod profile;
mod quickjs;
mod sampler;
mod stack;
mod symbols;
mod trace;

pub(crate) use inspector::Inspector;
pub(crate) use memory::MemoryAddress;
pub use profile::{Profile, TableUse};
pub use stack::Frame;
pub(crate) use trace::{CallTrace, Subject};

use quorate_types::PluginDigest;
use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Only this number of a stack's innermost frames is read.
pub(crate) const FRAMES_MAX: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

/// Functions that know the conventions of typed plugins, of which the engine knows nothing.
#[derive(Clone, Copy, Debug)]
pub struct Labels {
    /// Returns the method that a command or query calls.
    pub method: fn(&[u8]) -> Option<String>,
    /// Returns the method that a timer runs, given its ID, and a key and a value that it has read.
    pub scheduled_method: fn(u64, &[u8], &[u8]) -> Option<String>,
    /// Returns the table that a store key belongs to.
    pub table: fn(&[u8]) -> Option<String>,
}

/// Makes an engine add lines to each trap's message, with the stack, the method and the table operations of the call.
/// Clones share their profiles.
#[derive(Clone, Debug)]
pub struct Diagnostics(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    labels: Labels,
    profiled_from: Option<u64>,
    profiles: Mutex<BTreeMap<PluginDigest, Profile>>,
}

impl Diagnostics {
    /// With `profiled_from`, the engine also profiles all queries, and all other calls from that log index on.
    #[must_use]
    pub fn new(labels: Labels, profiled_from: Option<u64>) -> Self {
        Self(Arc::new(Shared { labels, profiled_from, profiles: Mutex::default() }))
    }

    /// Takes the profile of each plugin that has run.
    #[must_use]
    pub fn take_profiles(&self) -> Vec<Profile> {
        std::mem::take(&mut *self.profiles()).into_values().collect()
    }

    fn profiles(&self) -> MutexGuard<'_, BTreeMap<PluginDigest, Profile>> {
        self.0.profiles.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PartialEq for Diagnostics {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Diagnostics {}
