//! A live query's answers as server-sent events.

use super::{
    HttpApi, body,
    caller::HttpCaller,
    error::HttpError,
    events::{KEEP_ALIVE_COMMENT, format_event, stream_response},
    forwarding::RetryPolicy,
    methods::METHODS,
    query_string,
    raw::Callee,
    response::HttpResponse,
    route::{self, route},
};
use prost::Message;
use quorate_proto::v1;
use tonic::{
    body::Body,
    codegen::http::{StatusCode, request::Parts, uri::PathAndQuery},
};

impl HttpApi {
    pub(super) async fn live_query(
        &self,
        group: String,
        parts: &Parts,
        body: Body,
    ) -> Result<HttpResponse, HttpError> {
        let caller = HttpCaller::from_parts(parts, &self.node.config, None)?;
        if query_string(parts).iter().any(|(name, _)| !route::PARAMETERS.contains(&name.as_str())) {
            let detail = "the supported parameters are `key`, `key_hex` and `before`";
            return Err(HttpError::invalid(StatusCode::BAD_REQUEST, "the query string", detail));
        }
        let route = route(parts)?;
        let request = body::read_message(body, true, caller.deadline).await?;
        let mut message = v1::LiveQueryRequest { group, request, route };
        let open = |callee: Callee, request| {
            callee.server_streaming(request, PathAndQuery::from_static("/quorate.v1.Commands/LiveQuery"))
        };
        let messages = loop {
            let encoded = message.encode_to_vec().into();
            match self.follow_leader(&caller, RetryPolicy::Idempotent, encoded, open).await {
                Err(error) if message.route.is_none() => {
                    message.route =
                        Some(self.declared_route(&caller, &message.group, &message.request, error).await?);
                }
                messages => break messages?,
            }
        };
        Ok(stream_response(messages, |bytes| {
            Ok(match v1::LiveQueryResponse::decode(bytes)?.answer {
                Some(answer) => format_event(
                    "answer",
                    None,
                    &METHODS.message_to_json("quorate.v1.QueryResponse", &answer),
                ),
                None => KEEP_ALIVE_COMMENT.to_owned(),
            })
        }))
    }
}
