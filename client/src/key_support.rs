//! Avoids sending idempotency keys to nodes before release 0.3.0, which ignore them and would apply every
//! retry.

use crate::{ClientError, attempt::Attempt, attempt_error::AttemptError};
use quorate_proto::v1::consumers_server::SERVICE_NAME;
use std::{
    error::Error,
    sync::atomic::{AtomicBool, Ordering},
};
use tonic::Code;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// Whether the cluster has accepted an idempotency key. That proves that it is finalized, so no node can run
/// an earlier release again.
#[derive(Debug, Default)]
pub(crate) struct KeySupport(AtomicBool);

impl KeySupport {
    pub(crate) fn confirm(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Fails if the node lacks the `Consumers` service, which was released together with idempotency keys. Uses a
/// health check, which requires no permissions.
pub(crate) async fn check(attempt: &Attempt) -> Result<(), AttemptError> {
    let request = HealthCheckRequest { service: SERVICE_NAME.to_owned() };
    match HealthClient::new(attempt.channel()).check(request).await {
        Err(status) if status.code() == Code::NotFound => {
            Err(AttemptError::Reported(ClientError::unsupported(attempt.address(), "idempotency keys")))
        }
        Err(status) if status.source().is_some() || status.code() == Code::Unavailable => {
            Err(AttemptError::Unsent(ClientError::from_grpc(attempt.address(), &status)))
        }
        // A proxy may not route health checks at all.
        Ok(_) | Err(_) => Ok(()),
    }
}
