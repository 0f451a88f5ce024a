//! Limits the memory that the C library's allocator retains. RocksDB uses that allocator, while Rust code
//! uses mimalloc.

use std::{env, ffi::OsString};

/// The allocator settings, as (environment variable that overrides it, `mallopt` parameter, value).
///
/// A node has many threads, and memory is often freed by a different thread than allocated it. By default,
/// glibc creates an arena for nearly every thread, and fragmentation then takes a third of the memory of a
/// node with many idle groups.
///
/// In addition, a request about many groups needs a large allocation. After freeing one, glibc by default
/// serves the next from the heap, and does not trim the heap until twice that size is free, which wastes up
/// to 64 MiB. Explicit thresholds disable both behaviors.
const SETTINGS: [(&str, libc::c_int, libc::c_int); 3] = [
    ("MALLOC_ARENA_MAX", libc::M_ARENA_MAX, 2),
    ("MALLOC_MMAP_THRESHOLD_", libc::M_MMAP_THRESHOLD, 2 << 20),
    ("MALLOC_TRIM_THRESHOLD_", libc::M_TRIM_THRESHOLD, 2 << 20),
];
/// The environment variable that can configure all of these settings, and others.
const TUNABLES_VARIABLE: &str = "GLIBC_TUNABLES";

/// Returns the settings that the environment does not override.
fn unset_settings(
    variable: impl Fn(&str) -> Option<OsString>,
) -> impl Iterator<Item = (&'static str, libc::c_int, libc::c_int)> {
    let has_tunables = variable(TUNABLES_VARIABLE).is_some();
    SETTINGS.into_iter().filter(move |(name, ..)| !has_tunables && variable(name).is_none())
}

pub(super) fn configure() {
    for (_, setting, value) in unset_settings(|name| env::var_os(name)) {
        // SAFETY: `mallopt` takes two integers, and only affects future allocations. A refused setting keeps
        // its old value, which is harmless: the node only uses more memory.
        #[allow(unsafe_code)]
        let _ = unsafe { libc::mallopt(setting, value) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn environment_overrides_are_respected() {
        let unset_names = |set: &[&str]| {
            let unset = unset_settings(|name| set.contains(&name).then(|| OsString::from("1")));
            unset.map(|(name, ..)| name).collect::<Vec<_>>()
        };
        let all = SETTINGS.map(|(name, ..)| name);
        assert_eq!(unset_names(&["PATH"]), all);
        assert_eq!(unset_names(&all[..1]), all[1..]);
        assert_eq!(unset_names(&all), [""; 0]);
        assert_eq!(unset_names(&[TUNABLES_VARIABLE]), [""; 0]);
    }
}
