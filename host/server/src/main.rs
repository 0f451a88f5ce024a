//! The `quorate` binary; see [`quorate_server::cli`].

use std::process::ExitCode;

/// Most memory is freed by another thread than the one that allocated it, for which glibc takes a shared lock.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_server::cli::main()
}
