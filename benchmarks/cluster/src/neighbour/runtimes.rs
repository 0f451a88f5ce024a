//! Threads for clients that stand in for remote ones, although they share a machine with the nodes.

use quorate_runtime::configure_tokio_workers;
use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Runtime};

/// The niceness added to the threads of a neighbor's clients.
const NICENESS: i32 = 10;

/// For measured clients, which should get a core as soon as a reply arrives.
pub(super) fn prompt() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    configure_tokio_workers(&mut builder);
    builder.enable_all().build().expect("the runtime starts")
}

/// For a neighbor's clients, which should take no CPU time from the nodes.
pub(super) fn low_priority() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    let niceness = getpriority_process(None).unwrap_or_default();
    builder.worker_threads(2).enable_all().on_thread_start(move || {
        // On Linux, `None` selects the calling thread.
        setpriority_process(None, niceness + NICENESS).expect("a thread may lower its priority");
    });
    builder.build().expect("the runtime starts")
}
