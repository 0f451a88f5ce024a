//! Implements the `quorate.v1.Endpoints` service, which streams calls to a worker and validates its results.

use crate::{
    ApiError, api::Api, api_request::impl_api_request, auth::AuthContext, gate::ShutdownGate,
    service::service, validate,
};
use bytes::Bytes;
use quorate_catalog::AnyResource;
use quorate_proto::{
    endpoints::{ANSWER_BYTES_MAX, ENDPOINT_CONCURRENCY_MAX},
    entry::{MessageOutcome, OutcomeKind},
    v1::{
        self,
        endpoint_result::Outcome,
        endpoints_server::{Endpoints, EndpointsServer},
        serve_endpoint_request::Message,
    },
};
use quorate_runtime::{Call, CallResult, RegisteredWorker};
use quorate_tls::ConnectionInfo;
use quorate_types::Destination;
use std::time::Duration;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// The size above which a worker's message is not even read, in bytes.
const REQUEST_BYTES_MAX: usize = 2 * ANSWER_BYTES_MAX;

type Requests = Streaming<v1::ServeEndpointRequest>;
type ResponseItem = Result<v1::ServeEndpointResponse, Status>;

// The handler authorizes the endpoint, because the first message names it.
impl_api_request! {
    Requests => ServeEndpoint;
}

pub(super) fn service(api: Api) -> EndpointsServer<Api> {
    EndpointsServer::new(api).max_decoding_message_size(REQUEST_BYTES_MAX)
}

service!(
    impl Endpoints for Api {
        type ServeStream = ReceiverStream<ResponseItem>;

        async fn serve(&self, request: Request<Requests>) -> Result<Response<Self::ServeStream>, Status> {
            let connection = request.extensions().get::<ConnectionInfo>().cloned();
            self.handle_with_auth(request, |mut requests, deadline, auth| async move {
                let gate = self.gate.with_revocation(auth.revoked());
                let first = tokio::select! {
                    first = timeout(deadline.remaining(), requests.message()) => first,
                    error = gate.closed() => return Err(error),
                };
                let Ok(Ok(Some(v1::ServeEndpointRequest { message: Some(Message::Registration(first)) }))) =
                    first
                else {
                    return Err(validate::invalid("registration", "it must be the first message of the stream"));
                };
                let (tenant, name, concurrency) = registration(&first)?;
                auth.authorize_tenant("name", tenant)?;
                let (slot, tasks, _) = self.node.quotas.admit_watch(tenant, connection.as_ref())?;
                let guards = (slot, gate.enter()?);
                let worker = self.node.endpoints.register(tenant, name, concurrency);
                // With room for the confirmation and all calls, a worker that does not read still times out.
                let (sender, receiver) = mpsc::channel(concurrency + 1);
                tasks.spawn(async move {
                    let _guards = guards;
                    if let Err(error) = exchange(worker, requests, &sender, &auth, &gate).await {
                        gate.send(&sender, Err(error)).await;
                    }
                });
                Ok(ReceiverStream::new(receiver))
            })
            .await
        }
    }
);

/// Sends calls and receives results, until the worker leaves or the gate closes. Each message is authorized, because
/// the gate notices a revocation only after a delay, in which a deleted tenant's name could be reused.
async fn exchange(
    mut worker: RegisteredWorker,
    mut requests: Requests,
    sender: &mpsc::Sender<ResponseItem>,
    auth: &AuthContext,
    gate: &ShutdownGate,
) -> Result<(), ApiError> {
    let mut is_open = gate.send(sender, Ok(v1::ServeEndpointResponse { call: None })).await;
    while is_open {
        tokio::select! {
            next = worker.next() => {
                let (sequence, call) = next?;
                auth.authorize(AnyResource)?;
                is_open = gate.send(sender, Ok(response(sequence, call))).await;
            }
            request = requests.message() => {
                let request = request.map_err(|status| validate::invalid("result", status.message()))?;
                let Some(request) = request else { break };
                auth.authorize(AnyResource)?;
                let (sequence, result) = result(request)?;
                worker.complete(sequence, result)?;
            }
            error = gate.closed() => return Err(error),
            () = sender.closed() => break,
        }
    }
    Ok(())
}

/// Returns the tenant, the endpoint's name and the concurrency.
fn registration(message: &v1::EndpointRegistration) -> Result<(&str, &str, usize), ApiError> {
    // An endpoint's full name has the form of a group's.
    let Ok(Destination::Group { tenant: Some(tenant), name }) = Destination::parse(&message.name) else {
        return Err(validate::invalid("name", "it must be TENANT/NAME"));
    };
    if !(1..=ENDPOINT_CONCURRENCY_MAX).contains(&message.concurrency) {
        return Err(validate::invalid(
            "concurrency",
            format!("must be from 1 to {ENDPOINT_CONCURRENCY_MAX}"),
        ));
    }
    Ok((tenant, name, message.concurrency as usize))
}

fn response(sequence: u64, call: Call) -> v1::ServeEndpointResponse {
    let call = v1::EndpointCall {
        sequence,
        idempotency_key: call.message.idempotency_key(&call.sender),
        sender: call.sender.to_string(),
        key: call.message.sent.key,
        command: call.message.sent.command,
        failures: call.failures,
        failing_for_ms: u64::try_from(call.failing_for.as_millis()).unwrap_or(u64::MAX),
    };
    v1::ServeEndpointResponse { call: Some(call) }
}

fn result(request: v1::ServeEndpointRequest) -> Result<(u64, CallResult), ApiError> {
    let Some(Message::Result(v1::EndpointResult { sequence, outcome: Some(outcome) })) = request.message
    else {
        return Err(validate::invalid(
            "result",
            "every message after the first must be a result with an outcome",
        ));
    };
    let (kind, payload) = match outcome {
        Outcome::Reply(reply) => (OutcomeKind::Reply, reply),
        Outcome::Rejection(rejection) => (OutcomeKind::Rejection, rejection),
        Outcome::Unknown(true) => (OutcomeKind::Unknown, Bytes::new()),
        Outcome::Unknown(false) => return Err(validate::invalid("unknown", "must be true or omitted")),
        Outcome::RetryAfterMs(delay_ms) => {
            return Ok((sequence, CallResult::RetryAfter(Duration::from_millis(delay_ms.into()))));
        }
    };
    if payload.len() > ANSWER_BYTES_MAX {
        let detail = format!("it has {} bytes, but the limit is {ANSWER_BYTES_MAX}", payload.len());
        return Err(validate::invalid(kind.name(), detail));
    }
    // The payload is copied, because it may be a slice of a larger buffer.
    let outcome = MessageOutcome { kind: kind.into(), payload: Bytes::copy_from_slice(&payload) };
    Ok((sequence, CallResult::Outcome(outcome)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_a_worker_are_validated() {
        let registers = |name: &str, concurrency| {
            registration(&v1::EndpointRegistration { name: name.to_owned(), concurrency }).is_ok()
        };
        assert!(registers("acme/pay", ENDPOINT_CONCURRENCY_MAX));
        assert!(!registers("acme/pay", 0) && !registers("acme/pay", ENDPOINT_CONCURRENCY_MAX + 1));
        assert!(["", "pay", "/pay", "endpoint:pay", "acme/pay:1"].iter().all(|name| !registers(name, 1)));
        for (outcome, is_valid) in [
            (Some(Outcome::Reply(vec![0; ANSWER_BYTES_MAX].into())), true),
            (Some(Outcome::Reply(vec![0; ANSWER_BYTES_MAX + 1].into())), false),
            (Some(Outcome::Rejection(vec![0; ANSWER_BYTES_MAX + 1].into())), false),
            (Some(Outcome::Unknown(false)), false),
            (None, false),
        ] {
            let message = Some(Message::Result(v1::EndpointResult { sequence: 1, outcome }));
            assert_eq!(result(v1::ServeEndpointRequest { message }).is_ok(), is_valid);
        }
    }
}
