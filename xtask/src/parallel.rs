//! Processes a list of items in parallel on all cores.

use anyhow::Result;
use std::{collections::VecDeque, sync::Mutex, thread};

/// Runs `work` on each item, starting them in order, with one thread per core. After a failure, no further
/// item is started.
pub(crate) fn for_each_parallel<T: Send>(items: Vec<T>, work: impl Fn(T) -> Result<()> + Sync) -> Result<()> {
    let pending = Mutex::new(VecDeque::from(items));
    let queue = || pending.lock().expect("the lock is not poisoned");
    let worker = || -> Result<()> {
        loop {
            let Some(item) = queue().pop_front() else { return Ok(()) };
            work(item).inspect_err(|_| queue().clear())?;
        }
    };
    thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(worker)).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("the worker does not panic"))
    })
}
