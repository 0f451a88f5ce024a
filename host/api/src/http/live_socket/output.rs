//! Writes the node's side of a live socket: one line of JSON for each event.
//!
//! A WebSocket message may hold several lines, or part of one. Browsers deliver only whole messages, so a large answer
//! in one message would look like a silent node on a slow link. A message that ends within a line also tells the client
//! that more data is on its way.
//!
//! The kernel and proxies can buffer minutes of data for such a link, during which answers would grow old. Each ping
//! therefore carries the number of bytes sent so far, and the node waits while too many are not confirmed by a pong. The
//! queries skip answers meanwhile.

use crate::{
    http::error::HttpError,
    live::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_MS},
};
use bytes::Bytes;
use futures::{Sink, SinkExt};
use serde_json::{Value, json};
use std::iter;
use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use tokio_tungstenite::tungstenite::Message;

/// The maximum size of a WebSocket message from the node. A link with 2 KiB per second carries one per heartbeat.
const CHUNK_BYTES_MAX: usize = 4 * 1024;
/// Queued lines share a write, up to this size. A ping follows each such amount.
const BATCH_BYTES: usize = 16 * 1024;
/// The most data that the client has not confirmed. It allows over a megabyte per second with a round trip of 100 ms.
const WINDOW_BYTES: u64 = 128 * 1024;
/// The queue has room for one batch, or one longer line.
const QUEUE_SLOTS: usize = 16;
const SLOT_BYTES: usize = BATCH_BYTES / QUEUE_SLOTS;

/// Queues lines for a [`Writer`].
pub(super) struct Output {
    lines: mpsc::Sender<String>,
    confirmed_bytes: watch::Sender<u64>,
}

/// Sends the queued lines.
pub(super) struct Writer {
    lines: mpsc::Receiver<String>,
    confirmed_bytes: watch::Receiver<u64>,
}

impl Output {
    pub(super) fn new() -> (Self, Writer) {
        let (lines, confirmed_bytes) = (mpsc::channel(QUEUE_SLOTS), watch::channel(0));
        (
            Self { lines: lines.0, confirmed_bytes: confirmed_bytes.0 },
            Writer { lines: lines.1, confirmed_bytes: confirmed_bytes.1 },
        )
    }

    /// Records the payload of a pong. A client may also send pongs of its own.
    pub(super) fn confirm(&self, payload: &[u8]) {
        if let Ok(bytes) = payload.try_into() {
            self.confirmed_bytes.send_replace(u64::from_be_bytes(bytes));
        }
    }

    pub(super) async fn answer(&self, id: u32, answer: Value) {
        let line = format!("{{\"type\":\"answer\",\"id\":{id},\"answer\":{answer}}}\n");
        drop(answer);
        self.send(line).await;
    }

    pub(super) async fn ended(&self, id: u32, error: &HttpError) {
        self.send(format!("{}\n", json!({ "type": "ended", "id": id, "error": error.to_json() }))).await;
    }

    async fn send(&self, line: String) {
        // An empty line fills each further slot. The writer is dropped only together with all queries.
        let slots = line.len().div_ceil(SLOT_BYTES).min(QUEUE_SLOTS);
        let permits = self.lines.reserve_many(slots).await.into_iter().flatten();
        let lines = iter::once(line).chain(iter::repeat(String::new()));
        permits.zip(lines).for_each(|(permit, line)| permit.send(line));
    }
}

impl Writer {
    /// Writes lines and heartbeats, until the socket fails.
    pub(super) async fn run<S: Sink<Message> + Unpin>(mut self, sink: &mut S) -> Result<(), S::Error> {
        let mut heartbeats = interval(KEEP_ALIVE_INTERVAL);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut sent_bytes, mut pinged_bytes) = (0, 0);
        let ping = |bytes: u64| Message::Ping(Bytes::copy_from_slice(&bytes.to_be_bytes()));
        loop {
            let mut text = tokio::select! {
                biased;
                _ = heartbeats.tick() => {
                    sink.feed(ping(sent_bytes)).await?;
                    format!("{}\n", json!({ "type": "heartbeat", "intervalMs": KEEP_ALIVE_MS }))
                }
                Some(line) = self.lines.recv() => line,
            };
            while text.len() < BATCH_BYTES
                && let Ok(line) = self.lines.try_recv()
            {
                text.push_str(&line);
            }
            let mut rest = text.as_str();
            while !rest.is_empty() {
                let chunk;
                (chunk, rest) = rest.split_at(rest.floor_char_boundary(CHUNK_BYTES_MAX));
                sink.feed(Message::text(chunk)).await?;
                sent_bytes += chunk.len() as u64;
                if sent_bytes - pinged_bytes >= BATCH_BYTES as u64 {
                    sink.send(ping(sent_bytes)).await?;
                    pinged_bytes = sent_bytes;
                    // The sender lives as long as this writer runs.
                    let has_room = |confirmed: &u64| sent_bytes.saturating_sub(*confirmed) < WINDOW_BYTES;
                    let _ = self.confirmed_bytes.wait_for(has_room).await;
                }
            }
            sink.flush().await?;
        }
    }
}
