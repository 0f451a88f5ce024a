//! Runs one webhook: reads its consumer, posts each event, and acknowledges it.
//!
//! After any failure, the relay opens a new watch at the consumer's position, instead of retrying the event that it
//! holds. It thereby follows whatever has happened meanwhile, such as a skipped event or a restore of the group.

use crate::{
    config::Webhook,
    message,
    metrics::{Metrics, WebhookMetrics},
    receiver::PostError,
    retry::Delays,
};
use quorate_client::{Client, ClientError, Event, GroupHandle, WatchItem, WatchOptions, WatchStart, reason};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// A watch of this age is replaced before its next event is handled, because a watch does not notice that its
/// consumer was skipped, deleted or re-created. An idle watch is kept, because opening one wakes the group.
const WATCH_AGE_MAX: Duration = Duration::from_secs(30);
/// The minimum interval between acknowledgements of events that the topic filter skips, because each is a write.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The errors of an acknowledgement, besides the transient ones, after which its cursor is still valid.
const REFUSALS: [&str; 6] = [
    reason::GROUP_FROZEN,
    reason::PAUSED,
    reason::PERMISSION_DENIED,
    reason::QUOTA_EXCEEDED,
    reason::TOKEN_INVALID,
    reason::TOKEN_MISSING,
];

/// The reason that a watch was abandoned.
enum Interruption {
    Receiver {
        id: String,
        cursor: String,
        error: PostError,
    },
    Cluster(ClientError),
    /// The watch does not have the guarantees that a webhook needs.
    Unreliable(&'static str),
}

pub(crate) struct Relay<'a> {
    webhook: &'a Webhook,
    group: GroupHandle,
    metrics: WebhookMetrics,
    stop: &'a CancellationToken,
    delays: Delays,
    /// The cursor of a failed acknowledgement. It is retried first, so that the receiver does not get the same
    /// event again and again while the group accepts no writes.
    unacknowledged: Option<String>,
}

impl<'a> Relay<'a> {
    pub(crate) fn new(
        webhook: &'a Webhook,
        client: &Client,
        metrics: &Metrics,
        stop: &'a CancellationToken,
    ) -> Self {
        Self {
            webhook,
            group: client.group(&webhook.group),
            metrics: metrics.webhook(&webhook.name),
            stop,
            delays: Delays::new(),
            unacknowledged: None,
        }
    }

    /// Runs until the gateway stops. A request in flight is completed and acknowledged first.
    pub(crate) async fn run(mut self) {
        let Webhook { name, group, consumer, receiver, .. } = self.webhook;
        tracing::info!(webhook = %name, %group, %consumer, "delivering events to {}", receiver.origin());
        while !self.stop.is_cancelled() {
            if let Err(interruption) = self.follow().await {
                let delay = self.record_failure(&interruption);
                self.stop.run_until_cancelled(sleep(delay)).await;
            }
        }
    }

    /// Delivers the events of one watch, until it is due to be replaced or the gateway stops.
    async fn follow(&mut self) -> Result<(), Interruption> {
        if let Some(cursor) = self.unacknowledged.take() {
            self.acknowledge(&cursor).await?;
        }
        let options = WatchOptions::default()
            .topics(self.webhook.topics.clone())
            .start(WatchStart::Consumer(self.webhook.consumer.clone()))
            .progress(true)
            .give_up_at_deadline();
        let Some(opened) = self.stop.run_until_cancelled(self.group.watch(options)).await else {
            return Ok(());
        };
        let mut events = opened.map_err(Interruption::Cluster)?;
        let opened_at = Instant::now();
        let (mut acknowledged, mut acknowledged_at) = (events.cursor().to_owned(), opened_at);
        while let Some(Some(item)) = self.stop.run_until_cancelled(events.next()).await {
            let item = item.map_err(Interruption::Cluster)?;
            let has_advanced = events.cursor() != acknowledged;
            if has_advanced && opened_at.elapsed() >= WATCH_AGE_MAX {
                break;
            }
            match item {
                WatchItem::Event(event) => self.deliver(&event).await?,
                WatchItem::Progress(_) if acknowledged_at.elapsed() < PROGRESS_INTERVAL => continue,
                WatchItem::Progress(_) => {}
                _ => return Err(Interruption::Unreliable("the watch reported a gap")),
            }
            // An idle group gets no acknowledgements, so that it can hibernate.
            if has_advanced {
                events.cursor().clone_into(&mut acknowledged);
                self.acknowledge(&acknowledged).await?;
                acknowledged_at = Instant::now();
            }
            self.record_success();
        }
        Ok(())
    }

    async fn deliver(&self, event: &Event) -> Result<(), Interruption> {
        if event.id.is_empty() {
            return Err(Interruption::Unreliable("a node sent an event without an ID; upgrade all nodes"));
        }
        let body = message::body(&self.webhook.group, event);
        let started_at = Instant::now();
        let result = self.webhook.receiver.post(&event.id, body).await;
        self.metrics.durations.observe(started_at.elapsed().as_secs_f64());
        if let Err(error) = result {
            return Err(Interruption::Receiver { id: event.id.clone(), cursor: event.cursor.clone(), error });
        }
        self.metrics.deliveries.inc();
        tracing::debug!(webhook = %self.webhook.name, id = %event.id, "delivered an event");
        Ok(())
    }

    async fn acknowledge(&mut self, cursor: &str) -> Result<(), Interruption> {
        let Err(error) = self.group.acknowledge(&self.webhook.consumer, cursor).await else {
            return Ok(());
        };
        // After any other error, the cursor may belong to a group or consumer that no longer exists. Dropping it
        // at worst repeats one event.
        if error.is_transient() || error.outcome_unknown() || REFUSALS.contains(&error.reason.as_str()) {
            self.unacknowledged = Some(cursor.to_owned());
        }
        Err(Interruption::Cluster(error))
    }

    fn record_success(&mut self) {
        if self.metrics.failing.set(0) != 0 {
            tracing::info!(webhook = %self.webhook.name, "the webhook has recovered");
        }
        self.delays = Delays::new();
    }

    /// Logs and counts a failure, and returns the delay before the next attempt.
    fn record_failure(&mut self, interruption: &Interruption) -> Duration {
        let webhook = self.webhook.name.as_str();
        self.metrics.failing.set(1);
        let delay = if let Interruption::Receiver { error, .. } = interruption {
            self.metrics.receiver_failures.inc();
            self.delays.after_receiver_failure(error.retry_after)
        } else {
            self.metrics.cluster_failures.inc();
            self.delays.after_cluster_failure()
        };
        match interruption {
            Interruption::Receiver { id, cursor, error } => {
                tracing::warn!(%webhook, %id, %cursor, "delivery failed: {}; retrying in {delay:.1?}", error.message);
            }
            Interruption::Cluster(error) => {
                let (reason, remedy) = (&error.reason, &error.cure);
                tracing::warn!(%webhook, %reason, %remedy, "{error}; retrying in {delay:.1?}");
            }
            Interruption::Unreliable(detail) => tracing::warn!(%webhook, "{detail}; retrying in {delay:.1?}"),
        }
        delay
    }
}
