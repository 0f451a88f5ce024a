//! Queries and caches service views (the current instances of each service), and manages subscriptions to
//! them.

use super::Naming;
use crate::callers::Identity;
use crate::connections::{Connection, Subject};
use crate::fields::COUNT_MAX;
use crate::listener_index::{Listener, ListenerInfo};
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{parse_reply, query_group};
use nacos_rules::naming::{Query, ServiceList, ServiceName, ServiceView, Services};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for the cluster before serving a cached view. Clients time out after 3 seconds, and stale
/// data is better than none.
const CACHE_FALLBACK_TIMEOUT: Duration = Duration::from_secs(2);
/// Delays the push that follows a subscription, so that it does not overtake the response.
const FIRST_PUSH_DELAY_MS: u64 = 200;
/// The maximum number of services in one query, which keeps the query and its reply within a group's default
/// limits.
const NAMES_PER_QUERY: usize = 1000;

impl Naming {
    async fn query<Reply: serde::de::DeserializeOwned>(
        &self,
        identity: &Identity,
        query: &Query,
    ) -> Result<Reply, Refusal> {
        parse_reply(&query_group(identity.client(), &self.group, query).await?)
    }

    pub(crate) async fn views(
        &self,
        identity: &Identity,
        mut names: Vec<ServiceName>,
    ) -> Result<Vec<ServiceView>, Refusal> {
        let cached: Vec<_> = names.iter().map(|name| self.cached_view(name)).collect();
        let mut views = Vec::new();
        while !names.is_empty() {
            let rest = names.split_off(names.len().min(NAMES_PER_QUERY));
            let page: Services = self.query(identity, &Query::Services { names }).await?;
            views.extend(page.services);
            names = page.left;
            names.extend(rest);
        }
        // A view is older than the cached view only if the group was re-created or recovered. Advance its
        // `changed_ms` in that case, because clients discard an instance list whose timestamp has not
        // increased.
        for (view, cached) in views.iter_mut().zip(cached) {
            if let Some(cached) = cached.filter(|cached| view.changed_ms < cached.changed_ms) {
                view.changed_ms = cached.changed_ms + 1;
            }
        }
        Ok(views)
    }

    /// Returns the current view of a service. Falls back to the cached view, if there is one, while the
    /// cluster is unavailable.
    pub(crate) async fn view(
        &self,
        identity: &Identity,
        service: &ServiceName,
    ) -> Result<Arc<ServiceView>, Refusal> {
        let pending = self.views(identity, vec![service.clone()]);
        let result = match self.cached_view(service).filter(|_| self.permits(identity, false)) {
            None => pending.await,
            Some(cached) => match timeout(CACHE_FALLBACK_TIMEOUT, pending).await {
                Err(_) => return Ok(cached),
                Ok(Err(refusal)) if refusal.kind != RefusalKind::Forbidden => return Ok(cached),
                Ok(result) => result,
            },
        };
        let missing =
            || RefusalKind::Internal.with_message("the registry's reply is missing the requested data");
        Ok(Arc::new(result?.pop().ok_or_else(missing)?))
    }

    /// Returns the cached view of a service that has subscribers.
    pub(crate) fn cached_view(&self, service: &ServiceName) -> Option<Arc<ServiceView>> {
        self.views.lock().get(service).cloned()
    }

    /// Caches a view, unless a newer one is already cached.
    pub(super) fn cache_view(&self, view: &Arc<ServiceView>) {
        let mut views = self.views.lock();
        let is_newer = views.get(&view.service).is_none_or(|cached| cached.changed_ms <= view.changed_ms);
        if is_newer {
            views.insert(view.service.clone(), view.clone());
        }
    }

    pub(crate) async fn list(
        &self,
        identity: &Identity,
        namespace: &str,
        group: Option<String>,
        skip: usize,
        limit: usize,
    ) -> Result<ServiceList, Refusal> {
        self.query(identity, &Query::List { namespace: namespace.to_owned(), group, skip, limit }).await
    }

    /// Returns the names of all services in a namespace, sorted.
    pub(crate) async fn list_all(
        &self,
        identity: &Identity,
        namespace: &str,
    ) -> Result<Vec<ServiceName>, Refusal> {
        // Use a single query, because services that are added or removed between queries would shift the page
        // offsets.
        Ok(self.list(identity, namespace, None, 0, COUNT_MAX).await?.services)
    }

    /// Returns the namespaces that contain a service.
    pub(crate) async fn namespaces(&self, identity: &Identity) -> Result<Vec<String>, Refusal> {
        self.query(identity, &Query::Namespaces).await
    }

    /// Returns a page of services with persistent instances, starting after `after`, with the cursor for the
    /// next page.
    pub(crate) async fn persistent_services(&self, after: Option<ServiceName>) -> Result<Services, Refusal> {
        self.query(&self.gateway_identity, &Query::Persistent { after }).await
    }

    /// Subscribes a client, and returns the current view. One push always follows, because some clients let a
    /// delayed response overwrite a newer push.
    pub(crate) async fn subscribe(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        service: &ServiceName,
        clusters: &str,
    ) -> Result<Arc<ServiceView>, Refusal> {
        // The data for pushes is read with the gateway's own identity, so check the client's permission here.
        if !self.permits(identity, false) {
            return Err(RefusalKind::Forbidden
                .with_message("the token belongs to another tenant, or has no read permission"));
        }
        connection.subscribe(service, clusters);
        let info = ListenerInfo::new(&connection.profile(), "");
        self.listener_index.insert(
            service,
            connection.local_id(),
            Listener::Connection(connection.clone()),
            info,
        );
        let view = match self.view(identity, service).await {
            Ok(view) => view,
            Err(refusal) => {
                self.unsubscribe(connection, service);
                return Err(refusal);
            }
        };
        self.cache_view(&view);
        connection.schedule_push(Subject::Service(service.clone()), FIRST_PUSH_DELAY_MS);
        if connection.closed().is_cancelled() {
            self.unsubscribe(connection, service);
        }
        Ok(view)
    }

    pub(crate) fn unsubscribe(&self, connection: &Connection, service: &ServiceName) {
        connection.unsubscribe(service);
        if self.listener_index.remove(service, connection.local_id()) {
            self.views.lock().remove(service);
        }
    }
}
