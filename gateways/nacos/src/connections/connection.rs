//! Holds the state of one gRPC client: its registered instances, subscriptions, streams and pending pushes.

use super::{Pushes, Subject, UnderWay};
use crate::callers::Identity;
use crate::guarded::Guarded;
use crate::refusal::Refusal;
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
pub(crate) type Stream = mpsc::Sender<Result<Payload, Status>>;

/// How long a unary call that arrives before its `ConnectionSetupRequest` waits for the setup.
const SETUP_PATIENCE: Duration = Duration::from_secs(2);
/// A client that does not read from its stream for this long is disconnected.
const READ_PATIENCE: Duration = Duration::from_secs(10);

/// The state of one gRPC client's TCP connection.
#[derive(Debug)]
pub(crate) struct Connection {
    number: u64,
    id: String,
    remote: SocketAddr,
    /// The error returned for every request, if the connection exceeded the connection limit.
    refusal: Option<Refusal>,
    since: Instant,
    state: Guarded<State>,
    /// Wakes the push task when a push is scheduled.
    changed: Notify,
    is_set_up: watch::Sender<bool>,
    ended: CancellationToken,
    /// Tracks the client's unfinished registry operations.
    under_way: TaskTracker,
}

#[derive(Debug, Default)]
struct State {
    /// The identity of the client's most recent request.
    identity: Option<Arc<Identity>>,
    published: BTreeMap<ServiceName, Vec<Instance>>,
    /// The namespaces in which the client has ever published an instance.
    published_in: BTreeSet<String>,
    /// The subscribed services, each with its list of Nacos clusters exactly as the client sent it.
    subscribed: BTreeMap<ServiceName, String>,
    /// The configurations listened to, each with its namespace exactly as the client sent it, if any.
    listened: BTreeMap<ConfigName, Option<String>>,
    profile: Arc<Profile>,
    pushes: Pushes,
    streams: Vec<Stream>,
    /// When the client last sent a message, in milliseconds since the connection was opened.
    heard_ms: u64,
}

impl Connection {
    pub(crate) fn new(number: u64, remote: SocketAddr) -> Self {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self {
            number,
            id: format!("{}_{}_{}", now.as_millis(), remote.ip(), remote.port()),
            remote,
            refusal: None,
            since: Instant::now(),
            state: Guarded::default(),
            changed: Notify::new(),
            is_set_up: watch::Sender::new(false),
            ended: CancellationToken::new(),
            under_way: TaskTracker::new(),
        }
    }

    /// Marks the connection as refused, so that every request fails with `refusal`.
    pub(crate) fn refused(self, refusal: Refusal) -> Self {
        Self { refusal: Some(refusal), ..self }
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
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
        u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn was_heard(&self) {
        self.state.lock().heard_ms = self.now_ms();
    }

    pub(crate) fn heard_ms(&self) -> u64 {
        self.state.lock().heard_ms
    }

    /// Adds a stream for server pushes, and marks the connection as set up. Returns whether it is the first
    /// stream.
    pub(crate) fn set_up(&self, stream: Stream) -> bool {
        let mut state = self.state.lock();
        state.streams.push(stream);
        let is_first = state.streams.len() == 1;
        drop(state);
        self.is_set_up.send_replace(true);
        is_first
    }

    /// Removes a stream that has ended, and closes the connection if it was the last. Clients that share a
    /// connection have one stream each.
    pub(crate) fn end_stream(&self, stream: &Stream) {
        let mut state = self.state.lock();
        state.streams.retain(|other| !other.same_channel(stream));
        if state.streams.is_empty() {
            self.ended.cancel();
        }
    }

    /// Waits until the client has set up a stream. Returns `false` on timeout.
    pub(crate) async fn is_set_up(&self) -> bool {
        let mut is_set_up = self.is_set_up.subscribe();
        matches!(timeout(SETUP_PATIENCE, is_set_up.wait_for(|is| *is)).await, Ok(Ok(_)))
    }

    /// Sends a message on every stream. Closes the connection if the client is not reading.
    pub(crate) async fn tell(&self, payload: Payload) {
        let streams = self.state.lock().streams.clone();
        for stream in streams {
            if timeout(READ_PATIENCE, stream.send(Ok(payload.clone()))).await.is_err() {
                tracing::warn!(client = self.id, "closing connection: the client is not reading");
                self.end();
            }
        }
    }

    pub(crate) fn end(&self) {
        self.ended.cancel();
    }

    pub(crate) fn ended(&self) -> &CancellationToken {
        &self.ended
    }

    /// Registers an in-flight operation, which lasts until the returned guard is dropped.
    pub(crate) fn begins(&self) -> UnderWay {
        UnderWay::new(&self.ended, &self.under_way)
    }

    /// Waits until all in-flight operations of the client have finished. No operation may begin afterwards.
    pub(crate) async fn is_through(&self) {
        self.under_way.close();
        self.under_way.wait().await;
    }

    /// Records the identity with which the client made its latest request.
    pub(crate) fn belongs_to(&self, identity: &Arc<Identity>) {
        self.state.lock().identity = Some(identity.clone());
    }

    /// Returns whether the client uses `identity` and has any published instance, subscription or listener.
    pub(crate) fn is_served_for(&self, identity: &Arc<Identity>) -> bool {
        let state = self.state.lock();
        let has_something =
            !(state.published.is_empty() && state.subscribed.is_empty() && state.listened.is_empty());
        has_something && state.identity.as_ref().is_some_and(|own| Arc::ptr_eq(own, identity))
    }

    /// Records the instances that the client publishes for `service`, and returns the previous ones.
    pub(crate) fn publishes(&self, service: &ServiceName, instances: Vec<Instance>) -> Vec<Instance> {
        let state = &mut *self.state.lock();
        state.published_in.insert(service.namespace.clone());
        let published = &mut state.published;
        let before = if instances.is_empty() {
            published.remove(service)
        } else {
            published.insert(service.clone(), instances)
        };
        before.unwrap_or_default()
    }

    pub(crate) fn published(&self) -> BTreeMap<ServiceName, Vec<Instance>> {
        self.state.lock().published.clone()
    }

    /// Returns the instances that the client currently publishes for `service`.
    pub(crate) fn published_of(&self, service: &ServiceName) -> Vec<Instance> {
        self.state.lock().published.get(service).cloned().unwrap_or_default()
    }

    /// Returns the namespaces in which the client has ever published an instance, including withdrawn ones.
    pub(crate) fn published_in(&self) -> BTreeSet<String> {
        self.state.lock().published_in.clone()
    }

    pub(crate) fn subscribe(&self, service: &ServiceName, clusters: &str) {
        self.state.lock().subscribed.insert(service.clone(), clusters.to_owned());
    }

    pub(crate) fn unsubscribe(&self, service: &ServiceName) {
        let state = &mut *self.state.lock();
        state.subscribed.remove(service);
        state.pushes.forget(&Subject::Service(service.clone()));
    }

    /// Returns the Nacos clusters that the client's subscription selects, or `None` if it is not subscribed
    /// to `service`.
    pub(crate) fn subscribed(&self, service: &ServiceName) -> Option<String> {
        self.state.lock().subscribed.get(service).cloned()
    }

    pub(crate) fn listen(&self, config: &ConfigName, namespace: Option<String>) {
        self.state.lock().listened.insert(config.clone(), namespace);
    }

    pub(crate) fn ignore(&self, config: &ConfigName) {
        let state = &mut *self.state.lock();
        state.listened.remove(config);
        state.pushes.forget(&Subject::Config(config.clone()));
    }

    /// Returns the namespace that the client sent for `config`. The outer `None` means that the client is not
    /// listening to it.
    pub(crate) fn listened(&self, config: &ConfigName) -> Option<Option<String>> {
        self.state.lock().listened.get(config).cloned()
    }

    /// Returns the services that the client subscribes to, and the configurations that it listens to.
    pub(crate) fn subjects(&self) -> (Vec<ServiceName>, Vec<ConfigName>) {
        let state = self.state.lock();
        (state.subscribed.keys().cloned().collect(), state.listened.keys().cloned().collect())
    }

    /// Schedules a push about `subject` after `delay_ms`.
    pub(crate) fn has_changed(&self, subject: Subject, delay_ms: u64) {
        let due_ms = self.now_ms() + delay_ms;
        self.state.lock().pushes.has_changed(subject, due_ms);
        self.changed.notify_one();
    }

    pub(crate) fn answered(&self, request: u64) {
        self.state.lock().pushes.answered(request);
    }

    pub(crate) fn next_push_ms(&self) -> Option<u64> {
        self.state.lock().pushes.next_ms()
    }

    pub(crate) fn take_pushes(&self) -> Vec<(u64, Subject)> {
        let now_ms = self.now_ms();
        self.state.lock().pushes.take_due(now_ms)
    }

    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn clients_that_share_a_connection_are_all_told_and_it_ends_with_the_last() {
        let connection = Connection::new(1, SocketAddr::from(([127, 0, 0, 1], 1)));
        let ((first, mut told_first), (second, mut told_second)) = (mpsc::channel(1), mpsc::channel(1));
        assert!(connection.set_up(first.clone()) && !connection.set_up(second.clone()));
        connection.tell(Payload::default()).await;
        assert!(told_first.try_recv().is_ok() && told_second.try_recv().is_ok());
        connection.end_stream(&first);
        assert!(!connection.ended().is_cancelled());
        connection.end_stream(&second);
        assert!(connection.ended().is_cancelled());
    }
}
