//! The binary of one target. `cargo xtask fuzz` appends the import of `harness`.

#![no_main]

use std::alloc::{GlobalAlloc, Layout, System};
use std::{env, fs, path::Path, ptr};

/// The largest snapshot block or log entry that a length field may claim.
const ALLOCATION_BYTES_MAX: usize = 64 << 20;

/// Fails oversized allocations. libFuzzer's `-malloc_limit_mb` needs a sanitizer, which stable Rust lacks.
struct BoundedAllocator;

// SAFETY: each call either reports failure or is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for BoundedAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.size() > ALLOCATION_BYTES_MAX { ptr::null_mut() } else { unsafe { System.alloc(layout) } }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if layout.size() > ALLOCATION_BYTES_MAX {
            ptr::null_mut()
        } else {
            unsafe { System.alloc_zeroed(layout) }
        }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: BoundedAllocator = BoundedAllocator;

fn write_seeds() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(env!("CARGO_CRATE_NAME"));
    fs::create_dir_all(&corpus).expect("the cache is writable");
    for (number, seed) in harness::seeds().iter().enumerate() {
        fs::write(corpus.join(format!("seed-{number}")), seed).expect("the cache is writable");
    }
}

libfuzzer_sys::fuzz_target!(init: write_seeds(), |input: &[u8]| {
    let _is_accepted = harness::run(input);
});
