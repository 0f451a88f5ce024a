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
pub(super) const UNREAD_MAX: Duration = Duration::from_secs(1);

/// Admits requests until shutdown begins, and tracks those in flight so that the node can wait for them.
#[derive(Clone, Debug, Default)]
pub(super) struct Gate {
    closed: CancellationToken,
    inside: TaskTracker,
    /// Set only in the gate of a single stream: resolves when the stream's caller loses its permission.
    lapse: Option<Shared<BoxFuture<'static, ApiError>>>,
}

impl Gate {
    /// Admits a request, which counts as in flight until the returned token is dropped.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub(super) fn enter(&self) -> Result<TaskTrackerToken, ApiError> {
        // Take the token before the check, so that a request that races with `close` is either refused or
        // waited for.
        let token = self.inside.token();
        if self.closed.is_cancelled() {
            return Err(RequestError::ShuttingDown.into());
        }
        Ok(token)
    }

    /// Returns a copy of the gate for one stream, which also closes when `revocation` resolves.
    pub(super) fn until(&self, lapse: impl Future<Output = ApiError> + Send + 'static) -> Self {
        Self { lapse: Some(lapse.boxed().shared()), ..self.clone() }
    }

    /// Resolves with the reason when a stream must end: the node is shutting down, or the caller lost its
    /// permission.
    pub(super) async fn closed(&self) -> ApiError {
        let lapse = async {
            match &self.lapse {
                Some(lapse) => lapse.clone().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = self.closed.cancelled() => RequestError::ShuttingDown.into(),
            error = lapse => error,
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
        let _ = timeout(UNREAD_MAX, stream.send(Err(error.into()))).await;
        false
    }

    /// Refuses all further requests, and signals streams to end.
    pub(super) fn close(&self) {
        self.closed.cancel();
        self.inside.close();
    }

    /// Waits up to `limit` for the requests in flight to finish, and returns whether they did.
    pub(super) async fn empty(&self, patience: Duration) -> bool {
        timeout(patience, self.inside.wait()).await.is_ok()
    }
}
