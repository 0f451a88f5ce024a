//! Caches built components, keyed by a digest of all their inputs.
//!
//! Toolchains that snapshot a running interpreter take seconds, and not all of them are reproducible. With
//! the cache, an unchanged plugin keeps the same bytes and digest.

use crate::cache::{Cache, write_atomically};
use crate::error::BuildError;
use crate::progress::Progress;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The subdirectory of the cache that holds the components.
const DIRECTORY: &str = "components";
/// The maximum number of cached components. The least recently used are evicted first.
const CACHED_MAX: usize = 40;

/// Returns the cached component for `key`. On a miss, calls `build` and caches the result.
pub(crate) fn get_or_build(
    cache: &Cache,
    key: &str,
    progress: &mut dyn FnMut(Progress<'_>),
    build: impl FnOnce(&mut dyn FnMut(Progress<'_>)) -> Result<Vec<u8>, BuildError>,
) -> Result<Vec<u8>, BuildError> {
    let directory = cache.directory(DIRECTORY);
    let path = directory.join(format!("{key}.wasm"));
    let _lock = Cache::lock(&directory.join(format!("{key}.lock")), progress)?;
    if let Ok(component) = fs::read(&path) {
        // Mark the component as recently used.
        if let Ok(file) = fs::File::options().append(true).open(&path) {
            file.set_modified(SystemTime::now()).ok();
        }
        return Ok(component);
    }
    let component = build(progress)?;
    write_atomically(&path, &component)?;
    evict_oldest(&directory, CACHED_MAX);
    Ok(component)
}

/// Removes the least recently used components beyond `cached_max`. Errors are ignored, because this is only a
/// cache.
fn evict_oldest(directory: &Path, cached_max: usize) {
    let mut components: Vec<(SystemTime, PathBuf)> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| entry.path().extension().is_some_and(|extension| extension == "wasm"))
        .filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path())))
        .collect();
    components.sort();
    let surplus = components.len().saturating_sub(cached_max);
    for (_, path) in components.into_iter().take(surplus) {
        fs::remove_file(&path).ok();
        fs::remove_file(path.with_extension("lock")).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn components_are_reused_and_oldest_are_evicted() {
        let directory = tempfile::tempdir().unwrap();
        let cache = Cache::open_at(directory.path().to_path_buf()).unwrap();
        let build = |bytes: &'static [u8]| {
            get_or_build(&cache, "a", &mut |_| {}, move |_| Ok(bytes.to_vec())).unwrap()
        };
        assert_eq!(build(b"one"), b"one");
        assert_eq!(build(b"two"), b"one");
        let failed = get_or_build(&cache, "b", &mut |_| {}, |_| Err(BuildError::NoCacheDirectory));
        assert!(failed.is_err() && !directory.path().join("components/b.wasm").exists());
        let components = directory.path().join(DIRECTORY);
        for (age, name) in [(30, "old.wasm"), (20, "older.lock"), (10, "young.wasm")] {
            let file = fs::File::create(components.join(name)).unwrap();
            file.set_modified(SystemTime::now() - Duration::from_secs(age)).unwrap();
        }
        evict_oldest(&components, 2);
        assert!(!components.join("old.wasm").exists() && components.join("young.wasm").exists());
        assert!(components.join("a.wasm").exists());
    }
}
