//! A mock group whose commands fail on request, for testing how clients handle failures that a real node
//! produces only by chance.

use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use quorate_proto::{
    errors::{self, ErrorKind, StatusCode},
    v1::{self, commands_server, submit_stream_response::Result as Answered},
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};
use tokio::{net::TcpListener, sync::Notify};
use tonic::{
    Request, Response, Status, Streaming,
    transport::{Server, server::TcpIncoming},
};

/// A mock of the `Commands` service, in which a command's text selects its outcome: `full` is refused as
/// overloaded, `lost` has an unknown outcome, and `large` is too large. Any other command is echoed. The
/// reply to `held`, and all later ones, wait for `release_held`.
#[derive(Clone, Default)]
pub struct ScriptedGroup {
    accepted: Arc<Mutex<Vec<String>>>,
    held: Arc<HoldSignals>,
}

/// Synchronizes a test with the command `held`.
#[derive(Default)]
struct HoldSignals {
    arrived: Notify,
    released: Notify,
}

impl ScriptedGroup {
    /// Starts a server that runs until the Tokio runtime shuts down. Returns the group and the server's
    /// address.
    ///
    /// # Panics
    /// If there is no free port.
    pub async fn serve() -> (Self, String) {
        let group = Self::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let server = Server::builder()
            .add_service(commands_server::CommandsServer::new(group.clone()))
            .serve_with_incoming(TcpIncoming::from(listener));
        tokio::spawn(server);
        (group, address)
    }

    /// Returns the commands that the group has accepted, in order.
    ///
    /// # Panics
    /// If the lock is poisoned.
    #[must_use]
    pub fn accepted(&self) -> Vec<String> {
        self.accepted.lock().expect("the lock is not poisoned").clone()
    }

    /// Waits for the command `held` to arrive, and then releases its reply.
    pub async fn release_held(&self) {
        self.held.arrived.notified().await;
        self.held.released.notify_one();
    }

    fn submit(&self, command: Bytes, has_failed: &mut bool) -> Answered {
        let kind = match &command[..] {
            _ if *has_failed => errors::BEHIND_FAILURE,
            b"full" => errors::OVERLOADED,
            b"large" => errors::COMMAND_TOO_LARGE,
            text => {
                self.accepted
                    .lock()
                    .expect("the lock is not poisoned")
                    .push(String::from_utf8_lossy(text).into_owned());
                if text != b"lost" {
                    let result = Some(v1::outcome::Result::Reply(command));
                    let outcome = Some(v1::Outcome { result, fuel: 5 });
                    let position = Some(v1::Position::default());
                    return Answered::Applied(v1::SubmitResponse { position, outcome, repeated: false });
                }
                errors::OUTCOME_UNKNOWN
            }
        };
        // An invalid command does not fail the commands after it.
        *has_failed |= kind.code != Some(StatusCode::INVALID_ARGUMENT);
        Answered::Failure(failure(kind))
    }
}

fn failure(kind: &ErrorKind) -> v1::Failure {
    let code = kind.code.and_then(|code| u32::try_from(code.number).ok());
    v1::Failure {
        code: code.unwrap_or_default(),
        message: kind.meaning.to_owned(),
        reason: kind.reason.to_owned(),
        metadata: HashMap::new(),
    }
}

/// Returns the error for the methods that this mock does not implement.
fn unsupported<T>() -> Result<T, Status> {
    Err(Status::unimplemented("this mock only implements SubmitStream"))
}

#[tonic::async_trait]
impl commands_server::Commands for ScriptedGroup {
    type SubmitStreamStream = BoxStream<'static, Result<v1::SubmitStreamResponse, Status>>;
    type LiveQueryStream = BoxStream<'static, Result<v1::LiveQueryResponse, Status>>;
    type WatchStream = BoxStream<'static, Result<v1::WatchResponse, Status>>;
    type BatchStream = BoxStream<'static, Result<v1::BatchResponse, Status>>;

    async fn submit_stream(
        &self,
        requests: Request<Streaming<v1::SubmitStreamRequest>>,
    ) -> Result<Response<Self::SubmitStreamStream>, Status> {
        let (group, mut has_failed) = (self.clone(), false);
        let responses = requests.into_inner().then(move |request| {
            let is_held = request.as_ref().is_ok_and(|request| request.command == "held");
            let response = request.map(|v1::SubmitStreamRequest { sequence, command, .. }| {
                let result = Some(group.submit(command, &mut has_failed));
                v1::SubmitStreamResponse { sequence, result }
            });
            let held = group.held.clone();
            async move {
                if is_held {
                    held.arrived.notify_one();
                    held.released.notified().await;
                }
                response
            }
        });
        Ok(Response::new(responses.boxed()))
    }

    async fn batch(
        &self,
        _: Request<Streaming<v1::BatchRequest>>,
    ) -> Result<Response<Self::BatchStream>, Status> {
        unsupported()
    }

    async fn submit(&self, _: Request<v1::SubmitRequest>) -> Result<Response<v1::SubmitResponse>, Status> {
        unsupported()
    }

    async fn open_session(
        &self,
        _: Request<v1::OpenSessionRequest>,
    ) -> Result<Response<v1::OpenSessionResponse>, Status> {
        unsupported()
    }

    async fn keep_session(
        &self,
        _: Request<v1::KeepSessionRequest>,
    ) -> Result<Response<v1::KeepSessionResponse>, Status> {
        unsupported()
    }

    async fn close_session(
        &self,
        _: Request<v1::CloseSessionRequest>,
    ) -> Result<Response<v1::CloseSessionResponse>, Status> {
        unsupported()
    }

    async fn query(&self, _: Request<v1::QueryRequest>) -> Result<Response<v1::QueryResponse>, Status> {
        unsupported()
    }

    async fn live_query(
        &self,
        _: Request<v1::LiveQueryRequest>,
    ) -> Result<Response<Self::LiveQueryStream>, Status> {
        unsupported()
    }

    async fn watch(&self, _: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        unsupported()
    }
}
