//! Implements the `quorate.v1.Commands` service: commands, sessions, queries and watches.

use super::{api::Api, asks::asks, batch, convert, idempotency, submit_stream, validate, watch};
use quorate_consensus::Command;
use quorate_proto::v1;
use quorate_tls::ConnectionInfo;
use tonic::{Request, Response, Status, Streaming};

asks! {
    // The handlers authorize these requests: routing accepts only a name returned by
    // `AuthContext::authorize_group`.
    v1::SubmitRequest => Submit;
    Streaming<v1::SubmitStreamRequest> => SubmitStream;
    Streaming<v1::BatchRequest> => Batch;
    v1::OpenSessionRequest => OpenSession;
    v1::KeepSessionRequest => KeepSession;
    v1::CloseSessionRequest => CloseSession;
    v1::QueryRequest => Query;
    v1::WatchRequest => Watch;
}

#[tonic::async_trait]
impl v1::commands_server::Commands for Api {
    async fn submit(
        &self,
        request: Request<v1::SubmitRequest>,
    ) -> Result<Response<v1::SubmitResponse>, Status> {
        let key = idempotency::key(request.metadata().as_ref(), &request.get_ref().idempotency_key);
        self.answer_to(request, |request, deadline, asker| async move {
            let command = validate::command(request.command, request.ticket, &key?, request.route)?;
            let group = asker.may_group("group", &request.group)?;
            let command = command.with_caller(asker.identity()?);
            Ok(convert::submitted(self.node.routing.submit(&group, command, deadline).await?))
        })
        .await
    }

    async fn open_session(
        &self,
        request: Request<v1::OpenSessionRequest>,
    ) -> Result<Response<v1::OpenSessionResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let v1::OpenSessionRequest { group, timeout_ms } = request;
            let group = asker.destination(&group, deadline).await?.for_new_session()?;
            let opened = self.node.requests.open_session(group, timeout_ms, deadline).await?;
            convert::opened_session(opened.outcome)
        })
        .await
    }

    async fn keep_session(
        &self,
        request: Request<v1::KeepSessionRequest>,
    ) -> Result<Response<v1::KeepSessionResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let v1::KeepSessionRequest { group, session, answered_below } = request;
            let session = validate::session(session)?;
            let group = asker.may_group("group", &group)?;
            self.node
                .routing
                .submit(&group, Command::KeepSession { session, answered_below }, deadline)
                .await?;
            Ok(v1::KeepSessionResponse {})
        })
        .await
    }

    async fn close_session(
        &self,
        request: Request<v1::CloseSessionRequest>,
    ) -> Result<Response<v1::CloseSessionResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let v1::CloseSessionRequest { group, session } = request;
            let session = validate::session(session)?;
            let group = asker.may_group("group", &group)?;
            self.node.routing.submit(&group, Command::CloseSession { session }, deadline).await?;
            Ok(v1::CloseSessionResponse {})
        })
        .await
    }

    type SubmitStreamStream = submit_stream::Responses;

    async fn submit_stream(
        &self,
        request: Request<Streaming<v1::SubmitStreamRequest>>,
    ) -> Result<Response<Self::SubmitStreamStream>, Status> {
        self.answer_to(request, |requests, _, asker| async move {
            let in_flight_max = self.node.config.current().stream_in_flight_max;
            let gate = self.gate.until(asker.lapse());
            let find = submit_stream::at_node(self.node.clone(), asker);
            submit_stream::start(find, in_flight_max, &gate, requests)
        })
        .await
    }

    type BatchStream = batch::Responses;

    async fn batch(
        &self,
        request: Request<Streaming<v1::BatchRequest>>,
    ) -> Result<Response<Self::BatchStream>, Status> {
        self.answer_to(request, |requests, _, asker| async move { batch::serve(self, asker, requests) }).await
    }

    async fn query(&self, request: Request<v1::QueryRequest>) -> Result<Response<v1::QueryResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let consistency = validate::consistency(request.consistency, request.max_staleness_ms)?;
            let group = asker.may_group("group", &request.group)?;
            let caller = asker.identity()?;
            let route = validate::route(request.route)?;
            let querying = self.node.routing.query(
                &group,
                request.request,
                route,
                caller.as_ref(),
                consistency,
                deadline,
            );
            let (queried, range) = querying.await?;
            Ok(convert::queried(queried, range))
        })
        .await
    }

    type WatchStream = watch::Responses;

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let seen = watch::last_event(request.metadata())?;
        let connection = request.extensions().get::<ConnectionInfo>().cloned();
        self.answer_to(request, |request, deadline, asker| async move {
            let name = asker.may_group("group", &request.group)?;
            let spec = watch::spec(request, seen)?;
            let (held, tasks, pause) = self.node.quotas.admit_watch(name.get().tenant(), connection.as_ref())?;
            let gate = self.gate.until(asker.lapse());
            let opened = tokio::select! {
                opened = self.node.routing.watch(&name, &spec, pause, deadline) => opened?,
                error = gate.closed() => return Err(error),
            };
            watch::start(&tasks, opened, gate, held)
        })
        .await
    }
}
