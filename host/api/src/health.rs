//! Holds the node's readiness, which both the gRPC health service and `/readyz` report.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use tonic_health::{ServingStatus, server::HealthReporter};

/// The service names that a health check accepts. The empty name means the whole server.
const SERVICES: [&str; 15] = [
    "",
    "quorate.v1.Plugins",
    "quorate.v1.Groups",
    "quorate.v1.Commands",
    "quorate.v1.Consumers",
    "quorate.v1.Endpoints",
    "quorate.v1.Nodes",
    "quorate.v1.Access",
    "quorate.v1.Issuers",
    "quorate.v1.Backups",
    "quorate.v1.Tables",
    "quorate.v1.Imports",
    "quorate.v1.Forks",
    "quorate.v1.Monitor",
    "quorate.v1.Placement",
];

/// Whether the node is ready to serve requests. Clones share the state.
#[derive(Clone)]
pub(super) struct Health {
    reporter: HealthReporter,
    is_ready: Arc<AtomicBool>,
}

impl Health {
    pub(super) fn new(reporter: HealthReporter) -> Self {
        Self { reporter, is_ready: Arc::default() }
    }

    pub(super) async fn set(&self, is_ready: bool) {
        self.is_ready.store(is_ready, Ordering::Relaxed);
        let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
        for service in SERVICES {
            self.reporter.set_service_status(service, status).await;
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }
}
