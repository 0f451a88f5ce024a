//! Holds the state of one gRPC client: its registered instances, subscriptions, streams and pending pushes.

use super::{PendingPushes, Subject};
use crate::admission::Slots;
use crate::guarded::Guarded;
use crate::refusal::Refusal;
use crate::upstream::{Identity, OperationGuard};
use crate::wire::Payload;
use nacos_rules::config::ConfigName;
use nacos_rules::listeners::Profile;
use nacos_rules::naming::{Instance, ServiceName};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;

/// The sending half of a client's stream, which carries server pushes.
pub(crate) type PushSender = mpsc::Sender<Result<Payload, Status>>;

/// How long a unary call that arrives before its `ConnectionSetupRequest` waits for the setup.
const SETUP_TIMEOUT: Duration = Duration::from_secs(2);
/// A client that does not read from its stream for this long is disconnected.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of one gRPC client's TCP connection.
#[derive(Debug)]
pub(crate) struct Connection {
    local_id: u64,
    id: String,
    remote: SocketAddr,
    /// The error returned for every request, if the connection exceeded the connection limit.
    refusal: Option<Refusal>,
    opened_at: Instant,
    pub(crate) slots: Guarded<Slots>,
    state: Guarded<State>,
    /// Wakes the push task when a push is scheduled.
    push_scheduled: Notify,
    setup_done: watch::Sender<bool>,
    closed: CancellationToken,
    /// Tracks the client's unfinished operations on the service registry.
    in_flight: TaskTracker,
}

#[derive(Debug, Default)]
struct State {
    /// The identity of the client's most recent request.
    identity: Option<Arc<Identity>>,
    published: BTreeMap<ServiceName, Vec<Instance>>,
    /// The namespaces in which the client has ever published an instance.
    published_namespaces: BTreeSet<String>,
    /// The subscribed services, each with its list of Nacos clusters exactly as the client sent it.
    subscribed: BTreeMap<ServiceName, String>,
    /// The configurations listened to, each with its namespace exactly as the client sent it, if any.
    listened: BTreeMap<ConfigName, Option<String>>,
    profile: Arc<Profile>,
    pushes: PendingPushes,
    streams: Vec<PushSender>,
    /// When the client last sent a message, in milliseconds since the connection was opened.
    last_contact_ms: u64,
}

impl Connection {
    pub(crate) fn new(local_id: u64, remote: SocketAddr) -> Self {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self {
            local_id,
            id: format!("{}_{}_{}", now.as_millis(), remote.ip(), remote.port()),
            remote,
            refusal: None,
            opened_at: Instant::now(),
            slots: Guarded::default(),
            state: Guarded::default(),
            push_scheduled: Notify::new(),
            setup_done: watch::Sender::new(false),
            closed: CancellationToken::new(),
            in_flight: TaskTracker::new(),
        }
    }

    /// Marks the connection as refused, so that every request fails with `refusal`.
    pub(crate) fn with_refusal(self, refusal: Refusal) -> Self {
        Self { refusal: Some(refusal), ..self }
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    pub(crate) fn local_id(&self) -> u64 {
        self.local_id
    }

    /// Returns the Nacos connection ID that is reported to the client.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn remote(&self) -> SocketAddr {
        self.remote
    }

    pub(crate) fn profile(&self) -> Arc<Profile> {
        self.state.lock().profile.clone()
    }

    pub(crate) fn set_profile(&self, profile: Profile) {
        self.state.lock().profile = Arc::new(profile);
    }

    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.opened_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn record_contact(&self) {
        self.state.lock().last_contact_ms = self.now_ms();
    }

    pub(crate) fn last_contact_ms(&self) -> u64 {
        self.state.lock().last_contact_ms
    }

    /// Adds a stream for server pushes, and marks the connection as set up. Returns whether it is the first
    /// stream.
    pub(crate) fn add_stream(&self, stream: PushSender) -> bool {
        let mut state = self.state.lock();
        state.streams.push(stream);
        let is_first = state.streams.len() == 1;
        drop(state);
        self.setup_done.send_replace(true);
        is_first
    }

    /// Removes a stream that has ended, and closes the connection if it was the last. Clients that share a
    /// connection have one stream each.
    pub(crate) fn remove_stream(&self, stream: &PushSender) {
        let mut state = self.state.lock();
        state.streams.retain(|other| !other.same_channel(stream));
        if state.streams.is_empty() {
            self.closed.cancel();
        }
    }

    /// Waits until the client has set up a stream. Returns `false` on timeout.
    pub(crate) async fn setup_done(&self) -> bool {
        let mut receiver = self.setup_done.subscribe();
        matches!(timeout(SETUP_TIMEOUT, receiver.wait_for(|done| *done)).await, Ok(Ok(_)))
    }

    /// Sends a message on every stream. Closes the connection if the client is not reading.
    pub(crate) async fn send(&self, payload: Payload) {
        let streams = self.state.lock().streams.clone();
        for stream in streams {
            if timeout(SEND_TIMEOUT, stream.send(Ok(payload.clone()))).await.is_err() {
                tracing::warn!(client = self.id, "closing connection: the client is not reading");
                self.close();
            }
        }
    }

    pub(crate) fn close(&self) {
        self.closed.cancel();
    }

    pub(crate) fn closed(&self) -> &CancellationToken {
        &self.closed
    }

    /// Registers an in-flight operation, which lasts until the returned guard is dropped.
    pub(crate) fn begin_operation(&self) -> OperationGuard {
        OperationGuard::new(&self.closed, &self.in_flight)
    }

    /// Waits until all in-flight operations of the client have finished. No operation may begin afterwards.
    pub(crate) async fn wait_for_operations(&self) {
        self.in_flight.close();
        self.in_flight.wait().await;
    }

    /// Records the identity with which the client made its latest request.
    pub(crate) fn set_identity(&self, identity: &Arc<Identity>) {
        self.state.lock().identity = Some(identity.clone());
    }

    /// Returns whether the client uses `identity` and has any published instance, subscription or listener.
    pub(crate) fn relies_on(&self, identity: &Arc<Identity>) -> bool {
        let state = self.state.lock();
        let is_active =
            !(state.published.is_empty() && state.subscribed.is_empty() && state.listened.is_empty());
        is_active && state.identity.as_ref().is_some_and(|current| Arc::ptr_eq(current, identity))
    }

    /// Records the instances that the client publishes for `service`, and returns the previous ones.
    pub(crate) fn replace_published(&self, service: &ServiceName, instances: Vec<Instance>) -> Vec<Instance> {
        let state = &mut *self.state.lock();
        state.published_namespaces.insert(service.namespace.clone());
        let published = &mut state.published;
        let previous = if instances.is_empty() {
            published.remove(service)
        } else {
            published.insert(service.clone(), instances)
        };
        previous.unwrap_or_default()
    }

    pub(crate) fn published(&self) -> BTreeMap<ServiceName, Vec<Instance>> {
        self.state.lock().published.clone()
    }

    /// Returns the instances that the client currently publishes for `service`.
    pub(crate) fn published_instances(&self, service: &ServiceName) -> Vec<Instance> {
        self.state.lock().published.get(service).cloned().unwrap_or_default()
    }

    /// Returns the namespaces in which the client has ever published an instance, including withdrawn ones.
    pub(crate) fn published_namespaces(&self) -> BTreeSet<String> {
        self.state.lock().published_namespaces.clone()
    }

    pub(crate) fn subscribe(&self, service: &ServiceName, clusters: &str) {
        self.state.lock().subscribed.insert(service.clone(), clusters.to_owned());
    }

    pub(crate) fn unsubscribe(&self, service: &ServiceName) {
        let state = &mut *self.state.lock();
        state.subscribed.remove(service);
        state.pushes.cancel(&Subject::Service(service.clone()));
    }

    /// Returns the Nacos clusters that the client's subscription selects, or `None` if it is not subscribed
    /// to `service`.
    pub(crate) fn subscribed_clusters(&self, service: &ServiceName) -> Option<String> {
        self.state.lock().subscribed.get(service).cloned()
    }

    pub(crate) fn listen(&self, config: &ConfigName, namespace: Option<String>) {
        self.state.lock().listened.insert(config.clone(), namespace);
    }

    pub(crate) fn unlisten(&self, config: &ConfigName) {
        let state = &mut *self.state.lock();
        state.listened.remove(config);
        state.pushes.cancel(&Subject::Config(config.clone()));
    }

    /// Returns the namespace that the client sent for `config`. The outer `None` means that the client is not
    /// listening to it.
    pub(crate) fn listened_namespace(&self, config: &ConfigName) -> Option<Option<String>> {
        self.state.lock().listened.get(config).cloned()
    }

    /// Returns the services that the client subscribes to, and the configurations that it listens to.
    pub(crate) fn subjects(&self) -> (Vec<ServiceName>, Vec<ConfigName>) {
        let state = self.state.lock();
        (state.subscribed.keys().cloned().collect(), state.listened.keys().cloned().collect())
    }

    /// Schedules a push about `subject` after `delay_ms`.
    pub(crate) fn schedule_push(&self, subject: Subject, delay_ms: u64) {
        let due_ms = self.now_ms() + delay_ms;
        self.state.lock().pushes.schedule(subject, due_ms);
        self.push_scheduled.notify_one();
    }

    /// Completes a push, and returns its subject and latency.
    pub(crate) fn acknowledge_push(&self, request_id: u64) -> Option<(Subject, Duration)> {
        let (subject, due_ms) = self.state.lock().pushes.acknowledge(request_id)?;
        Some((subject, Duration::from_millis(self.now_ms().saturating_sub(due_ms))))
    }

    pub(crate) fn next_push_ms(&self) -> Option<u64> {
        self.state.lock().pushes.next_due_ms()
    }

    pub(crate) fn take_due_pushes(&self) -> Vec<(u64, Subject)> {
        let now_ms = self.now_ms();
        self.state.lock().pushes.take_due(now_ms)
    }

    pub(crate) async fn push_scheduled(&self) {
        self.push_scheduled.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn shared_connection_pushes_to_all_streams_and_closes_when_last_stream_is_removed() {
        let connection = Connection::new(1, SocketAddr::from(([127, 0, 0, 1], 1)));
        let ((first, mut first_receiver), (second, mut second_receiver)) =
            (mpsc::channel(1), mpsc::channel(1));
        assert!(connection.add_stream(first.clone()) && !connection.add_stream(second.clone()));
        connection.send(Payload::default()).await;
        assert!(first_receiver.try_recv().is_ok() && second_receiver.try_recv().is_ok());
        connection.remove_stream(&first);
        assert!(!connection.closed().is_cancelled());
        connection.remove_stream(&second);
        assert!(connection.closed().is_cancelled());
    }
}
