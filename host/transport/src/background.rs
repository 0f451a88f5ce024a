//! Provides a low-priority tokio runtime for bulk work, such as snapshot transfers.

use rustix::process::{getpriority_process, setpriority_process};
use std::sync::OnceLock;
use tokio::{
    runtime::{Builder, Handle, Runtime},
    task::JoinError,
};

/// Added to the nice value of background threads. They can use an idle core fully, and get about a quarter of
/// a contended one, which is enough to keep transfers from timing out.
const NICENESS: i32 = 5;
/// The size limit of the runtime's blocking thread pool.
const BLOCKING_THREADS_MAX: usize = 64;

/// A low-priority runtime for long-running work, such as snapshot transfers. Such work keeps a core busy on
/// both nodes, whereas commands need a core only briefly, but without delay.
///
/// The runtime starts on first use, and shuts down when this value is dropped.
#[derive(Debug, Default)]
pub struct Background {
    runtime: OnceLock<Option<Runtime>>,
    /// Runs at the start of each thread, instead of lowering its priority by [`NICENESS`].
    set_priority: Option<fn()>,
}

impl Background {
    /// Creates a runtime whose threads call `set_priority` when they start.
    #[must_use]
    pub fn with_priority(set_priority: fn()) -> Self {
        Self { runtime: OnceLock::new(), set_priority: Some(set_priority) }
    }

    /// Returns the runtime's handle. Falls back to the current runtime if the background runtime cannot be
    /// started.
    ///
    /// # Panics
    /// If the fallback is needed outside a tokio runtime.
    #[must_use]
    pub fn handle(&self) -> Handle {
        let runtime = self.runtime.get_or_init(|| {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(1).max_blocking_threads(BLOCKING_THREADS_MAX).enable_all();
            builder.thread_name("background");
            if let Some(set_priority) = self.set_priority {
                builder.on_thread_start(set_priority);
            } else if quorate_os::HAS_THREAD_PRIORITIES {
                lower_priority(&mut builder);
            }
            builder
                .build()
                .map_err(|error| {
                    tracing::warn!(%error, "failed to start the background runtime; running \
                    background work at normal priority");
                })
                .ok()
        });
        runtime.as_ref().map_or_else(Handle::current, |runtime| runtime.handle().clone())
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take().flatten() {
            // Dropping a runtime blocks until its tasks finish, which is not allowed in an async context.
            runtime.shutdown_background();
        }
    }
}

/// Runs `work` on the blocking pool of `runtime`, even if the returned future is dropped.
///
/// Use this instead of `spawn_blocking` wherever the calling thread may have a lowered priority. tokio starts pool
/// threads from the caller, so they would inherit its nice value and keep it for the work of all tenants.
pub fn spawn_blocking_on<T, F>(
    runtime: &Handle,
    work: F,
) -> impl Future<Output = Result<T, JoinError>> + use<T, F>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let task = runtime.spawn(async move { tokio::task::spawn_blocking(work).await });
    async move { task.await? }
}

/// Lowers the priority of the runtime's threads, and of the threads that they spawn. Failures are ignored.
fn lower_priority(builder: &mut Builder) {
    // On Linux, `None` means the calling thread. A thread inherits the priority of its parent, which may
    // already be lowered, so set an absolute value instead of an increment.
    if let Ok(niceness) = getpriority_process(None) {
        let lowered = niceness.saturating_add(NICENESS);
        builder.on_thread_start(move || {
            let _ = setpriority_process(None, lowered);
        });
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn background_threads_and_their_children_have_lower_priority() {
        let original = getpriority_process(None).expect("the priority is readable");
        let background = Background::default();
        let niceness = || getpriority_process(None).expect("the priority is readable");
        let task = background.handle().spawn(async move {
            let blocking = tokio::task::spawn_blocking(move || {
                (niceness(), std::thread::spawn(niceness).join().expect("the thread does not panic"))
            });
            (niceness(), blocking.await.expect("the blocking task does not panic"))
        });
        let (worker, (blocking, child)) = task.await.expect("the task does not panic");
        let lowered = (original + NICENESS).min(19);
        assert_eq!([worker, blocking, child], [lowered; 3]);
        assert_eq!(
            getpriority_process(None).expect("the priority is readable"),
            original,
            "the calling thread keeps its priority"
        );
    }
}
