//! Caches compiled functions in memory, so that recompiling an edited plugin skips the functions that did not
//! change.
//!
//! Cranelift derives each key from the function's code, the target and the compiler's settings, so a hit
//! yields the same machine code as a miss.

use std::{
    borrow::Cow,
    collections::HashMap,
    fmt, mem,
    sync::{Mutex, MutexGuard, PoisonError},
};
use wasmtime::CacheStore;

/// A cache that approximates LRU with two generations, each of which holds at most half of the capacity.
pub(crate) struct FunctionCache {
    generation_bytes_max: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    young: HashMap<Vec<u8>, Vec<u8>>,
    young_bytes: usize,
    old: HashMap<Vec<u8>, Vec<u8>>,
    lookups: Lookups,
    is_warming: bool,
}

/// The hit and miss counts of the compiler's lookups.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lookups {
    pub(crate) hits: u64,
    pub(crate) misses: u64,
}

impl FunctionCache {
    /// Creates an empty cache that holds at most `bytes_max` of keys and code.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { generation_bytes_max: bytes_max / 2, state: Mutex::default() }
    }

    /// The hit and miss counts so far.
    pub(crate) fn lookups(&self) -> Lookups {
        self.state().lookups
    }

    /// Returns `true` at most once, and only if nothing has been compiled yet.
    pub(crate) fn claim_warm_up(&self) -> bool {
        let mut state = self.state();
        state.lookups.misses == 0 && !mem::replace(&mut state.is_warming, true)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn store(&self, state: &mut State, key: &[u8], mut code: Vec<u8>) -> bool {
        let bytes = key.len() + code.len();
        if bytes > self.generation_bytes_max {
            return false;
        }
        if state.young_bytes + bytes > self.generation_bytes_max {
            state.old = mem::take(&mut state.young);
            state.young_bytes = 0;
        }
        code.shrink_to_fit();
        state.young_bytes += bytes;
        state.young.insert(key.to_vec(), code);
        true
    }
}

impl CacheStore for FunctionCache {
    fn get(&self, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        let mut state = self.state();
        if let Some(code) = state.old.remove(key) {
            self.store(&mut state, key, code);
        }
        let code = state.young.get(key).cloned();
        match code {
            Some(_) => state.lookups.hits += 1,
            None => state.lookups.misses += 1,
        }
        code.map(Cow::Owned)
    }

    fn insert(&self, key: &[u8], code: Vec<u8>) -> bool {
        self.store(&mut self.state(), key, code)
    }
}

impl fmt::Debug for FunctionCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("FunctionCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        EngineConfig,
        compiler::precompile,
        tests::kit::{small_config, wat},
    };
    use quorate_types::ExecutionVersion;
    use std::sync::Arc;

    #[test]
    fn recompile_reuses_unchanged_functions() {
        let cache = Arc::new(FunctionCache::new(16 << 20));
        let compile = |number: u64, cache| {
            let functions: String = (100..150)
                .chain([number])
                .map(|result| format!("(func (result i64) i64.const {result})"))
                .collect();
            let component = wat(&format!("(component (core module {functions}))"));
            let config = EngineConfig { parallel_compilation: false, ..small_config() };
            precompile(&config, cache, ExecutionVersion::LATEST, &component, None)
                .expect("the component should compile")
        };
        compile(1, Some(&cache));
        let before = cache.lookups();
        assert!(compile(2, Some(&cache)) == compile(2, None), "the machine code differs");
        // Besides the edited function, trampolines can miss: their keys depend on the order of compilation.
        let misses = cache.lookups().misses - before.misses;
        assert!((1..before.misses / 2).contains(&misses), "{misses} misses after {before:?}");
    }

    #[test]
    fn a_full_cache_evicts_unused_entries() {
        let cache = FunctionCache::new(100);
        for key in 0..=u8::MAX {
            assert!(cache.insert(&[key], vec![key; 9]));
            assert_eq!(cache.get(&[0]).as_deref(), Some(&[0; 9][..]));
            let state = cache.state();
            assert!(state.young.len() + state.old.len() <= 10);
        }
        assert!(!cache.insert(b"large", vec![0; 50]));
    }
}
