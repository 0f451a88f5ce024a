//! Serves the Nacos gRPC protocol: unary requests, and the stream for connection setup and pushes.

mod configs;
mod instances;
pub(crate) mod payload;
mod push;

pub(crate) use configs::{config_name, lookup_name, parse_config_metadata, unchecked_name};

use crate::callers::Caller;
use crate::connections::{Connection, PushSender};
use crate::fields::Fields;
use crate::gateway::Gateway;
use crate::metrics::Protocol;
use crate::profile;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::Identity;
use crate::wire::{Metadata, Payload, bi_request_stream_server::BiRequestStream, request_server::Request};
use nacos_rules::listeners::Profile;
use payload::{error_response, refusal_response, server_request, success_response};
use push::run_push_loop;
use serde_json::{Value, json};
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};

/// The number of messages buffered for a client that reads slowly.
const UNREAD_MESSAGES_MAX: usize = 64;
/// The metrics label of a request that reached no handler.
const UNKNOWN_OPERATION: &str = "unknown";

/// Implements both Nacos gRPC services, on the same `Gateway` state as the HTTP server.
#[derive(Clone, Debug)]
pub(crate) struct GrpcService(pub(crate) Arc<Gateway>);

/// A unary request, with the connection that it arrived on.
#[derive(Clone, Copy, Debug)]
struct GrpcRequest<'request> {
    gateway: &'request Gateway,
    connection: &'request Arc<Connection>,
    /// The envelope, which contains the request's headers.
    metadata: Option<&'request Metadata>,
    fields: Fields<'request>,
    /// Why the request was refused, for the metrics.
    refused: &'request OnceLock<RefusalKind>,
}

impl GrpcRequest<'_> {
    fn header(&self, name: &str) -> Option<&str> {
        let header = self.metadata.and_then(|metadata| metadata.headers.get(name));
        header.map(String::as_str).or_else(|| self.fields.object("headers").optional_text(name))
    }

    /// Returns the client's description of itself, which selects its gray (canary) releases. A tag in the
    /// request's headers overrides the connection's tag.
    fn profile(&self) -> Arc<Profile> {
        let mut profile = self.connection.profile();
        if let Some(tag) = self.header(profile::TAG_LABEL).filter(|tag| !tag.is_empty()) {
            Arc::make_mut(&mut profile).labels.tag = profile::sanitize(tag);
        }
        profile
    }

    /// Authenticates the request. Its identity also becomes that of the whole connection.
    async fn identity(&self) -> Result<Arc<Identity>, Refusal> {
        let identity = self.gateway.callers.authenticate(self.header("accessToken")).await?;
        self.connection.set_identity(&identity);
        Ok(identity)
    }

    /// Authenticates the request, and charges it to the limits of `namespace`.
    async fn admit(&self, namespace: &str) -> Result<Arc<Identity>, Refusal> {
        let identity = self.identity().await?;
        self.gateway.admit_call(&identity, namespace, self.connection)?;
        Ok(identity)
    }

    fn refuse(&self, name: &str, refusal: &Refusal, fields: Value) -> Payload {
        self.refused.set(refusal.kind).ok();
        refusal_response(name, refusal, fields)
    }

    async fn caller(&self, namespace: &str) -> Result<Caller, Refusal> {
        let user = self.fields.object("additionMap").text("src_user").to_owned();
        let ip = self.connection.remote().ip().to_string();
        Ok(Caller { identity: self.admit(namespace).await?, user, ip })
    }
}

/// Returns the connection that a request arrived on. Fails if the connection exceeded the connection limit.
fn connection<Message>(request: &tonic::Request<Message>) -> Result<Arc<Connection>, Status> {
    let connection = request.extensions().get::<Arc<Connection>>().cloned();
    let connection = connection.ok_or_else(|| Status::internal("the connection has no client"))?;
    if let Some(refusal) = connection.refusal() {
        // Clients log this status, and try the next server in their list.
        return Err(Status::resource_exhausted(&*refusal.message));
    }
    Ok(connection)
}

/// Decodes a payload into its type name and JSON fields.
pub(crate) fn decode_payload(payload: &Payload) -> Result<(&str, Value), Refusal> {
    let name = payload.metadata.as_ref().map_or_default(|metadata| metadata.r#type.as_str());
    let body = payload.body.as_ref().map_or_default(|body| &body.value[..]);
    let fields = if body.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(body) };
    let fields = fields
        .map_err(|error| RefusalKind::Invalid.with_message(format!("failed to parse {name}: {error}")))?;
    Ok((name, fields))
}

#[tonic::async_trait]
impl Request for GrpcService {
    async fn request(&self, request: tonic::Request<Payload>) -> Result<Response<Payload>, Status> {
        let connection = connection(&request)?;
        connection.record_contact();
        let payload = request.into_inner();
        let (started, refused) = (Instant::now(), OnceLock::new());
        let (operation, response) = match decode_payload(&payload) {
            Ok((name, fields)) => {
                let metadata = payload.metadata.as_ref();
                let call = GrpcRequest {
                    gateway: &self.0,
                    connection: &connection,
                    metadata,
                    fields: Fields(&fields),
                    refused: &refused,
                };
                dispatch(call, name).await
            }
            Err(refusal) => {
                refused.set(refusal.kind).ok();
                (Some(UNKNOWN_OPERATION), error_response(502, &refusal.message))
            }
        };
        if let Some(operation) = operation {
            self.0.metrics.record_request(
                Protocol::Grpc,
                operation,
                refused.get().copied(),
                started.elapsed(),
            );
        }
        Ok(Response::new(response))
    }
}

/// Dispatches a unary request by its type name, and returns its metrics label (none for a probe) and response.
async fn dispatch(call: GrpcRequest<'_>, name: &str) -> (Option<&'static str>, Payload) {
    let fail = |kind, code, message: &str| {
        call.refused.set(kind).ok();
        (Some(UNKNOWN_OPERATION), error_response(code, message))
    };
    let connection = call.connection;
    match name {
        "ServerCheckRequest" => {
            let fields = json!({ "connectionId": connection.id(), "supportAbilityNegotiation": true });
            return (None, success_response("ServerCheckResponse", fields));
        }
        "HealthCheckRequest" => return (None, success_response("HealthCheckResponse", json!({}))),
        _ => {}
    }
    if !connection.setup_done().await {
        return fail(RefusalKind::Unavailable, 301, "Connection is unregistered.");
    }
    if let Err(refusal) = call.fields.check() {
        return fail(refusal.kind, refusal.kind.codes().grpc, &refusal.message);
    }
    // Boxed, so that each request allocates only the state of its own handler.
    match name {
        "ConfigQueryRequest" => (Some("ConfigQueryRequest"), Box::pin(call.query_config()).await),
        "ConfigPublishRequest" => (Some("ConfigPublishRequest"), Box::pin(call.publish_config()).await),
        "ConfigRemoveRequest" => (Some("ConfigRemoveRequest"), Box::pin(call.remove_config()).await),
        "ConfigBatchListenRequest" => {
            (Some("ConfigBatchListenRequest"), Box::pin(call.listen_to_configs()).await)
        }
        "InstanceRequest" => (Some("InstanceRequest"), Box::pin(call.change_instance()).await),
        "PersistentInstanceRequest" => {
            (Some("PersistentInstanceRequest"), Box::pin(call.change_persistent_instance()).await)
        }
        "BatchInstanceRequest" => (Some("BatchInstanceRequest"), Box::pin(call.change_instances()).await),
        "SubscribeServiceRequest" => (Some("SubscribeServiceRequest"), Box::pin(call.subscribe()).await),
        "ServiceQueryRequest" => (Some("ServiceQueryRequest"), Box::pin(call.query_service()).await),
        "ServiceListRequest" => (Some("ServiceListRequest"), Box::pin(call.list_services()).await),
        _ => fail(RefusalKind::Unsupported, 302, &format!("{name} is not supported")),
    }
}

#[tonic::async_trait]
impl BiRequestStream for GrpcService {
    type requestBiStreamStream = ReceiverStream<Result<Payload, Status>>;

    async fn request_bi_stream(
        &self,
        request: tonic::Request<Streaming<Payload>>,
    ) -> Result<Response<Self::requestBiStreamStream>, Status> {
        let connection = connection(&request)?;
        let (stream, receiver) = mpsc::channel(UNREAD_MESSAGES_MAX);
        tokio::spawn(read_stream(self.0.clone(), connection, stream, request.into_inner()));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// Processes the messages on a client's stream: the connection setup, and acknowledgments of pushes.
async fn read_stream(
    gateway: Arc<Gateway>,
    connection: Arc<Connection>,
    stream: PushSender,
    mut messages: Streaming<Payload>,
) {
    while let Ok(Some(payload)) = messages.message().await {
        connection.record_contact();
        let Ok((name, fields)) = decode_payload(&payload) else { continue };
        if name != "ConnectionSetupRequest" {
            // Clients acknowledge with arbitrary message types, so only the request ID is checked.
            if fields["resultCode"] == 200
                && let Ok(request_id) = Fields(&fields).text("requestId").parse()
                && let Some((subject, latency)) = connection.acknowledge_push(request_id)
            {
                gateway.metrics.record_push_acknowledged(subject.kind(), latency);
            }
            continue;
        }
        tracing::debug!(
            client = connection.id(),
            version = Fields(&fields).text("clientVersion"),
            "connected"
        );
        let reported_ip = payload.metadata.as_ref().map_or("", |metadata| &metadata.client_ip);
        connection.set_profile(profile::from_setup(Fields(&fields), reported_ip, connection.remote()));
        if connection.add_stream(stream.clone()) {
            tokio::spawn(run_push_loop(gateway.clone(), connection.clone()));
        }
        // A client whose setup request had no `abilityTable` (its list of supported features) treats a
        // `SetupAckRequest` as an error.
        if fields["abilityTable"].is_object() {
            let abilities = json!({ "abilityTable": { "supportPersistentInstanceByGrpc": true } });
            let _ = stream.send(Ok(server_request("SetupAckRequest", "setup", abilities))).await;
        }
    }
    connection.remove_stream(&stream);
}
