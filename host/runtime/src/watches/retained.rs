//! Feeds a watch from the retained events in the replica's newest state.

use super::watch_ended;
use crate::{
    RequestError,
    replicas::{EVENT_DELIVERY_COST, ReplicaShared, StreamChanges},
};
use quorate_node::{
    quotas::Meter,
    watching::{EventPage, NextPage, RetainedReader, WatchMessage},
};
use quorate_replica::{
    ports::{AppliedPoint, GroupInfo},
    tables::RetentionRefusal,
};
use quorate_transport::Background;
use quorate_types::Cursor;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{task::yield_now, time::sleep};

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
            }
            NextPage::Now => yield_now().await,
            NextPage::Backlog { delay } => {
                sleep_if_nonzero(delay).await;
                return self.read_in_background().await;
            }
        }
        let point = self.point()?;
        self.read(&point)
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

    /// Reads one page on the calling thread.
    pub(super) fn read(&mut self, point: &AppliedPoint) -> Result<Vec<WatchMessage>, RequestError> {
        let page = self.reader.read(point);
        self.accept_page(page)
    }

    async fn read_in_background(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        // The task advances a copy of the reader, so a canceled call skips nothing.
        let (mut reader, point) = (self.reader.clone(), self.point()?);
        let reading = self.background.handle().spawn(async move { (reader.read(&point), reader) });
        let (page, reader) = reading.await.map_err(|_| watch_ended(self.group.id))?;
        self.reader = reader;
        self.accept_page(page)
    }

    fn point(&self) -> Result<Arc<AppliedPoint>, RequestError> {
        let is_open = self.changes.has_changed().is_ok();
        Ok(self
            .replica
            .upgrade()
            .filter(|_| is_open)
            .ok_or_else(|| watch_ended(self.group.id))?
            .applied_point())
    }

    fn accept_page(
        &mut self,
        page: Result<EventPage, RetentionRefusal>,
    ) -> Result<Vec<WatchMessage>, RequestError> {
        let page = match page {
            Ok(page) => page,
            // Clients of earlier releases reconnect after this error, and then receive a gap.
            Err(_) if !self.reader.is_strict() => {
                let detail = "event retention was disabled, so the watch must be reopened".to_owned();
                return Err(RequestError::GroupNotReady { group: self.group.id, detail });
            }
            Err(refusal) => {
                return Err(RequestError::RetentionRefused { name: self.group.name.to_string(), refusal });
            }
        };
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
