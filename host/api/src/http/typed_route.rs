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
use serde_json::Value;
use std::collections::BTreeMap;
use tonic::codegen::http::uri::PathAndQuery;

const DESCRIBE: &[u8] = br#"{"method":"$describe"}"#;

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
        if refused.reason() != reason::KEY_REQUIRED {
            return Err(refused);
        }
        let request = request.strip_prefix("\u{feff}".as_bytes()).unwrap_or(request);
        let request: Value = serde_json::from_slice(request).unwrap_or_default();
        let Some(method) = request["method"].as_str() else { return Err(refused) };
        let key =
            routing_key(&self.description(caller, group).await?, method, &request["args"]).ok_or(refused)?;
        Ok(v1::Route { key: key.into(), before: false })
    }

    /// Null if the plugin is not typed.
    async fn description(&self, caller: &Caller, group: &str) -> Result<Value, Refused> {
        let query = v1::QueryRequest {
            group: group.to_owned(),
            request: Bytes::from_static(DESCRIBE),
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
            Some(Outcome::Reply(json)) => serde_json::from_slice(&json).unwrap_or_default(),
            _ => Value::Null,
        })
    }
}

/// None if no method declares a key. A malformed call gets the empty key, so that the plugin can reject it.
fn routing_key(description: &Value, method: &str, args: &Value) -> Option<String> {
    let methods =
        ["commands", "queries"].into_iter().filter_map(|kind| description[kind].as_object()).flatten();
    let declared: BTreeMap<_, _> =
        methods.filter_map(|(name, method)| Some((name.as_str(), method["routingKey"].as_str()?))).collect();
    let key = declared.get(method).and_then(|argument| args[argument].as_str());
    (!declared.is_empty()).then(|| key.unwrap_or_default().to_owned())
}
