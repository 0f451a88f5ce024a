//! Runs the background task that keeps the node's tokens, permissions and authentication mode up to date.

use super::{CONFIRM_WAIT_MAX, Rights};
use crate::{Deadline, NodeConfig, blocking::run_blocking, clock};
use quorate_catalog::{AccessChange, Change};
use quorate_tls::TlsSettings;
use quorate_types::{Level, SecurityStep};
use std::{sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// The interval at which the task checks for work.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl Rights {
    /// Confirms the local copy of the catalog, and persists the cluster's authentication mode, until the node
    /// stops.
    pub(crate) async fn keep_fresh(self: Arc<Self>, stopping: CancellationToken) {
        let keep = async {
            let mut is_told = false;
            loop {
                self.confirmed.keep().await;
                if self.confirmed.is_there() && !std::mem::replace(&mut is_told, true) {
                    tell_what_is_open(self.security().step, &self.cluster.config);
                }
                self.keep_security().await;
                self.tell_security().await;
                tokio::time::sleep(LOOK_INTERVAL).await;
            }
        };
        stopping.run_until_cancelled(keep).await;
    }

    /// Records in the catalog that this node has persisted the fact that tokens may become required.
    async fn tell_security(&self) {
        let (state, node) = (self.state(), self.cluster.node());
        let is_to_tell = self.kept().is_some_and(|kept| kept.changes > 0)
            && state.level() >= Level::NOTED
            && state.node(node).is_some()
            && !state.access().is_security_kept_by(node);
        if is_to_tell {
            let change = Change::Access(AccessChange::NoteSecurityKept { node });
            // A failure, such as a missing quorum, is retried in the next round.
            let _ = self.catalog.change(change, Deadline::after(CONFIRM_WAIT_MAX)).await;
        }
    }

    async fn keep_security(&self) {
        let (security, now) = (self.security(), clock::now().wall_ms);
        self.strangers.listen(security.step == SecurityStep::Listed, now);
        let kept = self.kept();
        // A new node's copy of the catalog may be stale until a quorum has confirmed it.
        if kept == Some(security) || kept.is_none() && !self.confirmed.is_there() {
            return;
        }
        let folder = self.folder.clone();
        match run_blocking(move || folder.keep_security(Some(security))).await {
            Ok(()) => {
                *self.kept.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = Some(security);
                if kept.unwrap_or_default() != security {
                    tracing::info!(step = %security.step, "client authentication mode changed");
                }
            }
            Err(error) => tracing::warn!(error, "failed to store the client authentication mode"),
        }
    }
}

/// Logs at startup whether clients or peers can connect without authenticating.
fn tell_what_is_open(step: SecurityStep, config: &NodeConfig) {
    if step != SecurityStep::Required {
        tracing::info!(
            "authentication is disabled: anyone who can reach a node's port can read, change and delete all \
             data; run `quorate cluster secure` to require tokens"
        );
    } else if !config.tls.as_ref().is_some_and(TlsSettings::nodes_prove) {
        tracing::warn!(
            "clients must authenticate, but nodes need not: anyone who can reach a node's port can \
             impersonate another node; require mTLS in the [tls] section of the configuration"
        );
    }
}
