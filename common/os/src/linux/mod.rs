//! The implementation for Linux.

mod files;
#[cfg(target_env = "gnu")]
mod malloc;
mod memory;
mod page_map;
mod process;
mod threads;

pub use files::{FSYNC_IS_DURABLE, enable_direct_io, evict_from_page_cache, is_in_memory};
pub use memory::{memory_bytes, memory_maps_max};
pub use page_map::{PageMap, revert_to_backing};
pub use process::{
    cpu_time, is_signal_ignored, open_files, resident_bytes, restore_process_name, running_executable,
};
pub use threads::{HAS_THREAD_PRIORITIES, current_thread_id, set_time_slice, thread_cpu_clock};

/// A monotonic clock that keeps running while the machine is suspended. `Instant` does not, so a resumed
/// leader would consider its lease valid long after another leader was elected.
pub const BOOT_CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;

/// The program that opens a URL in the user's browser.
pub const BROWSER_PROGRAM: &str = "xdg-open";

/// Limits the memory that glibc's allocator retains, except where the environment overrides a setting. Must
/// be called before other threads start. With another C library, this does nothing.
pub fn configure_malloc() {
    #[cfg(target_env = "gnu")]
    malloc::configure();
}
