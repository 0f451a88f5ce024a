//! Starts the backup service once the cluster and the store are available.

use super::{BackupService, ServiceOptions};
use crate::{BackupError, Result, archive::Archive};
use quorate_client::Client;
use quorate_proto::errors;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long the first attempt continues after a stop, so that a service that is stopped early still flushes.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(15);

impl BackupService {
    /// Prepares the service. If the cluster or the store is unavailable, calls `on_waiting` and waits for it.
    ///
    /// # Errors
    /// Fails if waiting cannot help, as with a missing scope or a wrong token or key, or if `stop` ends the wait.
    pub async fn start(
        client: &Client,
        archive: &Archive,
        options: ServiceOptions,
        stop: &CancellationToken,
        on_waiting: impl FnOnce(),
    ) -> Result<Self> {
        let (mut on_waiting, mut grace_period) = (Some(on_waiting), STOP_GRACE_PERIOD);
        loop {
            let abandoned = async move {
                stop.cancelled().await;
                sleep(grace_period).await;
            };
            let error = tokio::select! {
                started = Self::try_start(client, archive, options.clone()) => match started {
                    Err(error) if error.is_outage() => error,
                    started => return started,
                },
                () = abandoned => return Err(stopped()),
            };
            tracing::warn!(reason = %error.reason, "cannot start, and will retry: {}", error.message);
            if let Some(on_waiting) = on_waiting.take() {
                on_waiting();
            }
            grace_period = Duration::ZERO;
            stop.run_until_cancelled(sleep(RETRY_DELAY)).await.ok_or_else(stopped)?;
        }
    }
}

fn stopped() -> BackupError {
    BackupError::new(errors::BACKUP_INCOMPLETE, "stopped before the service had started")
        .with_cause("the cluster or the store was unavailable or slow")
        .with_remedy("start the service again; it resumes from the archive")
}
