//! How much memory the C library's allocator keeps for itself. RocksDB uses it, while Rust code uses mimalloc.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
use std::{env, ffi::OsString};

/// A setting of the allocator: the variable in which somebody may have chosen it, its number, and its value here.
///
/// A node has many threads, and what one allocates another frees. With an arena for nearly each of them,
/// which is what the library does by itself, a third of the memory of a node with many idle groups is room
/// between what is in use.
///
/// And whoever asks about many groups is answered from a large piece of memory. Having freed one, the library
/// by itself takes the next from the heap, and gives back none of the heap's end below twice its size: up to
/// 64 MiB are kept for nothing. With thresholds that are set it does neither.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const SETTINGS: [(&str, libc::c_int, libc::c_int); 3] = [
    ("MALLOC_ARENA_MAX", libc::M_ARENA_MAX, 2),
    ("MALLOC_MMAP_THRESHOLD_", libc::M_MMAP_THRESHOLD, 2 << 20),
    ("MALLOC_TRIM_THRESHOLD_", libc::M_TRIM_THRESHOLD, 2 << 20),
];
/// All of them and more.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const TUNABLES_VARIABLE: &str = "GLIBC_TUNABLES";

/// The settings that nobody has chosen.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn missing(
    variable: impl Fn(&str) -> Option<OsString>,
) -> impl Iterator<Item = (&'static str, libc::c_int, libc::c_int)> {
    let all_chosen = variable(TUNABLES_VARIABLE).is_some();
    SETTINGS.into_iter().filter(move |(name, ..)| !all_chosen && variable(name).is_none())
}

/// Bounds what the allocator keeps, as far as nobody has chosen it. To be called before there are other threads.
/// Another library's allocator is left alone.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(super) fn bound() {
    for (_, setting, value) in missing(|name| env::var_os(name)) {
        // SAFETY: it takes two numbers, and changes nothing but how the library allocates from now on. What it does not
        // take stays as it is: a node works as well with more memory.
        #[allow(unsafe_code)]
        let _ = unsafe { libc::mallopt(setting, value) };
    }
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(super) fn bound() {}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    #[test]
    fn what_was_chosen_stays() {
        let names_missing = |set: &[&str]| {
            let missing = missing(|name| set.contains(&name).then(|| OsString::from("1")));
            missing.map(|(name, ..)| name).collect::<Vec<_>>()
        };
        let all = SETTINGS.map(|(name, ..)| name);
        assert_eq!(names_missing(&["PATH"]), all);
        assert_eq!(names_missing(&all[..1]), all[1..]);
        assert_eq!(names_missing(&all), [""; 0]);
        assert_eq!(names_missing(&[TUNABLES_VARIABLE]), [""; 0]);
    }
}
