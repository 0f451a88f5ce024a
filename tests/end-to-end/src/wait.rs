//! Waits for a condition, and fails the test on timeout.

pub use quorate_cluster::wait::WAIT_TIMEOUT;

/// Calls `poll` until it returns `Ok`, and returns that value.
///
/// # Panics
/// If `poll` does not succeed within [`WAIT_TIMEOUT`]. The message includes its last error.
pub async fn until<T>(description: &str, poll: impl AsyncFnMut() -> Result<T, String>) -> T {
    let result = quorate_cluster::wait::until(description, WAIT_TIMEOUT, poll).await;
    result.unwrap_or_else(|timed_out| panic!("{timed_out}"))
}
