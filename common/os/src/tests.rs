//! Compares the fallback with the implementation for Linux.

use crate::{host_name, linux, portable};
use std::fs;

/// An array of two items compiles only if both have the same type or signature.
#[test]
fn fallback_has_the_same_interface_but_no_page_map() {
    macro_rules! assert_same_types {
        ($($name:ident)*) => { $(let _ = [linux::$name, portable::$name];)* };
    }
    assert_same_types!(
        BOOT_CLOCK BROWSER_PROGRAM FSYNC_IS_DURABLE HAS_THREAD_PRIORITIES configure_malloc cpu_time current_thread_id
        enable_direct_io evict_from_page_cache is_in_memory is_signal_ignored memory_bytes memory_maps_max open_files
        resident_bytes restore_process_name revert_to_backing running_executable set_time_slice thread_cpu_clock
    );
    let pages = |map: portable::PageMap| (map.page_bytes(), map.private_pages(&[]));
    assert!(portable::PageMap::open(true).map(pages).is_err());
}

#[test]
fn posix_calls_agree_with_the_kernel() {
    assert_eq!(host_name().unwrap(), fs::read_to_string("/proc/sys/kernel/hostname").unwrap().trim());
    assert!(portable::memory_bytes().unwrap() >= linux::memory_bytes().unwrap());
}
