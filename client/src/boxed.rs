//! Boxes rarely used futures, to keep the futures of commands and queries small.

/// Awaits a future that most calls do not need, with its state on the heap. A future is as large as the
/// largest future that it may await, and is copied on every move. Connecting alone takes several kilobytes.
pub(crate) async fn run_boxed<F: Future>(make_future: impl FnOnce() -> F) -> F::Output {
    Box::pin(make_future()).await
}
