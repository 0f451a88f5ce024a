//! Tracks the labels of consumers, for the services that have a label selector.

use super::Naming;
use crate::refusal::Refusal;
use crate::upstream::{Identity, Read, parse_reply, unless_forbidden};
use nacos_rules::naming::{Query, ServiceName, ServiceView};
use nacos_rules::selector::ConsumerLabels;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Labels are polled, because they change with any service that has an instance at the consumer's address.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const IPS_PER_QUERY: usize = 200;

/// A service, with the labels by which its selector chooses providers for one consumer.
#[derive(Debug)]
pub(crate) struct ConsumerView {
    pub(crate) view: Arc<ServiceView>,
    pub(crate) labels: ConsumerLabels,
}

impl Naming {
    /// Like `view`, for the consumer at `ip`. In an outage, a consumer whose labels are unknown has none.
    pub(crate) async fn view_for(
        &self,
        identity: &Identity,
        service: &ServiceName,
        ip: &str,
    ) -> Result<ConsumerView, Refusal> {
        let view = self.view(identity, service).await?;
        if view.selector.is_some() {
            let load = |read| self.load_labels(&service.namespace, [ip.to_owned()].into(), read);
            let stale = async { unless_forbidden(load(Read::Stale { is_optional: true }).await) };
            self.group.or_stale(load(Read::Current), stale).await?;
            if let Some(labeled) = self.cached_view_for(service, ip) {
                return Ok(labeled);
            }
        }
        Ok(ConsumerView { view, labels: ConsumerLabels::new() })
    }

    /// Returns the last known view for the consumer at `ip`. It does not check permissions.
    pub(crate) fn cached_view_for(&self, service: &ServiceName, ip: &str) -> Option<ConsumerView> {
        let mut known = self.known.lock();
        let view = known.shown_in(self.group.phase(), service)?;
        let labels = view
            .selector
            .as_ref()
            .and_then(|_| known.labels.get(&(service.namespace.clone(), ip.to_owned())).cloned());
        Some(ConsumerView { view, labels: labels.map_or_default(Arc::unwrap_or_clone) })
    }

    fn services_with_selector(&self) -> Vec<ServiceName> {
        let known = self.known.lock();
        known.views.iter().filter(|(_, view)| view.selector.is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// Reads the labels of consumers, and pushes to those whose labels have changed.
    async fn load_labels(
        &self,
        namespace: &str,
        mut ips: BTreeSet<String>,
        read: Read,
    ) -> Result<(), Refusal> {
        while !ips.is_empty() {
            let query = Query::Labels {
                namespace: namespace.to_owned(),
                ips: ips.iter().take(IPS_PER_QUERY).cloned().collect(),
            };
            let (reply, origin) = self.group.read(&self.gateway_identity, &query, read).await?;
            // The first address is always answered.
            ips.pop_first();
            let mut changed = BTreeSet::new();
            for (ip, labels) in parse_reply::<BTreeMap<String, ConsumerLabels>>(&reply)? {
                ips.remove(&ip);
                let (cache, key) = (&mut self.known.lock().labels, (namespace.to_owned(), ip.clone()));
                let differs = cache.get(&key).map_or(!labels.is_empty(), |cached| **cached != labels);
                if cache.store(key, Arc::new(labels), origin, self.group.now()) && differs {
                    changed.insert(ip);
                }
                cache.trim(|_| false);
            }
            if changed.is_empty() {
                continue;
            }
            for service in
                self.services_with_selector().iter().filter(|service| service.namespace == namespace)
            {
                self.known.lock().touch(service, self.group.environment.unix_ms());
                self.push(service, |connection| changed.contains(&connection.profile().labels.ip));
            }
        }
        Ok(())
    }

    /// Keeps the labels of subscribers current. Never returns.
    pub(super) async fn follow_labels(&self) {
        loop {
            self.group.sleep(POLL_INTERVAL).await;
            let mut consumers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
            for service in self.services_with_selector() {
                let subscribers = self.listener_index.listener_infos(&service);
                consumers
                    .entry(service.namespace)
                    .or_default()
                    .extend(subscribers.iter().map(|info| info.profile.labels.ip.clone()));
            }
            for (namespace, ips) in consumers {
                if let Err(refusal) = self.load_labels(&namespace, ips, Read::Current).await {
                    tracing::debug!(namespace, "failed to read the labels of consumers: {refusal}");
                }
            }
        }
    }
}
