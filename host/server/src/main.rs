//! The `quorate` binary; see [`quorate_server::cli`].

use std::process::ExitCode;

/// Most memory is freed on a different thread than it was allocated on, which takes a shared lock in glibc's
/// allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_server::cli::main()
}
