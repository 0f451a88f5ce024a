//! The threads that compile plugins: a tenant that uploads one after the other is not to be felt by others.

use crate::thread_priority::{Priority, lower_priority};
use rayon::ThreadPoolBuilder;

/// Lowers the priority of all threads of this process that will compile.
pub(super) fn give_way() {
    // They are there already when another node has started in this process.
    if cfg!(target_os = "linux") {
        let _ = ThreadPoolBuilder::new()
            .thread_name(|_| "compile".to_owned())
            .start_handler(|_| lower_priority(None, Priority::Lower))
            .build_global();
    }
}
