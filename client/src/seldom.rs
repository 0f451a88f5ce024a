//! Keeps the futures of commands and queries small.

/// Does something that most calls do without, with its state on the heap. A future is as large as the largest that it
/// may wait for, and is copied each time that it is handed on: to connect takes several kilobytes.
pub(crate) async fn seldom<F: Future>(begin: impl FnOnce() -> F) -> F::Output {
    Box::pin(begin()).await
}
