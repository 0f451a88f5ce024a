//! Runs the background task that keeps the node's tokens, permissions and authentication mode up to date.

use super::{Authorizer, CONFIRM_TIMEOUT};
use crate::{Deadline, NodeConfig, blocking::run_blocking, clock};
use quorate_catalog::{AccessChange, Change};
use quorate_tls::TlsSettings;
use quorate_types::{Level, SecurityStep};
use std::{sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// The interval at which the task checks for work.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Authorizer {
    /// Keeps confirming with a quorum that the local copy of the catalog is current, and persists the
    /// cluster's authentication mode, until the node stops.
    pub(crate) async fn run_refresh(self: Arc<Self>, stopping: CancellationToken) {
        let refresh = async {
            let mut has_logged = false;
            loop {
                self.freshness.confirm_if_due().await;
                if self.freshness.is_confirmed() && !std::mem::replace(&mut has_logged, true) {
                    log_unauthenticated_access(self.security().step, &self.cluster.config);
                }
                self.persist_security().await;
                self.acknowledge_security().await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        stopping.run_until_cancelled(refresh).await;
    }

    /// Records in the catalog that this node has stored on its disk that the cluster may start to require
    /// tokens.
    async fn acknowledge_security(&self) {
        let (state, node) = (self.state(), self.cluster.node());
        let should_acknowledge = self.persisted_security().is_some_and(|persisted| persisted.version > 0)
            && state.level() >= Level::ROLE_CHANGES
            && state.node(node).is_some()
            && !state.access().is_security_persisted_by(node);
        if should_acknowledge {
            let change = Change::Access(AccessChange::RecordSecurityPersisted { node });
            // A failure, such as a missing quorum, is retried in the next iteration of the refresh loop.
            let _ = self.catalog.change(change, Deadline::after(CONFIRM_TIMEOUT)).await;
        }
    }

    async fn persist_security(&self) {
        let (security, now) = (self.security(), clock::now().wall_ms);
        self.anonymous_clients.set_enabled(security.step == SecurityStep::Listed, now);
        let persisted = self.persisted_security();
        // A new node's copy of the catalog may be stale until a quorum has confirmed it.
        if persisted == Some(security) || persisted.is_none() && !self.freshness.is_confirmed() {
            return;
        }
        let directory = self.directory.clone();
        match run_blocking(move || directory.save_security(Some(security))).await {
            Ok(()) => {
                *self.persisted_security.lock().unwrap_or_else(std::sync::PoisonError::into_inner) =
                    Some(security);
                if persisted.unwrap_or_default() != security {
                    tracing::info!(step = %security.step, "client authentication mode changed");
                }
            }
            Err(error) => tracing::warn!(error, "failed to store the client authentication mode"),
        }
    }
}

/// Logs at startup whether clients or peers can connect without authenticating.
fn log_unauthenticated_access(step: SecurityStep, config: &NodeConfig) {
    if step != SecurityStep::Required {
        tracing::info!(
            "authentication is disabled: anyone who can reach a node's port can read, change and delete all \
             data; run `quorate cluster secure` to require tokens"
        );
    } else if !config.tls.as_ref().is_some_and(TlsSettings::requires_peer_certificates) {
        tracing::warn!(
            "clients must authenticate, but nodes need not: anyone who can reach a node's port can \
             impersonate another node; require mTLS in the [tls] section of the configuration"
        );
    }
}
