//! Re-reads services that have changed, and notifies their subscribers.

use super::Naming;
use crate::connections::Subject;
use crate::listener_index::Listener;
use crate::refusal::RefusalKind;
use crate::upstream::{ChangeNotice, watch_changes};
use nacos_rules::naming::{ServiceName, ServiceView};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The delay before a changed service is read, so that changes close together are read in one query.
const COALESCE_DELAY: Duration = Duration::from_millis(50);
/// The minimum time between two reads of the same service.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl Naming {
    /// Watches the group, and notifies the subscribers of each changed service. Never returns.
    pub(crate) async fn notify_subscribers(&self) {
        let (client, group) = (self.gateway_identity.client().clone(), self.group.clone());
        tokio::join!(
            watch_changes(client, group, |notice| self.schedule_refresh(notice)),
            self.run_refresh_loop()
        );
    }

    fn schedule_refresh(&self, notice: ChangeNotice<ServiceName>) {
        let names = match notice {
            ChangeNotice::Changed(names) => Some(names),
            ChangeNotice::All => {
                // The group may have been re-created: check the lease now.
                self.lease_check.notify_one();
                None
            }
        };
        let names = self.listener_index.names_with_listeners(names);
        if names.is_empty() {
            return;
        }
        let mut due = self.refresh_due.lock();
        let at = Instant::now() + COALESCE_DELAY;
        for name in names {
            due.entry(name).or_insert(at);
        }
        drop(due);
        self.refresh_scheduled.notify_one();
    }

    async fn run_refresh_loop(&self) {
        let mut last_read: HashMap<ServiceName, Instant> = HashMap::new();
        loop {
            let now = Instant::now();
            last_read.retain(|_, at| *at + REFRESH_INTERVAL_MIN > now);
            let ready_at = |name: &ServiceName, at: Instant| {
                last_read.get(name).map_or(at, |last_read| at.max(*last_read + REFRESH_INTERVAL_MIN))
            };
            let next = self.refresh_due.lock().iter().map(|(name, at)| ready_at(name, *at)).min();
            match next {
                Some(next) if next <= now => {}
                Some(next) => {
                    tokio::select! {
                        () = sleep_until(next) => {}
                        () = self.refresh_scheduled.notified() => {}
                    }
                    continue;
                }
                None => {
                    self.refresh_scheduled.notified().await;
                    continue;
                }
            }
            let mut names = Vec::new();
            self.refresh_due.lock().retain(|name, at| {
                let is_ready = ready_at(name, *at) <= now;
                if is_ready {
                    names.push(name.clone());
                }
                !is_ready
            });
            last_read.extend(names.iter().map(|name| (name.clone(), now)));
            self.refresh(names).await;
        }
    }

    /// Reads the changed services, and notifies their subscribers. Services that cannot be read are retried
    /// later.
    async fn refresh(&self, names: Vec<ServiceName>) {
        let mut batches = vec![names];
        while let Some(names) = batches.pop() {
            match self.views(&self.gateway_identity, names.clone()).await {
                Ok(views) => views.into_iter().for_each(|view| self.push_view(view)),
                // Split the batch, so that one service that exceeds the reply size limit does not block the
                // others.
                Err(refusal) if refusal.kind == RefusalKind::Internal && names.len() > 1 => {
                    let (left, right) = names.split_at(names.len() / 2);
                    batches.extend([left.to_vec(), right.to_vec()]);
                }
                Err(refusal) => {
                    let first = names.first().map(|service| service.name.as_str()).unwrap_or_default();
                    tracing::warn!(first, "failed to read changed services: {refusal}");
                    let retry_at = Instant::now() + RETRY_DELAY;
                    let mut due = self.refresh_due.lock();
                    names.into_iter().for_each(|name| {
                        due.entry(name).or_insert(retry_at);
                    });
                }
            }
        }
    }

    fn push_view(&self, view: ServiceView) {
        let view = Arc::new(view);
        self.cache_view(&view);
        for listener in self.listener_index.listeners(&view.service) {
            if let Listener::Connection(connection) = listener {
                connection.schedule_push(Subject::Service(view.service.clone()), 0);
            }
        }
    }
}
