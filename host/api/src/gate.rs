//! Tracks the requests in flight for a graceful shutdown, and signals streams to end.

use super::ApiError;
use futures::{
    FutureExt,
    future::{BoxFuture, Shared, pending},
};
use quorate_runtime::RequestError;
use std::time::Duration;
use tokio::{sync::mpsc, time::timeout};
use tokio_util::{
    sync::CancellationToken,
    task::{TaskTracker, task_tracker::TaskTrackerToken},
};
use tonic::Status;

/// How long a closing stream waits for its client to read, before it drops the final message.
pub(super) const FINAL_SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// Admits requests until shutdown begins, and tracks those in flight so that the node can wait for them.
#[derive(Clone, Debug, Default)]
pub(super) struct ShutdownGate {
    closed: CancellationToken,
    in_flight: TaskTracker,
    /// Set only in the gate of a single stream: resolves when the stream's caller loses its permission.
    revocation: Option<Shared<BoxFuture<'static, ApiError>>>,
}

impl ShutdownGate {
    /// Admits a request, which counts as in flight until the returned token is dropped.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub(super) fn enter(&self) -> Result<TaskTrackerToken, ApiError> {
        // Take the token before the check, so that a request that races with `close` is either refused or
        // waited for.
        let token = self.in_flight.token();
        if self.closed.is_cancelled() {
            return Err(RequestError::ShuttingDown.into());
        }
        Ok(token)
    }

    /// Returns a copy of the gate for one stream, which also closes when `revocation` resolves.
    pub(super) fn with_revocation(
        &self,
        revocation: impl Future<Output = ApiError> + Send + 'static,
    ) -> Self {
        Self { revocation: Some(revocation.boxed().shared()), ..self.clone() }
    }

    /// Resolves with the reason when a stream must end: the node is shutting down, or the caller lost its
    /// permission.
    pub(super) async fn closed(&self) -> ApiError {
        let revocation = async {
            match &self.revocation {
                Some(revocation) => revocation.clone().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = self.closed.cancelled() => RequestError::ShuttingDown.into(),
            error = revocation => error,
        }
    }

    /// Sends a stream's next message or its final error, and returns whether the stream continues. A client
    /// that does not read cannot prevent the stream from ending.
    pub(super) async fn send<T>(
        &self,
        stream: &mpsc::Sender<Result<T, Status>>,
        message: Result<T, ApiError>,
    ) -> bool {
        let error = match message {
            Ok(message) => tokio::select! {
                biased;
                sent = stream.send(Ok(message)) => return sent.is_ok(),
                error = self.closed() => error,
            },
            Err(error) => error,
        };
        // A failure means that the client has disconnected or stopped reading.
        let _ = timeout(FINAL_SEND_TIMEOUT, stream.send(Err(error.into()))).await;
        false
    }

    /// Refuses all further requests, and signals streams to end.
    pub(super) fn close(&self) {
        self.closed.cancel();
        self.in_flight.close();
    }

    /// Waits up to `limit` for the requests in flight to finish, and returns whether they did.
    pub(super) async fn drain(&self, limit: Duration) -> bool {
        timeout(limit, self.in_flight.wait()).await.is_ok()
    }
}
