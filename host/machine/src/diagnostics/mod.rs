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

use crate::{Labels, state::Phase};
use quorate_types::{PluginDigest, Position};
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
    profiled: Profiled,
    profiles: Mutex<BTreeMap<PluginDigest, Profile>>,
    replayed: Mutex<LatestCalls>,
}

/// The index and ordinal of each plugin's latest call of each kind.
type LatestCalls = BTreeMap<(PluginDigest, &'static str), (u64, u32)>;

/// The calls that an engine profiles.
#[derive(Clone, Copy, Debug)]
pub enum Profiled {
    Nothing,
    Everything,
    /// All queries, and the other calls of one group's log from `first_index` on. Each of those counts once, although a
    /// memory machine repeats them to rebuild its instance.
    Replay {
        first_index: u64,
    },
}

impl Diagnostics {
    #[must_use]
    pub fn new(labels: Labels, profiled: Profiled) -> Self {
        Self(Arc::new(Shared { labels, profiled, profiles: Mutex::default(), replayed: Mutex::default() }))
    }

    /// Decides whether a call that is starting is profiled.
    fn admit(&self, plugin: PluginDigest, phase: Phase, position: Position) -> bool {
        match (self.0.profiled, phase) {
            (Profiled::Nothing, _) | (_, Phase::StateVersion) => false,
            (Profiled::Everything, _) | (_, Phase::Query) => true,
            (Profiled::Replay { first_index }, _) => {
                let mut replayed = self.0.replayed.lock().unwrap_or_else(PoisonError::into_inner);
                let (latest, at) =
                    (replayed.entry((plugin, phase.name())).or_default(), (position.index, position.ordinal));
                let is_new = at > *latest;
                *latest = at.max(*latest);
                is_new && position.index >= first_index
            }
        }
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
