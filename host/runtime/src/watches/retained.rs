//! Feeds a watch from the retained events in the replica's newest state.

use super::{OUTDATED_RETRY_DELAY, unreadable, watch_ended};
use crate::{
    RequestError,
    replicas::{EVENT_DELIVERY_COST, ReplicaShared, StreamChanges},
};
use quorate_node::{
    quotas::Meter,
    watching::{EventPage, NextPage, RetainedReader, WatchMessage},
};
use quorate_replica::{ports::GroupInfo, tables::StreamError};
use quorate_transport::{Background, spawn_blocking_on};
use quorate_types::Cursor;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{task::yield_now, time::sleep};

/// A watch ends after this many consecutive reads have found the store ahead of the replica's published state.
const OUTDATED_READS_MAX: u32 = 1_000;

pub(super) struct RetainedSource {
    group: GroupInfo,
    /// Weak, so that a client that stops reading does not keep a closed replica's stores open.
    replica: Weak<ReplicaShared>,
    meter: Arc<Meter>,
    background: Arc<Background>,
    changes: StreamChanges,
    batch_delay: Duration,
    reader: RetainedReader,
    next: NextPage,
    has_skipped: bool,
    outdated_reads: u32,
}

impl RetainedSource {
    pub(super) fn new(
        replica: &Arc<ReplicaShared>,
        reader: RetainedReader,
        changes: StreamChanges,
        batch_delay: Duration,
        background: Arc<Background>,
    ) -> Self {
        Self {
            group: replica.info.clone(),
            replica: Arc::downgrade(replica),
            meter: replica.meter.clone(),
            background,
            changes,
            batch_delay,
            reader,
            next: NextPage::Now,
            has_skipped: false,
            outdated_reads: 0,
        }
    }

    /// Whether the topic filter has moved the cursor past the last one that the client received.
    pub(super) fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    /// Returns the cursor for a progress message, and clears `has_skipped`.
    pub(super) fn report_cursor(&mut self) -> Cursor {
        self.has_skipped = false;
        self.reader.cursor()
    }

    /// Waits until the next page is due, and returns its matching events. This method is cancellation safe.
    pub(super) async fn next(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        match self.next {
            NextPage::OnChange => {
                sleep_if_nonzero(self.batch_delay).await;
                self.changes.changed().await.map_err(|_| watch_ended(self.group.id))?;
                // The change must not be forgotten if the call is canceled while it waits for the disk.
                self.next = NextPage::Now;
            }
            NextPage::Now => yield_now().await,
            NextPage::Backlog { delay } => {
                sleep_if_nonzero(delay).await;
            }
        }
        let replica = self.replica()?;
        // The read advances a copy of the reader, so a canceled call skips nothing.
        let (mut reader, point, state) =
            (self.reader.clone(), replica.applied_point(), replica.state.clone());
        let needs_disk = reader.needs_disk(&point);
        let read = move || (reader.read(&point, state.as_ref()), reader);
        let result = match self.next {
            _ if needs_disk => spawn_blocking_on(&self.background.handle(), read).await,
            NextPage::Backlog { .. } => self.background.handle().spawn(async move { read() }).await,
            NextPage::OnChange | NextPage::Now => Ok(read()),
        };
        let (page, reader) = result.map_err(|_| watch_ended(self.group.id))?;
        self.reader = reader;
        self.accept_page(page)
    }

    /// The next matching events in the replica's newest state; empty if there are none.
    pub(super) async fn next_applied(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        if self.next == NextPage::OnChange {
            self.next = NextPage::Now;
        }
        loop {
            let messages = self.next().await?;
            if !messages.is_empty() || self.next == NextPage::OnChange {
                return Ok(messages);
            }
        }
    }

    fn replica(&self) -> Result<Arc<ReplicaShared>, RequestError> {
        let is_open = self.changes.has_changed().is_ok();
        self.replica.upgrade().filter(|_| is_open).ok_or_else(|| watch_ended(self.group.id))
    }

    /// Returns the messages of a page that this source's reader has read.
    pub(super) fn accept_page(
        &mut self,
        page: Result<EventPage, StreamError>,
    ) -> Result<Vec<WatchMessage>, RequestError> {
        let page = match page {
            Ok(page) => page,
            // Clients of earlier releases reconnect after this error, and then receive a gap.
            Err(StreamError::Refused(_)) if !self.reader.is_strict() => {
                let detail = "event retention was disabled, so the watch must be reopened".to_owned();
                return Err(RequestError::GroupNotReady { group: self.group.id, detail });
            }
            Err(StreamError::Refused(refusal)) => {
                return Err(RequestError::RetentionRefused { name: self.group.name.to_string(), refusal });
            }
            Err(StreamError::Outdated) if self.outdated_reads < OUTDATED_READS_MAX => {
                self.outdated_reads += 1;
                self.next = NextPage::Backlog { delay: OUTDATED_RETRY_DELAY };
                return Ok(Vec::new());
            }
            Err(error) => return Err(unreadable(self.group.id, &error)),
        };
        self.outdated_reads = 0;
        self.meter.load().record_work(EVENT_DELIVERY_COST * page.scanned);
        self.next = page.next;
        if page.scanned > 0 {
            self.has_skipped = page.ends_with_skip;
        }
        Ok(page.messages)
    }
}

/// Sleeps unless the delay is zero, because even a zero sleep waits for the timer's next tick.
async fn sleep_if_nonzero(delay: Duration) {
    if !delay.is_zero() {
        sleep(delay).await;
    }
}
