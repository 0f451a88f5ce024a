//! Re-reads services that have changed, and notifies their subscribers.

use super::Naming;
use crate::connections::{Connection, Subject};
use crate::listener_index::Listener;
use crate::refusal::RefusalKind;
use crate::upstream::{ChangeNotice, Read};
use nacos_rules::naming::ServiceName;
use std::collections::BTreeMap;
use std::time::Duration;

/// The delay before a changed service is read, so that changes close together are read in one query.
const COALESCE_DELAY: Duration = Duration::from_millis(50);
/// The minimum time between two reads of the same service.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// The delay for a service without subscribers, which is cached only for an outage.
const UNSUBSCRIBED_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl Naming {
    /// Watches the group, and notifies the subscribers of each changed service. Never returns.
    pub(super) async fn notify_subscribers(&self) {
        let follow =
            self.group.follow(&self.gateway_identity, |notice, index| self.handle_notice(notice, index));
        tokio::join!(follow, self.run_refresh_loop());
    }

    fn handle_notice(&self, notice: ChangeNotice<ServiceName>, index: u64) {
        let (mut known, now) = (self.known.lock(), self.group.now());
        let mut names = match notice {
            ChangeNotice::Changed(names) => names,
            ChangeNotice::All => {
                // The group may have been re-created: check the lease now.
                self.lease_check.notify_one();
                known.lists.doubt_all(index, now);
                let cached = known.views.iter().map(|(name, _)| name.clone());
                cached.chain(self.listener_index.names_with_listeners(None)).collect()
            }
        };
        names.retain(|name| known.doubt(name, index, now) || self.listener_index.contains(name));
        drop(known);
        names.into_iter().for_each(|name| self.schedule_refresh(name));
    }

    /// Reads the cached lists of services that may lack one. Never returns.
    pub(super) async fn refresh_lists(&self) {
        loop {
            self.group.sleep(UNSUBSCRIBED_DELAY).await;
            let doubtful = self.known.lock().lists.doubtful();
            for namespace in doubtful {
                if let Err(refusal) = self.load_list(&self.gateway_identity, &namespace, Read::Current).await
                {
                    tracing::debug!(namespace, "failed to refresh the list of services: {refusal}");
                }
            }
        }
    }

    pub(super) fn schedule_refresh(&self, name: ServiceName) {
        let at = self.group.now()
            + if self.listener_index.contains(&name) { COALESCE_DELAY } else { UNSUBSCRIBED_DELAY };
        self.refresh_due.lock().entry(name).and_modify(|due| *due = at.min(*due)).or_insert(at);
        self.refresh_scheduled.notify_one();
    }

    async fn run_refresh_loop(&self) {
        let mut last_read: BTreeMap<ServiceName, Duration> = BTreeMap::new();
        loop {
            let now = self.group.now();
            last_read.retain(|_, at| *at + REFRESH_INTERVAL_MIN > now);
            let ready_at = |name: &ServiceName, at: Duration| {
                last_read.get(name).map_or(at, |last_read| at.max(*last_read + REFRESH_INTERVAL_MIN))
            };
            let next = self.refresh_due.lock().iter().map(|(name, at)| ready_at(name, *at)).min();
            match next {
                Some(next) if next <= now => {}
                Some(next) => {
                    tokio::select! {
                        biased;
                        () = self.group.environment.sleep_until(next) => {}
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
    /// later. Returns `false` if the registry was unavailable, or the tenant was over its rate limit.
    pub(super) async fn refresh(&self, names: Vec<ServiceName>) -> bool {
        let (mut batches, mut is_available) = (vec![names], true);
        while let Some(names) = batches.pop() {
            match self.load(&self.gateway_identity, names.clone(), Read::Current).await {
                Ok(_) => names.iter().for_each(|name| self.push(name, |_| true)),
                // Split the batch, so that one service that exceeds the reply size limit does not block the
                // others.
                Err(refusal) if refusal.kind == RefusalKind::Internal && names.len() > 1 => {
                    let (left, right) = names.split_at(names.len() / 2);
                    batches.extend([left.to_vec(), right.to_vec()]);
                }
                Err(refusal) => {
                    let first = names.first().map_or_default(|service| service.name.as_str());
                    tracing::warn!(first, "failed to read changed services: {refusal}");
                    let retry_at = self.group.now() + RETRY_DELAY;
                    let mut due = self.refresh_due.lock();
                    names.into_iter().for_each(|name| {
                        due.entry(name).or_insert(retry_at);
                    });
                    self.refresh_scheduled.notify_one();
                    is_available &=
                        !matches!(refusal.kind, RefusalKind::Unavailable | RefusalKind::OverQuota);
                }
            }
        }
        is_available
    }

    /// Schedules a push to the subscribers of a service that are affected.
    pub(super) fn push(&self, service: &ServiceName, is_affected: impl Fn(&Connection) -> bool) {
        self.push_after(0, service, is_affected);
    }

    pub(super) fn push_after(
        &self,
        delay_ms: u64,
        service: &ServiceName,
        is_affected: impl Fn(&Connection) -> bool,
    ) {
        for listener in self.listener_index.listeners(service) {
            if let Listener::Connection(connection) = listener
                && is_affected(&connection)
            {
                connection.schedule_push(Subject::Service(service.clone()), delay_ms);
            }
        }
    }
}
