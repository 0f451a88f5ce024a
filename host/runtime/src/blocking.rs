//! Runs blocking work on tokio's blocking pool.

use quorate_transport::spawn_blocking_on;
use std::fmt::Display;
use tokio::{runtime::Handle, task::JoinError};

/// Runs `work` on the current runtime's blocking pool, without passing the caller's thread priority on to that pool.
/// Request handlers must use this, because the connections of a throttled tenant run at the lowest priority.
///
/// # Errors
/// If `work` panics, or the runtime shuts down first.
pub async fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    spawn_blocking_on(&Handle::current(), work).await
}

/// Runs fallible work on the blocking pool, and converts its error or panic into a message.
pub(crate) async fn run_blocking<T, E>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String>
where
    T: Send + 'static,
    E: Display + Send + 'static,
{
    let result = spawn_blocking(work).await.map_err(|error| format!("background task failed: {error}"))?;
    result.map_err(|error| error.to_string())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::thread_priority::{Priority, lower_own_priority};
    use rustix::process::getpriority_process;

    #[test]
    fn blocking_pool_does_not_inherit_throttled_priority() {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let throttled = std::thread::spawn(move || {
            lower_own_priority(Priority::Lowest);
            runtime.block_on(run_blocking(|| getpriority_process(None)))
        });
        assert_eq!(throttled.join().expect("no panic").ok(), getpriority_process(None).ok());
    }
}
