//! Derives the routing key of a typed plugin's request, as generated clients do. See `docs/reference/typed.md`.

use super::{
    HttpApi,
    caller::HttpCaller,
    commands::{QUERY_PATH, decode},
    error::HttpError,
    forwarding::RetryPolicy,
};
use bytes::Bytes;
use prost::Message;
use quorate_proto::{
    reason,
    v1::{self, outcome::Result as Outcome},
};
use quorate_schema::{
    DESCRIBE_QUERY, Description,
    request::{is_typed, routing_key},
};
use quorate_types::{GroupId, Level, PluginDigest};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tonic::codegen::http::{StatusCode, uri::PathAndQuery};

/// How long a description is reused. During an upgrade, a replica may describe another version than the catalog names.
const DESCRIPTION_LIFETIME: Duration = Duration::from_secs(10);
/// The maximum number of cached descriptions.
const DESCRIPTIONS_MAX: usize = 256;

/// Recent descriptions, by group and plugin; `None` for a plugin that is not typed.
#[derive(Default)]
pub(super) struct Descriptions(Mutex<HashMap<Key, Cached>>);

/// The flag marks the entries for callers with a JWT, so that end users never affect the requests of tokens.
type Key = (GroupId, PluginDigest, bool);
type Cached = (Instant, Option<Arc<Description>>);

impl Descriptions {
    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Cached>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpApi {
    /// Returns the route of a command with an idempotency key. The route selects the record of the stored
    /// outcome, so a retry must have the same route whether or not the group is sharded.
    pub(super) async fn route_for_keyed_command(
        &self,
        caller: &HttpCaller,
        group: &str,
        request: &[u8],
    ) -> Result<Option<v1::Route>, HttpError> {
        // A node of an earlier release would send a retry without the route, and run the command again.
        let state = self.node.placement.state().filter(|state| state.level() >= Level::RELEASE_0_4);
        if state.is_none() || !is_typed(request) {
            return Ok(None);
        }
        self.derive_route(caller, group, request).await
    }

    /// Returns the route with which to repeat a request that was refused for lack of a routing key.
    ///
    /// Commands are otherwise opaque, so the request is read only after that refusal, which is returned unless the
    /// plugin declares routing keys.
    pub(super) async fn declared_route(
        &self,
        caller: &HttpCaller,
        group: &str,
        request: &[u8],
        refused: HttpError,
    ) -> Result<v1::Route, HttpError> {
        if refused.reason() != reason::KEY_REQUIRED || !is_typed(request) {
            return Err(refused);
        }
        self.derive_route(caller, group, request).await?.ok_or(refused)
    }

    async fn derive_route(
        &self,
        caller: &HttpCaller,
        group: &str,
        request: &[u8],
    ) -> Result<Option<v1::Route>, HttpError> {
        let has_jwt = caller.has_jwt();
        let id = self.node.placement.state().zip(group.parse().ok()).and_then(|(state, name)| {
            state.record_named(&name).map(|record| (record.id, record.digest, has_jwt))
        });
        let is_fresh = |(fetched_at, _): &Cached| fetched_at.elapsed() < DESCRIPTION_LIFETIME;
        let cached = id.and_then(|id| self.descriptions.lock().get(&id).cloned()).filter(is_fresh);
        let description = if let Some((_, description)) = cached {
            description
        } else {
            let description = self.description(caller, group).await?.map(Arc::new);
            let mut cache = self.descriptions.lock();
            cache.retain(|_, cached| is_fresh(cached));
            // A plugin may reject one user, which says nothing about the others.
            let is_shareable = description.is_some() || !has_jwt;
            if let Some(id) = id.filter(|_| is_shareable && cache.len() < DESCRIPTIONS_MAX) {
                cache.insert(id, (Instant::now(), description.clone()));
            }
            description
        };
        let key = description.and_then(|description| routing_key(&description, request));
        Ok(key.map(|key| v1::Route { key: key.into(), before: false }))
    }

    /// Queries the plugin for its description. Returns `None` if the plugin is not typed.
    async fn description(&self, caller: &HttpCaller, group: &str) -> Result<Option<Description>, HttpError> {
        let query = v1::QueryRequest {
            group: group.to_owned(),
            request: Bytes::from_static(DESCRIBE_QUERY),
            consistency: v1::Consistency::Local.into(),
            route: Some(v1::Route::default()),
            max_staleness_ms: 0,
        };
        // Disable redirects, or the client would bounce between this query's range and the range of its key.
        let mut caller = caller.clone();
        caller.redirect_path = None;
        let path = PathAndQuery::from_static(QUERY_PATH);
        let response =
            self.call_leader(&caller, RetryPolicy::Idempotent, &path, query.encode_to_vec().into()).await?;
        Ok(match decode::<v1::QueryResponse>(response)?.outcome.and_then(|outcome| outcome.result) {
            Some(Outcome::Reply(json)) => Description::parse(&json).ok(),
            // On a busy node, the query may time out. That must not be mistaken for a plugin without a
            // description.
            Some(Outcome::Trapped(trap)) if trap.kind() == v1::TrapKind::Watchdog => {
                let detail = "the plugin did not describe itself in time";
                return Err(HttpError::invalid(StatusCode::SERVICE_UNAVAILABLE, "the routing key", detail));
            }
            _ => None,
        })
    }
}
