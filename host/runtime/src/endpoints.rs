//! Passes the calls of this node's couriers to the workers that are connected to it.
//!
//! An endpoint has one queue, which exists while a worker serves it. Workers take calls when they have capacity.

use crate::RequestError;
use quorate_node::courier::{Call, CallResult};
use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{Mutex as AsyncMutex, mpsc, oneshot},
    time::{Instant, sleep_until},
};

/// The time after which a worker that has not answered a call counts as stuck, as documented in `endpoints.proto`.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// A tenant, and the name of one of its endpoints.
type EndpointName = (String, String);
type SharedReceiver = Arc<AsyncMutex<mpsc::UnboundedReceiver<QueuedCall>>>;

struct QueuedCall {
    call: Call,
    may_start: Box<dyn FnOnce(&Call) -> bool + Send>,
    result: oneshot::Sender<CallResult>,
}

/// The couriers bound its length, because each limits its calls in flight.
struct Queue {
    sender: mpsc::UnboundedSender<QueuedCall>,
    receiver: SharedReceiver,
    workers: usize,
}

/// The registry of the endpoints that workers serve on this node.
#[derive(Default)]
pub struct Endpoints {
    queues: Mutex<BTreeMap<EndpointName, Queue>>,
}

impl Endpoints {
    fn queues(&self) -> MutexGuard<'_, BTreeMap<EndpointName, Queue>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a worker that has at most `concurrency` calls in flight. The caller must have authorized it.
    pub fn register(self: &Arc<Self>, tenant: &str, endpoint: &str, concurrency: usize) -> RegisteredWorker {
        let (name, mut queues) = ((tenant.to_owned(), endpoint.to_owned()), self.queues());
        let queue = queues.entry(name.clone()).or_insert_with(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            Queue { sender, receiver: Arc::new(AsyncMutex::new(receiver)), workers: 0 }
        });
        queue.workers += 1;
        RegisteredWorker {
            endpoints: self.clone(),
            name,
            receiver: queue.receiver.clone(),
            concurrency,
            last_sequence: 0,
            in_flight: BTreeMap::new(),
        }
    }

    pub(crate) fn is_served(&self, tenant: &str, endpoint: &str) -> bool {
        self.queues().contains_key(&(tenant.to_owned(), endpoint.to_owned()))
    }

    /// Queues a call at once, and returns its future result. `may_start` runs when a worker is ready for the call.
    pub(crate) fn call<F: FnOnce(&Call) -> bool + Send + 'static>(
        &self,
        call: Call,
        may_start: F,
    ) -> impl Future<Output = CallResult> + use<F> {
        let (result, received) = oneshot::channel();
        if let Some(queue) = self.queues().get(&(call.sender.tenant().to_owned(), call.endpoint.clone())) {
            let _ = queue.sender.send(QueuedCall { call, may_start: Box::new(may_start), result });
        }
        async move { received.await.unwrap_or(CallResult::NotStarted) }
    }
}

/// One worker's share of an endpoint's calls. When it is dropped, its calls in flight are repeated.
pub struct RegisteredWorker {
    endpoints: Arc<Endpoints>,
    name: EndpointName,
    receiver: SharedReceiver,
    concurrency: usize,
    last_sequence: u64,
    /// The start time and the waiter of each call, by sequence number.
    in_flight: BTreeMap<u64, (Instant, oneshot::Sender<CallResult>)>,
}

impl RegisteredWorker {
    /// Waits for capacity and a call, and returns the call with its sequence number. Cancellation loses no call.
    ///
    /// # Errors
    /// If an earlier call has had no result for too long.
    pub async fn next(&mut self) -> Result<(u64, Call), RequestError> {
        let oldest = self.in_flight.values().next().map(|(started, _)| *started);
        let deadline = oldest.unwrap_or_else(Instant::now) + RESULT_TIMEOUT;
        loop {
            let has_capacity = self.in_flight.len() < self.concurrency;
            let QueuedCall { call, may_start, result } = tokio::select! {
                Some(queued) = async { self.receiver.lock().await.recv().await }, if has_capacity => queued,
                () = sleep_until(deadline), if oldest.is_some() => {
                    let waiting_for = "the result of a call".to_owned();
                    return Err(RequestError::DeadlineExceeded { waiting_for, waited: RESULT_TIMEOUT });
                }
                else => return Err(RequestError::ShuttingDown),
            };
            if !result.is_closed() && may_start(&call) {
                self.last_sequence += 1;
                self.in_flight.insert(self.last_sequence, (Instant::now(), result));
                return Ok((self.last_sequence, call));
            }
        }
    }

    /// Passes a call's result to its courier, if that still runs.
    ///
    /// # Errors
    /// If no call with this sequence number is in flight.
    pub fn complete(&mut self, sequence: u64, result: CallResult) -> Result<(), RequestError> {
        let Some((_, waiter)) = self.in_flight.remove(&sequence) else {
            let detail = format!("call {sequence} is not in flight");
            return Err(RequestError::InvalidArgument { argument: "sequence", detail });
        };
        let _ = waiter.send(result);
        Ok(())
    }
}

impl Drop for RegisteredWorker {
    fn drop(&mut self) {
        for (_, waiter) in mem::take(&mut self.in_flight).into_values() {
            let _ = waiter.send(CallResult::Lost);
        }
        let mut queues = self.endpoints.queues();
        match queues.get_mut(&self.name) {
            Some(queue) if queue.workers > 1 => queue.workers -= 1,
            _ => drop(queues.remove(&self.name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_replica::tables::PendingMessage;

    #[tokio::test]
    async fn workers_of_a_tenant_share_its_calls_within_their_concurrency() {
        let endpoints = Arc::new(Endpoints::default());
        let [mut first, mut second, mut foreign] =
            ["acme", "acme", "other"].map(|tenant| endpoints.register(tenant, "pay", 1));
        let [withdrawn, answered, lost, queued] = [1, 2, 3, 4].map(|number| {
            let (sender, endpoint) = ("acme/shop".parse().unwrap(), "pay".to_owned());
            let message = PendingMessage { number, ..PendingMessage::default() };
            let call = Call {
                sender,
                endpoint,
                message,
                failures: 0,
                failing_for: Duration::ZERO,
                valid_until: Default::default(),
            };
            endpoints.call(call, |call| call.message.number > 1)
        });
        let take =
            |worker: &mut RegisteredWorker| Some(worker.next().now_or_never()?.unwrap().1.message.number);
        assert_eq!(
            [take(&mut foreign), take(&mut first), take(&mut first), take(&mut second)],
            [None, Some(2), None, Some(3)]
        );
        let retry = CallResult::RetryAfter(Duration::ZERO);
        first.complete(1, retry.clone()).unwrap();
        assert!(first.complete(1, retry.clone()).is_err());
        drop(first);
        assert!(endpoints.is_served("acme", "pay"));
        drop(second);
        assert!(!endpoints.is_served("acme", "pay"));
        let results = [withdrawn.await, answered.await, lost.await, queued.await];
        assert_eq!(results, [CallResult::NotStarted, retry, CallResult::Lost, CallResult::NotStarted]);
    }
}
