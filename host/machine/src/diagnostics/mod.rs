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

use crate::Labels;
use quorate_types::PluginDigest;
use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Only this number of a stack's innermost frames is read.
pub(crate) const FRAMES_MAX: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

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
