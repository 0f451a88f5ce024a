//! Queries and caches service views (the current instances of each service), and manages subscriptions to
//! them.

use super::{ConsumerView, Naming};
use crate::connections::{Connection, Subject};
use crate::fields::COUNT_MAX;
use crate::listener_index::{Listener, ListenerInfo};
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{Identity, Read, parse_reply, unless_forbidden};
use nacos_rules::naming::{Query, ServiceList, ServiceName, ServiceView, Services};
use quorate_nacos_decisions::freshness::Origin;
use quorate_nacos_decisions::services::Known;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A request for a page of services renews the namespace's cached list once that is this old.
const LIST_AGE_MAX: Duration = Duration::from_secs(60);
/// Delays the push that follows a subscription, so that it does not overtake the response.
const FIRST_PUSH_DELAY_MS: u64 = 200;
/// The maximum number of services in one query, which keeps the query and its reply within a group's default
/// limits.
const NAMES_PER_QUERY: usize = 1000;

impl Naming {
    pub(crate) async fn query<Reply: serde::de::DeserializeOwned>(
        &self,
        identity: &Identity,
        query: &Query,
    ) -> Result<Reply, Refusal> {
        parse_reply(&self.group.query(identity, query).await?)
    }

    /// Reads services into the cache, and returns them as clients see them.
    pub(super) async fn load(
        &self,
        identity: &Identity,
        mut names: Vec<ServiceName>,
        read: Read,
    ) -> Result<Vec<Arc<ServiceView>>, Refusal> {
        let mut views = Vec::new();
        while !names.is_empty() {
            let rest = names.split_off(names.len().min(NAMES_PER_QUERY));
            let (reply, origin) = self.group.read(identity, &Query::Services { names }, read).await?;
            let page: Services = parse_reply(&reply)?;
            views.extend(page.services.into_iter().filter_map(|view| self.store(view, origin)));
            names = page.left;
            names.extend(rest);
        }
        Ok(views)
    }

    fn store(&self, view: ServiceView, origin: Origin) -> Option<Arc<ServiceView>> {
        let (service, mut known) = (view.service.clone(), self.known.lock());
        let before_ms = known.views.peek(&service).map(|cached| cached.changed_ms);
        if !known.store(view, origin, self.group.now()) {
            return None;
        }
        let shown = known.shown(&service)?;
        let Known { views, overlay, .. } = &mut *known;
        views.trim(|name| self.listener_index.contains(name) || overlay.affects(name));
        drop(known);
        if origin.current_at.is_none() && before_ms != Some(shown.changed_ms) {
            self.push(&service, |_| true);
            self.schedule_refresh(service);
        } else if before_ms.is_none() && (origin.may_lack_changes || !self.listener_index.contains(&service))
        {
            // A change during the read went unnoticed, because nothing followed the service yet.
            self.schedule_refresh(service);
        }
        Some(shown)
    }

    fn answer(&self, service: &ServiceName) -> Option<Arc<ServiceView>> {
        let (phase, floor) = (self.group.phase(), self.group.floor());
        self.known.lock().answer(phase, floor, service)
    }

    /// Returns the current views of services, or the last known ones without a quorum.
    async fn shared_views(
        &self,
        identity: &Identity,
        names: &[ServiceName],
    ) -> Result<Vec<Arc<ServiceView>>, Refusal> {
        let stale = async {
            names.iter().try_for_each(|name| self.group.authorize(identity, &name.namespace, false))?;
            let is_optional = names
                .iter()
                .all(|name| self.answer(name).is_some() && self.known.lock().views.peek(name).is_some());
            unless_forbidden(self.load(identity, names.to_vec(), Read::Stale { is_optional }).await)?;
            let cached = names.iter().map(|name| self.answer(name));
            cached.collect::<Option<Vec<_>>>().ok_or_else(|| self.group.unknown())
        };
        self.group.or_stale(self.load(identity, names.to_vec(), Read::Current), stale).await
    }

    pub(crate) async fn views(
        &self,
        identity: &Identity,
        names: Vec<ServiceName>,
    ) -> Result<Vec<ServiceView>, Refusal> {
        Ok(self.shared_views(identity, &names).await?.into_iter().map(Arc::unwrap_or_clone).collect())
    }

    /// Returns the current view of a service, or the last known one without a quorum.
    pub(crate) async fn view(
        &self,
        identity: &Identity,
        service: &ServiceName,
    ) -> Result<Arc<ServiceView>, Refusal> {
        let missing =
            || RefusalKind::Internal.with_message("the registry's reply is missing the requested data");
        match self.shared_views(identity, std::slice::from_ref(service)).await {
            // A subscribed service stays readable above the tenant's rate or the reply size limit.
            Err(refusal)
                if refusal.kind != RefusalKind::Forbidden && self.listener_index.contains(service) =>
            {
                self.group.authorize(identity, &service.namespace, false)?;
                self.answer(service).ok_or(refusal)
            }
            views => views?.pop().ok_or_else(missing),
        }
    }

    /// Returns whether a service is persistent, if that can be found out quickly without a quorum.
    pub(super) async fn is_persistent(
        &self,
        identity: &Identity,
        service: &ServiceName,
    ) -> Result<Option<bool>, Refusal> {
        let cached = || self.known.lock().views.peek(service).map(|view| view.persistent);
        if cached().is_none() {
            unless_forbidden(
                self.load(identity, vec![service.clone()], Read::Stale { is_optional: true }).await,
            )?;
        }
        Ok(cached())
    }

    pub(crate) async fn list(
        &self,
        identity: &Identity,
        namespace: &str,
        group: Option<String>,
        skip: usize,
        limit: usize,
    ) -> Result<ServiceList, Refusal> {
        let current = async {
            let query = Query::List { namespace: namespace.to_owned(), group: group.clone(), skip, limit };
            let page = parse_reply(&self.group.read(identity, &query, Read::Current).await?.0)?;
            let listed_at = self.known.lock().lists.stored_at(&namespace.to_owned());
            if listed_at.is_none_or(|at| self.group.now() > at + LIST_AGE_MAX) {
                // Needed only for an outage, so a failure does not affect this request.
                self.load_list(identity, namespace, Read::Current).await.ok();
            }
            Ok(page)
        };
        let stale = async {
            let mut all = self.list_stale(identity, namespace).await?;
            all.retain(|service| group.as_ref().is_none_or(|group| service.group == *group));
            Ok(ServiceList { count: all.len(), services: all.into_iter().skip(skip).take(limit).collect() })
        };
        self.group.or_stale(current, stale).await
    }

    /// Returns the names of all services in a namespace, sorted.
    pub(crate) async fn list_all(
        &self,
        identity: &Identity,
        namespace: &str,
    ) -> Result<Vec<ServiceName>, Refusal> {
        self.group
            .or_stale(
                self.load_list(identity, namespace, Read::Current),
                self.list_stale(identity, namespace),
            )
            .await
    }

    /// Returns the services that the gateway knows of, which may not be all.
    pub(crate) fn known_services(&self, namespace: &str) -> Vec<ServiceName> {
        self.known.lock().existing(namespace)
    }

    pub(super) async fn load_list(
        &self,
        identity: &Identity,
        namespace: &str,
        read: Read,
    ) -> Result<Vec<ServiceName>, Refusal> {
        // Use a single query, because services that are added or removed between queries would shift the page
        // offsets.
        let query = Query::List { namespace: namespace.to_owned(), group: None, skip: 0, limit: COUNT_MAX };
        let (reply, origin) = self.group.read(identity, &query, read).await?;
        let ServiceList { services, .. } = parse_reply(&reply)?;
        if nacos_rules::check_namespace(namespace).is_ok() {
            self.known.lock().store_list(namespace.to_owned(), services.clone(), origin, self.group.now());
        }
        Ok(services)
    }

    async fn list_stale(&self, identity: &Identity, namespace: &str) -> Result<Vec<ServiceName>, Refusal> {
        self.group.authorize(identity, namespace, false)?;
        let cached = || {
            let floor = self.group.floor();
            self.known.lock().list(floor, namespace)
        };
        unless_forbidden(
            self.load_list(identity, namespace, Read::Stale { is_optional: cached().is_some() }).await,
        )?;
        cached().ok_or_else(|| self.group.unknown())
    }

    /// Returns the namespaces that contain a service.
    pub(crate) async fn namespaces(&self, identity: &Identity) -> Result<Vec<String>, Refusal> {
        let mut namespaces: BTreeSet<String> = self.query(identity, &Query::Namespaces).await?;
        let known = self.known.lock();
        let unconfirmed = known
            .overlay
            .namespaces()
            .filter(|namespace| self.group.authorize(identity, namespace, false).is_ok());
        namespaces.extend(unconfirmed.cloned());
        Ok(namespaces.into_iter().collect())
    }

    /// Returns a page of services with persistent instances, starting after `after`, with the cursor for the
    /// next page.
    pub(crate) async fn persistent_services(&self, after: Option<ServiceName>) -> Result<Services, Refusal> {
        parse_reply(
            &self.group.read(&self.gateway_identity, &Query::Persistent { after }, Read::Current).await?.0,
        )
    }

    /// Subscribes a client, and returns the current view. One push always follows, because some clients let a
    /// delayed response overwrite a newer push.
    pub(crate) async fn subscribe(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        service: &ServiceName,
        clusters: &str,
    ) -> Result<ConsumerView, Refusal> {
        // The data for pushes is read with the gateway's own identity, so check the client's permission here.
        self.group.authorize(identity, &service.namespace, false)?;
        connection.subscribe(service, clusters);
        let info = ListenerInfo::new(&connection.profile(), "");
        self.listener_index.insert(
            service,
            connection.local_id(),
            Listener::Connection(connection.clone()),
            info,
        );
        let view = match self.view_for(identity, service, &connection.profile().labels.ip).await {
            Ok(view) => view,
            Err(refusal) => {
                self.unsubscribe(connection, service);
                return Err(refusal);
            }
        };
        connection.schedule_push(Subject::Service(service.clone()), FIRST_PUSH_DELAY_MS);
        if connection.closed().is_cancelled() {
            self.unsubscribe(connection, service);
        }
        Ok(view)
    }

    pub(crate) fn unsubscribe(&self, connection: &Connection, service: &ServiceName) {
        connection.unsubscribe(service);
        self.listener_index.remove(service, connection.local_id());
    }
}
