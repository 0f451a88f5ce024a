//! Derives the routing key of a typed plugin's request, as generated clients do. See `docs/reference/typed.md`.

use super::{
    Http,
    caller::Caller,
    commands::{QUERY, decode},
    leaders::Repeat,
    refused::Refused,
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
use tonic::codegen::http::uri::PathAndQuery;

impl Http {
    /// Returns the route with which to repeat a request that was refused for lack of a routing key.
    ///
    /// Commands are otherwise opaque, so the request is read only after that refusal, which is returned unless the
    /// plugin declares routing keys.
    pub(super) async fn declared_route(
        &self,
        caller: &Caller,
        group: &str,
        request: &[u8],
        refused: Refused,
    ) -> Result<v1::Route, Refused> {
        if refused.reason() != reason::KEY_REQUIRED || !is_typed(request) {
            return Err(refused);
        }
        let description = self.description(caller, group).await?;
        let key = description.and_then(|description| routing_key(&description, request)).ok_or(refused)?;
        Ok(v1::Route { key: key.into(), before: false })
    }

    /// `None` if the plugin is not typed.
    async fn description(&self, caller: &Caller, group: &str) -> Result<Option<Description>, Refused> {
        let query = v1::QueryRequest {
            group: group.to_owned(),
            request: Bytes::from_static(DESCRIBE_QUERY),
            consistency: v1::Consistency::Local.into(),
            route: Some(v1::Route::default()),
            max_staleness_ms: 0,
        };
        // A client would be redirected back and forth between this range and that of its key.
        let mut caller = caller.clone();
        caller.redirect = None;
        let path = PathAndQuery::from_static(QUERY);
        let response = self.ask(&caller, Repeat::Harmless, &path, query.encode_to_vec().into()).await?;
        Ok(match decode::<v1::QueryResponse>(response)?.outcome.and_then(|outcome| outcome.result) {
            Some(Outcome::Reply(json)) => Description::parse(&json).ok(),
            _ => None,
        })
    }
}
