//! Keeps what a node knows of rights up to date while nobody calls.

use super::{CONFIRM_WAIT_MAX, Rights};
use crate::{Deadline, NodeConfig, blocking::run_blocking, clock};
use quorate_catalog::{AccessChange, Change};
use quorate_tls::TlsSettings;
use quorate_types::{Level, SecurityStep};
use std::{sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// How often it is looked whether there is anything to do.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl Rights {
    /// Confirms what this node knows, and keeps on its disk what the cluster does with clients that show no
    /// token, for as long as the node runs.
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

    /// Has the catalog know that this node has on its disk that clients may be asked for tokens.
    async fn tell_security(&self) {
        let (state, node) = (self.state(), self.cluster.node());
        let is_to_tell = self.kept().is_some_and(|kept| kept.changes > 0)
            && state.level() >= Level::NOTED
            && state.node(node).is_some()
            && !state.access().is_security_kept_by(node);
        if is_to_tell {
            let change = Change::Access(AccessChange::NoteSecurityKept { node });
            // Without a majority it is tried again.
            let _ = self.catalog.change(change, Deadline::after(CONFIRM_WAIT_MAX)).await;
        }
    }

    async fn keep_security(&self) {
        let (security, now) = (self.security(), clock::now().wall_ms);
        self.strangers.listen(security.step == SecurityStep::Listed, now);
        let kept = self.kept();
        // What a new node has of the catalog may be old.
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

/// Says at a node's start what its port means.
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
