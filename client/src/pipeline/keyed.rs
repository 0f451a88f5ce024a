//! Submits the pipelined commands that have a routing key, one at a time per key.
//!
//! These commands cannot share a stream: a range may refuse one command while its key is moving, and accept
//! the next one after the move was undone.

use super::{pending::PendingCommand, stream::stream_continues_after};
use crate::{ClientError, GroupHandle};
use bytes::Bytes;
use std::{
    collections::{HashMap, VecDeque, hash_map::Entry},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::{Notify, Semaphore};

/// For each key with a command in flight, the commands that are queued after it.
#[derive(Debug)]
pub(super) struct KeyQueues {
    group: GroupHandle,
    queues: Mutex<HashMap<Bytes, VecDeque<PendingCommand>>>,
    /// The pipeline's permits for commands in flight. Closing this semaphore ends the pipeline.
    capacity: Arc<Semaphore>,
    emptied: Notify,
}

impl KeyQueues {
    pub(super) fn new(group: GroupHandle, capacity: Arc<Semaphore>) -> Arc<Self> {
        Arc::new(Self { group, queues: Mutex::default(), capacity, emptied: Notify::new() })
    }

    pub(super) fn push(self: &Arc<Self>, key: Bytes, pending: PendingCommand) {
        match self.queues().entry(key) {
            Entry::Occupied(mut queue) => queue.get_mut().push_back(pending),
            Entry::Vacant(queue) => {
                tokio::spawn(self.clone().run(queue.key().clone(), pending));
                queue.insert(VecDeque::new());
            }
        }
    }

    /// Waits until every command has a result.
    pub(super) async fn drained(&self) {
        while !self.queues().is_empty() {
            self.emptied.notified().await;
        }
    }

    async fn run(self: Arc<Self>, key: Bytes, first: PendingCommand) {
        let (group, mut next) = (self.group.for_key(key.clone()), Some(first));
        while let Some(pending) = next {
            let result = if self.capacity.is_closed() {
                Err(ClientError::behind_failure())
            } else {
                group.submit_at_most_once(pending.command.clone()).await
            };
            if !stream_continues_after(&result) {
                self.capacity.close();
            }
            drop(pending.complete(result));
            next = self.pop(&key);
        }
    }

    /// Takes the key's next command, or else removes its queue.
    fn pop(&self, key: &Bytes) -> Option<PendingCommand> {
        let mut queues = self.queues();
        let next = queues.get_mut(key)?.pop_front();
        if next.is_none() {
            queues.remove(key);
        }
        if queues.is_empty() {
            self.emptied.notify_one();
        }
        next
    }

    fn queues(&self) -> MutexGuard<'_, HashMap<Bytes, VecDeque<PendingCommand>>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
