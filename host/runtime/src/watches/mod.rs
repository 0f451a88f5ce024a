//! Opens watches on this node's replicas, and produces their messages. `quorate_node::watching` makes the decisions.

mod live;
mod retained;
mod sharded;

pub use sharded::{ShardedConsumer, ShardedConsumers};

use crate::{Deadline, RequestError, cluster::Cluster, replicas::EventReceiver, requests::Requests};
use bytes::Bytes;
use live::LiveSource;
use quorate_node::watching::{
    EventId, GroupEvent, LiveReader, Opening, WatchCursor, WatchMessage, WatchSpec, WatchStart,
};
use quorate_replica::tables::StreamError;
use quorate_transport::Background;
use quorate_types::{GroupId, GroupName, Level};
use retained::RetainedSource;
use sharded::MergedSource;
use std::{mem, sync::Arc, time::Duration};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout_at},
};

/// A watcher that asked for progress receives a message at least this often.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Progress past filtered events is reported at most this often, so that a filter still saves traffic.
const SKIP_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The delay before events on disk are read again, after the store was ahead of the replica's published state.
const OUTDATED_RETRY_DELAY: Duration = Duration::from_millis(4);

/// Opens watches.
#[derive(Clone)]
pub struct Watches {
    pub(crate) requests: Arc<Requests>,
    pub(crate) background: Arc<Background>,
}

/// An open watch.
pub struct Watch {
    source: Source,
    /// Messages that precede those of the source, such as the opening ones.
    buffered: Vec<WatchMessage>,
    sends_progress: bool,
    /// The routing key to filter by. The filter comes after the source, so that cursors do not depend on it.
    key: Option<Bytes>,
    /// Whether the routing key filter has skipped an event since the last progress message.
    has_skipped: bool,
    /// The watched name, for reporting its deletion.
    name: Option<(GroupName, Arc<Cluster>)>,
}

enum Source {
    Live(LiveSource),
    Retained(RetainedSource),
    Merged(Box<MergedSource>),
}

impl Watches {
    /// Opens a watch. Whenever it has caught up, it lets new events accumulate for `batch_delay`.
    ///
    /// # Errors
    /// If this node holds no working replica, replication to it has stalled, the starting point is not
    /// available, or no quorum confirms it in time.
    pub async fn open(
        &self,
        group: GroupId,
        spec: &WatchSpec,
        batch_delay: Duration,
        deadline: Deadline,
    ) -> Result<Watch, RequestError> {
        let (requests, router) = (&self.requests, &self.requests.router);
        if spec.start.needs_retention() {
            // This precedes any redirect, because a node of an earlier release would ignore the starting point.
            requests.require_finalized(Level::RETENTION, "reading retained events", deadline).await?;
        }
        // Subscribing before reading the state ensures that no change goes unnoticed.
        let changes = requests.begin_watch(group, |replica| replica.events.stream_changes())?;
        let (mut is_current, mut _recording) = (false, None);
        loop {
            let replica = router.replica(group)?.shared.clone();
            let point = replica.applied_point();
            let (requested, at, state) = (spec.clone(), point.clone(), replica.state.clone());
            let open = move || {
                let mut opening = requested.open(&at, state.as_ref(), is_current)?;
                // Read the first page from this state, because a newer one may have dropped the oldest events.
                let page = match &mut opening {
                    Opening::Retained { reader, .. } => Some(reader.read(&at, state.as_ref())?),
                    Opening::Confirm | Opening::Live { .. } => None,
                };
                Ok((opening, page))
            };
            let needs_disk = point.tables.is_on_disk() && point.tables.events.is_some();
            let opened = if needs_disk && spec.start != WatchStart::Now {
                spawn_blocking(open).await.map_err(|_| watch_ended(group))?
            } else {
                open()
            };
            // Fail if the replica was reopened in the meantime, because the read barrier does not cover the
            // new one.
            changes.has_changed().map_err(|_| watch_ended(group))?;
            match opened {
                Ok((Opening::Confirm, _)) => {}
                Ok((Opening::Live { last }, _)) => return self.open_live(group, spec, last, batch_delay),
                Ok((Opening::Retained { reader, mut first }, page)) => {
                    let mut source =
                        RetainedSource::new(&replica, reader, changes, batch_delay, self.background.clone());
                    if let Some(page) = page {
                        first.append(&mut source.accept_page(Ok(page))?);
                    }
                    return Ok(Watch::new(Source::Retained(source), first, spec));
                }
                Err(StreamError::Refused(refusal)) => return Err(router.retention_error(group, refusal)),
                Err(StreamError::Outdated) if !deadline.remaining().is_zero() => {
                    sleep(OUTDATED_RETRY_DELAY).await;
                    continue;
                }
                Err(error) => return Err(unreadable(group, &error)),
            }
            if point.tables.events.is_none() && matches!(spec.start, WatchStart::After(WatchCursor::Live(_)))
            {
                // A watched replica records its recent events, so the watch can resume once it has caught up.
                _recording = replica.events.subscribe();
            }
            drop((replica, point));
            requests.barrier(group, deadline).await?;
            is_current = true;
        }
    }

    fn open_live(
        &self,
        group: GroupId,
        spec: &WatchSpec,
        last: Option<EventId>,
        batch_delay: Duration,
    ) -> Result<Watch, RequestError> {
        let (recent, events) = match last {
            Some(last) => {
                let is_wanted = |event: &GroupEvent| spec.topics.matches(&event.topic);
                let since = self
                    .requests
                    .begin_watch(group, |replica| replica.events.subscribe_after(last, is_wanted))?;
                (since.recent, since.next)
            }
            None => (Some(Vec::new()), self.requests.watch(group)?),
        };
        Ok(Watch::live(group, spec, last, recent, events.with_buffering(batch_delay)))
    }
}

impl Watch {
    /// Creates a watch without retention. It sends the `recent` events after `last`, or else a gap, and then
    /// `events`.
    #[must_use]
    pub fn live(
        group: GroupId,
        spec: &WatchSpec,
        last: Option<EventId>,
        recent: Option<Vec<GroupEvent>>,
        events: EventReceiver,
    ) -> Self {
        let (reader, first) = LiveReader::start(spec.topics.clone(), last, recent);
        Self::new(Source::Live(LiveSource { group, reader, events }), first, spec)
    }

    fn new(source: Source, buffered: Vec<WatchMessage>, spec: &WatchSpec) -> Self {
        Self {
            source,
            buffered,
            sends_progress: spec.progress,
            key: spec.key.clone(),
            has_skipped: false,
            name: None,
        }
    }

    /// Makes the watch end with `GROUP_NOT_FOUND` if `name` is deleted, so that the client does not try to resume.
    pub(crate) fn with_name(self, name: &GroupName, cluster: &Arc<Cluster>) -> Self {
        Self { name: Some((name.clone(), cluster.clone())), ..self }
    }

    /// Returns the next messages that the replica has already applied, or an empty vector once the watch has
    /// caught up.
    async fn next_applied(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        match &mut self.source {
            Source::Live(source) if self.buffered.is_empty() => source.drain_ready(Vec::new()),
            Source::Retained(source) if self.buffered.is_empty() => source.next_applied().await,
            _ => Ok(mem::take(&mut self.buffered)),
        }
    }

    /// Waits for the next messages, and returns a bounded number of them. This method is cancellation safe.
    ///
    /// # Errors
    /// If the replica stopped serving watches, or unread events are no longer retained. The watch then ends.
    pub async fn next(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        self.next_matching().await.map_err(|error| match &self.name {
            Some((name, cluster)) if cluster.catalog_state().record_named(name).is_none() => {
                RequestError::GroupNotFound { name: name.to_string() }
            }
            _ => error,
        })
    }

    async fn next_matching(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        let silent_since = Instant::now();
        let mut messages = mem::take(&mut self.buffered);
        loop {
            if let Some(key) = &self.key {
                let count = messages.len();
                messages.retain(|message| match message {
                    WatchMessage::Event { event, .. } => event.may_concern(key),
                    _ => true,
                });
                self.has_skipped |= messages.len() < count;
            }
            if !messages.is_empty() {
                return Ok(messages);
            }
            let due = silent_since
                + if self.has_skipped { SKIP_PROGRESS_INTERVAL } else { self.source.progress_interval() };
            messages = if !self.sends_progress {
                self.source.next().await?
            } else if Instant::now() < due
                && let Ok(next) = timeout_at(due, self.source.next()).await
            {
                next?
            } else {
                self.has_skipped = false;
                vec![WatchMessage::Progress { cursor: self.source.report_cursor() }]
            };
        }
    }
}

impl Source {
    /// The next messages; empty if the topic filter skipped all events that were read.
    async fn next(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        match self {
            Self::Live(source) => source.next().await,
            Self::Retained(source) => source.next().await,
            Self::Merged(source) => source.next().await,
        }
    }

    fn progress_interval(&self) -> Duration {
        match self {
            Self::Retained(source) if source.has_skipped() => SKIP_PROGRESS_INTERVAL,
            Self::Merged(source) if source.merge.has_skipped() => SKIP_PROGRESS_INTERVAL,
            Self::Retained(_) | Self::Live(_) | Self::Merged(_) => KEEP_ALIVE_INTERVAL,
        }
    }

    fn report_cursor(&mut self) -> String {
        match self {
            Self::Live(source) => source.reader.cursor().to_string(),
            Self::Retained(source) => source.report_cursor().to_string(),
            Self::Merged(source) => source.merge.report_cursor(),
        }
    }
}

/// The error that ends a watch when its replica delivers no more events.
#[must_use]
pub fn watch_ended(group: GroupId) -> RequestError {
    let detail =
        "the group was replaced or sharded, or its replica on this node was closed or has lost its leader";
    RequestError::GroupNotReady { group, detail: detail.to_owned() }
}

/// Returns the error with which a client resumes its watch, possibly on another node.
fn unreadable(group: GroupId, error: &StreamError) -> RequestError {
    RequestError::GroupNotReady {
        group,
        detail: format!("this node cannot read the retained events: {error}"),
    }
}
