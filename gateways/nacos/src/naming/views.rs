//! Queries and caches the views of services, and manages subscriptions to them.

use super::Naming;
use crate::audience::{Listener, Presence};
use crate::callers::Identity;
use crate::connections::{Connection, Subject};
use crate::fields::COUNT_MAX;
use crate::refusal::{Kind, Refusal};
use crate::upstream::{ask, read};
use nacos_rules::naming::{Listed, Query, ServiceName, Services, View};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for the cluster before serving a cached view. Clients time out after 3 seconds, and stale
/// data is better than none.
const PATIENCE: Duration = Duration::from_secs(2);
/// Delays the push that follows a subscription, so that it does not overtake the response.
const FIRST_PUSH_DELAY_MS: u64 = 200;
/// Keeps a query and its reply within the default limits of a group.
const NAMES_PER_QUERY: usize = 1000;

impl Naming {
    async fn ask<Reply: serde::de::DeserializeOwned>(
        &self,
        identity: &Identity,
        query: &Query,
    ) -> Result<Reply, Refusal> {
        read(&ask(identity.client(), &self.group, query).await?)
    }

    pub(crate) async fn views(
        &self,
        identity: &Identity,
        mut names: Vec<ServiceName>,
    ) -> Result<Vec<View>, Refusal> {
        let cached: Vec<_> = names.iter().map(|name| self.known(name)).collect();
        let mut views = Vec::new();
        while !names.is_empty() {
            let rest = names.split_off(names.len().min(NAMES_PER_QUERY));
            let some: Services = self.ask(identity, &Query::Services { names }).await?;
            views.extend(some.services);
            names = some.left;
            names.extend(rest);
        }
        // A read is older than the cache only if the group was re-created or recovered. Clients discard a list
        // unless its time increases.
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
    ) -> Result<Arc<View>, Refusal> {
        let asked = self.views(identity, vec![service.clone()]);
        let answer = match self.known(service).filter(|_| self.lets(identity, false)) {
            None => asked.await,
            Some(known) => match timeout(PATIENCE, asked).await {
                Err(_) => return Ok(known),
                Ok(Err(refusal)) if refusal.kind != Kind::Forbidden => return Ok(known),
                Ok(answer) => answer,
            },
        };
        let missing = || Kind::Internal.because("the registry's reply is missing the requested data");
        Ok(Arc::new(answer?.pop().ok_or_else(missing)?))
    }

    /// Returns the cached view of a service that has subscribers.
    pub(crate) fn known(&self, service: &ServiceName) -> Option<Arc<View>> {
        self.views.lock().get(service).cloned()
    }

    /// Caches a view, unless a newer one is already cached.
    pub(super) fn know(&self, view: &Arc<View>) {
        let mut views = self.views.lock();
        let is_newer = views.get(&view.service).is_none_or(|known| known.changed_ms <= view.changed_ms);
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
    ) -> Result<Listed, Refusal> {
        self.ask(identity, &Query::List { namespace: namespace.to_owned(), group, skip, limit }).await
    }

    /// Returns the names of all services in a namespace, sorted.
    pub(crate) async fn list_all(
        &self,
        identity: &Identity,
        namespace: &str,
    ) -> Result<Vec<ServiceName>, Refusal> {
        // One query, because pages would shift when services come and go.
        Ok(self.list(identity, namespace, None, 0, COUNT_MAX).await?.services)
    }

    /// Returns the namespaces that contain a service.
    pub(crate) async fn namespaces(&self, identity: &Identity) -> Result<Vec<String>, Refusal> {
        self.ask(identity, &Query::Namespaces).await
    }

    /// Returns a page of services with persistent instances, starting after `after`, with the cursor for the
    /// next page.
    pub(crate) async fn persistent(&self, after: Option<ServiceName>) -> Result<Services, Refusal> {
        self.ask(&self.itself, &Query::Persistent { after }).await
    }

    /// Subscribes a client, and returns the current view. One push always follows, because some clients let a
    /// delayed response overwrite a newer push.
    pub(crate) async fn subscribe(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        service: &ServiceName,
        clusters: &str,
    ) -> Result<Arc<View>, Refusal> {
        // Pushes are read with the gateway's own identity, so check the client's permission here.
        if !self.lets(identity, false) {
            return Err(
                Kind::Forbidden.because("the token belongs to another tenant, or has no read permission")
            );
        }
        connection.subscribe(service, clusters);
        let presence = Presence::new(&connection.profile(), "");
        self.audience.enter(service, connection.number(), Listener::Connection(connection.clone()), presence);
        let view = match self.view(identity, service).await {
            Ok(view) => view,
            Err(refusal) => {
                self.unsubscribe(connection, service);
                return Err(refusal);
            }
        };
        self.know(&view);
        connection.has_changed(Subject::Service(service.clone()), FIRST_PUSH_DELAY_MS);
        if connection.ended().is_cancelled() {
            self.unsubscribe(connection, service);
        }
        Ok(view)
    }

    pub(crate) fn unsubscribe(&self, connection: &Connection, service: &ServiceName) {
        connection.unsubscribe(service);
        if self.audience.leave(service, connection.number()) {
            self.views.lock().remove(service);
        }
    }
}
