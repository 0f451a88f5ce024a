//! Matches the notifications of completed transfers with the callers that wait for them.

use crate::figures::print_progress;
use anyhow::{Context, Result};
use quorate_client::{Client, ClientConfig, Watched};
use serde::Deserialize;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpStream,
    sync::oneshot,
    task::JoinSet,
};

#[derive(Default)]
struct Waiters(Mutex<HashMap<u64, oneshot::Sender<()>>>);

impl Waiters {
    /// Wakes the caller of the transfer that `notification` names, as `ID` or `{"id":ID}`.
    fn complete(&self, notification: &[u8]) {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Notification {
            Raw(u64),
            Typed { id: u64 },
        }
        let Ok(Notification::Raw(id) | Notification::Typed { id }) = serde_json::from_slice(notification)
        else {
            return print_progress(&format!("invalid notification: {}", notification.escape_ascii()));
        };
        // Restate repeats a notification if it retries the handler.
        if let Some(waiter) = self.0.lock().expect("the lock is not poisoned").remove(&id) {
            // The caller may have timed out.
            let _ = waiter.send(());
        }
    }
}

/// Reads notifications until it is dropped.
#[derive(Default)]
pub(super) struct Completions {
    waiters: Arc<Waiters>,
    readers: JoinSet<()>,
}

impl Completions {
    /// Call this before submitting the transfer, because its notification can overtake the reply.
    pub(super) fn register(&self, id: u64) -> oneshot::Receiver<()> {
        let (waiter, completion) = oneshot::channel();
        self.waiters.0.lock().expect("the lock is not poisoned").insert(id, waiter);
        completion
    }

    /// Reads a Quorate group's events from its leader. Followers apply entries later.
    pub(super) async fn watch(&mut self, leader: &str, group: &str) -> Result<()> {
        let client = Client::lazy([leader], ClientConfig::default())?;
        let (mut watch, waiters) = (client.watch(group, ["completed"]).await?, self.waiters.clone());
        self.readers.spawn(async move {
            while let Some(item) = watch.next().await {
                match item {
                    Ok(Watched::Event(event)) => waiters.complete(&event.payload),
                    other => print_progress(&format!("the watch lost events: {other:?}")),
                }
            }
        });
        Ok(())
    }

    /// Reads the lines that the service on Restate writes. An empty first line confirms the subscription.
    pub(super) async fn subscribe(&mut self, address: &str) -> Result<()> {
        let mut lines = BufReader::new(TcpStream::connect(address).await?).lines();
        lines.next_line().await?.context("the service closed the connection")?;
        let waiters = self.waiters.clone();
        self.readers.spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                waiters.complete(line.as_bytes());
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notification_completes_only_its_own_transfer() {
        let completions = Completions::default();
        let transfers = [1, 2, 3].map(|id| completions.register(id));
        for notification in ["1", "1", r#"{"id":3}"#, "4", "two"] {
            completions.waiters.complete(notification.as_bytes());
        }
        assert_eq!(transfers.map(|mut transfer| transfer.try_recv().is_ok()), [true, false, true]);
    }
}
