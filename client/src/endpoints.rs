//! Serves an endpoint: keeps a stream open to every node, and merges the calls that arrive on them.

use crate::{ANSWER_BYTES_MAX, Client, ClientError, attempt::Attempt, attempt_error::AttemptError};
use bytes::Bytes;
use quorate_proto::v1::{
    EndpointCall, EndpointRegistration, EndpointResult, ServeEndpointRequest, endpoint_result::Outcome,
    endpoints_client::EndpointsClient, serve_endpoint_request::Message,
};
use quorate_types::Backoff;
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_stream::wrappers::UnboundedReceiverStream;

/// How often the list of nodes is read. It bounds how long the calls on a new node wait.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(10);
/// The bounds of the backoff after a stream or a list has failed.
const RECONNECT_DELAY_MIN: Duration = Duration::from_millis(100);
const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(5);
/// How long a closing worker waits for the nodes to read its last results.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before a call is repeated that was dropped without an outcome, in milliseconds.
const DROPPED_DELAY_MS: u32 = 1_000;
/// The maximum number of calls and errors that wait for [`EndpointWorker::next`].
const QUEUED_ITEMS_MAX: usize = 1_024;

type Item = Result<ReceivedCall, ClientError>;

/// The result of one attempt to perform a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The call took effect, with this reply.
    Reply(Bytes),
    /// The call had no effect, for this reason.
    Rejection(Bytes),
    /// Gives up on a call that may have taken effect.
    Unknown,
    /// Asks for another attempt, possibly by another worker. The node waits from 10 milliseconds to 10 minutes.
    RetryAfter(Duration),
}

/// A call that awaits its outcome. If it is dropped without one, it is repeated after a second.
#[derive(Debug)]
pub struct ReceivedCall {
    request: EndpointCall,
    /// Sent on drop.
    outcome: Outcome,
    /// Weak, so that a call does not keep its stream open.
    results: mpsc::WeakUnboundedSender<ServeEndpointRequest>,
}

impl ReceivedCall {
    /// Returns the message, with its sender and idempotency key.
    #[must_use]
    pub fn request(&self) -> &EndpointCall {
        &self.request
    }

    /// Reports the outcome, without waiting. The call is repeated if the sender does not get to log it.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if a reply or rejection exceeds [`ANSWER_BYTES_MAX`]. The sender then gets `unknown`.
    pub fn finish(mut self, outcome: CallOutcome) -> Result<(), ClientError> {
        self.outcome = match outcome {
            CallOutcome::Reply(payload) | CallOutcome::Rejection(payload)
                if payload.len() > ANSWER_BYTES_MAX =>
            {
                self.outcome = Outcome::Unknown(true);
                let bytes = payload.len();
                return Err(ClientError::invalid(format!(
                    "the outcome has {bytes} bytes, but the limit is {ANSWER_BYTES_MAX}"
                )));
            }
            CallOutcome::Reply(reply) => Outcome::Reply(reply),
            CallOutcome::Rejection(rejection) => Outcome::Rejection(rejection),
            CallOutcome::Unknown => Outcome::Unknown(true),
            CallOutcome::RetryAfter(delay) => {
                Outcome::RetryAfterMs(u32::try_from(delay.as_millis()).unwrap_or(u32::MAX))
            }
        };
        Ok(())
    }
}

impl Drop for ReceivedCall {
    fn drop(&mut self) {
        if let Some(results) = self.results.upgrade() {
            let result =
                EndpointResult { sequence: self.request.sequence, outcome: Some(self.outcome.clone()) };
            let _ = results.send(ServeEndpointRequest { message: Some(Message::Result(result)) });
        }
    }
}

/// The calls to one endpoint, from all nodes. Created by [`Client::serve_endpoint`]. Dropping it ends its streams.
#[derive(Debug)]
pub struct EndpointWorker {
    items: mpsc::Receiver<Item>,
    task: JoinSet<()>,
}

impl EndpointWorker {
    /// Waits for the next call. Cancellation loses no call.
    ///
    /// # Errors
    /// If a node is unreachable, or has refused or ended its stream. The worker remains usable: it reconnects with a
    /// backoff, and keeps serving the other nodes.
    pub async fn next(&mut self) -> Result<ReceivedCall, ClientError> {
        loop {
            let call = self.items.recv().await.ok_or_else(ClientError::closed)??;
            // A node repeats the calls of a stream that has ended.
            if call.results.strong_count() > 0 {
                return Ok(call);
            }
        }
    }

    /// Ends the streams, and waits up to 2 seconds for the nodes to read the outcomes. Unfinished calls are repeated.
    pub async fn close(mut self) {
        self.items.close();
        let _ = timeout(CLOSE_TIMEOUT, self.task.join_next()).await;
    }
}

impl Client {
    /// Starts to receive the messages that a tenant's plugins send to an endpoint. `name` is `tenant/name`.
    ///
    /// Calls are unordered, and arrive at least once. Each node sends at most `concurrency` unfinished calls, from 1
    /// to [`ENDPOINT_CONCURRENCY_MAX`](crate::ENDPOINT_CONCURRENCY_MAX). The worker must reach every node at its
    /// advertised address. [`EndpointWorker::next`] reports all errors, including invalid arguments.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    #[must_use]
    pub fn serve_endpoint(&self, name: &str, concurrency: u32) -> EndpointWorker {
        let (sender, items) = mpsc::channel(QUEUED_ITEMS_MAX);
        let registration = EndpointRegistration { name: name.to_owned(), concurrency };
        let mut task = JoinSet::new();
        task.spawn(Streams { client: self.clone(), registration, items: sender }.run());
        EndpointWorker { items, task }
    }
}

/// The state that a worker's background tasks share.
#[derive(Clone)]
struct Streams {
    client: Client,
    registration: EndpointRegistration,
    items: mpsc::Sender<Item>,
}

impl Streams {
    async fn until_closed<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.items.closed() => None,
            output = future => Some(output),
        }
    }

    async fn run(self) {
        let mut nodes = BTreeMap::new();
        self.until_closed(self.follow_membership(&mut nodes)).await;
        for task in nodes.values_mut() {
            task.join_next().await;
        }
    }

    /// Keeps one task for each node's address in `nodes`. Never returns.
    async fn follow_membership(&self, nodes: &mut BTreeMap<String, JoinSet<()>>) {
        let (mut backoff, mut failures) = (Backoff::new(RECONNECT_DELAY_MIN, RECONNECT_DELAY_MAX), 0);
        loop {
            // The known nodes take turns after a failure, because the configured ones may have left the cluster.
            let known = nodes.keys().map(|address| self.client.pinned_to(address));
            let sources: Vec<_> = [self.client.clone()].into_iter().chain(known).collect();
            let listed = match sources[failures % sources.len()].list_nodes().await {
                Ok(listed) => listed.nodes,
                Err(error) => {
                    let _ = self.items.try_send(Err(error));
                    Vec::new()
                }
            };
            if listed.is_empty() {
                failures += 1;
                sleep(backoff.next_delay()).await;
                continue;
            }
            nodes.retain(|address, _| listed.iter().any(|node| node.address == *address));
            for node in listed {
                let task = nodes.entry(node.address.clone()).or_default();
                if task.is_empty() {
                    task.spawn(self.clone().serve_node(node.address));
                }
            }
            backoff.reset();
            sleep(MEMBERSHIP_INTERVAL).await;
        }
    }

    async fn serve_node(self, address: String) {
        let mut backoff = Backoff::new(RECONNECT_DELAY_MIN, RECONNECT_DELAY_MAX);
        while let Err(error) = self.serve_stream(&address, &mut backoff).await {
            let _ = self.items.try_send(Err(error));
            self.until_closed(sleep(backoff.next_delay())).await;
        }
    }

    /// Receives calls until the worker closes or the stream fails. The connection's pings detect a dead node.
    async fn serve_stream(&self, address: &str, backoff: &mut Backoff) -> Result<(), ClientError> {
        let open = |attempt: Attempt| {
            // The node's limit on calls in flight bounds this queue.
            let (results, requests) = mpsc::unbounded_channel();
            let _ = results.send(ServeEndpointRequest {
                message: Some(Message::Registration(self.registration.clone())),
            });
            let request = attempt.stream(UnboundedReceiverStream::new(requests));
            async move {
                Ok((results, EndpointsClient::new(attempt.channel()).serve(request).await?.into_inner()))
            }
        };
        let Some(opened) = self.until_closed(self.client.call_at(address, open)).await else { return Ok(()) };
        let (results, mut responses) = opened?;
        backoff.reset();
        while let Some(response) = self.until_closed(responses.message()).await {
            let response =
                response.map_err(|status| AttemptError::from_status(address, &status).into_error())?;
            let response =
                response.ok_or_else(|| ClientError::unreachable(address, "the node closed the stream"))?;
            if let Some(request) = response.call {
                let outcome = Outcome::RetryAfterMs(DROPPED_DELAY_MS);
                let _ = self
                    .items
                    .send(Ok(ReceivedCall { request, outcome, results: results.downgrade() }))
                    .await;
            }
        }
        // The node ends its side once it has read all results.
        drop(results);
        while let Ok(Some(_)) = responses.message().await {}
        Ok(())
    }
}
